"""Crosses every entry of a node with every condition key of the catalog.

The principal may do everything unless the key has a value, and no request gives it one. So an entry
may allow only if its request shows that the key is absent. It must then allow, too.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace

import pytest
import requests
from support import client_requests
from support.check_clients import Grpc
from support.cluster import Credentials
from support.condition_keys import KEYS
from support.entries import ext_authz
from support.gateways import allow, deny, document, review_access, review_token, send, sign
from support.servers import ACCOUNT
from support.token_site import ORDER, PROVIDER, open_token_site, route

ACTION = "shop:GetOrder"
APPLICATION_KEYS = ["shop:owner", "resource:owner", "context:risk"]
SETTINGS = f"""
gateways.s3_hosts = ["127.0.0.1"]
gateways.services = [{{ name = "site", user_header = "x-user" }}]
{route("/orders", resource="orders")}
{route("/orders/{id}").replace('service = "shop"', 'service = "site"')}
"""

# The node reads these from its state or its clock, for every entry.
OF_STATE = (
    "aws:(principal.*|username|userid|currenttime|epochtime|resourceaccount|resourceorg.*)"
    "|writ:principalgroup.*"
)
OF_CREDENTIAL = (
    "aws:(assumedroot|federatedprovider|multifactorauth.*|sourceidentity|tokenissuetime)|saml:.*"
)
OF_HEADERS = "aws:(useragent|referer)"
# A gateway has the client's own request, which passed through no network or service of AWS.
OF_PROXY = (
    f"{OF_HEADERS}|aws:(calledvia.*|chatbot.*|ec2instance.*|ismcp.*|viaawsmcp.*"
    "|source(account|arn|org.*|owner|vpc.*)|vpc.*)"
)
OF_S3 = (
    "(?!aws:|writ:|s3:).*|aws:requesttag/.*|aws:tagkeys"
    "|s3:(delimiter|if-.*|max-keys|prefix|requestobjecttag.*|versionid|x-amz-.*)"
)
OF_KUBERNETES = "(?!aws:|saml:|writ:).*"
CONNECTION = "aws:(sourceip|securetransport|viaawsservice)"
JWT = "aws:(federatedprovider|multifactorauthpresent|tokenissuetime)"


@dataclass
class Entry:
    # Takes the keys to declare absent. Returns the verdict, and a text with the lacked keys.
    ask: Callable
    # The keys whose absence the request shows, and those to which it gives a value.
    absent: str = ""
    present: str = ""
    can_declare: bool = True
    names_keys: bool = True


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    rules = {"web": 'name_claim = "sub"\nfallback_role = "member"'}
    with open_token_site(tmp_path_factory.mktemp("site"), rules, SETTINGS) as site:
        site.ada = site.user("ada")
        site.key = Credentials(site.ada.credentials.access_key, site.ada.credentials.secret_key)
        trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": ACCOUNT}}
        site.worker = site.add_role("worker", trust)
        cluster = SimpleNamespace(
            directory=site.servers.directory, grpc=lambda _: site.replica.grpc
        )
        site.grpc = Grpc(cluster, 2)
        with site.grpc.channel:
            yield site


def json_entries(site):
    named, asked = {"principal": site.ada.arn}, {"action": ACTION, "resource": ORDER}
    request = client_requests.sign(site.key, "https://shop.example/orders/1", "shop")

    def post(path, body):
        reply = site.post(path, body)
        assert reply.ok, reply.text
        return reply.json()

    def read(reply):
        return reply.get("allowed", reply.get("kind") == "all"), str(reply.get("undeclared_keys"))

    def check(subject, absent, path="/v1/check"):
        return read(post(path, subject | asked | {"absent": absent}))

    def batch(subject, absent):
        body = subject | {"checks": [asked | {"absent": absent}] * 2}
        return read(post("/v1/check/batch", body)["results"][1])

    def authenticate(absent):
        body = named | {"service": "shop", "context": {key: [] for key in absent}}
        return read(post("/v1/authenticate", body))

    signed = {"absent": f"{OF_CREDENTIAL}|{OF_HEADERS}", "present": "aws:securetransport"}
    # A later check of the same caller gives the keys of its resource and of its parameters.
    later = "(?!aws:|saml:).*|aws:(resourcetag/.*|requesttag/.*|tagkeys)"
    return {
        "check": Entry(partial(check, named)),
        "explain": Entry(partial(check, named | {"explain": True})),
        "role": Entry(partial(check, {"principal": site.worker}), can_declare=False),
        "batch": Entry(partial(batch, named)),
        "signed": Entry(partial(check, {"request": request}, path="/v1/authorize"), **signed),
        "signed batch": Entry(partial(batch, {"request": request}), **signed),
        "API key": Entry(partial(check, {"bearer_token": site.ada.api_key}), OF_CREDENTIAL),
        "JWT": Entry(partial(check, {"bearer_token": site.token()}), OF_CREDENTIAL, JWT),
        "authenticate": Entry(authenticate, later),
        "plan": Entry(partial(check, named, path="/v1/plan")),
    }


def grpc_entries(site):
    call = partial(site.grpc.call, key=site.gateway.api_key)

    def ask(send, absent):
        check = {"principal": site.ada.arn, "action": ACTION, "resource": ORDER, "absent": absent}
        reply = send(check)
        return bool(re.search("VERDICT_ALLOW|PLAN_KIND_ALL", str(reply))), str(
            list(reply.undeclared_keys)
        )

    calls = {
        "Check": lambda one: call("Check", fields=one),
        "BatchCheck": lambda one: call("BatchCheck", fields={"checks": [one]}).replies[0],
        "StreamCheck": lambda one: next(iter(list(call("StreamCheck", fields=iter([one]))))),
        "Plan": lambda one: call("Plan", fields={"check": one}, service="writ.v1.Plans"),
    }
    return {name: Entry(partial(ask, send)) for name, send in calls.items()}


def authzen_entries(site):
    def post(path, context, **parts):
        body = {
            "subject": {"type": "user", "id": "ada"},
            "action": {"name": ACTION},
            "resource": {"type": "arn", "id": ORDER},
        }
        reply = site.post(f"/access/v1/{path}", body | parts | {"context": context})
        assert reply.ok, reply.text
        return reply.json()

    def evaluation(absent):
        reply = post("evaluation", dict.fromkeys(absent))
        return reply["decision"], str(reply["context"])

    def evaluations(absent):
        [reply] = post("evaluations", {"writ:absent": absent}, evaluations=[{}])["evaluations"]
        return reply["decision"], str(reply["context"])

    def search(kind, wanted, absent):
        return wanted in str(post(f"search/{kind}", {"writ:absent": absent})["results"]), ""

    searches = {"subject": "'ada'", "resource": ORDER, "action": ACTION}
    return {"evaluation": Entry(evaluation), "evaluations": Entry(evaluations)} | {
        f"search {kind}": Entry(partial(search, kind, wanted), names_keys=False)
        for kind, wanted in searches.items()
    }


def gateway_entries(site):
    bearer = {"authorization": f"Bearer {site.ada.api_key}"}

    def forward(form, uri, headers, _absent):
        sent = {
            "X-Writ-Gateway-Key": site.gateway.api_key,
            "X-Forwarded-Method": "GET",
            "X-Forwarded-Host": "127.0.0.1:9000",
            "X-Forwarded-Proto": "http",
            "X-Forwarded-Uri": uri,
            "X-Forwarded-For": "192.0.2.1",
        }
        reply = send(site.replica.port, "GET", f"/v1/forward-auth/{form}", sent | headers)
        assert reply.status in (200, 403), reply.text
        return reply.status == 200, reply.text

    def envoy(_absent):
        reply = ext_authz(site.grpc.channel, site.gateway.api_key, "shop", "/orders/1", bearer)
        return b"x-writ-principal" in reply, reply.decode(errors="replace")

    def review(user, _absent):
        attributes = {"verb": "get", "resource": "nodes"}
        status = review_access(site, resourceAttributes=attributes, **user).json()["status"]
        return status["allowed"], status["reason"]

    ingress = bearer | {"X-Original-URL": "http://shop.test/orders/1", "X-Original-Method": "GET"}
    unsigned = {"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    s3 = sign(site.ada.credentials, 9000, "GET", "/bucket/key", "s3", headers=unsigned)
    of_s3 = "aws:requestedregion|s3:(authtype|signature.*|resourceaccount|x-amz-content-sha256)"
    user = review_token(site, site.ada.credentials).json()["status"]["user"]
    reviewed = {"user": user["username"], "extra": user["extra"]}
    routed, of_node = f"{OF_PROXY}|{OF_CREDENTIAL}", "kubernetes:(group|resource)"
    entries = {
        "forward-auth": (partial(forward, "shop", "/orders/1", bearer), routed, CONNECTION),
        "no variable": (partial(forward, "shop", "/orders", bearer), routed, CONNECTION),
        "with-body": (partial(forward, "with-body/shop", "/orders", bearer), routed, CONNECTION),
        "nginx": (partial(forward, "nginx-redirect/shop", "/orders", bearer), routed, CONNECTION),
        "ingress": (partial(forward, "ingress-nginx/shop", "/", ingress), routed, CONNECTION),
        "signed in": (
            partial(forward, "site", "/orders/1", {"x-user": "ada"}),
            OF_PROXY,
            CONNECTION,
        ),
        "Envoy": (envoy, routed, CONNECTION),
        "S3": (
            partial(forward, "s3", "/bucket/key", s3),
            f"{routed}|{OF_S3}",
            f"{CONNECTION}|{of_s3}",
        ),
        "Kubernetes": (partial(review, reviewed), f"{OF_KUBERNETES}|{OF_CREDENTIAL}", of_node),
        "Kubernetes by name": (partial(review, {"user": site.ada.arn}), OF_KUBERNETES, of_node),
    }
    return {name: Entry(*parts, can_declare=False) for name, parts in entries.items()}


def command_entries(site):
    def run(*arguments):
        done = site.servers.writ(*arguments)
        assert done.returncode in (0, 1, 4), done.stderr
        return done

    def ask(command, wanted, absent):
        flags = [f"--absent={key}" for key in absent]
        question = f"--principal={site.ada.arn}", f"--action={ACTION}", f"--resource={ORDER}"
        done = run(command, *question, *flags)
        return done.stdout.startswith(wanted), done.stdout + done.stderr

    def who_can(_absent):
        done = run("access", "who-can", "--direct", f"--action={ACTION}", f"--resource={ORDER}")
        return site.ada.arn in done.stdout, ""

    def test(absent):
        file = site.servers.directory / "test.toml"
        file.write_text(
            f'policies = ["policy.json"]\nabsent = {json.dumps(absent)}\n'
            f'[[test]]\naction = "{ACTION}"\nresource = "{ORDER}"\nexpect = "allow"\n'
        )
        done = run("policy", "test", file)
        return done.returncode == 0, done.stdout

    return {
        "writ check": Entry(partial(ask, "check", "allow")),
        "writ plan": Entry(partial(ask, "plan", "all")),
        "writ access who-can": Entry(who_can, can_declare=False, names_keys=False),
        "writ policy test": Entry(test),
    }


def faults(key, entry):
    is_present = re.fullmatch(entry.present, key)
    is_absent = re.fullmatch(entry.absent, key) and not is_present
    allowed, text = entry.ask([])
    if allowed != bool(is_absent):
        yield "allows" if allowed else "denies needlessly"
    if is_absent or is_present:
        return
    if entry.names_keys and key not in text:
        yield "does not name the key"
    # An absent `aws:ViaAWSService` is false.
    if entry.can_declare and key != "aws:viaawsservice" and not entry.ask([key])[0]:
        yield "denies although the key is declared absent"


def test_an_omitted_key_never_allows_unless_the_request_shows_its_absence(site):
    groups = json_entries, grpc_entries, authzen_entries, gateway_entries, command_entries
    entries = {name: entry for group in groups for name, entry in group(site).items()}
    keys = [key for key in KEYS + APPLICATION_KEYS if not re.fullmatch(OF_STATE, key)]
    found = []
    for key in keys:
        statements = [
            allow("*"),
            allow([ACTION, "kubernetes:get"], [ORDER, "*"]),
            deny("*", Condition={"Null": {key: "false"}}),
        ]
        site.permit_user("ada", *statements)
        site.permit_role("worker", *statements)
        (site.servers.directory / "policy.json").write_text(document(*statements))
        found += [f"{name} {it}: {key}" for name in entries for it in faults(key, entries[name])]
    print(f"{len(entries)} entries, {len(keys)} keys")
    assert not found, f"{len(found)} faults:\n" + "\n".join(found)


@pytest.mark.parametrize("subject", ["principal", "bearer_token"])
def test_a_check_can_neither_set_nor_remove_a_key_that_the_node_reads_itself(site, subject):
    subject = {subject: site.ada.arn if subject == "principal" else site.ada.api_key}
    # A check may dispute the account of an ARN that names none.
    ask = partial(site.check, subject, resource=f"arn:aws:shop::{ACCOUNT}:order/1")
    for key in filter(re.compile(OF_STATE).fullmatch, KEYS):
        site.permit_user("ada", allow("*"), deny("*", Condition={"Null": {key: "false"}}))
        replies = [ask(**it) for it in ({}, {"context": {key: "1"}}, {"absent": [key]})]
        assert len({reply["allowed"] for reply in replies}) == 1, key
        assert "undeclared_keys" not in replies[0], key


def test_a_request_shows_its_scheme_and_its_headers(site):
    def allowed(url, headers=None, **fields):
        request = client_requests.sign(site.key, url, "shop")
        request["headers"] |= headers or {}
        return site.check({"request": request}, **fields)["allowed"]

    plain, linked = {"aws:SecureTransport": "false"}, {"aws:Referer": "https://evil.example/*"}
    conditions = {"Bool": plain}, {"StringLike": linked}
    site.permit_user("ada", allow("*"), *(deny("*", Condition=it) for it in conditions))
    assert allowed("https://shop.example/")
    assert not allowed("http://shop.example/")
    assert not allowed("http://shop.example/", absent=["*"])
    assert not allowed("https://shop.example/", {"Referer": "https://evil.example/a"})
    assert not allowed("https://shop.example/", {"Referer": "x" * 3000})


def test_a_trust_policy_gets_no_assumed_connection_from_a_check(site):
    condition = {"StringLike": {"aws:UserAgent": "bot*"}}
    trusts = {"Action": "sts:UseBearerToken", "Principal": {"Federated": PROVIDER}}
    site.add_role("member", trusts | {"Effect": "Allow"}, allow("shop:*"))
    site.set_trust(
        "member", trusts | {"Effect": "Allow"}, trusts | {"Effect": "Deny", "Condition": condition}
    )
    token = site.token("stranger")
    for fields, allowed in [
        ({}, False),
        ({"context": {"aws:UserAgent": "bot/1"}}, False),
        ({"context": {"aws:UserAgent": "browser"}}, True),
        ({"absent": ["aws:UserAgent"]}, True),
    ]:
        assert site.check(token, **fields)["allowed"] == allowed, fields


@pytest.mark.parametrize("header", ["X-Forwarded-For", "X-Real-IP", "Forwarded"])
def test_an_address_behind_an_unlisted_proxy_is_unknown_to_iam_but_is_audited(site, header):
    def call(key, **headers):
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        body = b"Action=ListGroups&Version=2010-05-08"
        signed = sign(key, site.writer.port, "POST", "/", "iam", data=body, headers=form)
        url = f"http://{site.writer.aws}/"
        return requests.post(url, body, headers=signed | headers, timeout=60)

    networks = [{"IpAddress": {"aws:SourceIp": it}} for it in ("203.0.113.0/24", "127.0.0.0/8")]
    users = [
        site.user(f"abroad-{header}", allow("iam:*"), deny("*", Condition=networks[0])),
        site.user(f"inside-{header}", allow("iam:*", Condition=networks[1])),
    ]
    client = "for=203.0.113.9" if header == "Forwarded" else "203.0.113.9"
    for user in users:
        assert call(user.credentials).status_code == 200
        reply = call(user.credentials, **{header: client})
        assert (reply.status_code, "aws:SourceIp is unknown" in reply.text) == (403, True)
    trail = site.servers.client(f"http://{site.writer.aws}", service="cloudtrail")
    named = [{"AttributeKey": "Username", "AttributeValue": users[0].name}]
    events = trail.lookup_events(LookupAttributes=named)["Events"]
    addresses = [json.loads(event["CloudTrailEvent"])["sourceIPAddress"] for event in events]
    assert addresses == ["127.0.0.1"] * 2
