"""`writ doctor` on three writers and a replica. The last test stops nodes."""

import json

from support.cluster import Credentials, eventually
from support.cuts import cut, heal

CHECKS = ["members", "quorum", "lag", "clocks", "disks", "certificates", "versions"]
CHECKS += ["islands", "inbound", "writes", "removed", "kek", "conflicts", "backups"]
CHECKS += ["settings"]
NOTICE_SECONDS = 60


def faults(cluster) -> set[tuple]:
    """Returns the warnings and problems, apart from warnings about the test machine's disk."""
    done = cluster.writ("doctor", "-o", "json", "--endpoint", cluster.grpc(1))
    report = json.loads(done.stdout)
    assert done.returncode == (1 if report["status"] == "problem" else 0)
    # `audit` has a line only if a writer reports a backup.
    assert {item["check"] for item in report["findings"]} - {"audit"} == set(CHECKS)
    found = [item for item in report["findings"] if item["status"] != "ok"]
    assert all(item["action"] for item in found)
    found = {(item["check"], item["status"], item["node"]) for item in found}
    return {fault for fault in found if fault[:2] != ("disks", "warning")}


def test_a_healthy_cluster_passes(cluster, tmp_path):
    assert cluster.writ("backup", "create", tmp_path / "backup").returncode == 0
    undelivered = {("audit", "warning", None)}
    eventually(lambda: faults(cluster) == undelivered, NOTICE_SECONDS, "only that warning")
    assert [cluster.metric(n, "writ_writers_heard") for n in cluster.numbers()] == [3, 3, 3, 0]
    table = cluster.writ("doctor").stdout
    assert "MiB free" in table
    assert cluster.writ("version").stdout.split()[1] in table


def test_the_doctor_needs_the_status_permission(cluster):
    iam = cluster.iam(1, prefix="~all")
    iam.create_user(UserName="guest")
    key = Credentials.of(iam.create_access_key(UserName="guest")["AccessKey"])
    done = cluster.writ("doctor", env=key.environment())
    assert (done.returncode, done.stdout) == (1, "")
    assert "writ:GetClusterStatus" in done.stderr


def test_islands_of_writers_are_a_problem(cluster):
    cut(cluster, 3)
    eventually(lambda: ("islands", "problem", None) in faults(cluster), NOTICE_SECONDS, "islands")
    assert "[1, 2], [3]" in cluster.writ("doctor").stdout
    assert [cluster.metric(n, "writ_writers_heard") for n in (1, 2, 3)] == [2, 2, 1]
    heal(cluster)


def test_stopped_nodes_and_a_lost_quorum_are_problems(cluster):
    def expect(*wanted):
        eventually(lambda: faults(cluster) >= set(wanted), NOTICE_SECONDS, str(wanted))

    cluster.kill(4)
    expect(("members", "problem", 4), ("clocks", "warning", None))
    cluster.kill(3)
    expect(("members", "problem", 3), ("quorum", "warning", None))
    cluster.kill(2)
    expect(("members", "problem", 2), ("quorum", "problem", None))
    done = cluster.writ("doctor")
    assert done.returncode == 1
    assert "1 of 3 voters are up" in done.stdout
    assert "fix: start the node" in done.stdout
