"""An operator who errs is told so, and the cluster stays as it was.

Nodes 1 to 3 are writers, 4 is a replica. The tests run in order: the last ones remove nodes.
"""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from botocore.exceptions import ClientError
from support.cluster import eventually

NOTICE_SECONDS = 60


def entry(cluster, number: int) -> dict:
    """A node as node 1 knows it."""
    return next(node for node in cluster.status(1)["nodes"] if node["node"] == number)


def remove(cluster, number: int, asked: int = 1):
    """Has node `asked` remove a node."""
    return cluster.writ("node", "remove", str(number), "--endpoint", cluster.grpc(asked))


def test_a_node_that_never_was_is_named(cluster):
    refused = remove(cluster, 99)
    assert refused.returncode == 1
    assert "there is no node 99 in the cluster" in refused.stderr


def test_a_replica_says_to_ask_a_writer(cluster):
    refused = remove(cluster, 3, asked=4)
    assert refused.returncode == 1
    assert "ask a writer" in refused.stderr
    assert entry(cluster, 3)["state"] == "active"


def test_a_writer_that_leaves_and_is_not_removed_writes_again_under_a_newer_roster(cluster):
    def epoch() -> int:
        return max(node["epoch"] for node in cluster.status(1)["nodes"])

    before = epoch()
    leave(cluster, 2, before)
    assert not creates_a_user(cluster, 2, "while-leaving")
    # What it has promised holds when it starts again.
    cluster.kill(2)
    cluster.restart(2)
    eventually(lambda: creates_a_user(cluster, 2, "stays"), NOTICE_SECONDS, "node 2 writes")
    assert epoch() > before, "a removal that comes late would take effect"


def leave(cluster, number: int, epoch: int):
    """Node 1 asks another to leave, and does not have it removed."""
    directory = Path(cluster.node(1).data_dir)
    files = [(directory / name).read_bytes() for name in ("ca.pem", "node.key", "node.pem")]
    credentials = grpc.ssl_channel_credentials(*files)
    override = [("grpc.ssl_target_name_override", "writ")]
    with grpc.secure_channel(cluster.grpc(number), credentials, override) as channel:
        # LeaveRequest.epoch, a varint of one byte.
        channel.unary_unary("/writ.v1.Peer/Leave")(bytes([0x08, epoch]))


def test_only_the_node_that_is_gone_can_be_removed_while_it_is_gone(cluster):
    cluster.kill(3)
    eventually(
        lambda: not entry(cluster, 3)["connected"], NOTICE_SECONDS, "node 1 misses node 3"
    )
    refused = remove(cluster, 2)
    assert refused.returncode == 1
    assert "without node 2 too few of the 2 other voters are connected" in refused.stderr
    assert "bring node 3 back, or remove it first" in refused.stderr
    assert entry(cluster, 2)["state"] == "active"

    removed = remove(cluster, 3)
    assert removed.returncode == 0, removed.stderr
    assert entry(cluster, 3)["state"] == "removed"
    again = remove(cluster, 3)
    assert again.returncode == 0, again.stderr


def test_of_two_last_writers_that_remove_each_other_one_stays_and_writes_at_once(cluster):
    with ThreadPoolExecutor() as pool:
        removals = {gone: pool.submit(remove, cluster, gone, 3 - gone) for gone in (1, 2)}
    stays = [gone for gone, removal in removals.items() if removal.result().returncode != 0]
    assert len(stays) == 1, [removal.result() for removal in removals.values()]
    # Who leaves for nothing goes on by itself, but that takes ten seconds.
    eventually(lambda: creates_a_user(cluster, stays[0], "after"), 10, f"node {stays[0]} writes")
    # Of two voters, whoever of them led, the other agrees with itself.
    cluster.iam(stays[0]).create_account_alias(AccountAlias="alone")


def creates_a_user(cluster, number: int, name: str) -> bool:
    """Whether a node takes a write."""
    try:
        cluster.iam(number).create_user(UserName=name)
    except ClientError:
        return False
    return True
