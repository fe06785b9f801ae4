"""A member that is away while others come and go, and then finds a cluster that it hardly knows."""

import shutil

from support.cluster import START_SECONDS, WRITERS, eventually

REPLICA = WRITERS + 1
NEWCOMER = WRITERS + 2


def test_who_was_away_hears_a_leader_that_joined_meanwhile(cluster, monkeypatch):
    cluster.kill(REPLICA)
    # Another node takes the place of the last writer, at its addresses.
    cluster.kill(WRITERS)
    removed = cluster.writ("node", "remove", str(WRITERS), "--stopped")
    assert removed.returncode == 0, removed.stderr
    shutil.rmtree(cluster.node(WRITERS).data_dir)
    created = cluster.writ("token", "create", "--role", "writer")
    assert created.returncode == 0, created.stderr
    monkeypatch.setenv("WRIT_JOIN_TOKEN", created.stdout.strip())
    cluster.restart(WRITERS)
    # It is ready before it votes. What is agreed after that was proposed comes after it.
    eventually(
        lambda: cluster.metric(WRITERS, "writ_raft_voters") == WRITERS,
        START_SECONDS,
        "the newcomer votes",
    )
    assert cluster.writ("token", "create", "--role", "replica").returncode == 0

    # Whoever has less than another cannot lead: of the first two, neither has what comes last.
    cluster.kill(1)
    newcomer = cluster.grpc(WRITERS)
    made = cluster.writ("token", "create", "--role", "replica", "--endpoint", newcomer)
    assert made.returncode == 0, made.stderr
    cluster.kill(2)
    cluster.restart_together(1)
    eventually(
        lambda: cluster.status(WRITERS)["leader"] == NEWCOMER, START_SECONDS, "the newcomer leads"
    )
    cluster.restart(2)

    cluster.restart(REPLICA)
    cluster.iam(WRITERS, prefix="~all").create_user(UserName="by-the-newcomer")
    assert cluster.iam(REPLICA).get_user(UserName="by-the-newcomer")
