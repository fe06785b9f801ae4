"""A read replica that has a revocation which the writers lose in a rollback of their volumes."""

import re
import shutil
import signal

import pytest
from support.check_clients import Http, make_api_key
from support.cluster import START_SECONDS, answers_200, eventually
from support.restored import users
from support.seeds import one_cluster, seeded
from support.servers import ACCOUNT

WENT_BACK = "the writers went back in time"
ADA = f"arn:aws:iam::{ACCOUNT}:user/ada"
POLICY = {"UserName": "ada", "PolicyArn": "arn:aws:iam::aws:policy/AdministratorAccess"}

pytestmark = pytest.mark.expects_alarm(
    "was refused|lacks transactions|as durable|node 4 holds another"
)


class Revoked:
    """A cluster that revoked ada's access after each writer's volume was copied."""

    def __init__(self, servers, count):
        self.writers, flags = seeded(servers, count)
        one_cluster([writer.start() for writer in self.writers])
        self.writer = self.writers[0].create_account()
        self.replica = servers.add("--role", "replica", *flags).start().ready()
        iam = self.writer.iam("~all/")
        self.key, _ = make_api_key(iam, "app")
        iam.create_user(UserName="ada")
        iam.attach_user_policy(**POLICY)
        assert self.allows()
        for writer in self.writers:
            writer.kill()
            shutil.copytree(writer.data_dir, f"{writer.data_dir}-copy")
        one_cluster([writer.start() for writer in self.writers])
        self.writer.iam("~all/").detach_user_policy(**POLICY)
        assert not self.allows()

    def allows(self):
        return Http(f"http://{self.replica.aws}", self.key).check(ADA)["allowed"]

    def roll_back(self, writers):
        for writer in writers:
            writer.kill()
            shutil.rmtree(writer.data_dir)
            shutil.copytree(f"{writer.data_dir}-copy", writer.data_dir)
        for writer in writers:
            writer.start()


# The replica can compare a digest with a writer's before it learns of the rollback.
@pytest.mark.expects_alarm("node [123] holds another|agree on a different state")
@pytest.mark.parametrize(
    ("count", "away"), [(1, "never"), (3, "never"), (3, "paused"), (3, "killed")]
)
def test_a_replica_stops_instead_of_undoing_a_revocation(servers, count, away):
    cluster = Revoked(servers, count)
    replica = cluster.replica
    if away == "paused":
        replica.process.send_signal(signal.SIGSTOP)
    elif away == "killed":
        replica.kill()
    cluster.roll_back(cluster.writers)
    one_cluster(cluster.writers)
    # These writes reuse the revocation's sequence number.
    for number in range(5):
        cluster.writer.iam("~quorum/").create_user(UserName=f"later-{number}")
    if away == "paused":
        replica.process.send_signal(signal.SIGCONT)
    elif away == "killed":
        replica.start()

    eventually(lambda: replica.process.poll() is not None, START_SECONDS, "the replica's exit")
    assert replica.process.returncode != 0 and WENT_BACK in replica.log.read_text()
    assert replica.start().process.wait(START_SECONDS) != 0
    assert WENT_BACK in replica.log.read_text()

    lost = cluster.writer.writ("recover", replica.data_dir)
    assert "DetachUserPolicy" in lost and "CreateUser" not in lost
    cluster.writer.iam("~quorum/").detach_user_policy(**POLICY)
    shutil.rmtree(replica.data_dir)
    assert "later-4" in users(replica.start().ready().iam())
    assert not cluster.allows()
    for writer in cluster.writers:
        assert not re.search("node [123] holds another|agree on a", writer.log.read_text())


def test_a_replica_keeps_serving_if_the_other_writers_have_the_lost_writes(servers):
    cluster = Revoked(servers, 3)
    rolled_back, survivor, _ = cluster.writers
    cluster.roll_back([rolled_back])
    rolled_back.logs("this node is fenced")
    survivor.iam("~quorum/").create_user(UserName="later")
    replica = cluster.replica
    eventually(lambda: "later" in users(replica.iam()), START_SECONDS, "the later write")
    assert answers_200(f"http://{replica.ops}/readyz") and not cluster.allows()
