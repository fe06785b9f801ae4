"""The operations of the S3 gateway and their inputs, from the manual's generated tables."""

import base64
import hashlib
import re
from collections.abc import Iterator
from typing import NamedTuple

from support.cluster import ROOT
from support.servers import ACCOUNT

# The inputs outside S3's own that the routers and handlers of the stores read: MinIO's
# cmd/api-router.go, SeaweedFS's weed/s3api/s3api_server.go and Garage's src/api/s3/router.rs.
OTHER_PARAMETERS = """accelerate Action allow-unordered analytics events id intelligent-tiering
    inventory lambdaArn logging metadata metrics notification ownershipControls PartNumber
    policyStatus publicAccessBlock replication replication-check replication-metrics
    replication-reset replication-reset-status requestPayment restore torrent website"""
OTHER_HEADERS = """x-amz-meta-snowball-auto-extract x-amz-replication-status x-amz-target
    x-minio-extract x-minio-force-delete seaweed-x-amz-version-id x-seaweedfs-principal
    x-forwarded-prefix range if-unmodified-since content-encoding"""
# nginx refuses a header with a control character, so only a query can have one.
AWKWARD_HEADERS = ["", "x", "0", "true", "*", "a/../b", "multipart/form-data; boundary=b"]
AWKWARD_PARAMETERS = ["\n", "1\n", " ", "01", "-1", "65536", "%0A", *AWKWARD_HEADERS[:-1]]
# Valid values that a type's description does not give. The test fills in the names in braces.
VALUES = {
    "uploadId": "{upload}",
    "versionId": "{version}",
    "prefix": "",
    "delimiter": "/",
    "if-match": "{etag}",
    "if-none-match": "*",
    "content-md5": "{md5}",
    "content-type": "application/x-www-form-urlencoded",
    "range": "bytes=0-99",
    "x-amz-content-sha256": "{sha256}",
    "x-amz-copy-source": "{bucket}/source",
    "x-amz-copy-source-range": "bytes=0-1",
    "x-amz-expected-bucket-owner": ACCOUNT,
    "x-amz-source-expected-bucket-owner": ACCOUNT,
    "x-amz-object-attributes": "ETag,ObjectParts",
    "x-amz-object-lock-retain-until-date": "2099-01-01T00:00:00Z",
    "x-amz-storage-class": "STANDARD",
    "x-amz-tagging": "added=1",
}


class Input(NamedTuple):
    # `query`, `header`, or `presigned` for a header in the query of a presigned URL
    place: str
    name: str


class Operation(NamedTuple):
    name: str
    action: str
    method: str
    path: str
    required: list[str]
    inputs: set[Input]


def _rows(heading: str) -> Iterator[list[str]]:
    page = (ROOT / "docs/reference/s3-operations.md").read_text()
    lines = page.split(f"## {heading}\n")[1].split("\n## ")[0].splitlines()
    for line in [it for it in lines if it.startswith("|")][2:]:
        yield [cell.strip() for cell in line.split("|")[1:-1]]


def _names(cell: str) -> list[str]:
    return [name.replace("-*", "-a") for name in re.findall(r"`([^`]+)`", cell)]


def _inputs(parameters: list[str], headers: list[str]) -> set[Input]:
    inputs = {Input("query", name) for name in parameters}
    inputs |= {Input("presigned", name) for name in headers if name.startswith("x-amz-")}
    return inputs | {Input("header", name) for name in headers}


def operations() -> list[Operation]:
    actions = {name: action.strip("`") for name, action, *_ in _rows("Rules")}
    found = []
    for name, request, parameters, headers in _rows("Inputs"):
        if request:
            method, uri = request.strip("`").split()
            path, _, query = uri.partition("?")
            required = query.split("&") if query else []
            inputs = _inputs(required + _names(parameters), _names(headers))
            found.append(Operation(name, actions[name], method, path, required, inputs))
    return found


def valid_values() -> dict[Input, str]:
    """Returns every input of the table and of the stores, with a value of its type."""
    values = dict.fromkeys(_inputs(OTHER_PARAMETERS.split(), []), "")
    values |= dict.fromkeys(_inputs([], OTHER_HEADERS.split()), "true")
    for place, cell, kind, *_ in _rows("Types"):
        value = kind.split("`")[1] if kind[0] == "`" else "" if kind.startswith("empty") else "1"
        names = _names(cell)
        values |= dict.fromkeys(
            _inputs(names, []) if place[0] == "P" else _inputs([], names), value
        )
    return {it: VALUES.get(it.name, value) for it, value in values.items()}


def digests(body: bytes) -> dict[str, str]:
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
    return {"md5": md5, "sha256": hashlib.sha256(body).hexdigest()}
