"""A node that outlives its cluster: its data, and the staleness that it reports."""

import shutil
import time

import pytest
from support.check_clients import Http, make_api_key
from support.cluster import START_SECONDS, eventually
from support.restored import fails, succeeds, users
from support.seeds import members, seeded
from support.servers import ACCOUNT, PERMIT_STATIC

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


@pytest.mark.parametrize("evidence", ["starts", "values"])
@pytest.mark.parametrize("source", ["backup", "volume"])
def test_a_replica_keeps_writes_whose_dots_the_cluster_has_reused(servers, pair, source, evidence):
    writer, replica = pair
    writer.writ("backup", "create", servers.directory / "backup")
    replica.stop()
    writer.stop()
    shutil.copytree(writer.data_dir, servers.directory / "volume")

    def go_back():
        writer.kill()
        shutil.rmtree(writer.data_dir)
        saved = servers.directory / source
        if source == "backup":
            flags = *target(servers, writer), "--old-nodes-stopped"
            succeeds(servers.writ("backup", "restore", saved, *flags))
        else:
            shutil.copytree(saved, writer.data_dir)
        writer.start().ready()

    go_back()
    replica.start().ready()
    eventually(lambda: not copies(replica), START_SECONDS, "the deletion")
    writer.iam("~all/").create_user(UserName="lost")
    replica.stop()
    # With this proof, the writer would stop.
    (replica.data_dir / "positions.pb").unlink(missing_ok=True)
    go_back()
    for number in range(10):
        if evidence == "values":
            writer.iam().create_user(UserName=f"other-{number}")
        else:
            # Each tag overwrites the previous one, so no value keeps a reused dot.
            writer.iam().tag_user(UserName="ada", Tags=[{"Key": "n", "Value": str(number)}])
    if evidence == "values":
        (writer.data_dir / "starts.pb").unlink(missing_ok=True)
    copy = kept_copy(replica)
    listed = writer.write_context().writ("recover", copy)
    # Only the starts show the point to which the writer went back.
    assert "user/lost" in listed and ("user/ada" in listed) == (evidence == "values")
    assert rebuilt_users(servers, copy) == {"ada", "lost"}


def test_a_restart_of_the_writer_is_no_rollback(pair):
    writer, replica = pair
    writer.kill()
    writer.start().ready().iam("~all/").delete_user(UserName="ada")
    replica.stop()
    writer.kill()
    writer.start().ready()
    replica.start().ready()
    eventually(lambda: not copies(replica), START_SECONDS, "the deletion")


def test_a_replica_keeps_an_operators_directory_that_is_named_like_an_old_store(pair):
    _, replica = pair
    replica.stop()
    rescued = replica.data_dir / "removed-node-2-rescued"
    shutil.copytree(replica.data_dir / "store", rescued)
    assert kept_copy(replica) == rescued


@pytest.mark.parametrize("lost", [["node.toml"], ["node.toml", "store/MANIFEST"]])
def test_a_node_that_waited_for_its_seeds_keeps_a_store_without_a_node_file(servers, pair, lost):
    writer, replica = pair
    replica.stop()
    writer.kill()
    replica.start().logs("waiting for the seeds")
    replica.stop()
    files = {replica.data_dir / name: (replica.data_dir / name).read_bytes() for name in lost}
    for path in files:
        path.unlink()
    replica.start()
    store = replica.data_dir / "store"
    eventually(lambda: replica.process.poll() or not store.exists(), START_SECONDS, "a decision")
    assert "may be the last copy" in replica.log.read_text()
    for path, content in files.items():
        path.write_bytes(content)
    assert rebuilt_users(servers, replica.data_dir) == {"ada"}


def test_a_founder_that_stopped_before_its_first_write_starts_afresh(servers):
    (writer,), _ = seeded(servers, 1)
    writer.start().ready().kill()
    (writer.data_dir / "node.toml").rename(writer.data_dir / "incomplete")
    writer.start().ready().create_account()


def test_a_removed_writer_can_be_the_only_survivor(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    removed = servers.writer(*flags).start().ready()
    writer.iam("~all/").create_user(UserName="ada")
    writer.writ("node", "remove", "2")
    eventually((removed.data_dir / "fenced").exists, START_SECONDS, "the fence")
    writer.kill()
    removed.kill()
    both = (writer.data_dir, removed.data_dir, *target(servers, servers.writer()))
    fails(servers.writ("backup", "rebuild", *both), "was removed")
    assert rebuilt_users(servers, removed.data_dir) == {"ada"}


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_staleness_counts_from_the_last_contact_before_a_restart(servers, end):
    (writer,), flags = seeded(servers, 1)
    writer.start(PERMIT_STATIC).ready().create_account()
    replica = servers.add("--role", "replica", *flags).start_static()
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


def kept_copy(replica):
    """Starts the replica, and returns the one old store that it decides to keep."""
    replica.start().ready()
    eventually(
        lambda: KEPT in replica.log.read_text() or not copies(replica), START_SECONDS, "a decision"
    )
    (copy,) = copies(replica)
    return copy


def target(servers, node):
    return "--data-dir", node.data_dir, "--kek-file", servers.kek


def rebuilt_users(servers, directory):
    node = servers.writer()
    succeeds(servers.writ("backup", "rebuild", directory, *target(servers, node)))
    return users(node.start().ready().iam())
