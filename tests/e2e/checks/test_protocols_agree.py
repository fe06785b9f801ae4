"""Every protocol gives the interpreter's verdict, on generated policies and requests.

The cases use Kubernetes' actions and ARNs, because the other protocols can express any. They cover
users, sessions, grants, another account's user and resources, and clients behind a load balancer.
The reference is the signed request, so a check by name must agree wherever a name is enough.
`WRIT_TEST_SEED` selects other policies and cases.
"""

import collections
import itertools
import json
import os
import random
import subprocess
import sys
from dataclasses import dataclass, field

import boto3
import pytest
from botocore.credentials import Credentials
from google.protobuf import descriptor_pb2, message_factory
from support.cluster import ROOT
from support.gateways import (
    BALANCER,
    allow,
    deny,
    document,
    echo_backend,
    open_site,
    review_access,
    review_token,
    send,
    sign,
)
from support.issuer import Issuer
from support.servers import ACCOUNT

SEED = int(os.environ.get("WRIT_TEST_SEED", "1"))
ISSUER = Issuer("https://idp.example.com")
PROVIDER = f"arn:aws:iam::{ACCOUNT}:oidc-provider/idp.example.com"
OTHER = "210987654321"
# The cluster in the ARNs of each account's resources. An ARN without an account is the gateway's.
CLUSTERS = {"own": "arn:aws:kubernetes:::demo", "other": f"arn:aws:kubernetes::{OTHER}:demo"}
LOCAL, REMOTE = "127.0.0.1", "203.0.113.9"
VERBS = {"GET": "get", "PUT": "update", "DELETE": "delete"}
USERS = [f"user{number}" for number in range(7)]
CASES_PER_SUBJECT = 12
ACTIONS = ["*", "iam:*"]
ACTIONS += [f"kubernetes:{verb}" for verb in ["*", "get", "GET", "*te", "upd?te", "delete"]]
RESOURCES = ["*"] + [
    f"arn:aws:kubernetes::*:demo/{namespace}/core/pods/{name}"
    for namespace in ["*", "dev", "pr*", "${aws:username}", "${aws:PrincipalTag/team}"]
    for name in ["*", "web-?", "*b*"]
]
CONDITIONS = [
    {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
    {"NotIpAddress": {"aws:SourceIp": "127.0.0.1"}},
    {"Bool": {"aws:SecureTransport": "false"}},
    {"StringLike": {"aws:UserAgent": "cli/*"}},
    {"StringNotEqualsIfExists": {"aws:UserAgent": "browser"}},
    {"StringEquals": {"aws:PrincipalTag/team": "dev"}},
    {"ForAllValues:StringEquals": {"kubernetes:namespace": ["dev", "${aws:username}"]}},
    {"Null": {"aws:TokenIssueTime": "true", "kubernetes:name": "false"}},
    {"DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}},
    {"StringEquals": {"aws:ResourceAccount": "${aws:PrincipalAccount}"}},
    {"Bool": {"aws:ViaAWSService": "false"}},
]


@dataclass
class Subject:
    credentials: Credentials
    # The last part of the ARN, such as `user/ada`. `None` if only the credential tells its limits.
    name: str | None = None
    # The condition keys with which the name stands for the credential.
    keys: dict = field(default_factory=dict)


@dataclass
class Case:
    subject: Subject
    method: str
    owner: str
    namespace: str
    name: str
    agent: str
    address: str

    @property
    def uri(self):
        return f"/{self.owner}/{self.namespace}/{self.name}"

    def headers(self, port):
        return {
            **sign(self.subject.credentials, port, self.method, self.uri),
            "User-Agent": self.agent,
        }

    def question(self):
        """The condition keys are those that a proxy reports, and a time that must be ignored."""
        return {
            "action": f"kubernetes:{VERBS[self.method]}",
            "resource": f"{CLUSTERS[self.owner]}/{self.namespace}/core/pods/{self.name}",
            "context": {
                "aws:SourceIp": self.address,
                "aws:SecureTransport": "false",
                "aws:UserAgent": self.agent,
                "aws:ViaAWSService": "false",
                "aws:CurrentTime": "2019-01-01T00:00:00Z",
                **self.subject.keys,
            },
            "absent": ["kubernetes:*", "aws:TokenIssueTime"],
        }

    def check(self):
        """The body for /v1/check."""
        return {"principal": f"arn:aws:iam::{ACCOUNT}:{self.subject.name}", **self.question()}

    def signed(self, site):
        """The body for /v1/authorize."""
        headers = self.headers(site.replica.port)
        request = {"method": self.method, "url": site.url + self.uri, "headers": headers}
        return {"request": request, **self.question()}


def statements(rng, count):
    for _ in range(count):
        statement = {
            "Effect": rng.choices(["Allow", "Deny"], [4, 1])[0],
            rng.choices(["Action", "NotAction"], [5, 1])[0]: rng.sample(ACTIONS, 2),
            rng.choices(["Resource", "NotResource"], [5, 1])[0]: rng.sample(RESOURCES, 2),
        }
        yield statement | rng.choice([{}, {"Condition": rng.choice(CONDITIONS)}])


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    routes = ",".join(
        f'{{service="{service}", methods=["{method}"], path="/{owner}/{{space}}/{{name}}", '
        f'action="kubernetes:{verb}", resource="{cluster}/{{space}}/core/pods/{{name}}", '
        'absent=["*"]}'
        for method, verb in VERBS.items()
        for owner, cluster in CLUSTERS.items()
        for service in ("shop", "site")
    )
    tokens = ",".join(
        f'{{provider="{PROVIDER}", audience="{kind}", services=["kubernetes"], {mapping}}}'
        for kind, mapping in [
            ("user", 'name_claim="sub", fallback_role="worker"'),
            ("role", 'role="worker"'),
        ]
    )
    keys = tmp_path_factory.mktemp("issuer") / "keys.json"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    flags = ["--gateways-routes", f"[{routes}]", "--trusted-proxies", BALANCER]
    flags += [
        "--gateways-tokens",
        f"[{tokens}]",
        "--web-identity-key-files",
        f"{ISSUER.url}={keys}",
    ]
    worker = f"arn:aws:iam::{ACCOUNT}:role/worker"
    flags += ["--gateways-visitors", f'[{{role="{worker}", services=["kubernetes"]}}]']
    flags += ["--gateways-services", '[{name="site", user_header="x-user"}]']
    with open_site(tmp_path_factory.mktemp("site"), *flags) as site:
        site.auditor = site.user("auditor", allow("writ:*"))
        site.users = [site.user(name, allow("sts:*")) for name in USERS]
        site.iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["user", "role"])
        site.iam.create_group(GroupName="group")
        for name in USERS[::2]:
            site.iam.add_user_to_group(GroupName="group", UserName=name)
        grant(site, "--user", USERS[1], "--group", "group")
        yield site


def grant(site, *subject):
    site.writer.writ("grant", *subject, "--for", "1h")


def client(site, service, key):
    session = boto3.Session(key.access_key, key.secret_key)
    return session.client(service, endpoint_url=f"http://{site.writer.aws}/~all/")


def credentials(key):
    return Credentials(key["AccessKeyId"], key["SecretAccessKey"], key.get("SessionToken"))


@pytest.fixture(scope="module")
def visitor_iam(site):
    """A client in the other account, which has the user `visitor`."""
    iam = client(site, "iam", site.foreign_root())
    iam.create_user(UserName="visitor")
    return iam


@pytest.fixture(scope="module")
def subjects(site, visitor_iam):
    rng, issued = random.Random(SEED), {"aws:TokenIssueTime": "2021-01-01T00:00:00Z"}
    assume = site.role("worker", allow("shop:Read"))
    sts = client(site, "sts", site.users[0].credentials)
    limit = {"Policy": document(*statements(rng, 4))}
    limit |= {"Tags": [{"Key": "team", "Value": "dev"}]}
    return [
        *(Subject(user.credentials, f"user/{user.name}") for user in site.users),
        Subject(assume(), "role/worker", issued),
        Subject(credentials(sts.get_session_token()["Credentials"]), f"user/{USERS[0]}", issued),
        Subject(assume(**limit)),
        Subject(credentials(sts.get_federation_token(Name="guest", **limit)["Credentials"])),
        Subject(credentials(visitor_iam.create_access_key(UserName="visitor")["AccessKey"])),
    ]


@pytest.fixture(scope="module", params=["first", "rewritten"])
def cases(request, site, subjects, visitor_iam):
    """The second round rewrites the policies of principals that the replica has cached."""
    rng, iam = random.Random(f"{SEED} {request.param}"), site.iam

    def policy(count, name="generated"):
        return {"PolicyName": name, "PolicyDocument": document(*statements(rng, count))}

    iam.put_group_policy(GroupName="group", **policy(2))
    # Whatever the seed, some verdicts depend on the address behind the load balancer.
    abroad = deny("kubernetes:get", Condition={"IpAddress": {"aws:SourceIp": REMOTE}})
    iam.put_group_policy(
        GroupName="group", PolicyName="address", PolicyDocument=document(allow("*:get"), abroad)
    )
    iam.put_role_policy(RoleName="worker", **policy(6))
    visitor_iam.put_user_policy(UserName="visitor", **policy(4))
    boundary = iam.create_policy(**policy(5, request.param))["Policy"]["Arn"]
    granted = iam.create_policy(**policy(3, f"granted-{request.param}"))["Policy"]["Arn"]
    grant(site, "--user", USERS[3], "--policy", granted)
    grant(site, "--role", "worker", "--policy", granted)
    for name in USERS:
        iam.put_user_policy(UserName=name, **policy(4))
        iam.tag_user(UserName=name, Tags=[{"Key": "team", "Value": rng.choice(["dev", "prod"])}])
        if rng.random() < 0.25:
            iam.put_user_permissions_boundary(UserName=name, PermissionsBoundary=boundary)
    owners, names = ["own", "own", "own", "other"], ["web-1", "db", "cache"]
    parts = VERBS, owners, ["dev", "prod", USERS[0]], names, ["cli/1", "browser"], [LOCAL, REMOTE]
    choices = list(itertools.product(*parts))
    return [
        Case(subject, *choice)
        for subject in subjects
        for choice in rng.sample(choices, CASES_PER_SUBJECT)
    ]


def interpret(site, signed):
    return site.post("/v1/authorize", {**signed, "explain": True}, site.auditor).json()["verdict"]


@pytest.fixture(scope="module")
def verdicts(site, cases):
    verdicts = [interpret(site, case.signed(site)) for case in cases]
    assert len(set(verdicts)) == 3, collections.Counter(verdicts)
    return verdicts


@pytest.fixture(scope="module")
def named(cases):
    return [case for case in cases if case.subject.name]


@pytest.fixture(scope="module")
def expected(cases, verdicts):
    """The verdicts of `named`."""
    return [verdict for case, verdict in zip(cases, verdicts, strict=True) if case.subject.name]


def test_json_checks(site, named, expected):
    checks = [case.check() for case in named]
    assert [site.post("/v1/check", check).json()["verdict"] for check in checks] == expected
    for more in {}, {"explain": True}:
        body = {"checks": [check | more for check in checks]}
        batch = site.post("/v1/check/batch", body, site.auditor).json()
        assert [result["verdict"] for result in batch["results"]] == expected


def test_authorize(site, cases, verdicts):
    replies = [site.post("/v1/authorize", case.signed(site)).json() for case in cases]
    assert [reply["verdict"] for reply in replies] == verdicts


def test_a_jwt_stands_for_a_session_and_an_api_key_or_user_header_for_its_user(
    site, named, expected
):
    trust = allow("sts:*", Principal={"AWS": ACCOUNT, "Federated": PROVIDER})
    del trust["Resource"]
    site.iam.update_assume_role_policy(RoleName="worker", PolicyDocument=document(trust))
    for case, verdict in zip(named, expected, strict=True):
        (kind, name), question = case.subject.name.split("/"), case.question()
        if case.subject.keys:
            token = ISSUER.token(sub=name, aud=kind)
        else:
            token = site.users[USERS.index(name)].api_key
            headers = {
                "X-User": name,
                "User-Agent": case.agent,
                "X-Writ-Gateway-Key": site.gateway.api_key,
                "X-Forwarded-Method": case.method,
                "X-Forwarded-Uri": case.uri,
                "X-Forwarded-Host": "site.test",
                "X-Forwarded-Proto": "http",
                "X-Forwarded-For": case.address,
            }
            status = send(site.replica.port, "GET", "/v1/forward-auth/site", headers).status
            assert status == (200 if verdict == "allow" else 403), case
        if kind == "role":
            stranger = {"bearer_token": ISSUER.token(sub="stranger", aud="user")}
            for subject in stranger, {"principal": "anonymous"}:
                assert site.post("/v1/check", subject | question).json()["verdict"] == verdict, case
        for more in {}, {"explain": True}:
            reply = site.post(
                "/v1/authorize", {"bearer_token": token, **question, **more}, site.auditor
            )
            assert reply.json()["verdict"] == verdict, case


def test_a_resource_policy_across_accounts(site, cases, subjects):
    everyone = {"resource_policy": document(allow("*", Principal={"AWS": [ACCOUNT, OTHER]}))}
    visitor = {"principal": f"arn:aws:iam::{OTHER}:user/visitor"}
    for case in cases:
        is_visitor = case.subject is subjects[-1]
        if is_visitor or (case.subject.name and case.owner == "other"):
            check = case.check() | everyone | (visitor if is_visitor else {})
            verdict = site.post("/v1/check", check).json()["verdict"]
            assert verdict == interpret(site, case.signed(site) | everyone), case


def test_simulator(site, named, expected):
    decisions = {"allow": "allowed", "explicit_deny": "explicitDeny"}
    for case, verdict in zip(named[::2], expected[::2], strict=True):
        check = case.check()
        # Only a simulation may set the time.
        del check["context"]["aws:CurrentTime"]
        [result] = site.iam.simulate_principal_policy(
            PolicySourceArn=check["principal"],
            ActionNames=[check["action"]],
            ResourceArns=[check["resource"]],
            ContextEntries=[
                {"ContextKeyName": key, "ContextKeyValues": [value], "ContextKeyType": "string"}
                for key, value in check["context"].items()
            ],
        )["EvaluationResults"]
        assert result["EvalDecision"] == decisions.get(verdict, "implicitDeny"), case


@pytest.mark.parametrize("verdict_only", [False, True])
def test_grpc(site, named, expected, tmp_path, verdict_only):
    output = tmp_path / "descriptors"
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--include_imports", f"-o{output}"]
    subprocess.run([*protoc, "writ/v1/api.proto"], cwd=ROOT / "proto", check=True)
    files = descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file
    types = message_factory.GetMessages(files)

    def message(check):
        context = [{"key": key, "values": [value]} for key, value in check.pop("context").items()]
        return types["writ.v1.CheckRequest"](**check, context=context, verdict_only=verdict_only)

    def call(kind, method, reply, request):
        path, parse = f"/writ.v1.Authorization/{method}", types[f"writ.v1.{reply}"].FromString
        stub = kind(path, lambda message: message.SerializeToString(), parse)
        return stub(request, 60, [("authorization", f"Bearer {site.gateway.api_key}")])

    def verdicts(replies):
        enum = types["writ.v1.CheckReply"].DESCRIPTOR.fields_by_name["verdict"].enum_type
        names = (enum.values_by_number[reply.verdict].name for reply in replies)
        return [name.removeprefix("VERDICT_").lower() for name in names]

    checks = [message(case.check()) for case in named]
    batch = types["writ.v1.BatchCheckRequest"](checks=checks)
    with site.channel() as channel:
        unary, stream = channel.unary_unary, channel.stream_stream
        assert verdicts(call(unary, "Check", "CheckReply", check) for check in checks) == expected
        assert verdicts(call(unary, "BatchCheck", "BatchCheckReply", batch).replies) == expected
        assert verdicts(call(stream, "StreamCheck", "CheckReply", iter(checks))) == expected


def test_authzen(site, named, expected):
    def evaluation(case):
        check, (kind, name) = case.check(), case.subject.name.split("/")
        return {
            "subject": {"type": kind, "id": name},
            "action": {"name": check["action"]},
            "resource": {"type": "arn", "id": check["resource"]},
            "context": check["context"] | {"writ:absent": check["absent"]},
        }

    items = [evaluation(case) for case in named]
    singles = [site.post("/access/v1/evaluation", item).json() for item in items]
    batch = site.post("/access/v1/evaluations", {"evaluations": items}).json()["evaluations"]
    allowed = [verdict == "allow" for verdict in expected]
    for answers in singles, batch:
        assert [answer["context"]["verdict"] for answer in answers] == expected
        assert [answer["decision"] for answer in answers] == allowed
    for kind in "subject", "action":
        for item, is_allowed in zip(items[::3], allowed[::3], strict=True):
            found = site.post(f"/access/v1/search/{kind}", item, site.auditor).json()["results"]
            assert (item[kind] in found) == is_allowed, item


@pytest.mark.parametrize("proxy", ["nginx", "envoy"])
def test_forward_auth_and_ext_authz(site, cases, verdicts, proxy):
    def status(case):
        headers, source = case.headers(port), LOCAL
        if case.address == REMOTE:
            headers, source = headers | {"X-Forwarded-For": REMOTE}, BALANCER
        return send(port, case.method, case.uri, headers, source=source).status

    with echo_backend() as backend, site.proxy(proxy, backend) as port:
        statuses = [status(case) for case in cases]
    assert statuses == [200 if verdict == "allow" else 403 for verdict in verdicts]


def test_kubernetes(site, named):
    for case in (case for case in named if case.owner == "own"):
        user = review_token(site, case.subject.credentials).json()["status"]["user"]
        pod = {"namespace": case.namespace, "name": case.name, "resource": "pods"}
        context = {f"kubernetes:{key}": value for key, value in pod.items()}
        # A review shows nothing of the client's connection.
        unknown = ["aws:SecureTransport", "aws:UserAgent"]
        asked = {"context": context, "absent": ["kubernetes:*"], "unknown": unknown}
        verdict = interpret(site, case.signed(site) | asked)
        status = review_access(
            site,
            user=user["username"],
            extra=user["extra"],
            resourceAttributes={**pod, "verb": VERBS[case.method]},
        ).json()["status"]
        assert status["allowed"] == (verdict == "allow"), case
        assert status["denied"] == (verdict == "explicit_deny"), case
