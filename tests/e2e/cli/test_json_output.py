"""Runs every command that has `-o` with JSON output. Each test builds on the earlier ones."""

import json
import re
import subprocess

import pytest
from support.calls import allow
from support.cluster import binary, dev_cluster
from support.people import SELF_SERVICE, add_person
from support.restored import kek_of

REPLICA = 4
# test_login.py, test_watch.py and test_dev_fixture.py parse the JSON of these commands.
TESTED_ELSEWHERE = {"login", "watch", "dev report", "dev mark", "conflicts delete-quarantined"}
# The keys below these are data, such as node ids and condition keys.
MAPS = {"visible", "durable", "context", "access"}
ORDER = ("--action", "shop:GetOrder", "--resource", "arn:aws:shop:::order/1")
ROUTES = """
[[gateways.routes]]
service = "shop"
methods = ["GET"]
path = "/orders/{id}"
action = "shop:GetOrder"
resource = "arn:aws:shop:::order/{id}"
"""


class Commands:
    """Runs commands, checks the shape of their output, and remembers their names."""

    def __init__(self, cluster):
        self.cluster, self.ran = cluster, set()

    def __call__(self, name, *arguments, status=0, env=None):
        done = self.cluster.writ(*name.split(), *arguments, "-o", "json", env=env)
        assert done.returncode == status, done.stdout + done.stderr
        return self.parse(name, done.stdout)

    def parse(self, name, text):
        result = json.loads(text)
        assert isinstance(result, dict), text
        assert [key for key in keys(result) if not re.fullmatch("[a-z][a-z0-9_]*", key)] == []
        self.ran.add(name)
        return result

    def reads(self, name, *arguments):
        """Runs a command that changes nothing in both formats, and expects the same status."""
        return self(
            name, *arguments, status=self.cluster.writ(*name.split(), *arguments).returncode
        )


def keys(value):
    if isinstance(value, dict):
        yield from value
        value = [inner for key, inner in value.items() if key not in MAPS]
    if isinstance(value, list):
        for inner in value:
            yield from keys(inner)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with dev_cluster(tmp_path_factory.mktemp("writ"), flags=["--demo"]) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def writ(cluster):
    return Commands(cluster)


def test_commands_on_local_files(writ, tmp_path):
    files = {
        "old.json": allow("s3:GetObject"),
        "new.json": allow("s3:GetObject", "iam:PassRole"),
        "tests.toml": 'policies = ["old.json"]\n[[test]]\naction = "s3:GetObject"\n'
        'resource = "*"\nexpect = "allow"\n',
        "routes.toml": ROUTES,
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    old, new, tests, routes = (tmp_path / name for name in files)
    assert writ("policy lint", new, status=1)["findings"][0]["line"] == 1
    assert writ("policy diff", old, new, status=4)["result"] == "wider"
    assert writ("policy test", tests)["passed"]
    [permission] = writ("route test", "GET", "/orders/1", "--config", routes)["permissions"]
    assert permission == {"action": "shop:GetOrder", "resource": "arn:aws:shop:::order/1"}
    assert [writ("secret", tmp_path / "kek")["created"] for _ in range(2)] == [True, False]
    assert writ("version")["feature_level"] > 0


def test_contexts(writ, cluster, tmp_path):
    env, ca = {"XDG_CONFIG_HOME": str(tmp_path)}, tmp_path / "ca.pem"
    ca.write_text(writ("node ca", cluster.node(1).data_dir)["ca_pem"])
    added = writ("context add", "a", "--endpoint", cluster.grpc(1), "--ca-file", ca, env=env)
    assert added["current"] and len(added["endpoints"]) == len(cluster.nodes)
    assert writ("context use", "a", env=env)["name"] == "a"
    assert writ("context list", env=env)["contexts"][0]["name"] == "a"
    assert writ("context remove", "a", env=env)["status"] == "removed"
    assert writ("logout", env=env) == {"signed_out_of": None}


def test_a_refused_token_prints_one_object_too(writ, tmp_path):
    (tmp_path / "token").write_text("a.b.c")
    refused = writ("check-token", tmp_path / "token", *ORDER, status=4)
    assert refused["error_code"] == "InvalidIdentityToken"


def test_questions_about_access(writ):
    denied = writ("check", "--principal", "legacy-upload", *ORDER, "--explain", status=4)
    assert denied["verdict"] == "VERDICT_IMPLICIT_DENY" and denied["explanation"]["chain"]
    allowed = writ("check", "--principal", "admin", *ORDER)
    assert allowed["statements"][0]["index"] == 0
    assert writ("plan", "--principal", "admin", *ORDER)["kind"] == "PLAN_KIND_ALL"
    holders = writ.reads("access who-can", *ORDER)["holders"]
    assert any(holder["principal"].endswith("/admin") for holder in holders)
    assert writ("access what-can", "--principal", "operator")["services"]
    assert writ.reads("access compare", "--user", "dave", "--attach", "reports")["differences"]
    finding = writ.reads("access findings")["findings"][0]["id"]
    assert writ("access accept", finding, "--reason", "known", "--for", "1d")["ids"] == [finding]
    assert writ("access reopen", finding)["token"]
    writ.reads("compliance report")
    assert writ("compliance apply", "--dry-run")["changes"]


def test_changes_of_identities(writ, cluster, tmp_path):
    subject = ("--user", "dave", "--policy", "reports")
    assert writ("grant", *subject, "--for", "1h")["status"] == "active"
    writ("grant extend", *subject, "--for", "2h")
    assert writ("grant list")["grants"]
    assert writ("grant end", *subject)["status"] == "ended"
    cluster.iam(1).create_group(GroupName="brief")
    cluster.iam(1, prefix="~all").delete_group(GroupName="brief")
    assert writ("undelete list")["entities"][0]["arn"].endswith("group/brief")
    plan = writ("undelete", "group/brief")["plan"]
    assert writ("undelete", "group/brief", "--apply", plan)["consistency_token"]
    made = writ("api-key create", "--user", "dave", "--for", "1h")
    assert made["key"] in writ("api-key list")["keys"]
    assert writ("api-key revoke", made["secret"])["consistency_token"]
    assert writ("instance register", "web", "--instance-profile", "web-server")["enrolment_token"]
    assert writ("instance list")["instances"]
    writ("instance revoke", "web")
    assert writ("user disable", "dave")["propagated"]
    assert writ("user enable", "dave")["propagated"]
    assert writ("role revoke-sessions", "operator")["propagated"]
    file = tmp_path / "file.json"
    file.write_text(cluster.writ("service", "get", "shop").stdout)
    one = writ("service delete", "shop")["consistency_token"]
    other = writ("service put", file)["consistency_token"]
    assert writ("token compare", one, other)["order"] == "ORDER_BEFORE"
    assert writ("service list")["services"][0]["name"] == "shop"
    file.write_text(cluster.writ("export").stdout)
    assert writ.reads("import", file, "--dry-run")["entities"]
    assert writ.reads("diff", file)["entities"] == []
    assert writ("import", file, "--parse-only")["entity_count"] > 0
    assert writ("account create", "999999999999")["secret_access_key"]
    assert writ("account list")["accounts"]
    assert writ("account root-link", cluster.account_id)["url"]


def test_requests_and_sign_ins(writ, cluster):
    own = add_person(cluster, "asker", SELF_SERVICE).key.environment()
    assert "on-call" in writ("access mine", env=own)["requestable_groups"]
    ask = ("request create", "--group", "on-call", "--for", "1h", "--reason", "INC-42")
    for verb, env in ("cancel", own), ("deny", None), ("approve", None):
        request = writ(*ask, env=own)["request"]["id"]
        assert writ(f"request {verb}", request, env=env)["consistency_token"]
    assert writ("request show", request, env=own)["requests"][0]["id"] == request
    statuses = [request["status"] for request in writ("request list", env=own)["requests"]]
    assert statuses == ["approved", "denied", "cancelled"]
    link = writ("user link", "asker")
    assert writ("user status", "asker")["link_expires_ms"] == link["expires_ms"]
    assert writ("user unlock", "asker")["status"] == "unlocked"
    assert writ("account require-mfa") == {"required": False}
    assert writ("account require-mfa", "on")["required"]


def test_conflicts(writ, cluster):
    [conflict] = writ("conflicts list")["conflicts"]
    assert writ("conflicts show", conflict["id"])["sides"]
    [cause] = writ("conflicts causes")["causes"]
    assert writ("conflicts keep", cause["id"], "--side", "1")["preview"]["items"]
    # The repetition of a decision whose cause is gone.
    gone = "0" * 20
    token = f"reject.{gone}.{writ('conflicts causes')['consistency_token']}"
    assert writ("conflicts reject", gone, "--confirm", token)["outcome"]["open_count"] == 0
    with cluster.begin_writ("conflicts", "watch", "-o", "json") as watch:
        try:
            assert watch.stdout.readline() == "watching\n"
            token = writ("conflicts resolve", conflict["id"], "--keep", "1")["consistency_token"]
            event = writ.parse("conflicts watch", watch.stdout.readline())
        finally:
            watch.kill()
    assert event["changed"]["id"] == conflict["id"]
    assert len(writ("wait", "--token", token)["outcomes"]) == 1


def test_a_wait_that_fails_prints_one_object_too(writ, cluster):
    assert writ("dev cut", REPLICA, "--data-dir", cluster.directory)["node"] == REPLICA
    cluster.iam(1).create_user(UserName="late")
    waited = writ("wait", "--timeout", "200ms", status=3)
    assert not waited["propagated"]
    assert REPLICA in [node["node"] for node in waited["outcomes"][0]["missing"]]
    writ("dev heal", "--data-dir", cluster.directory)
    assert writ("wait", "--timeout", "60s")["propagated"]


def test_controls_of_a_development_cluster(writ, cluster):
    at = "--data-dir", cluster.directory
    assert writ("dev hold", *at) == {"status": "held"}
    assert writ("dev pause", REPLICA, *at)["status"] == "paused"
    assert writ("dev release", *at)["skipped"] == [REPLICA]
    assert writ("dev start", REPLICA, *at)["status"] == "running"
    assert writ("dev account", *at)["account_id"] != cluster.account_id


def test_operation_of_the_cluster(writ, cluster):
    assert len(writ("status")["nodes"]) == len(cluster.nodes)
    assert writ.reads("doctor")["findings"]
    assert writ("health", "--address", f"127.0.0.1:{cluster.base_port + 2}")["ready"]
    token = writ("token create", "--for", "2d")["token"]
    assert len(writ("token list")["tokens"]) == 1
    assert writ("token revoke", token)["status"] == "revoked"
    assert writ("profile set", "--lease=6s") == writ("profile show") | {"pending": []}
    assert writ("secret", kek_of(cluster), "--append")["key_id"]
    for key in ["kek", "data", "session", "ca"]:
        writ(f"keys rotate {key}", *(["--delay", "1h", "--no-wait"] if key == "ca" else []))
    assert writ("keys status")["ca"]


def test_backups_and_the_removal_of_a_node(writ, cluster, tmp_path):
    file, key = tmp_path / "backup", ("--kek-file", kek_of(cluster))
    backup = writ("backup create", file)["backup"]
    assert writ("backup verify", file)["backup"] == backup
    assert writ("backup verify", file, *key)["key_tested"]
    assert writ("backup rehearse", file, *key)["accounts"] > 0
    assert writ("backup restore", file, "--data-dir", tmp_path / "a", *key)["backup"] == backup
    at = "--data-dir", cluster.node(REPLICA).data_dir, "--endpoint", cluster.grpc(REPLICA)
    assert writ("node serve-stale", "--end", *at)["node"] == REPLICA
    assert writ("node drain", "--resume", *at)["node"] == REPLICA
    assert writ("dev kill", REPLICA, "--data-dir", cluster.directory)["status"] == "killed"
    assert not writ("node remove", REPLICA, "--stopped")["may_still_serve"]
    assert writ("node confirm-old-stopped")["stopped"] == []
    cluster.stop()
    assert writ("backup rebuild", cluster.node(1).data_dir, "--data-dir", tmp_path / "b", *key)


def test_the_tests_above_ran_every_command_that_has_the_flag(writ):
    assert set(commands_with_format()) - TESTED_ELSEWHERE == writ.ran


def commands_with_format(*words):
    text = subprocess.check_output([binary(), *words, "-h"], text=True)
    if "\n  -o, --output " in text:
        yield " ".join(words)
    listed = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  (?!help )(\S+)", listed, re.M):
        yield from commands_with_format(*words, name)
