"""Named contexts. Nodes 1 to 3 are writers and 4 is a replica; the last test replaces node 3."""

import json
import shutil

import pytest
from support.cluster import START_SECONDS, eventually

NO_KEY = {"AWS_ACCESS_KEY_ID": ""}


@pytest.fixture
def writ(cluster, tmp_path):
    """Runs `writ` with an empty configuration directory, checks the exit code, returns the text."""

    def run(*arguments, code=0, **env) -> str:
        own = {"XDG_CONFIG_HOME": str(tmp_path), "WRIT_CONTEXT_FILE": "", "WRIT_CONTEXT": ""}
        done = cluster.writ(*arguments, env={**own, **env})
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    return run


@pytest.fixture
def add(cluster, writ, tmp_path):
    ca = tmp_path / "ca.pem"
    ca.write_text(writ("node", "ca", cluster.node(1).data_dir), "utf-16")

    def run(name, number, *flags, **options) -> str:
        target = ("--endpoint", cluster.grpc(number), "--ca-file", ca)
        return writ("context", "add", name, *target, *flags, **options)

    return run


def contexts(writ) -> dict:
    listed = json.loads(writ("context", "list", "-o", "json"))["contexts"]
    return {item["name"]: item for item in listed}


def test_members_are_discovered_only_with_credentials(cluster, writ, add):
    add("found", 1)
    add("given", 1, "--no-discover")
    add("anonymous", 1, **NO_KEY)
    assert {name: item["endpoints"] for name, item in contexts(writ).items()} == {
        "found": [cluster.grpc(number) for number in cluster.numbers()],
        "given": [cluster.grpc(1)],
        "anonymous": [cluster.grpc(1)],
    }


def test_the_lookup_order(cluster, writ, add, tmp_path):
    add("two", 2)
    add("three", 3)
    file = str(shutil.copy(cluster.directory / "context.toml", tmp_path / "writ"))
    assert "as node 2" in writ("status")
    assert "as node 3" in writ("status", WRIT_CONTEXT="three")
    assert "as node 1" in writ("status", WRIT_CONTEXT="three", WRIT_CONTEXT_FILE=file)
    assert "no context `typo`" in writ("status", WRIT_CONTEXT="typo", code=2)
    writ("context", "use", "three")
    assert "as node 3" in writ("status")
    writ("context", "remove", "three")
    assert "as node 1" in writ("status")


def test_credentials_are_saved_only_on_request(cluster, writ, add, tmp_path):
    secret, file = cluster.administrator.secret_access_key, tmp_path / "writ/contexts/a.toml"
    add("a", 1)
    assert secret not in file.read_text()
    assert secret not in add("a", 1, "--save-credentials") + writ("context", "list")
    assert file.stat().st_mode & 0o777 == 0o600
    add("a", 2)
    assert "as node 2" in writ("status", **NO_KEY)


def test_a_failed_add_saves_nothing(writ, add, tmp_path):
    assert "invalid context name" in add("../a", 1, code=2)
    assert "--no-discover" in add("a", 1, code=1, AWS_SECRET_ACCESS_KEY="wrong")
    assert "long-term" in add("a", 1, "--save-credentials", code=2, AWS_SESSION_TOKEN="t")
    (tmp_path / "ca.pem").write_text("")
    assert "no PEM certificate" in add("a", 1, code=2)
    assert contexts(writ) == {}


def test_a_replica_endpoint_leads_to_the_writers(writ, add):
    add("a", 4, "--no-discover")
    writ("token", "create")
    writ("wait", "--timeout", "60s")


def test_a_context_outlives_a_replaced_node(cluster, writ, add, monkeypatch):
    add("a", 3)
    cluster.kill(3)
    assert cluster.grpc(3) in writ("wait", "--scope", "node:1", code=3)
    remove = "node", "remove", "3", "--stopped"
    eventually(lambda: cluster.writ(*remove).returncode == 0, 60, "the removal")
    eventually(lambda: state(cluster, 2, 3) == "removed", 60, "node 2 knows of the removal")
    writ("wait", "--timeout", "60s")

    # Node 5 takes over the address that the context has saved for node 3.
    shutil.rmtree(cluster.node(3).data_dir)
    monkeypatch.setenv("WRIT_JOIN_TOKEN", writ("token", "create").strip())
    cluster.restart(3)
    eventually(lambda: state(cluster, 3, 5) == "active", START_SECONDS, "node 5 is active")
    cluster.iam(3).create_user(UserName="from-five")
    writ("wait", "--timeout", "60s")
    cluster.iam(4).get_user(UserName="from-five")
    assert "node 5 is removed" in writ("node", "remove", "5")


def state(cluster, asked: int, node: int) -> str:
    return next(item["state"] for item in cluster.status(asked)["nodes"] if item["node"] == node)
