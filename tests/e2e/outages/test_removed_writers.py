"""A writer that is removed while it is cut off keeps running, and so does its replica."""

import json
import re

import pytest
from botocore.exceptions import ClientError
from support import cuts
from support.cluster import START_SECONDS, eventually, metric_at
from support.console_pages import signed_in
from support.regions import OPS, REPLICA, regions
from support.sign_in import add_user, find


def test_every_signal_names_a_removed_writer_and_its_replica_until_they_stop(tmp_path):
    with regions(tmp_path) as site:
        site.cut_region()
        site.until_done(1, "node", "remove", "3")
        done = site.writ(1, "user", "disable", "eve", "--timeout=5s")
        assert [site.verdict(number, "eve") for number in (3, REPLICA)] == ["allows"] * 2
        assert done.returncode == 3 and "may still serve: node 3" in done.stdout
        assert re.search("node 4: .* may follow the removed writer 3", done.stdout)
        findings = json.loads(site.writ(1, "doctor", "-o", "json").stdout)["findings"]
        assert [one["node"] for one in findings if one["check"] == "removed"] == [3, REPLICA]
        assert site.host(1).call(lambda: metric_at(OPS, "writ_removed_writers_unconfirmed")) == 1

        assert "--stopped" in site.writ(1, "node", "remove", "4").stderr
        done = site.writ(1, "user", "disable", "ada", "--timeout=1s")
        assert done.returncode == 3 and "but not yet on every node" in done.stdout
        assert re.findall(r"may still serve: node (\d)", done.stdout) == ["3", "4"]
        with pytest.raises(ClientError, match=r"PropagationTimeout.*node 3.*node 4"):
            site.host(1).call(lambda: site.client(1, prefix="/~all/").delete_user(UserName="bob"))
        assert site.writ(1, "wait", "--timeout=1s").returncode == 3
        done = site.writ(1, "keys", "rotate", "session", "--revoke-sessions")
        assert done.returncode == 3 and "the removed writer 3 may still accept" in done.stdout

        site.kill(3)
        site.expect_writ(1, "node", "remove", "3", "--stopped")
        assert "disabled on every node" in site.expect_writ(1, "user", "disable", "ada")
        assert site.verdict(REPLICA) == "refuses"


def test_a_deadline_for_all_stops_a_cut_off_writer_and_needs_no_confirmation(tmp_path):
    with regions(tmp_path, "--deadline=all") as site:
        site.cut_region()
        printed = site.expect_writ(1, "user", "disable", "eve", "--timeout=60s")
        assert [site.verdict(number, "eve") for number in (3, REPLICA)] == ["refuses"] * 2
        assert re.findall(r"fenced: node (\d)", printed) == ["3", "4"] and not site.is_ready(3)
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*majority of the writers"):
            site.host(3).call(site.client(3, "sts").get_session_token)
        as_node = "--as-node", site.data_dir(3), "--endpoint", site.grpc(3)
        site.expect_writ(3, "backup", "create", tmp_path / "backup", "--allow-stale", *as_node)
        site.until_done(1, "node", "remove", "3")
        assert "may still serve" not in site.expect_writ(1, "user", "disable", "ada")
        site.network.heal()
        eventually(lambda: site.verdict(REPLICA) == "denies", START_SECONDS, "a new lease")
        site.until_done(1, "profile", "set", "production", "--deadline=replicas")
        assert "deadline" not in site.expect_writ(1, "profile", "show")


def test_the_console_names_a_removed_writer_until_it_reports_its_stop(own_cluster):
    for name in "ada", "eve":
        add_user(own_cluster, name)
    client = signed_in(own_cluster, "ada")
    cuts.cut(own_cluster, 3)
    eventually(lambda: own_cluster.writ("node", "remove", 3).returncode == 0, START_SECONDS)
    own_cluster.writ("user", "disable", "eve", "--timeout=100ms")

    def status():
        return find(client.get("users/offboard/status", UserName="eve"), "//*[@id='nodes']")

    assert "removed, and not known to have stopped" in status()
    assert cuts.dev(own_cluster, "heal").returncode == 0
    eventually(lambda: "Every node refuses" in status(), START_SECONDS, "the writer's report")
