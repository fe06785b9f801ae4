"""A writer that starts from an old copy undoes no decision that a reachable writer has.

The copied writer makes no transaction after the copy, because the data plane would then fence it.
"""

import json
import shutil
import signal

import pytest
from support.cluster import START_SECONDS, eventually, metric_at
from support.seeds import one_cluster, seeded

pytestmark = pytest.mark.expects_alarm("was refused|lacks transactions|as durable")


@pytest.fixture
def writers(servers):
    writers, _ = seeded(servers, 3)
    one_cluster([node.start() for node in writers])
    return sorted(writers, key=lambda node: node.identity()["node"])


def test_an_old_copy_of_the_leader_does_not_resume_its_term(writers):
    number = eventually(lambda: metric_at(writers[0].ops, "writ_raft_leader"), START_SECONDS)
    leader = writers[number - 1]
    follower = next(node for node in writers if node is not leader)
    copy = live_copy(leader)
    decide(follower)
    agree(writers, 1)
    go_back(writers, leader, copy)
    for node in [node.start() for node in writers]:
        node.ready()
    decide(follower)
    agree(writers, 2)


def test_an_old_copy_and_a_writer_that_was_down_do_not_outvote_the_third(writers):
    # The writer with the highest id is the last to stand for election.
    down, copied, third = writers
    copy = live_copy(copied)
    down.kill()
    decide(third)
    go_back(writers, copied, copy)
    third.start().ready()
    for node in [down.start(), copied.start()]:
        node.ready()
    decide(third)
    agree(writers, 2)


def decide(node):
    """Adds a join token to Raft's log, once there is a leader."""

    def has_leader():
        return metric_at(node.ops, "writ_raft_stalled") == 0

    eventually(has_leader, START_SECONDS, "a leader")
    node.writ("token", "create", "--role", "replica", "--as-node", node.data_dir)


def agree(writers, count):
    def tokens(node):
        printed = node.writ("token", "list", "-o", "json", "--as-node", node.data_dir)
        return json.loads(printed)["tokens"]

    eventually(lambda: all(len(tokens(node)) == count for node in writers), START_SECONDS)


def live_copy(node):
    node.process.send_signal(signal.SIGSTOP)
    copy = shutil.copytree(node.data_dir, node.data_dir.with_name("copy"))
    node.process.send_signal(signal.SIGCONT)
    return copy


def go_back(writers, copied, copy):
    for node in writers:
        node.kill()
    shutil.rmtree(copied.data_dir)
    copy.rename(copied.data_dir)
