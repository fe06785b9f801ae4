"""Read replicas that only dial out: they serve, wait, report, come and go without an address."""

import contextlib
import json
import signal

import pytest
from botocore.exceptions import BotoCoreError, ClientError
from support.cluster import START_SECONDS, eventually, metric_at, token_of
from support.peer import Peer
from support.seeds import seeded
from support.servers import Servers

# A snapshot every few writes, and no log for a node that is behind.
SHORT_LOG = "--snapshot-every-records=20", "--snapshot-log-bytes-max=1"
LISTED_MAX = 32


@pytest.fixture
def writer(servers):
    return servers.writer("--init", *SHORT_LOG).start().ready().create_account()


def join(writer, *flags, group=None):
    """The replica advertises the wildcard address, as one that listens on all interfaces does."""
    token = writer.writ("token", "create", "--role", "replica").strip()
    own = "--role=replica", f"--join={writer.grpc}", "--advertise-grpc=0.0.0.0:7401"
    return (group or writer.group).add(*own, *flags).start(env={"WRIT_JOIN_TOKEN": token})


def until(condition, what):
    return eventually(condition, START_SECONDS, what)


def names(node):
    return sorted(user["UserName"] for user in node.iam().list_users()["Users"])


def test_a_replica_waits_for_and_reports_on_another_replica(servers, writer):
    asked, other = join(writer).ready(), join(writer).ready()
    asked.writ("wait", "--token", token_of(writer.iam().create_user(UserName="ada")))

    writer.iam("~all/").create_user(UserName="bob")
    until(lambda: [node["lag"] for node in asked.status()["nodes"]] == [0] * 3, "no node lags")
    assert asked.status()["leader"] == 1

    other.kill()
    token = token_of(writer.iam().create_user(UserName="eve"))
    done = servers.writ("wait", "--endpoint", asked.grpc, "--token", token, "--timeout", "1s")
    assert done.returncode == 3 and "node 3: " in done.stdout


def test_a_writer_asks_a_replica_over_the_replicas_connection(servers, writer):
    replica = join(writer).ready()
    writer.iam("~all/").create_user(UserName="ada")
    assert names(replica) == ["ada"]

    trail = servers.client(f"http://{writer.aws}", service="cloudtrail")
    by_name = [{"AttributeKey": "EventName", "AttributeValue": "ListUsers"}]
    events = until(lambda: trail.lookup_events(LookupAttributes=by_name)["Events"], "the record")
    assert [event["EventName"] for event in events] == ["ListUsers"]

    assert "2 of 2 members answered" in servers.writ("doctor").stdout
    nodes = json.loads(writer.writ("keys", "status", "-o", "json"))["ca"]["nodes"]
    assert [node["from_current_ca"] for node in nodes] == [True, True]

    replica.kill()
    until(lambda: "no stream to a writer" in servers.writ("doctor").stdout, "doctor names it")


def test_a_replica_gets_nothing_for_the_changes_of_other_replicas(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    writer.writ("profile", "set", "production", "--lease", "1s")
    first = join(writer).ready()

    def views_during_churn():
        """Returns nothing if a write intervened, because every replica gets its barrier."""
        last = metric_at(writer.ops, "writ_log_last")
        until(lambda: metric_at(writer.ops, "writ_transactions_unstable") == 0, "the last barrier")
        writer.writ("wait", "--stage=stable")
        before = metric_at(first.ops, "writ_raft_applied_index")
        servers.add("--role=replica", "--cluster-leave-on-stop", *flags).start().ready().stop()
        # The wait needs the first replica's report under the new membership, and its lease.
        assert writer.writ("wait").startswith("propagated\n")
        after = metric_at(first.ready().ops, "writ_raft_applied_index")
        return metric_at(writer.ops, "writ_log_last") == last and (before, after)

    join(writer).ready()
    before, after = until(views_during_churn, "a join and a departure without a write")
    assert after == before
    assert metric_at(writer.ops, "writ_replicas") == 2
    assert 'peer="4"' not in writer.metrics()


def test_collection_goes_on_without_a_replica_and_it_returns_without_the_item(servers, writer):
    replica, iam = join(writer).ready(), writer.iam()
    writer.iam("~all/").create_user(UserName="gone")
    replica.kill()

    token = token_of(iam.delete_user(UserName="gone"))
    iam.create_user(UserName="busy")

    def is_trimmed():
        iam.tag_user(UserName="busy", Tags=[{"Key": "k", "Value": str(next(count))}])
        return metric_at(writer.ops, "writ_log_first") > 50

    count = iter(range(10**6))
    until(lambda: metric_at(writer.ops, "writ_transactions_unstable") == 0, "the collection")
    until(is_trimmed, "the writer trims its log")
    # A stable change is still on the disk of every member.
    stable = "wait", "--token", token, "--scope=node:1", "--stage=stable"
    done = servers.writ(*stable, "--timeout=1s")
    assert done.returncode == 3 and "node 2: " in done.stdout

    replica.start().ready()
    assert names(replica) == ["busy"]
    assert metric_at(replica.ops, "writ_snapshot_fetched_bytes_total") > 0
    writer.writ(*stable)
    until(lambda: [node["digest"] for node in writer.status()["nodes"]] == ["equal"] * 2, "digests")
    replica.stop()
    assert names(replica.start().ready()) == ["busy"]


def test_status_summarizes_a_large_fleet_and_lists_the_replica_that_lags(writer, tmp_path):
    with contextlib.ExitStack() as stack:
        replicas = []
        for number in range(LISTED_MAX + 1):
            if number % 8 == 0:
                (tmp_path / f"group{number}").mkdir()
                group = stack.enter_context(Servers(tmp_path / f"group{number}"))
            replicas.append(join(writer, f"--region=r{number % 2}", group=group).ready())
        lost = replicas[4].identity()["node"]
        replicas[4].kill()

        until(lambda: writer.status()["lagging"] == [lost], "the writer sees it lag")
        rows = [line.split() for line in writer.writ("status").splitlines()]
        assert [row[0] for row in rows if "active" in row] == ["1*", str(lost)]
        assert ["r0", "17", "1"] in [row[:3] for row in rows]
        assert len(writer.status()["nodes"]) == LISTED_MAX + 2
        assert f'writ_replication_lagging{{peer="{lost}"}} 1' in writer.metrics()
        assert metric_at(writer.ops, "writ_replicas_connected") == LISTED_MAX


def test_a_second_replica_with_one_private_address_does_not_end_the_first(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    twins = [servers.add("--role=replica", *flags) for _ in range(3)]
    private = f"--advertise-grpc=127.0.0.1:{writer.port + 3}"
    first, _ = twins[0].start(private).ready(), twins[1].start(private).ready()
    first.process.send_signal(signal.SIGSTOP)
    until(lambda: not writer.status()["nodes"][1]["connected"], "its stream ends")

    twins[2].start(private).ready()

    token = token_of(writer.iam().create_user(UserName="ada"))
    done = servers.writ("wait", "--token", token, "--stage=durable", "--timeout=1s")
    assert done.returncode == 3 and "node 2: " in done.stdout


def test_a_replica_finds_writers_that_all_joined_while_it_was_away(servers):
    (first,), flags = seeded(servers, 1)
    first.start().ready().create_account()
    replica = join(first).ready()
    replica.stop()
    second = servers.writer(*flags).start().ready()
    first.iam("~quorum/").create_user(UserName="ada")
    second.write_context().writ("node", "remove", "1")
    first.kill()

    replica.start(f"--join={second.grpc}")

    until(lambda: answers(replica) == ["ada"], "it follows the new writer")


def answers(node):
    with contextlib.suppress(BotoCoreError, ClientError):
        return names(node)


def test_a_replica_proposes_through_a_writer_that_does_not_lead(servers):
    (leader,), flags = seeded(servers, 1)
    leader.start().ready().create_account()
    other = servers.writer(*flags).start().ready()
    replica = join(leader).ready()
    replica.stop()
    assert other.status()["leader"] == 1
    level = leader.status()["nodes"][2]["feature_level"]
    moved = {"node": 3, "grpc_address": "moved:1", "feature_level": level}
    with Peer(replica.data_dir) as peer:
        reply = peer.call(other.grpc, "Fleet/Propose", {"command": {"update_node": moved}})
    assert reply.reply.HasField("done")
    assert leader.status()["nodes"][2]["grpc_address"] == "moved:1"


def test_a_restarted_replica_with_a_refused_certificate_serves_no_old_state(writer):
    replica = join(writer).ready()
    writer.iam("~all/").create_user(UserName="gone")
    replica.stop()
    writer.iam().delete_user(UserName="gone")
    writer.group.writ("keys", "rotate", "ca", "--force", "--timeout=1s")

    replica.start().ready()

    assert "cannot catch up with a writer" not in replica.log.read_text()
    assert names(replica) == []
