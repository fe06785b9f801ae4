"""A writer that is gone for longer than the cluster allows is removed, and comes back to nothing."""

import shutil
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from support.cluster import START_SECONDS, answers_200, end, eventually

EVICT_AFTER_SECONDS = 10
NOTICE_SECONDS = EVICT_AFTER_SECONDS + 60


def state(cluster, number: int) -> str:
    """Of a node, as node 1 knows it."""
    return next(n["state"] for n in cluster.status(1)["nodes"] if n["node"] == number)


def test_a_node_that_is_gone_for_too_long_is_removed_and_cannot_come_back(cluster, monkeypatch):
    monkeypatch.setenv("WRIT_EVICT_AFTER_S", str(EVICT_AFTER_SECONDS))
    for number in (1, 2):
        cluster.kill(number)
        cluster.restart(number)
    cluster.wait("--timeout", "60s")
    assert {state(cluster, number) for number in cluster.numbers()} == {"active"}

    cluster.kill(3)
    eventually(lambda: state(cluster, 3) == "removed", NOTICE_SECONDS, "the eviction of node 3")
    assert {state(cluster, number) for number in (1, 2, 4)} == {"active"}
    # An evicted writer may still run, until it reports its stop below.
    cluster.iam(1).create_user(UserName="after-the-eviction")
    assert "may still serve: node 3" in cluster.writ("wait", "--timeout=100ms").stdout

    late = cluster.start_again(3)
    fence = Path(cluster.node(3).data_dir) / "fenced"
    eventually(fence.exists, NOTICE_SECONDS, "node 3 finds out")
    # What it shows to anybody may be outdated: keys of tokens that were replaced, for one.
    keys = f"{cluster.endpoint(3)}/{cluster.account_id}/.well-known/jwks.json"
    with pytest.raises(urllib.error.HTTPError) as refused:
        urllib.request.urlopen(keys, timeout=10)
    assert refused.value.code == 503
    cluster.wait("--timeout", "60s")
    end(late)
    again = cluster.start_again(3)
    assert again.wait(START_SECONDS) != 0
    assert "must not start again: this node was removed" in cluster.output()

    # With an empty directory it is a new node, at the old one's addresses.
    shutil.rmtree(cluster.node(3).data_dir)
    created = cluster.writ("token", "create", "--role", "writer")
    assert created.returncode == 0, created.stderr
    monkeypatch.setenv("WRIT_JOIN_TOKEN", created.stdout.strip())
    new = cluster.start_again(3)
    command = cluster.node_command(3)
    ready = f"http://{command[command.index('--listen-ops') + 1]}/readyz"
    eventually(lambda: answers_200(ready), START_SECONDS, "the new node is ready")
    assert (state(cluster, 3), state(cluster, 5)) == ("removed", "active")
    assert cluster.iam(3).get_user(UserName="after-the-eviction")
    cluster.iam(3, prefix="~all").create_user(UserName="from-the-new-node")
    end(new)


def test_a_time_that_a_restart_takes_is_refused(cluster):
    refused = cluster.writ("server", "--kek-file", "kek", env={"WRIT_EVICT_AFTER_S": "9"})
    assert refused.returncode == 1
    assert "`cluster.evict_after_s` is 0 (never) or at least 10" in refused.stderr
