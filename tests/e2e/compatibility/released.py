"""Code shared by the compatibility tests and the script that records a release."""

import contextlib
import datetime
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

from interface import output_of
from support import locks
from support.cluster import PORT_RANGE, PORTS_PER_CLUSTER, ROOT, Cluster, dev_cluster

DIRECTORY = ROOT / "tests" / "released"
RELEASES = sorted(path.parent.name for path in DIRECTORY.glob("*/interface.txt"))
# A data directory records the nodes' addresses, so it must start on the same ports every time.
# These lie below the range that `free_base_port` uses.
BASE_PORT = 19900


@contextlib.contextmanager
def running(directory: Path, base_port: int = BASE_PORT) -> Iterator[Cluster]:
    """Runs `writ dev` on the ports of a recorded data directory."""
    with locks.hold(f"ports-{base_port}"), dev_cluster(directory, base_port=base_port) as cluster:
        yield cluster


@contextlib.contextmanager
def upgraded(recording: Path, directory: Path) -> Iterator[Cluster]:
    """Runs this build on a copy of a release's data directory."""
    archive = recording / "data.tar.xz"
    subprocess.run(["tar", "--no-same-owner", "-xf", archive], cwd=directory, check=True)
    base_port = json.loads((recording / "expected.json").read_text()).get("base_port", BASE_PORT)
    assert base_port + PORTS_PER_CLUSTER <= PORT_RANGE.start, "other tests may use these ports"
    with running(directory, base_port) as cluster:
        yield cluster


def answer(client, call: str, parameters: dict) -> dict:
    """The reply to a boto3 call as JSON data, with times in seconds since 1970."""
    reply = getattr(client, call)(**parameters)
    del reply["ResponseMetadata"]
    return json.loads(json.dumps(reply, default=datetime.datetime.timestamp))


def decision(cluster: Cluster, number: int, principal: str, action: str) -> str:
    """One node's decision on an action, from the exit code of `writ check`."""
    request = ("--principal", principal, "--action", action, "--resource", "*")
    done = cluster.writ("check", "--endpoint", cluster.grpc(number), *request)
    assert done.returncode in (0, 4), done.stdout + done.stderr
    return "allow" if done.returncode == 0 else "deny"


def conflicts(cluster: Cluster, number: int) -> list[dict]:
    """One node's open conflicts, without the fields that hold prose."""
    text = output_of(cluster, "conflicts", "list", "-o", "json", "--endpoint", cluster.grpc(number))
    return [
        {key: conflict[key] for key in ("id", "kind", "name")}
        | {
            "sides": [
                [side["node"], side["action"], side["author_arn"]] for side in conflict["sides"]
            ]
        }
        for conflict in json.loads(text)
    ]
