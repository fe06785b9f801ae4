"""A release's nodes open their own directories: with a member missing, and with audit journals.

Each test takes a fresh copy of the data.
"""

import contextlib
import json

import pytest
import released
from botocore.exceptions import ClientError
from support import clients, locks, trail
from support.calls import of
from support.cluster import (
    START_SECONDS,
    WRITERS,
    Cluster,
    Credentials,
    Node,
    binary,
    end,
    eventually,
    kill_writers,
    token_of,
)

REPLICA = 4


@pytest.mark.parametrize("release", released.having("while_absent"))
def test_the_data_opens_without_a_replica_which_then_catches_up(release, tmp_path):
    expected = released.expected(release)
    absent = expected["absent_node"]
    with without(absent, release, tmp_path) as cluster:
        released.assert_command_output(cluster, expected["while_absent"])
        assert_answers(cluster, expected, released.calls_of(expected, "data"))
        cluster.restart_together(absent)
        assert_answers(cluster, expected, released.calls_of(expected, "data"))
        cluster.assert_equal_digests()
        released.assert_commands(cluster, expected)


@pytest.mark.parametrize("release", released.having("http_by_source"))
def test_the_data_opens_without_a_writer_whose_own_writes_then_merge(release, tmp_path):
    """The backup, too, lacks the writes that only the last writer has."""
    expected = released.expected(release)
    with without(WRITERS, release, tmp_path) as cluster:
        assert_answers(cluster, expected, released.calls_of(expected, "backup"))
        cluster.restart_together(WRITERS)
        assert_answers(cluster, expected, released.calls_of(expected, "data"))
        cluster.assert_equal_digests()


@pytest.mark.parametrize("release", released.having("audit"))
def test_each_record_of_an_audit_journal_is_found_and_reaches_one_file(release, tmp_path):
    expected = released.expected(release)
    # At a later date, the records would be past their retention.
    with released.clocks_at(expected["moments"]["soon"]["time"]):
        with released.upgraded(release, tmp_path) as cluster:
            key = cluster.administrator
            lookups = clients.client(
                "cloudtrail",
                cluster.endpoint(1),
                aws_access_key_id=key.access_key_id,
                aws_secret_access_key=key.secret_access_key,
            )
            for record in expected["audit"]:
                by_id = [{"AttributeKey": "EventId", "AttributeValue": record["eventID"]}]
                (event,) = lookups.lookup_events(LookupAttributes=by_id)["Events"]
                found = event["EventName"], event["EventTime"].timestamp()
                assert found == (record["eventName"], record["time"])
        for record in expected["audit"]:
            filed = [it["eventID"] for it in trail.records(cluster, record["node"])]
            assert filed.count(record["eventID"]) == 1, record


@pytest.mark.parametrize("release", released.having("offline_key"))
def test_the_cluster_gets_the_profile_and_its_replica_needs_a_writer(release, tmp_path):
    """The recorded cluster has no profile, and its replica verified this key by itself."""
    key = released.expected(release)["offline_key"]
    with released.upgraded(release, tmp_path) as cluster:
        shown = eventually(lambda: cluster.writ("profile", "show").stdout, START_SECONDS)
        assert "lease: 5000 ms" in shown
        sts = of(cluster, "sts", REPLICA, Credentials.of(key))
        assert sts.get_caller_identity()["Arn"].endswith("/" + key["UserName"])
        kill_writers(cluster)
        with pytest.raises(ClientError, match="ServiceUnavailable"):
            sts.get_caller_identity()


def assert_answers(cluster, expected: dict, calls: list):
    # A wait without a token would ask the missing writer too.
    replies = (cluster.iam(number).list_account_aliases() for number in cluster.numbers())
    tokens = [f"--token={token_of(reply)}" for reply in replies]
    scope = "node:" + ",".join(map(str, cluster.numbers()))
    cluster.wait(*tokens, "--scope", scope, "--timeout", f"{START_SECONDS}s")
    for number in cluster.numbers():
        iam = cluster.iam(number)
        for call, parameters, recorded in released.reads(expected):
            answer = released.answer_as_recorded(iam, call, parameters, recorded)
            assert answer == recorded, (number, call)
    released.assert_http_answers(cluster, expected["api_keys"], calls)
    released.assert_keys(cluster, expected["keys"])


@contextlib.contextmanager
def without(absent: int, release: str, directory):
    """Runs all recorded nodes but one. `writ dev` would start them all."""
    released.unpack(release, directory)
    base_port = released.expected(release)["base_port"]
    cluster = SomeNodes(directory, base_port)
    with locks.hold(f"ports-{base_port}"):
        try:
            cluster.restart_together(*(node.id for node in cluster.nodes if node.id != absent))
            yield cluster
        finally:
            for process in cluster.restarted.values():
                end(process)


class SomeNodes(Cluster):
    """The nodes of a `writ dev` directory, of which `numbers` lists only those that run."""

    def __init__(self, directory, base_port: int):
        account = json.loads((directory / "account.json").read_text())
        super().__init__(None, directory, account | {"nodes": []})
        for number, data_dir in enumerate(sorted(directory.glob("node?")), 1):
            aws, grpc, ops = (f"127.0.0.1:{base_port + 10 * (number - 1) + n}" for n in range(3))
            role = "writer" if number <= WRITERS else "replica"
            command = [
                binary(), "server", "--data-dir", data_dir, "--role", role,
                "--listen-aws", aws, "--listen-grpc", grpc, "--listen-ops", ops,
                *("--kek-file", directory / "kek") * (role == "writer"),
            ]  # fmt: skip
            (directory / f"command-{number}.json").write_text(json.dumps(list(map(str, command))))
            endpoints = f"http://{aws}", f"https://{grpc}"
            self.nodes.append(Node(number, role, "local", *endpoints, 0, str(data_dir)))

    def numbers(self):
        return sorted(self.restarted)
