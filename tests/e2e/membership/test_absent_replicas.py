"""A replica that the writers do not hear from may still serve, and returns by itself."""

import json
import shutil

import pytest
from support.archive import attempt, destroy
from support.certificates import has_expired, saved
from support.cluster import START_SECONDS, eventually
from support.regions import REPLICA, regions
from support.restored import succeeds
from support.seeds import members, one_cluster, seeded
from support.servers import PERMIT_STATIC


def test_a_new_replica_at_the_same_address_confirms_no_stop(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start(PERMIT_STATIC).ready().create_account()
    old = servers.add("--role=replica", *flags).start_static()
    writer.iam("~all/").create_user(UserName="eve")
    # The writers cannot tell this from a replica that runs on behind a cut.
    destroy(old)
    old.start().ready()
    done = servers.writ("user", "disable", "eve", "--timeout=1s")
    assert done.returncode == 3 and "may still serve: node 2" in done.stdout


def test_replicas_may_share_an_address_and_an_absent_one_stays(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    first = servers.add("--role=replica", *flags).start().ready()
    shared = "--role=replica", *flags, "--advertise-grpc", first.grpc
    servers.add(*shared).start().ready()
    first.kill()
    writer.stop()
    writer.start().ready()
    servers.add(*shared).start().ready()
    assert members(writer) == {1, 2, 3, 4}


def test_a_rebuild_from_one_replica_counts_the_replicas_that_it_does_not_list(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start(PERMIT_STATIC).ready().create_account()
    survivor = servers.add("--role=replica", *flags).start().ready()
    servers.add("--role=replica", *flags).start_static()
    writer.iam("~all/").create_user(UserName="eve")
    destroy(writer)
    survivor.kill()
    new = servers.writer()
    succeeds(attempt(new, survivor.data_dir, command="rebuild"))
    new.start().ready().write_context()
    for node in "12":
        new.writ("node", "remove", node, "--stopped")
    assert servers.writ("user", "disable", "eve", "--timeout=1s").returncode == 3
    assert "unlisted" in new.writ("node", "confirm-old-stopped")
    assert " on every node" in new.writ("user", "disable", "eve")


def test_a_dead_replica_is_fenced_once_and_within_the_default_timeout(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account().iam().create_user(UserName="app")
    replica = servers.add("--role=replica", *flags).start().ready()
    key = writer.writ("api-key", "create", "--user=app").split("_")[1]
    replica.kill()
    token = json.loads(writer.writ("api-key", "revoke", key, "-o=json"))["consistency_token"]
    # The lease is five seconds long.
    assert "fenced: node 2" in writer.writ("wait", "--token", token, "--timeout=2s")


@pytest.mark.parametrize("missed", ["a rotation", "its expiry"])
def test_a_replica_returns_to_writers_that_were_all_replaced(servers, missed):
    writers, flags = seeded(servers, 3)
    short = ["--cluster-certificate-lifetime-s=10"] * (missed == "its expiry")
    one_cluster([node.start(*short) for node in writers])
    writers[0].create_account()
    replica = servers.add("--role=replica", *flags)
    replica.start().ready().stop()
    number = replica.identity()["node"]
    if missed == "a rotation":
        servers.writ("keys", "rotate", "ca", "--force", "--timeout=3s")
        writers[0].write_context()
    for node in writers:
        node.kill()
        shutil.rmtree(node.data_dir)
        node.start(*short)
        one_cluster(writers)
    if short:
        eventually(lambda: has_expired(saved(replica.data_dir)), START_SECONDS, "the expiry")
    assert replica.start().ready().identity()["node"] == number


def test_the_doctor_does_not_blame_the_address_of_a_replica_without_a_link(tmp_path):
    with regions(tmp_path) as site:
        site.network.cut(1, REPLICA)

        def findings():
            found = json.loads(site.writ(2, "doctor", "-o=json").stdout)["findings"]
            found = [it for it in found if it["node"] == REPLICA]
            return any("link" in it["detail"] for it in found) and found

        assert "inbound" not in [it["check"] for it in eventually(findings, START_SECONDS)]
