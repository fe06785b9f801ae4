"""A cluster below feature level 5 refuses clients, and rises although a member is lost.

The data comes from `tests/released`.
"""

import contextlib
import json
import subprocess
import tomllib

import pytest
import requests
from botocore.exceptions import ClientError
from support import locks
from support.cluster import (
    ROOT,
    START_SECONDS,
    WRITERS,
    Cluster,
    Node,
    binary,
    end,
    eventually,
)

RELEASES = ROOT / "tests" / "released"
LEVELS = {"22b2128": 1, "55342988": 2, "5e397654": 3, "74595422": 4}
FLOOR, REPLICA = 5, 4


@pytest.mark.parametrize("lost", [WRITERS, REPLICA], ids=["writer", "replica"])
@pytest.mark.parametrize("release", LEVELS)
def test_the_nodes_refuse_clients_until_the_lost_member_is_removed(release, lost, tmp_path):
    cause = f"the cluster is at feature level {LEVELS[release]}, and this release serves from"
    expected = json.loads((RELEASES / release / "expected.json").read_text())
    with without(lost, release, expected.get("base_port", 19900), tmp_path) as cluster:

        def operate(*words):
            as_node = "--as-node", tmp_path / "node1", "--endpoint", cluster.grpc(1)
            return cluster.writ(*words, *as_node)

        def holding_back():
            done = operate("status", "-o", "json")
            members = json.loads(done.stdout)["nodes"] if done.returncode == 0 else []
            present = (it for it in members if it["state"] != "removed")
            return [it["node"] for it in present if it["feature_level"] < FLOOR]

        running = sorted(cluster.restarted)
        eventually(lambda: holding_back() == [lost], START_SECONDS, "the others' new levels")
        for number in running:
            ready = readiness(cluster, number)
            assert ready.status_code == 503 and cause in ready.text, number
            with pytest.raises(ClientError, match=cause) as refused:
                cluster.iam(number).list_users()
            assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503
        for change in ("token", "create", "--role", "writer"), ("keys", "rotate", "ca"):
            done = operate(*change)
            assert done.returncode != 0 and cause in done.stderr, done.stdout + done.stderr

        done = operate("node", "remove", str(lost), "--stopped")
        assert done.returncode == 0, done.stdout + done.stderr
        for number in running:
            eventually(lambda n=number: readiness(cluster, n).ok, START_SECONDS, "readiness")
            key = expected["active_key"]
            assert cluster.sts(number, *key).get_caller_identity()["Arn"].endswith("/eng/ada")
        cluster.iam(1).create_user(UserName="after-the-floor")


def test_a_new_cluster_starts_above_the_floor(cluster):
    assert min(it["feature_level"] for it in cluster.status(1)["nodes"]) >= FLOOR


def readiness(cluster, number):
    command = cluster.node_command(number)
    return requests.get(f"http://{command[command.index('--listen-ops') + 1]}/readyz", timeout=10)


@contextlib.contextmanager
def without(lost, release, base_port, directory):
    """Starts all recorded nodes but one, and does not wait for them."""
    archive = RELEASES / release / "data.tar.xz"
    subprocess.run(["tar", "--no-same-owner", "-xf", archive], cwd=directory, check=True)
    account = json.loads((directory / "account.json").read_text())
    cluster = Cluster(None, directory, account | {"nodes": []})
    for number, data_dir in enumerate(sorted(directory.glob("node?")), 1):
        aws, grpc, ops = (f"127.0.0.1:{base_port + 10 * (number - 1) + n}" for n in range(3))
        role = tomllib.loads((data_dir / "node.toml").read_text())["role"]
        command = [
            binary(), "server", "--data-dir", data_dir, "--role", role,
            "--listen-aws", aws, "--listen-grpc", grpc, "--listen-ops", ops,
            *("--kek-file", directory / "kek") * (role == "writer"),
        ]  # fmt: skip
        (directory / f"command-{number}.json").write_text(json.dumps(list(map(str, command))))
        endpoints = f"http://{aws}", f"https://{grpc}"
        cluster.nodes.append(Node(number, role, "local", *endpoints, 0, str(data_dir)))
    with locks.hold(f"ports-{base_port}"):
        try:
            for number in set(cluster.numbers()) - {lost}:
                cluster.start_again(number)
            yield cluster
        finally:
            for process in cluster.restarted.values():
                end(process)
