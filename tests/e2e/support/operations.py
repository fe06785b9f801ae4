"""Calls the rows of the table of operations, as `proto/openapi.json` lists them."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import grpc
import jsonschema
import requests
from google.protobuf import json_format, message_factory

from support.check_clients import signed
from support.clients import Json
from support.cluster import ROOT, TOKEN_HEADER, Cluster, Credentials
from support.peer import Peer, path, schema

OPERATIONS_SERVICE = "writ-operations.amazonaws.com"
API = json.loads((ROOT / "proto/openapi.json").read_text())
# An access key, an API key, or no credential.
Credential = Credentials | str | None
STATUSES = {
    "INVALID_ARGUMENT": 400,
    "FAILED_PRECONDITION": 400,
    "UNAUTHENTICATED": 401,
    "PERMISSION_DENIED": 403,
    "NOT_FOUND": 404,
    "ALREADY_EXISTS": 409,
    "UNAVAILABLE": 503,
}


@dataclass(frozen=True)
class Row:
    verb: str
    route: str
    entry: Json

    @property
    def rpc(self) -> str:
        """Such as `Grants/CreateGrant`."""
        return self.entry["x-writ-method"].removeprefix("writ.v1.")

    @property
    def name(self) -> str:
        return self.rpc.partition("/")[2]

    @property
    def has_message_form(self) -> bool:
        """False for the routes whose JSON has a form of its own, such as `/v1/check`."""
        return self.route == f"/v1/{self.name}"


def _rows() -> Iterator[Row]:
    for route, verbs in API["paths"].items():
        yield from (Row(verb, route, it) for verb, it in verbs.items() if "x-writ-method" in it)


ROWS = {row.name: row for row in _rows()}


def create_key(cluster: Cluster, user: str, service: str = OPERATIONS_SERVICE) -> str:
    """Returns a new API key once every node has it."""
    iam = cluster.iam(1, prefix="~all")
    made = iam.create_service_specific_credential(UserName=user, ServiceName=service)
    return made["ServiceSpecificCredential"]["ServiceCredentialSecret"]


def over_http(
    endpoint: str, name: str, credential: Credential, fields: Json | bytes, token: str = ""
) -> tuple[int, Json]:
    """Returns the status, and the reply or the error. A reply must fit its OpenAPI schema."""
    row = ROWS[name]
    url, body = endpoint + row.route, fields
    if not isinstance(body, bytes):
        body = json.dumps(fields).encode() if row.verb == "post" else b""
    headers = _headers(credential, url, body) | ({TOKEN_HEADER: token} if token else {})
    reply = requests.request(row.verb, url, data=body, headers=headers, timeout=120)
    if not reply.ok:
        return reply.status_code, reply.json()["error"]
    described = row.entry["responses"]["200"]["content"]["application/json"]["schema"]
    jsonschema.validate(reply.json(), {**described, "components": API["components"]})
    return 200, reply.json()


def over_grpc(
    peer: Peer, address: str, rpc: str, credential: Credential, fields: Json | bytes
) -> tuple[int, Any]:
    """Returns the matching HTTP status, and the reply or the error. Findings come merged."""
    request = message_factory.GetMessageClass(schema()[1][rpc].input_type)()
    body = fields
    if not isinstance(body, bytes):
        body = json_format.ParseDict(body, request).SerializeToString()
    headers = _headers(credential, f"https://writ{path(rpc)}", len(body).to_bytes(5) + body)
    metadata = [(name.lower(), value) for name, value in headers.items()]
    replies = peer.stub(address, rpc)(iter([body]), timeout=120, metadata=metadata)
    try:
        reply = next(replies)
        for part in replies if rpc == "Access/ListFindings" else []:
            reply.MergeFrom(part)
    except grpc.RpcError as error:
        return STATUSES[error.code().name], {"message": error.details()}
    finally:
        replies.cancel()
    return 200, reply


def _headers(credential: Credential, url: str, body: bytes) -> dict[str, str]:
    if isinstance(credential, Credentials):
        return signed(credential, url, body, "writ")["headers"]
    return {"Authorization": f"Bearer {credential}"} if credential else {}
