"""A good call and a bad credential leave their audit record, metric and span in every protocol."""

import hashlib
import json
import secrets
from collections.abc import Callable
from dataclasses import dataclass, replace

import grpc
import pytest
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import sign_in, trail
from support.check_clients import Grpc, make_api_key
from support.cluster import Cluster, eventually
from support.collector import Collector

PARENT = "00f067aa0ba902b7"
EXPORT_SECONDS = 60


@dataclass
class Sender:
    """A user with one credential of each kind. It calls node 1, in one trace."""

    cluster: Cluster
    name: str
    key_id: str
    secret: str
    api_key: str
    password: str = sign_in.PASSWORD
    trace: str = ""

    def traced(self, headers):
        return {"traceparent": f"00-{self.trace}-{PARENT}-01", **headers}

    def bearer(self, *_):
        return {"authorization": f"Bearer {self.api_key}"}

    def sign(self, url, body, service="writ", headers=None):
        headers = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest(), **(headers or {})}
        request = AWSRequest("POST", url, data=body, headers=headers)
        SigV4Auth(Credentials(self.key_id, self.secret), service, "us-east-1").add_auth(request)
        return {name.lower(): value for name, value in request.headers.items()}

    def post(self, path, body, credential, *options):
        url = self.cluster.endpoint(1) + path
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = self.traced(credential(url, body, *options))
        return requests.post(url, body, headers=headers, timeout=60)

    def grpc(self, method, message, credential):
        framed = b"\0" + len(message).to_bytes(4) + message
        metadata = self.traced(credential(f"https://writ{method}", framed))
        with Grpc(self.cluster, 1).channel as channel:
            call = channel.unary_unary(method).future(message, 60, list(metadata.items()))
            return call.code() == grpc.StatusCode.OK


def field(number, *parts):
    """Encodes a length-delimited protobuf field of under 128 bytes."""
    content = b"".join(parts)
    return bytes([number << 3 | 2, len(content)]) + content


def query(user):
    form = b"Action=ListUsers&Version=2010-05-08"
    headers = {"content-type": "application/x-www-form-urlencoded"}
    return user.post("/", form, user.sign, "iam", headers).ok


def cloudtrail(user):
    headers = {"x-amz-target": "CloudTrail_20131101.DescribeTrails"}
    return user.post("/", {}, user.sign, "cloudtrail", headers).ok


def access_analyzer(user):
    body = {"policyDocument": "{}", "policyType": "IDENTITY_POLICY"}
    return user.post("/policy/validation", body, user.sign, "access-analyzer").ok


def scim(user):
    return user.post("/scim/v2/Users", {"userName": "provisioned"}, user.bearer).ok


def check(user):
    body = {"principal": "arn:aws:iam::123456789012:root", "action": "a:B", "resource": "*"}
    return user.post("/v1/check", body, user.bearer).ok


def plan(user):
    body = {"principal": "arn:aws:iam::123456789012:root", "action": "a:B", "resource": "*"}
    return user.post("/v1/plan", body, user.bearer).ok


def grpc_plan(user):
    message = field(1, field(1, b"any"), field(2, b"a:B"), field(3, b"*"))
    return user.grpc("/writ.v1.Plans/Plan", message, user.bearer)


def wait(user):
    return user.post("/v1/wait", {}, user.sign).ok


def changes(user):
    url = f"{user.cluster.endpoint(1)}/v1/changes"
    return requests.get(url, headers=user.traced(user.bearer()), timeout=60).ok


def authzen(user):
    body = {
        "subject": {"type": "user", "id": user.name},
        "action": {"name": "a:B"},
        "resource": {"type": "arn", "id": "arn:aws:a:::b"},
    }
    return user.post("/access/v1/evaluation", body, user.bearer).ok


def kubernetes(user):
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": "x"}}
    return user.post("/v1/kubernetes/demo/token-review", body, user.bearer).ok


def forward_auth(user):
    headers = {
        "x-writ-gateway-key": user.api_key,
        "x-forwarded-method": "GET",
        "x-forwarded-proto": "http",
        "x-forwarded-host": "shop.example",
        "x-forwarded-uri": "/bucket/key",
        "x-forwarded-for": "127.0.0.1",
    }
    reply = user.post("/v1/forward-auth/s3", b"", lambda *_: headers)
    return "InvalidGatewayKey" not in reply.text


def envoy(user):
    http = field(2, field(2, b"GET"), field(4, b"/bucket/key"), field(5, b"shop.example"))
    source = field(1, field(1, field(1, field(2, b"127.0.0.1"))))
    service = field(10, field(1, b"writ_service"), field(2, b"s3"))
    message = field(1, source, field(4, http), service)
    return user.grpc("/envoy.service.auth.v3.Authorization/Check", message, user.bearer)


def grpc_change(user):
    return user.grpc("/writ.v1.Cluster/CreateAccount", field(1, b"210987654321"), user.sign)


def console(user):
    fields = {"account": user.cluster.account_id, "username": user.name, "password": user.password}
    client = sign_in.Client(user.cluster)
    # Another page supplies the CSRF token, so that only the POST counts for the sign-in route.
    fields["csrf"] = sign_in.find(client.get("root-signin"), "//*[@name='csrf']/@value")
    return client.send("POST", "signin", data=fields, headers=user.traced({})).status_code == 303


@dataclass
class Protocol:
    """`good` and `bad` are the metric's `op` and `code`, then the record's name and error code."""

    send: Callable
    api: str
    good: tuple
    bad: tuple


SIGNATURE, KEY, GRPC = "SignatureDoesNotMatch", "InvalidClientTokenId", "unauthenticated"
SIGN_IN = "/console/signin"


def unrecorded(send, op, code=KEY):
    """Checks, waits and polls that succeed leave no audit record."""
    return Protocol(send, "http", (op, "ok"), (op, code, op, code))


PROTOCOLS = [
    Protocol(
        query,
        "aws",
        ("ListUsers", "ok", "ListUsers", None),
        ("Unknown", SIGNATURE, "ListUsers", SIGNATURE),
    ),
    Protocol(
        cloudtrail,
        "aws",
        ("DescribeTrails", "ok", "DescribeTrails", None),
        ("DescribeTrails", SIGNATURE, "DescribeTrails", SIGNATURE),
    ),
    Protocol(
        access_analyzer,
        "aws",
        ("ValidatePolicy", "ok", "ValidatePolicy", None),
        ("ValidatePolicy", "InvalidSignatureException", "ValidatePolicy", SIGNATURE),
    ),
    Protocol(
        scim, "scim", ("Create", "ok", "CreateUser", None), ("Create", "refused", "CreateUser", KEY)
    ),
    Protocol(
        grpc_change,
        "grpc",
        ("CreateAccount", "ok", "CreateAccount", None),
        ("Unknown", GRPC, "CreateAccount", GRPC),
    ),
    Protocol(envoy, "grpc", ("ExtAuthz", "ok"), ("Unknown", GRPC, "Check", GRPC)),
    Protocol(
        console,
        "console",
        (SIGN_IN, "ok", "ConsoleLogin", None),
        (SIGN_IN, "refused", "ConsoleLogin", "AccessDenied"),
    ),
    unrecorded(check, "Check"),
    unrecorded(plan, "Plan"),
    Protocol(grpc_plan, "grpc", ("Plan", "ok"), ("Unknown", GRPC, "Plan", GRPC)),
    unrecorded(wait, "Wait", SIGNATURE),
    unrecorded(changes, "WatchChanges"),
    unrecorded(authzen, "AuthZen"),
    unrecorded(kubernetes, "KubernetesReview"),
    unrecorded(forward_auth, "ForwardAuth"),
]


@pytest.fixture(scope="module")
def collector():
    with Collector("grpc") as collector:
        yield collector


@pytest.fixture(scope="module")
def dev_environment(collector):
    return {
        "WRIT_OTLP_ENDPOINT": collector.url,
        "OTEL_BSP_SCHEDULE_DELAY": "50",
        "WRIT_AUDIT_FILE_EVERY_S": "1",
    }


@pytest.mark.parametrize("protocol", PROTOCOLS, ids=lambda protocol: protocol.send.__name__)
def test_call_and_refusal_are_recorded_counted_and_traced(cluster, collector, protocol):
    iam, name = cluster.iam(1), protocol.send.__name__
    api_key, _ = make_api_key(iam, name, "*")
    key = iam.create_access_key(UserName=name)["AccessKey"]
    iam.create_login_profile(UserName=name, Password=sign_in.PASSWORD)
    good = Sender(cluster, name, key["AccessKeyId"], key["SecretAccessKey"], api_key)
    bad = replace(good, secret="wrong", password="Wrong1horse", api_key=api_key[:-8] + "A" * 8)

    for sender, (op, code, *_) in (good, protocol.good), (bad, protocol.bad):
        metric = f'writ_requests_total{{api="{protocol.api}",op="{op}",code="{code}"}}'
        before, trace = cluster.metric(1, metric), secrets.token_hex(16)
        assert protocol.send(replace(sender, trace=trace)) == (sender is good)
        assert cluster.metric(1, metric) == before + 1, metric
        [span] = eventually(
            lambda t=trace: collector.named(protocol.api, t), EXPORT_SECONDS, "a span"
        )
        named = span.attributes["action" if protocol.api == "aws" else "op"]
        assert (span.parent, named, span.attributes["code"]) == (PARENT, op, code)

    records, key_ids = trail.all_records(cluster, 1), (good.key_id, api_key.split("_")[1])
    own = [
        one
        for one in records
        if one["userIdentity"].get("userName") == name
        or one["userIdentity"].get("accessKeyId") in key_ids
    ]
    own.sort(key=lambda one: "errorCode" in one)
    expected = [outcome[2:] for outcome in (protocol.good, protocol.bad) if outcome[2:]]
    assert [(one["eventName"], one.get("errorCode")) for one in own] == expected
    for one in own:
        assert (one["sourceIPAddress"], one["additionalEventData"]["node"]) == ("127.0.0.1", 1)
    observed = repr(records) + repr(collector.spans)
    for secret in good.secret, good.password, bad.password, api_key[-52:-8]:
        assert secret not in observed
