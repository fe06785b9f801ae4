"""A writer that starts from an old copy undoes no decision that a reachable writer has."""

import json
import shutil
import signal

import pytest
from support.cluster import START_SECONDS, eventually
from support.seeds import await_leader, join, one_cluster

pytestmark = pytest.mark.expects_alarm("was refused|lacks transactions|as durable")


@pytest.fixture
def writers(servers):
    first = servers.writer().start("--init").ready().create_account()
    writers = [first, join(first, "writer"), join(first, "writer")]
    one_cluster(writers)
    first.writ("wait")
    return writers


def test_an_old_copy_of_the_leader_does_not_resume_its_term(writers):
    leader = writers[writers[0].status()["leader"] - 1]
    follower = next(node for node in writers if node is not leader)
    leader.process.send_signal(signal.SIGSTOP)
    copy = shutil.copytree(leader.data_dir, leader.data_dir.with_name("copy"))
    leader.process.send_signal(signal.SIGCONT)
    decide(follower)
    eventually(lambda: all(len(tokens(node)) == 1 for node in writers), START_SECONDS)
    restart(writers, leader, copy)
    decide(follower)
    eventually(lambda: all(len(tokens(node)) == 2 for node in writers), START_SECONDS)


def test_an_old_copy_and_a_writer_that_was_down_do_not_outvote_the_third(writers):
    # The writer with the highest id is the last to stand for election.
    copied, down, third = writers
    down.kill()
    copied.kill()
    copy = shutil.copytree(copied.data_dir, copied.data_dir.with_name("copy"))
    await_leader(copied.start().ready(), {1, 3})
    decide(third)
    restart(writers, copied, copy)
    decide(third)
    eventually(lambda: all(len(tokens(node)) == 2 for node in writers), START_SECONDS)


def decide(node):
    """A join token is an entry in Raft's log."""
    node.writ("token", "create", "--role", "replica")


def tokens(node):
    return json.loads(node.writ("token", "list", "-o", "json"))


def restart(writers, copied, copy):
    for node in writers:
        node.kill()
    shutil.rmtree(copied.data_dir)
    copy.rename(copied.data_dir)
    for node in [node.start() for node in reversed(writers)]:
        node.ready()
    await_leader(copied, {1, 2, 3})
