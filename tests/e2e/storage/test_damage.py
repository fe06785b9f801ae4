"""Damage to what a node holds, in its memory and on its disk, is found and mended."""

import json
import os
import re

import pytest
from support import snapshot_file
from support.cluster import DIGEST_SECONDS, all_equal, eventually
from support.snapshot_file import EVERY_RECORDS, SNAPSHOT_SECONDS

ROUNDS = 3

pytestmark = pytest.mark.expects_alarm(r"\balarm\b")


@pytest.fixture
def cluster(own_cluster):
    """A cluster of which alarms are expected."""
    return own_cluster


def data_dir(cluster, number: int):
    command = cluster.node_command(number)
    return snapshot_file.Path(command[command.index("--data-dir") + 1])


def damage(cluster, monkeypatch):
    """Leaves node 3 down, with one value that is other than the others'."""
    monkeypatch.setenv("WRIT_SNAPSHOT_EVERY_RECORDS", str(EVERY_RECORDS))
    for number in cluster.numbers():
        cluster.kill(number)
        cluster.restart(number)
    cluster.iam(1).create_user(UserName="somebody", Path="/sound/")
    for number in range(2 * EVERY_RECORDS):
        cluster.iam(1, prefix="~all").create_user(UserName=f"user{number}")
    made = cluster.metric(3, "writ_log_last")
    eventually(
        lambda: cluster.metric(3, "writ_snapshot_lsn") > made - EVERY_RECORDS,
        SNAPSHOT_SECONDS,
        "a snapshot of node 3",
    )
    cluster.kill(3)
    newest = snapshot_file.newest(data_dir(cluster, 3))
    assert snapshot_file.change(newest, b"/sound/", b"/wrong/") == 1


def wait_until_mended(cluster):
    eventually(
        lambda: cluster.metric(3, "writ_state_mended_slots") == 1,
        DIGEST_SECONDS,
        "node 3 has taken on what differs",
    )


def test_one_value_that_is_other_at_one_node_is_found_and_mended(cluster, monkeypatch):
    damage(cluster, monkeypatch)
    # Without node 2 no majority says who is right, so that the alarm stays to be looked at.
    cluster.kill(2)
    cluster.restart(3)
    for number, peer in [(1, 3), (3, 1)]:
        eventually(
            lambda number=number, peer=peer: is_alarmed(cluster, number, peer),
            DIGEST_SECONDS,
            f"node {number} says that node {peer} differs",
        )
    assert not is_alarmed(cluster, 1, 4)
    cluster.restart(2)
    wait_until_mended(cluster)
    eventually(
        lambda: cluster.metric(3, "writ_state_mending") == 0,
        DIGEST_SECONDS,
        "node 3 serves again",
    )
    assert re.search(r"divergence: nodes \[[124, ]+\] agree on a different state", cluster.output())
    assert "divergence: 1 slots were repaired from node" in cluster.output()
    assert cluster.metric(3, "writ_alarms_total") >= 1
    for _ in range(ROUNDS):
        user = cluster.iam(3).get_user(UserName="somebody")["User"]
        assert user["Path"] == "/sound/"
        for number in cluster.numbers():
            eventually(
                lambda number=number: is_equal_by_now(cluster, number),
                DIGEST_SECONDS,
                f"equal digests as node {number} sees them",
            )
        cluster.iam(3, prefix="~all").tag_user(
            UserName="somebody", Tags=[{"Key": "k", "Value": "v"}]
        )
        cluster.kill(3)
        cluster.restart(3)


def test_what_a_mended_node_had_alone_is_told_after_its_removal(cluster, monkeypatch):
    damage(cluster, monkeypatch)
    cluster.restart(3)
    wait_until_mended(cluster)
    cluster.kill(3)
    removed = cluster.writ("node", "remove", "3")
    assert removed.returncode == 0, removed.stderr
    told = cluster.writ("recover", data_dir(cluster, 3))
    assert told.returncode == 0, told.stderr
    bundle = json.loads(told.stdout)
    assert (bundle["transactions"], bundle["transactions_gone"]) == ([], 0)


def test_a_flipped_byte_is_found_while_the_node_runs(cluster, monkeypatch):
    monkeypatch.setenv("WRIT_SNAPSHOT_EVERY_RECORDS", str(EVERY_RECORDS))
    monkeypatch.setenv("WRIT_SNAPSHOT_LOG_BYTES_MAX", "0")
    monkeypatch.setenv("WRIT_SNAPSHOT_CHECK_EVERY_S", "1")
    cluster.kill(3)
    cluster.restart(3)
    made = 0
    while cluster.metric(3, "writ_log_first") == 1:
        cluster.iam(1, prefix="~all").create_user(UserName=f"user{made}")
        made += 1
    # The log does not reach back: without a snapshot the node could not start any more.
    damaged = list(data_dir(cluster, 3).rglob("*.snap"))
    for path in damaged:
        with path.open("r+b") as file:
            file.seek(path.stat().st_size // 2)
            byte = file.read(1)[0]
            file.seek(-1, os.SEEK_CUR)
            file.write(bytes([byte ^ 1]))
    # One that a newer one has replaced meanwhile is gone without having been read.
    # The replacement of a damaged one has the same name if the log has not grown.
    eventually(
        lambda: all(it.with_suffix(".damaged").exists() or not it.exists() for it in damaged), SNAPSHOT_SECONDS, "all are found"
    )
    aside = len([path for path in damaged if path.with_suffix(".damaged").exists()])
    assert aside >= 1
    eventually(
        lambda: cluster.metric(3, "writ_snapshots_damaged_total") == aside,
        SNAPSHOT_SECONDS,
        "each that was read is counted",
    )
    eventually(
        lambda: list(data_dir(cluster, 3).rglob("*.snap")), SNAPSHOT_SECONDS, "another is taken"
    )
    cluster.kill(3)
    cluster.restart(3)
    pages = cluster.iam(3).get_paginator("list_users").paginate()
    assert sum(len(page["Users"]) for page in pages) == made
    cluster.assert_equal_digests()


def is_alarmed(cluster, number: int, peer: int) -> bool:
    """Whether `writ status` and the metric of a node both say that a peer holds something else."""
    [seen] = [node for node in cluster.status(number)["nodes"] if node["node"] == peer]
    gauge = cluster.metric(number, f'writ_replication_diverged{{peer="{peer}"}}')
    return (seen["digest"], gauge) == ("different", 1)


def is_equal_by_now(cluster, number: int) -> bool:
    """Nodes that were found to differ may be seen to for a while."""
    others = [node for node in cluster.status(number)["nodes"] if node["node"] != number]
    different = any(node["digest"] == "different" for node in others)
    return not different and all_equal(cluster.status(number))
