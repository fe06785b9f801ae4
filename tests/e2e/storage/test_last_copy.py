"""A read replica that outlives its writers: its data, and the staleness that it reports."""

import shutil
import time

import pytest
from support.check_clients import Http, make_api_key
from support.cluster import START_SECONDS, eventually
from support.restored import succeeds, users
from support.seeds import members, seeded
from support.servers import ACCOUNT

KEPT = "may hold writes that this cluster lacks"


@pytest.fixture
def pair(servers):
    """A writer, and a replica that leaves when it stops. Both have the user `ada`."""
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    replica = servers.add("--role", "replica", "--cluster-leave-on-stop", *flags).start().ready()
    writer.iam("~all/").create_user(UserName="ada")
    return writer, replica


def test_a_replica_that_could_not_leave_keeps_its_store_for_a_rebuild(servers, pair):
    writer, replica = pair
    writer.kill()
    replica.stop()
    replica.start().logs("waiting for the seeds")
    replica.stop()
    assert rebuilt_users(servers, replica.data_dir) == {"ada"}


def test_a_replica_that_joins_an_empty_cluster_keeps_the_old_clusters_data(servers, pair):
    writer, replica = pair
    replica.stop()
    writer.kill()
    shutil.rmtree(writer.data_dir)
    writer.start().ready()
    # Both clusters give the replica the id 2.
    for _ in range(2):
        replica.start().ready().logs(KEPT)
        replica.stop()
    (copy,) = copies(replica)
    assert rebuilt_users(servers, copy) == {"ada"}


def test_a_replica_keeps_the_writes_that_a_restored_cluster_lacks(servers, pair):
    writer, replica = pair
    backup = servers.directory / "backup"
    writer.writ("backup", "create", backup)
    writer.iam("~all/").create_user(UserName="after-the-backup")
    replica.stop()
    writer.kill()
    shutil.rmtree(writer.data_dir)
    succeeds(servers.writ("backup", "restore", backup, *target(servers, writer)))
    writer.start().ready()
    replica.start().ready().logs(KEPT)
    assert users(replica.iam()) == {"ada"}
    (copy,) = copies(replica)
    assert "after-the-backup" in writer.write_context().writ("recover", copy)


def test_a_replica_deletes_its_old_store_once_it_has_the_same_writes_again(pair):
    writer, replica = pair
    replica.stop()
    assert users(replica.start().ready().iam()) == {"ada"}
    assert members(writer) == {1, 3}
    eventually(lambda: not copies(replica), START_SECONDS, "the deletion")


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_staleness_counts_from_the_last_contact_before_a_restart(servers, end):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    replica = servers.add("--role", "replica", *flags).start().ready()
    key, _ = make_api_key(writer.iam("~all/"), "app")

    def last_contact():
        client, asked = Http(f"http://{replica.aws}", key), time.time()
        return asked - client.check(f"arn:aws:iam::{ACCOUNT}:user/app")["staleness_ms"] / 1000

    writer.kill()
    getattr(replica, end)()
    ended = time.time()
    for _ in range(2):
        replica.start().ready()
        assert last_contact() <= ended
        getattr(replica, end)()
    writer.start().ready()
    replica.start().ready()
    eventually(lambda: last_contact() > ended, START_SECONDS, "news of the writer")


def copies(replica):
    return list(replica.data_dir.glob("removed-node-*"))


def target(servers, node):
    return "--data-dir", node.data_dir, "--kek-file", servers.kek


def rebuilt_users(servers, directory):
    node = servers.writer()
    succeeds(servers.writ("backup", "rebuild", directory, *target(servers, node)))
    return users(node.start().ready().iam())
