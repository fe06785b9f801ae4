"""A read replica that has a revocation which the writers lose in a rollback of their volumes."""

import json
import re
import shutil

import pytest
import requests
from support.check_clients import Http, make_api_key
from support.cluster import START_SECONDS, answers_200, eventually
from support.peer import message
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

    def ask(self, node):
        check = {"principal": ADA, "action": "s3:GetObject", "resource": "*"}
        headers = {"Authorization": f"Bearer {self.key}"}
        return requests.post(f"http://{node.aws}/v1/check", json=check, headers=headers, timeout=8)

    def has_saved_its_proofs(self):
        """Whether the replica has each writer's position from after the revocation."""
        file = self.replica.data_dir / "positions.pb"
        saved = message("SignedPositions").FromString(file.read_bytes() if file.exists() else b"")
        status = json.loads(self.writer.writ("status", "-o", "json"))
        own = self.writer.identity()["node"]
        seqs = [d.seq for it in saved.positions.values() for d in it.durable.dots if d.node == own]
        newest = max(node["durable"].get(str(own), 0) for node in status["nodes"])
        return seqs == [newest] * len(self.writers)

    def roll_back(self, writers):
        for writer in writers:
            writer.kill()
        for writer in writers:
            shutil.rmtree(writer.data_dir)
            shutil.copytree(f"{writer.data_dir}-copy", writer.data_dir)
        for writer in writers:
            writer.start()


@pytest.mark.expects_alarm("went back in time")
@pytest.mark.parametrize(("count", "restarts"), [(1, False), (3, False), (3, True)])
def test_writers_stop_once_a_replica_proves_their_rollback(servers, count, restarts):
    cluster = Revoked(servers, count)
    replica = cluster.replica
    eventually(cluster.has_saved_its_proofs, START_SECONDS, "the signed positions")
    if restarts:
        replica.kill()
    cluster.roll_back(cluster.writers)
    if restarts:
        one_cluster(cluster.writers)
        # These writes reuse the revocation's sequence number.
        for number in range(5):
            cluster.writer.iam("~quorum/").create_user(UserName=f"later-{number}")
        replica.start()
    for writer in cluster.writers:
        writer.logs("this writer's data went back in time")
        assert cluster.ask(writer).status_code == 503
    assert replica.process.poll() is None and not cluster.ask(replica).json().get("allowed")


# The replica can compare a digest with a writer's before it learns of the rollback.
@pytest.mark.expects_alarm("node [123] holds another|agree on a different state")
@pytest.mark.parametrize("count", [1, 3])
def test_a_replica_without_a_proof_stops_instead_of_undoing_a_revocation(servers, count):
    cluster = Revoked(servers, count)
    replica = cluster.replica
    replica.kill()
    (replica.data_dir / "positions.pb").unlink(missing_ok=True)
    cluster.roll_back(cluster.writers)
    one_cluster(cluster.writers)
    # These writes reuse the revocation's sequence number.
    for number in range(5):
        cluster.writer.iam("~quorum/").create_user(UserName=f"later-{number}")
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


@pytest.mark.expects_alarm("went back in time")
def test_a_replica_keeps_serving_if_the_other_writers_have_the_lost_writes(servers):
    cluster = Revoked(servers, 3)
    rolled_back, survivor, _ = cluster.writers
    cluster.roll_back([rolled_back])
    rolled_back.logs("this node is fenced")
    survivor.iam("~quorum/").create_user(UserName="later")
    replica = cluster.replica
    eventually(lambda: "later" in users(replica.iam()), START_SECONDS, "the later write")
    assert answers_200(f"http://{replica.ops}/readyz") and not cluster.allows()
