"""Removed nodes: replicas that may still serve, pruned entries, and a lost writer's writes."""

import json
import re
import shutil
import time

import pytest
import requests
from botocore.exceptions import ClientError
from support.check_clients import Http, make_api_key, make_user
from support.cluster import START_SECONDS, eventually, token_of
from support.restored import succeeds, users
from support.seeds import members, one_cluster, seeded
from support.servers import ACCOUNT, PERMIT_STATIC


def test_waits_fail_for_a_removed_static_replica_until_it_is_known_to_have_stopped(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start(PERMIT_STATIC).ready().create_account()
    live, returning, gone = (servers.add("--role=replica", *flags).start_static() for _ in "123")
    http = Http(f"http://{writer.aws}", make_api_key(writer.iam("~all/"), "app")[0])
    returning.kill()
    gone.kill()
    assert ["--stopped" in servers.writ("node", "remove", n).stderr for n in "234"][1:] == [
        True
    ] * 2
    live.process.wait(START_SECONDS)
    with pytest.raises(
        ClientError, match=r"PropagationTimeout.*node 3.*remove 4 --stopped"
    ) as late:
        writer.iam("~all/").create_user(UserName="ada")
    wait = {"consistency_token": token_of(late.value.response), "timeout_ms": 100}
    _, reply = http.post("/v1/wait", wait)
    assert not reply["propagated"] and [one["node"] for one in reply["may_still_serve"]] == [3, 4]
    _, reply = http.post("/v1/wait", wait | {"scope": "quorum"})
    assert reply["propagated"] and not reply["may_still_serve"]
    returning.start().process.wait(START_SECONDS)
    done = servers.writ("wait", "--timeout=100ms")
    assert done.returncode == 3 and re.findall(r"may still serve: node (\d)", done.stdout) == ["4"]
    done = servers.writ("api-key", "revoke", http.headers["Authorization"].split("_")[1])
    assert done.returncode == 3 and "may still serve: node 4" in done.stderr
    writer.writ("node", "remove", "4", "--stopped")
    assert writer.writ("wait") == "propagated\n"


def test_a_removed_leader_confirms_its_stop_at_once(servers):
    writers, _ = seeded(servers, 3)
    one_cluster([node.start() for node in writers])
    leader = writers[0].create_account().status()["leader"]
    other = next(node for node in writers if node.identity()["node"] != leader)
    removed = json.loads(other.writ("node", "remove", str(leader), "-o=json"))
    assert not removed["may_still_serve"]


def test_stopped_replicas_are_pruned_and_one_that_returns_learns_of_its_removal(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    old = servers.add("--role=replica", *flags).start().ready()
    old.kill()
    writer.writ("node", "remove", "2", "--stopped")
    replica = servers.add("--role=replica", "--cluster-leave-on-stop", *flags)
    for _ in range(5):
        replica.start().ready().stop()
    assert [one["node"] for one in writer.status()["nodes"]] == [1, 4, 5, 6, 7]
    assert '"node": 2' in writer.writ("recover", old.data_dir)
    assert old.start().process.wait(START_SECONDS) != 0
    assert old.start().ready().identity()["node"] == 8


def test_commands_work_with_a_context_that_lists_removed_writers(own_cluster):
    for node in 3, 2:
        succeeds(own_cluster.writ("node", "remove", node))
        own_cluster.wait()
    assert "last serving writer" in own_cluster.writ("node", "remove", 1).stderr


class Loss:
    """A writer is lost. Only the replica has its new user, and its deletion of `ada`'s key."""

    def __init__(self, servers):
        writers, flags = seeded(servers, 3)
        *self.survivors, self.lost = writers
        self.replica = servers.add("--role=replica", "--region=edge", *flags).start()
        one_cluster([node.start() for node in writers])
        self.id, self.writer = str(self.lost.identity()["node"]), self.survivors[0]
        self.replica.ready()
        iam = self.writer.create_account().iam("~all/")
        _, key = make_user(iam, "ada")
        self.api_key, _ = make_api_key(iam, "app")
        for node in self.survivors:
            node.kill()
        iam = self.lost.iam("~region:edge/")
        iam.create_user(UserName="new")
        disable = "user", "disable", "new", "--timeout=1ms", "--endpoint", self.lost.grpc
        assert servers.writ(*disable).returncode == 3
        self.token = token_of(iam.delete_access_key(UserName="ada", AccessKeyId=key.access_key_id))
        self.lost.kill()
        shutil.rmtree(self.lost.data_dir)
        for node in [node.start() for node in self.survivors]:
            node.ready()
        # A node is ready before it has a stream to each member, and a removal needs both survivors.
        other = self.survivors[1].identity()["node"]
        eventually(
            lambda: any(
                it["node"] == other and it["connected"] for it in self.writer.status()["nodes"]
            ),
            START_SECONDS,
            "the survivors' stream",
        )
        self.listing = eventually(
            lambda: unshared_writes(servers, self.id), START_SECONDS, "the list of writes"
        )


def test_a_removal_lists_the_writes_that_only_a_replica_has_and_resubmits_them(servers):
    loss = Loss(servers)
    listed = re.findall(r"^(revocation|change): (\w+)", loss.listing, re.M)
    assert listed[:2] == [("revocation", "DisableUser"), ("revocation", "DeleteAccessKey")]
    assert ("change", "CreateUser") in listed
    assert "does not know" not in loss.listing and "()" not in loss.listing
    loss.lost.start().logs("--resubmit")
    wrong = servers.writ("node", "remove", loss.id, "--resubmit", "0" * 64)
    assert "not that of the current list" in wrong.stderr and "new" not in users(loss.writer.iam())
    loss.writer.writ(*loss.listing.splitlines()[-1].split()[1:])
    loss.lost.ready()
    loss.writer.writ("node", "remove", loss.id, "--stopped")
    loss.writer.writ("wait", "--token", loss.token, "--stage=stable", "--timeout=60s")
    for node in *loss.survivors, loss.lost, loss.replica:
        assert "new" in users(node.iam())
        assert node.iam().list_access_keys(UserName="ada")["AccessKeyMetadata"] == []


def test_writes_that_only_a_replica_received_outlast_that_replica_and_a_restart(servers):
    loss = Loss(servers)
    saved = [node.data_dir / "unshared.pb" for node in loss.survivors]
    eventually(lambda: all(path.exists() for path in saved), START_SECONDS, "the copies")
    replica = str(loss.replica.identity()["node"])
    loss.replica.kill()
    shutil.rmtree(loss.replica.data_dir)
    loss.writer.writ("node", "remove", replica, "--stopped")
    for node in loss.survivors:
        node.kill()
    for node in [node.start() for node in loss.survivors]:
        node.ready()
    listing = eventually(lambda: unshared_writes(servers, loss.id), START_SECONDS, "the list")
    assert listing == loss.listing
    eventually(
        lambda: "lists the writes" in servers.writ("doctor").stdout, START_SECONDS, "the problem"
    )
    loss.writer.writ(*listing.splitlines()[-1].split()[1:], "--stopped")
    loss.writer.writ("wait")
    for node in loss.survivors:
        assert node.iam().list_access_keys(UserName="ada")["AccessKeyMetadata"] == []
    eventually(lambda: not any(path.read_bytes() for path in saved), START_SECONDS, "the cleanup")


def test_a_writer_without_a_stream_to_the_replica_reads_the_writes_through_another(servers):
    loss = Loss(servers)
    asked, other = loss.survivors
    eventually((other.data_dir / "unshared.pb").exists, START_SECONDS, "the copy")
    asked.kill()
    (asked.data_dir / "unshared.pb").unlink(missing_ok=True)
    loss.replica.kill()
    asked.start().ready()

    def listing():
        return servers.writ("node", "remove", loss.id, "--endpoint", asked.grpc).stdout

    assert eventually(listing, START_SECONDS, "the list") == loss.listing
    loss.writer.writ(*loss.listing.splitlines()[-1].split()[1:])
    assert asked.iam().list_access_keys(UserName="ada")["AccessKeyMetadata"] == []


def test_writes_of_two_lost_writers_that_depend_on_each_other_are_resubmitted_together(servers):
    writers, flags = seeded(servers, 5)
    survivors, lost = writers[:3], writers[3:]
    replica = servers.add("--role=replica", *flags).start()
    one_cluster([node.start() for node in writers])
    replica.ready()
    survivors[0].create_account().iam("~all/").create_user(UserName="ada")
    for node in survivors:
        node.kill()
    names = [f"user-{number}" for number in range(6)]
    for number, name in enumerate(names):
        lost[number % 2].iam().create_user(UserName=name)
        for node in *lost, replica:
            eventually(lambda n=node, u=name: u in users(n.iam()), START_SECONDS, "the user")
    ids = [str(node.identity()["node"]) for node in lost]
    for node in lost:
        node.kill()
    for node in [node.start() for node in survivors]:
        node.ready()
    for node in ids:
        listing = eventually(lambda n=node: unshared_writes(servers, n), START_SECONDS, "the list")
        survivors[0].writ(*listing.splitlines()[-1].split()[1:], "--stopped")
    survivors[0].writ("wait")
    for node in *survivors, replica:
        assert users(node.iam()) == {"ada", *names}


def unshared_writes(servers, node):
    done = servers.writ("node", "remove", node)
    assert done.returncode != 0
    return done.stdout


def test_discarded_writes_strand_the_replica_and_their_token_gets_a_final_error(servers):
    loss = Loss(servers)
    replica, old_id = loss.replica, loss.replica.identity()["node"]
    loss.writer.writ("node", "remove", loss.id, "--discard")
    assert replica.process.wait(START_SECONDS) != 0
    assert "this replica is stranded" in replica.log.read_text()
    assert old_id not in members(replica.start().ready())
    assert "were lost" in servers.writ("wait", "--token", loss.token, "--timeout=1h").stdout
    check = {"principal": f"arn:aws:iam::{ACCOUNT}:user/ada", "action": "a:B", "resource": "*"}
    for node in *loss.survivors, replica:
        http = Http(f"http://{node.aws}", loss.api_key)
        status, reply = http.post("/v1/check", check | {"consistency_token": loss.token})
        assert status == 400 and "drop the token" in str(reply)
        with pytest.raises(ClientError, match="NoSuchEntity"):
            node.iam().get_user(UserName="new")


def test_a_new_leader_counts_a_replicas_silence_from_its_own_election(servers):
    writers, flags = seeded(servers, 3)
    evict = "--cluster-evict-replicas-after-s=10"
    one_cluster([node.start(evict) for node in writers])
    writers[0].create_account()
    replica = servers.add("--role=replica", *flags).start().ready()
    last, *others = writers
    for node in *others, replica:
        node.kill()
    # Without a quorum, the writer cannot tell the replica's silence from its own.
    silence = f'writ_replication_silence_seconds{{peer="{replica.identity()["node"]}"}} '

    def silent_seconds():
        metrics = requests.get(f"http://{last.ops}/metrics", timeout=60).text
        return float(metrics.partition(silence)[2].split()[0]) if silence in metrics else 0

    eventually(lambda: silent_seconds() > 11, START_SECONDS, "a long silence")
    returned = time.monotonic()
    others[0].start(evict)
    eventually(lambda: len(members(last)) == 3, START_SECONDS, "the eviction")
    assert time.monotonic() - returned > 10
