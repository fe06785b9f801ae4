"""Presents one credential at every entry of a node, and reports which entries authenticate it."""

import base64
import hashlib
import json
import re
from collections.abc import Callable
from dataclasses import astuple

import botocore.credentials
import grpc
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest

from support import client_requests
from support.check_clients import Grpc
from support.clients import Json
from support.cluster import Cluster, Credentials

# The gateway settings that the nodes need.
_RULE = 'methods=["GET"], path="/order", action="shop:Get", resource="*"'
ROUTES = f'[{{service="shop", {_RULE}}}, {{service="site", {_RULE}}}]'
SERVICES = '[{name="site", user_header="x-user"}]'
SHOP = "http://shop.example/order"
REFUSED = "InvalidClientTokenId"
# The refusals of a JWT and of a user that a proxy names.
UNKNOWN = f"{REFUSED}|no active (user|account)|Not authorized to perform sts:AssumeRoleWithWeb"
FORM = {"content-type": "application/x-www-form-urlencoded"}

# An access key or session, or an API key, a `Jwt` or a `UserHeader`.
Secret = Credentials | str


class Jwt(str):
    """A client's token. Only a gateway or a service can present it."""


class UserHeader(str):
    """The name of a user that has signed in at a proxy."""


class Entries:
    """Each method returns whether the node knew the caller, even if it then denied the action."""

    def __init__(self, cluster: Cluster, number: int, gateway_key: str) -> None:
        self.url, self.gateway_key = cluster.endpoint(number), gateway_key
        self.http, self.channel = requests.Session(), Grpc(cluster, number).channel
        self.http.trust_env = False

    def any(self, secret: Secret) -> bool:
        """Tries one entry that takes this kind of credential."""
        return (self.forward_auth if isinstance(secret, Jwt | UserHeader) else self.check)(secret)

    def all(self, secret: Secret) -> dict[str, bool]:
        entries: list[Callable[..., bool]] = [self.forward_auth, self.envoy]
        if not isinstance(secret, UserHeader):
            entries += [self.authorize]
        if not isinstance(secret, Jwt | UserHeader):
            entries += [self.check, self.authzen, self.scim, self.grpc, self.operation]
        if isinstance(secret, Credentials):
            entries += [self.query, self.presigned, self.kubernetes]
        return {entry.__name__: entry(secret) for entry in entries}

    def query(self, key: Credentials) -> bool:
        form = b"Action=GetCallerIdentity&Version=2011-06-15"
        return self._call(key, "POST", "/", form, "sts", FORM)

    def presigned(self, key: Credentials) -> bool:
        return _knows(self.http.get(self._presign(key), timeout=60))

    def check(self, secret: Secret) -> bool:
        body = {"principal": "arn:aws:iam::123456789012:root", "action": "a:B", "resource": "*"}
        return self._call(secret, "POST", "/v1/check", json.dumps(body).encode())

    def authzen(self, secret: Secret) -> bool:
        body = {
            "subject": {"type": "user", "id": "gateway"},
            "action": {"name": "a:B"},
            "resource": {"type": "arn", "id": "arn:aws:a:::b"},
        }
        return self._call(secret, "POST", "/access/v1/evaluation", json.dumps(body).encode())

    def scim(self, secret: Secret) -> bool:
        return self._call(secret, "GET", "/scim/v2/ServiceProviderConfig", b"")

    def operation(self, secret: Secret) -> bool:
        return self._call(secret, "POST", "/v1/ListGrants", b"{}")

    def grpc(self, secret: Secret) -> bool:
        method, empty = "/writ.v1.Authorization/Check", bytes(5)
        headers = _headers(secret, "POST", f"https://writ{method}", empty, "writ")
        code = self.channel.unary_unary(method).future(b"", 60, list(headers.items())).code()
        assert code.name in ("OK", "NOT_FOUND", "PERMISSION_DENIED", "UNAUTHENTICATED"), code
        return code != grpc.StatusCode.UNAUTHENTICATED

    def authorize(self, secret: Secret) -> bool:
        body: Json = {"action": "shop:Get", "resource": "*"}
        if isinstance(secret, str):
            body["bearer_token"] = secret
        else:
            body["request"] = client_requests.sign(secret, SHOP, "shop")
        return _knows(self._ask("/v1/authorize", body))

    def forward_auth(self, secret: Secret) -> bool:
        headers = _headers(secret, "GET", SHOP, b"", "shop") | {
            "x-writ-gateway-key": self.gateway_key,
            "x-forwarded-method": "GET",
            "x-forwarded-proto": "http",
            "x-forwarded-host": "shop.example",
            "x-forwarded-uri": "/order",
            "x-forwarded-for": "127.0.0.1",
        }
        url = f"{self.url}/v1/forward-auth/{_service(secret)}"
        return _knows(self.http.get(url, headers=headers, timeout=60))

    def envoy(self, secret: Secret) -> bool:
        headers = _headers(secret, "GET", SHOP, b"", "shop") | {"host": "shop.example"}
        reply = ext_authz(self.channel, self.gateway_key, _service(secret), "/order", headers)
        is_refused = re.search(UNKNOWN.encode(), reply)
        assert is_refused or b"arn:aws:" in reply, reply
        return not is_refused

    def kubernetes(self, key: Credentials) -> bool:
        url = self._presign(key, headers={"x-k8s-aws-id": "demo"})
        token = "k8s-aws-v1." + base64.urlsafe_b64encode(url.encode()).decode().rstrip("=")
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview"}
        reply = self._ask("/v1/kubernetes/demo/token-review", body | {"spec": {"token": token}})
        status = reply.json()["status"]
        return bool(status["authenticated"]) or "is invalid" not in status["error"]

    def _presign(self, key: Credentials, **parts: Json) -> str:
        url = f"{self.url}/?Action=GetCallerIdentity&Version=2011-06-15"
        return str(client_requests.sign(key, url, "sts", 60, **parts)["url"])

    def _ask(self, path: str, body: Json) -> requests.Response:
        headers = {"authorization": f"Bearer {self.gateway_key}"}
        return self.http.post(self.url + path, json=body, headers=headers, timeout=60)

    def _call(
        self,
        secret: Secret,
        method: str,
        path: str,
        body: bytes,
        service: str = "writ",
        extra: dict[str, str] | None = None,
    ) -> bool:
        headers = _headers(secret, method, self.url + path, body, service) | (extra or {})
        return _knows(
            self.http.request(method, self.url + path, data=body, headers=headers, timeout=60)
        )


def ext_authz(channel: grpc.Channel, key: str, service: str, uri: str, headers: Json) -> bytes:
    """Asks about a GET as Envoy does, and returns the encoded reply."""
    pairs = (_field(3, _field(1, name), _field(2, value)) for name, value in headers.items())
    http = _field(2, _field(2, "GET"), *pairs, _field(4, uri), _field(5, "shop.example"))
    source = _field(1, _field(1, _field(1, _field(2, "127.0.0.1"))))
    extension = _field(10, _field(1, "writ_service"), _field(2, service))
    call = channel.unary_unary("/envoy.service.auth.v3.Authorization/Check")
    metadata = [("authorization", f"Bearer {key}")]
    return bytes(call(_field(1, source, _field(4, http), extension), 60, metadata))


def _knows(reply: requests.Response) -> bool:
    # The node says so only about a valid key.
    if "does not accept an API key" in reply.text:
        return True
    if reply.status_code == 401 or re.search(UNKNOWN, reply.text):
        return False
    is_denied = re.search("AccessDenied|is not authorized|Cannot call", reply.text)
    assert reply.ok or is_denied, (reply.url, reply.text)
    return True


def _service(secret: Secret) -> str:
    return "site" if isinstance(secret, UserHeader) else "shop"


def _headers(secret: Secret, method: str, url: str, body: bytes, service: str) -> dict[str, str]:
    if isinstance(secret, UserHeader):
        return {"x-user": secret}
    if isinstance(secret, str):
        return {"authorization": f"Bearer {secret}"}
    digest = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest()}
    request = AWSRequest(method, url, data=body, headers=digest)
    key = botocore.credentials.Credentials(*astuple(secret))
    SigV4Auth(key, service, "us-east-1").add_auth(request)
    return {name.lower(): value for name, value in request.headers.items()}


def _field(number: int, *parts: bytes | str) -> bytes:
    """Encodes a length-delimited protobuf field of under 16 KiB."""
    content = b"".join(part.encode() if isinstance(part, str) else part for part in parts)
    high, low = divmod(len(content), 128)
    return bytes([number << 3 | 2, *([low | 128, high] if high else [low])]) + content
