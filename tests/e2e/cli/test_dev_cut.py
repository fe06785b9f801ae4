"""`writ dev cut` and `writ dev heal`."""

import os
import signal

import pytest
from botocore.exceptions import ClientError
from support.cluster import NOT_PROPAGATED, dev_cluster, eventually, token_of
from support.cuts import cut, dev, heal, peers

REPLICA = 4


@pytest.fixture
def healed(cluster):
    """The module's cluster, which the test may cut."""
    yield cluster
    heal(cluster)


def test_a_cut_stops_replication_in_both_directions_at_once(healed):
    # Node 2 both dials and accepts replication streams.
    cut(healed, 2)
    inside = token_of(healed.iam(2).create_user(UserName="inside"))
    healed.iam(1, prefix="~node:3,4").create_user(UserName="outside")
    # The timeout exceeds the longest pause between two attempts to reconnect.
    assert healed.writ("wait", "--token", inside, "--timeout", "4s").returncode == NOT_PROPAGATED
    both = {"inside", "outside"}
    seen = [users(healed, number) & both for number in healed.numbers()]
    assert seen == [{"outside"}, {"inside"}, {"outside"}, {"outside"}]
    heal(healed)
    assert all(users(healed, number) >= both for number in healed.numbers())
    healed.assert_equal_digests()


def test_the_other_writers_replace_a_leader_that_is_cut_off(healed):
    leader = eventually(lambda: healed.status(1)["leader"], 30, "a leader")
    other = leader % 3 + 1
    cut(healed, leader)
    eventually(lambda: healed.status(other)["leader"] not in (None, leader), 30, "a new leader")


def test_a_replica_that_is_cut_off_answers_clients_but_cannot_call_writers(healed):
    users(healed, REPLICA, "~latest")
    cut(healed, REPLICA)
    with pytest.raises(ClientError, match=r"cut the link|no serving lease") as refused:
        users(healed, REPLICA)
    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503


def test_cuts_add_up_and_can_be_repeated(healed):
    for number in (1, 2, 2):
        cut(healed, number)
    expected = [set(), set(), {4}, {3}]
    eventually(lambda: [peers(healed, n) for n in healed.numbers()] == expected, 30, "one link")


def test_a_cut_fails_if_a_node_does_not_confirm_it(healed):
    os.kill(healed.node(REPLICA).pid, signal.SIGSTOP)
    try:
        assert "node 4 did not confirm" in error(dev(healed, "cut", 3))
    finally:
        os.kill(healed.node(REPLICA).pid, signal.SIGCONT)


@pytest.mark.parametrize("number", [0, 5])
def test_an_unknown_node_is_refused(cluster, number):
    assert f"no node {number}: the cluster has nodes 1 to 4" in error(dev(cluster, "cut", number))


@pytest.mark.parametrize("command", [["cut", "1"], ["heal"]])
def test_a_directory_without_a_running_cluster_is_refused(cluster, tmp_path, command):
    def refusal(directory):
        return error(cluster.writ("dev", *command, "--data-dir", directory))

    assert "no cluster is running" in refusal(tmp_path / "missing")
    assert "no cluster is running" in refusal(tmp_path)
    (tmp_path / "dev.json").write_text((cluster.directory / "dev.json").read_text())
    assert "no cluster is running" in refusal(tmp_path)
    (tmp_path / "dev.json").write_text("{")
    assert f"cannot read `{tmp_path}/dev.json`" in refusal(tmp_path)


def test_a_restart_begins_healed(tmp_path):
    # The path exceeds the limit for the name of a Unix socket.
    directory = tmp_path / ("long" * 30)
    directory.mkdir()
    with dev_cluster(directory) as cluster:
        cut(cluster, 3)
        cluster.stop()
        cluster.resume()
        cluster.iam(3, prefix="~all").create_user(UserName="ada")
        assert users(cluster, 1) == {"ada"}


def test_a_cut_skips_a_dead_node_but_cannot_control_a_plain_server(own_cluster):
    own_cluster.kill(REPLICA)
    cut(own_cluster, 3)
    assert dev(own_cluster, "heal").returncode == 0
    own_cluster.restart(REPLICA)
    assert "node 4 runs outside `writ dev`" in error(dev(own_cluster, "cut", 3))


def test_the_banner_and_the_help_name_the_commands(cluster):
    hint = "`writ dev cut NODE`, then `writ dev heal`"
    eventually(lambda: hint in cluster.output(), 30, "the banner")
    text = cluster.writ("dev", "--help").stdout
    assert "\n  cut " in text and "\n  heal " in text


def error(done):
    assert (done.returncode, done.stdout) == (1, "")
    return done.stderr


def users(cluster, number, prefix=""):
    return {user["UserName"] for user in cluster.iam(number, prefix=prefix).list_users()["Users"]}
