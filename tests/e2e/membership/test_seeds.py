"""Nodes with the same seeds and bootstrap secret form exactly one cluster."""

import shutil
import signal

import pytest
from support.cluster import START_SECONDS, eventually, metric_at
from support.seeds import members, one_cluster, seeded


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0)])
def test_nodes_form_one_cluster_in_any_start_order(servers, order):
    writers, flags = seeded(servers, 3)
    replica = servers.add("--role", "replica", *flags).start()
    for number in order[:2]:
        writers[number].start().logs("waiting for the seeds")
    writers[order[2]].start()
    assert one_cluster(writers) == replica.ready().identity()["cluster_id"]
    writers[1].create_account().iam("~all/").create_user(UserName="ada")
    assert len(replica.iam().list_users()["Users"]) == 1


def test_founder_with_an_empty_disk_waits_and_replaces_its_old_entry(servers):
    writers, _ = seeded(servers, 3)
    cluster_id = one_cluster([node.start() for node in writers])
    writers[0].create_account().iam("~all/~confirmed/").create_user(UserName="ada")
    old = str(writers[0].identity()["node"])
    for node in writers:
        node.kill()
    shutil.rmtree(writers[0].data_dir)
    writers[0].start().logs("waiting for the seeds")
    writers[0].stop()
    assert one_cluster([node.start() for node in writers]) == cluster_id
    assert members(writers[0]) == {node.identity()["node"] for node in writers}
    writers[0].writ("node", "remove", old, "--stopped")
    writers[0].iam("~all/~confirmed/").create_user(UserName="grace")
    assert len(writers[0].iam().list_users()["Users"]) == 2


def test_wrong_secret_wrong_key_and_taken_address_are_refused_with_the_cause(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    other = servers.directory / "other"
    servers.writ("secret", other)
    servers.writer(*flags[:-1], other).start().logs("the bootstrap secret or")
    servers.add("--kek-file", other, *flags).start().logs("key-encryption key differs")
    servers.writer(*flags, "--advertise-grpc", flags[1]).start().logs("node 1 has the address")
    assert members(writer) == {1}


def test_replica_leaves_on_stop_is_evicted_when_silent_and_joins_again(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start("--cluster-evict-replicas-after-s", "10").ready().create_account()
    replica = servers.add("--role", "replica", "--cluster-leave-on-stop", *flags)
    replica.start().ready().stop()
    assert "left the cluster" in replica.log.read_text()
    writer.iam("~all/").create_user(UserName="ada")
    replica.start().ready().process.send_signal(signal.SIGSTOP)
    assert members(writer) == {1, 3}
    eventually(lambda: members(writer) == {1}, START_SECONDS, "the eviction")
    replica.process.send_signal(signal.SIGCONT)
    assert replica.process.wait(START_SECONDS) == 1
    assert len(replica.start().ready().iam().list_users()["Users"]) == 1
    assert (replica.data_dir / "audit-node-2").is_dir()


def test_replica_leaves_while_the_leader_is_down(servers):
    writers, flags = seeded(servers, 3)
    one_cluster([node.start() for node in writers])
    replica = servers.add("--role", "replica", "--cluster-leave-on-stop", *flags).start().ready()
    leader = eventually(lambda: metric_at(replica.ops, "writ_raft_leader"), START_SECONDS)
    next(node for node in writers if node.identity()["node"] == leader).kill()
    replica.stop()
    assert "left the cluster" in replica.log.read_text()


def test_removed_replica_exits_although_every_writer_that_it_knew_is_replaced(servers):
    writers, flags = seeded(servers, 3)
    one_cluster([node.start() for node in writers])
    writers[0].create_account()
    replica = servers.add("--role", "replica", *flags)
    replica.start().ready().stop()
    writers[0].writ("node", "remove", str(replica.identity()["node"]))
    for node in writers:
        node.kill()
        shutil.rmtree(node.data_dir)
        node.start()
        one_cluster(writers)
    assert replica.start().process.wait(START_SECONDS) == 1
    assert replica.start().ready().identity()["node"] in members(replica)


def test_secret_command_never_replaces_a_file(servers):
    path = servers.directory / "secret"
    servers.writ("secret", path)
    first = path.read_text()
    assert len(bytes.fromhex(first)) == 32 and path.stat().st_mode & 0o777 == 0o600
    assert servers.writ("secret", path).returncode == 0 and path.read_text() == first
