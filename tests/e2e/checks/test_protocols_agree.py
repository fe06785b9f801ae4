"""Every protocol gives the interpreter's verdict, on generated policies and requests.

The cases use Kubernetes' actions and ARNs, because the other protocols can express any.
`WRIT_TEST_SEED` selects other policies and cases.
"""

import collections
import itertools
import os
import random
import subprocess
import sys
from dataclasses import dataclass

import pytest
from google.protobuf import descriptor_pb2, message_factory
from support.cluster import ROOT
from support.gateways import (
    User,
    allow,
    document,
    echo_backend,
    open_site,
    review_access,
    review_token,
    send,
    sign,
)

SEED = int(os.environ.get("WRIT_TEST_SEED", "1"))
DEMO = "arn:aws:kubernetes:::demo"
VERBS = {"GET": "get", "PUT": "update", "DELETE": "delete"}
USERS = [f"user{number}" for number in range(10)]
CASES_PER_USER = 15
ACTIONS = ["*", *(f"kubernetes:{verb}" for verb in ["*", "get", "GET", "*te", "upd?te", "delete"])]
RESOURCES = [
    f"{DEMO}/{namespace}/core/pods/{name}"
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
]


@dataclass
class Case:
    user: User
    method: str
    namespace: str
    name: str
    agent: str

    @property
    def uri(self):
        return f"/{self.namespace}/{self.name}"

    def headers(self, port):
        return {
            **sign(self.user.credentials, port, self.method, self.uri),
            "User-Agent": self.agent,
        }

    def check(self):
        """The body for /v1/check, with the condition keys that a proxy reports."""
        return {
            "principal": self.user.arn,
            "action": f"kubernetes:{VERBS[self.method]}",
            "resource": f"{DEMO}/{self.namespace}/core/pods/{self.name}",
            "context": {
                "aws:SourceIp": "127.0.0.1",
                "aws:SecureTransport": "false",
                "aws:UserAgent": self.agent,
            },
        }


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
        f'{{service="shop", methods=["{method}"], path="/{{space}}/{{name}}", '
        f'action="kubernetes:{verb}", resource="{DEMO}/{{space}}/core/pods/{{name}}"}}'
        for method, verb in VERBS.items()
    )
    with open_site(tmp_path_factory.mktemp("site"), "--gateways-routes", f"[{routes}]") as site:
        site.auditor = site.user("auditor", allow("writ:*"))
        site.users = [site.user(name) for name in USERS]
        site.iam.create_group(GroupName="group")
        for name in USERS[::2]:
            site.iam.add_user_to_group(GroupName="group", UserName=name)
        yield site


@pytest.fixture(scope="module", params=["first", "rewritten"])
def cases(request, site):
    """The second round rewrites the policies of principals that the replica has cached."""
    rng, iam, cases = random.Random(f"{SEED} {request.param}"), site.iam, []

    def policy(count, name="generated"):
        return {"PolicyName": name, "PolicyDocument": document(*statements(rng, count))}

    iam.put_group_policy(GroupName="group", **policy(2))
    boundary = iam.create_policy(**policy(5, request.param))["Policy"]["Arn"]
    for user in site.users:
        iam.put_user_policy(UserName=user.name, **policy(4))
        iam.tag_user(
            UserName=user.name, Tags=[{"Key": "team", "Value": rng.choice(["dev", "prod"])}]
        )
        if rng.random() < 0.25:
            iam.put_user_permissions_boundary(UserName=user.name, PermissionsBoundary=boundary)
        parts = VERBS, ["dev", "prod", user.name], ["web-1", "db", "cache"], ["cli/1", "browser"]
        chosen = rng.sample(list(itertools.product(*parts)), CASES_PER_USER)
        cases += [Case(user, *choice) for choice in chosen]
    return cases


def interpret(site, check):
    return site.post("/v1/check", {**check, "explain": True}, site.auditor).json()["verdict"]


@pytest.fixture(scope="module")
def expected(site, cases):
    verdicts = [interpret(site, case.check()) for case in cases]
    assert len(set(verdicts)) == 3, collections.Counter(verdicts)
    return verdicts


def test_json_checks(site, cases, expected):
    checks = [case.check() for case in cases]
    assert [site.post("/v1/check", check).json()["verdict"] for check in checks] == expected
    batch = site.post("/v1/check/batch", {"checks": checks}).json()
    assert [result["verdict"] for result in batch["results"]] == expected


def test_authorize(site, cases, expected):
    def verdict(case):
        request = {"method": case.method, "url": site.url + case.uri}
        body = case.check() | {"request": {**request, "headers": case.headers(site.replica.port)}}
        del body["principal"]
        return site.post("/v1/authorize", body).json()["verdict"]

    assert [verdict(case) for case in cases] == expected


@pytest.mark.parametrize("verdict_only", [False, True])
def test_grpc(site, cases, expected, tmp_path, verdict_only):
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

    checks = [message(case.check()) for case in cases]
    batch = types["writ.v1.BatchCheckRequest"](checks=checks)
    with site.channel() as channel:
        unary, stream = channel.unary_unary, channel.stream_stream
        assert verdicts(call(unary, "Check", "CheckReply", check) for check in checks) == expected
        assert verdicts(call(unary, "BatchCheck", "BatchCheckReply", batch).replies) == expected
        assert verdicts(call(stream, "StreamCheck", "CheckReply", iter(checks))) == expected


def test_authzen(site, cases, expected):
    def evaluation(case):
        check = case.check()
        return {
            "subject": {"type": "user", "id": case.user.name},
            "action": {"name": check["action"]},
            "resource": {"type": "arn", "id": check["resource"]},
            "context": check["context"],
        }

    items = [evaluation(case) for case in cases]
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
def test_forward_auth_and_ext_authz(site, cases, expected, proxy):
    with echo_backend() as backend, site.proxy(proxy, backend) as port:
        statuses = [send(port, case.method, case.uri, case.headers(port)).status for case in cases]
    assert statuses == [200 if verdict == "allow" else 403 for verdict in expected]


def test_kubernetes(site, cases):
    users = {user.name: review_token(site, user.credentials).json() for user in site.users}
    for case in cases:
        user = users[case.user.name]["status"]["user"]
        pod = {"namespace": case.namespace, "name": case.name, "resource": "pods"}
        context = {f"kubernetes:{key}": value for key, value in pod.items()}
        verdict = interpret(site, case.check() | {"context": context})
        status = review_access(
            site,
            user=user["username"],
            extra=user["extra"],
            resourceAttributes={**pod, "verb": VERBS[case.method]},
        ).json()["status"]
        assert status["allowed"] == (verdict == "allow"), case
        assert status["denied"] == (verdict == "explicit_deny"), case
