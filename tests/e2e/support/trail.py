"""Reads and verifies the audit trail of a node."""

import gzip
import json
import subprocess
from pathlib import Path

from support.clients import Json
from support.cluster import Cluster, eventually

FILE_SECONDS = 60
LONG_AGO = "2020-01-01T00:00:00Z"


def directory(cluster: Cluster, number: int) -> Path:
    """Where a node has its trail."""
    return Path(cluster.node(number).data_dir) / "audit"


def files(cluster: Cluster, number: int, kind: str = "CloudTrail") -> list[Path]:
    """The files of a node's trail, oldest first."""
    return sorted(directory(cluster, number).glob(f"AWSLogs/*/{kind}/**/*.json.gz"))


def records(cluster: Cluster, number: int) -> list[Json]:
    """All records that are in files."""
    found = []
    for path in files(cluster, number):
        found += json.loads(gzip.decompress(path.read_bytes()))["Records"]
    return found


def recorded(cluster: Cluster, number: int, response: Json) -> Json:
    """The record of a call, once it is in a file."""
    request = response["ResponseMetadata"]["RequestId"]

    def find() -> list[Json]:
        return [one for one in records(cluster, number) if one["requestID"] == request]

    found = eventually(find, FILE_SECONDS, f"a record of {request}")
    assert len(found) == 1, found
    return found[0]


def all_records(cluster: Cluster, number: int) -> list[Json]:
    """The records of all calls so far.

    Calls of one period go into several files, which appear one by one. They are all there once a
    call is in a file that was made after the first of them had appeared.
    """
    for _ in range(2):
        recorded(cluster, number, cluster.iam(number).list_account_aliases())
    return records(cluster, number)


def validate(cluster: Cluster, number: int) -> subprocess.CompletedProcess[str]:
    """`aws cloudtrail validate-logs` of a node's whole trail."""
    trail = describe(cluster, number)
    return cluster.aws(
        number,
        "cloudtrail",
        "validate-logs",
        "--verbose",
        "--trail-arn",
        trail["TrailARN"],
        "--start-time",
        LONG_AGO,
        env={"AWS_ENDPOINT_URL": cluster.endpoint(number)},
    )


def describe(cluster: Cluster, number: int) -> Json:
    """The one trail of a node."""
    done = cluster.aws(number, "cloudtrail", "describe-trails")
    assert done.returncode == 0, done.stderr
    [trail] = json.loads(done.stdout)["trailList"]
    return trail
