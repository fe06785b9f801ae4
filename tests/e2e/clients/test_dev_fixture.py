"""The lag, the faults and the comparison of `writ dev run`, through the pytest fixture."""

import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import pytest
from support.calls import refusal
from support.check_clients import make_api_key
from support.cluster import NOT_PROPAGATED, ROOT, binary, dev_cluster, eventually, token_of
from support.issuer import Issuer
from support.python_library import HOST, SETTINGS, load_library
from support.sign_in import ADMINISTRATOR
from support.statements import allow, policy

ISSUER = Issuer(f"https://{HOST}")
FAILING = """

import pytest

def test_a_new_key(identity):
    assert identity

@pytest.fixture
def identity(writ_dev):
    key = boto3.client("iam").create_access_key()["AccessKey"]
    boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("sts").get_caller_identity()
"""


@pytest.fixture(scope="module")
def library(installed):
    return load_library(installed("python"))


@pytest.fixture(scope="module")
def running(library, tmp_path_factory):
    out = tmp_path_factory.mktemp("report")
    keys, config = out / "keys.json", out / "writ.toml"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    config.write_text(f'{SETTINGS}\n[web_identity]\nkey_files = ["{ISSUER.url}={keys}"]\n')
    flags = ["--lag=1h", f"--report={out}", f"--config={config}"]
    yield from library.pytest_plugin._running(str(binary()), flags)
    assert json.loads((out / "report.json").read_text())["not_compared"] == []
    assert not re.search("panicked|alarm", (out / "nodes.log").read_text())
    assert "test_dev_fixture.py::test_" in (out / "timeline.html").read_text()


@pytest.fixture
def writ_dev(library, running, monkeypatch, request):
    """The plugin's fixture. The package is installed too late for pytest to load it."""
    yield from library.pytest_plugin.writ_dev.__wrapped__(running, monkeypatch, request)


def test_a_wait_ends_the_lag_only_in_its_scope(writ_dev):
    scopes = {"quorum": [1, 2], "confirmed": [1, 2], "node:4": [1, 4], "all": [1, 2, 3, 4]}
    for scope, nodes in scopes.items():
        iam(writ_dev, 1, f"/~{scope}/").create_user(UserName=scope[:3])
        assert holders(writ_dev, scope[:3]) == nodes


def test_a_token_or_a_prefix_gives_no_stale_answer(writ_dev):
    made = iam(writ_dev, 1).create_user(UserName="ada")
    token = token_of(iam(writ_dev, 1).attach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR))
    check = {"principal": made["User"]["Arn"], "action": "a:b", "resource": "*"}
    assert writ_dev.client().check(**check, consistency_token=token)
    assert iam(writ_dev, 2, "/~latest/").get_user(UserName="ada")
    assert iam(writ_dev, 3, "/~strict/").get_user(UserName="ada")
    assert writ_dev.stale_answers() == []


def test_concurrent_and_unrelated_writes_make_no_answer_stale(writ_dev):
    writer, reader = iam(writ_dev, 1, "/~all/"), iam(writ_dev, 3)
    iam(writ_dev, 2).create_group(GroupName="unrelated")
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(lambda: [writer.create_user(UserName=f"u{n}") for n in range(10)])
        while not writing.done():
            reader.list_users()
    assert len(writing.result()) == len(reader.list_users()["Users"])
    assert writ_dev.stale_answers() == []


def test_the_worst_kinds_come_first_and_no_call_runs_twice(writ_dev):
    first, last = iam(writ_dev, 1), iam(writ_dev, 3)
    key = first.create_access_key()["AccessKey"]
    writ_dev.release()
    for name in "read", "twice", "removed":
        first.create_user(UserName=name)
    first.delete_access_key(AccessKeyId=key["AccessKeyId"])
    refusal(last.create_login_profile, UserName="read", Password="Secret-in-a-call-1")
    refusal(last.get_user, UserName="read")
    last.create_user(UserName="twice")
    boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("iam").list_groups()
    refusal(last.delete_user, UserName="removed")
    found = writ_dev.stale_answers()
    kinds = ["stale-allow", "missed-removal", "stale-write", "stale-read", "stale-error"]
    assert [it["kind"] for it in found] == kinds
    assert "Secret-in" not in json.dumps(found)
    writ_dev.release()
    assert refusal(first.get_login_profile, UserName="read")[0] == "NoSuchEntity"
    lookup = [{"AttributeKey": "EventName", "AttributeValue": "GetUser"}]
    trail = boto3.client("cloudtrail")
    events = eventually(lambda: trail.lookup_events(LookupAttributes=lookup)["Events"], 30, "one")
    assert len(events) == 1


def test_a_success_is_stale_if_it_conflicts_with_a_missed_write(writ_dev):
    first, last = iam(writ_dev, 1), iam(writ_dev, 3)
    first.create_user(UserName="ada")
    first.create_group(GroupName="staff")
    writ_dev.release()
    first.add_user_to_group(UserName="ada", GroupName="staff")
    for client, action in (first, "a:b"), (last, "c:d"):
        client.put_user_policy(UserName="ada", PolicyName="p", PolicyDocument=policy(allow(action)))
    last.create_group(GroupName="harmless")
    last.remove_user_from_group(UserName="ada", GroupName="staff")
    assert missed(writ_dev) == [
        ("missed-removal", "AddUserToGroup"),
        ("stale-write", "PutUserPolicy"),
    ]


def test_a_success_is_stale_if_its_name_has_passed_to_another_entity(writ_dev):
    first, last = iam(writ_dev, 1), iam(writ_dev, 3)
    old = first.create_user(UserName="ada")["User"]
    first.create_user(UserName="bob")
    first.create_group(GroupName="staff")
    first.attach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR)
    writ_dev.release()
    first.update_user(UserName="ada", NewUserName="former")
    new = first.create_user(UserName="ada")["User"]
    first.attach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR)
    first.update_group(GroupName="staff", NewGroupName="admins")
    first.create_group(GroupName="staff")

    last.add_user_to_group(UserName="bob", GroupName="staff")
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": old["Arn"]}}
    last.create_role(RoleName="trusting", AssumeRolePolicyDocument=policy(trust))
    # An identity policy binds no name to an entity.
    document = policy(allow("iam:GetUser", old["Arn"]))
    last.put_user_policy(UserName="bob", PolicyName="ada", PolicyDocument=document)
    last.create_access_key(UserName="ADA")
    # This call doubts the new user, so later calls that name it would get an error.
    last.detach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR)
    assert missed(writ_dev) == [
        ("missed-removal", "CreateUser"),
        ("stale-write", "CreateGroup"),
        ("stale-write", "CreateUser"),
        ("stale-write", "CreateUser"),
    ]
    assert all("for the current" in it["current_answer"] for it in writ_dev.stale_answers())
    removal = writ_dev.stale_answers()[0]
    assert old["UserId"] in removal["answer"]
    assert new["UserId"] in removal["current_answer"]

    remedied = iam(writ_dev, 3, removal["remedy"]["prefix"])
    remedied.detach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR)
    writ_dev.release()
    assert not writ_dev.client().check(principal=new["Arn"], action="a:b", resource="*")


def test_the_remedy_after_a_failed_wait_is_not_the_same_prefix(library, writ_dev):
    key, _ = make_api_key(iam(writ_dev, 1, "/~all/"), "app")
    ada = iam(writ_dev, 1).create_user(UserName="ada")["User"]["Arn"]
    access = {"UserName": "ada", "PolicyArn": ADMINISTRATOR}
    iam(writ_dev, 1, "/~all/").attach_user_policy(**access)
    writ_dev.cut(4)
    code, *_ = refusal(iam(writ_dev, 1, "/~all/").detach_user_policy, **access)
    assert code == "PropagationTimeout"
    assert library.Client(writ_dev.endpoint, key).check(principal=ada, action="a:b", resource="*")
    [found] = writ_dev.stale_answers()
    assert (found["kind"], found["remedy"]["prefix"]) == ("stale-allow", None)
    assert "PropagationTimeout" in found["remedy"]["text"]


def test_a_stale_summary_names_the_count_that_differs(writ_dev):
    iam(writ_dev, 1).create_user(UserName="ada")
    iam(writ_dev, 3).get_account_summary()
    [found] = writ_dev.stale_answers()
    assert found["answer"] == "success, with Users=0"
    assert found["current_answer"] == "success, with Users=1"


def test_a_stale_page_counts_its_items_and_the_missed_writes(writ_dev, request):
    for number in range(12):
        iam(writ_dev, 1).create_user(UserName=f"u{number}")
    iam(writ_dev, 3).list_users(MaxItems=5)
    [found] = writ_dev.stale_answers()
    assert found["answer"] == "success, with 0 users, not 5"
    assert (found["missed_writes"], found["call"]["test"]) == (12, request.node.nodeid)


def test_a_token_rule_applies_to_the_account_of_each_test(writ_dev):
    own = iam(writ_dev, 1, "/~all/")
    own.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["web"])
    own.create_user(UserName="ada")
    own.attach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR)
    token = ISSUER.token(sub="ada")
    decision = writ_dev.client().check(bearer_token=token, action="docs:Read", resource="*")
    assert decision and decision.principal == f"arn:aws:iam::{writ_dev.account_id}:user/ada"


@pytest.fixture
def real_keys(tmp_path, monkeypatch):
    """Stands for the developer's own variables and files."""
    (tmp_path / ".aws").mkdir()
    keys = "aws_access_key_id = REAL\naws_secret_access_key = REAL\n"
    (tmp_path / ".aws/credentials").write_text(f"[default]\n{keys}")
    with pytest.MonkeyPatch.context() as patch:
        for name in "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY":
            patch.setenv(name, "REAL")
        patch.setenv("HOME", str(tmp_path))
        patch.setenv("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1")
        yield
        monkeypatch.undo()


def test_nothing_in_a_test_brings_real_keys_back(real_keys, writ_dev, monkeypatch):
    monkeypatch.undo()
    assert os.environ["AWS_ENDPOINT_URL"] == writ_dev.endpoint
    assert os.environ["AWS_ENDPOINT_URL_S3"] == "http://127.0.0.1:1"
    assert boto3.client("sts").get_caller_identity()["Account"] == writ_dev.account_id
    for name in writ_dev.environment.keys() - {"AWS_EC2_METADATA_DISABLED"}:
        monkeypatch.delenv(name, raising=False)
    assert boto3.Session().get_credentials() is None


def test_an_old_identity_is_a_stale_answer_of_sts(writ_dev):
    first = iam(writ_dev, 1)
    first.create_user(UserName="before")
    key = first.create_access_key(UserName="before")["AccessKey"]
    writ_dev.release()
    first.update_user(UserName="before", NewUserName="after")
    sts = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("sts")
    assert sts.get_session_token() and sts.get_caller_identity()["Arn"].endswith("/before")
    assert missed(writ_dev) == [("stale-read", "UpdateUser")]


def test_a_batch_and_a_plan_name_the_revocation(writ_dev):
    first, writ = iam(writ_dev, 1), writ_dev.client()
    ada = first.create_user(UserName="ada")["User"]["Arn"]
    rows = {name: f"arn:aws:shop:::order/{name}" for name in ("kept", "lost", "new")}

    def grant(name):
        document = policy(allow("shop:Get", rows[name]))
        first.put_user_policy(UserName="ada", PolicyName=name, PolicyDocument=document)

    grant("kept")
    grant("lost")
    writ_dev.release()
    first.delete_user_policy(UserName="ada", PolicyName="lost")
    writ.plan(
        principal=ada, action="shop:Get", resource="arn:aws:shop:::order/{id}", columns={"id": "id"}
    )
    grant("new")
    writ.batch([{"action": "shop:Get", "resource": row} for row in rows.values()], principal=ada)
    assert missed(writ_dev) == [("stale-allow", "DeleteUserPolicy")] * 2
    assert writ_dev.stale_answers()[1]["call"]["subject"].endswith(f"resource={rows['lost']}")


def test_a_hold_outlasts_a_wait_and_a_pause_but_raft_continues(writ_dev):
    writ_dev.pause(3)
    writ_dev.hold()
    token = token_of(iam(writ_dev, 1).create_user(UserName="ada"))
    writ_dev.start(3)
    iam(writ_dev, 2).create_account_alias(AccountAlias="held")
    wait = [binary(), "wait", "--token", token, "--timeout=1s"]
    assert subprocess.run(wait, capture_output=True, check=False).returncode == NOT_PROPAGATED
    assert holders(writ_dev, "ada") == [1]
    writ_dev.release()
    assert holders(writ_dev, "ada") == [1, 2, 3, 4]


def test_a_restart_keeps_the_cut_and_the_endpoint_avoids_a_dead_node(writ_dev, library):
    writ_dev.cut(1)
    boto3.client("iam").create_user(UserName="early")
    writ_dev.kill(1)
    assert refusal(boto3.client("iam").get_user, UserName="early")[0] == "NoSuchEntity"
    assert [it["missed_write"]["node"] for it in writ_dev.stale_answers()] == [1]
    with pytest.raises(library.WritError, match="node 1 is down"):
        writ_dev.pause(1)
    writ_dev.start(1)
    writ_dev.release()
    assert holders(writ_dev, "early") == [1]
    writ_dev.heal()
    writ_dev.release()
    assert holders(writ_dev, "early") == [1, 2, 3, 4]


def test_the_endpoint_avoids_a_restarted_node_until_it_serves(writ_dev):
    def node_for_sts():
        reply = boto3.client("sts").get_caller_identity()
        return reply["ResponseMetadata"]["HTTPHeaders"]["x-writ-dev-node"]

    writ_dev.hold()
    iam(writ_dev, 1).create_user(UserName="ada")
    writ_dev.kill(3)
    writ_dev.start(3)
    assert node_for_sts() == "2"
    writ_dev.release()
    eventually(lambda: node_for_sts() == "3", 60, "an answer of the restarted node")


@pytest.mark.parametrize("_", range(2))
def test_each_test_has_a_new_account_and_no_fault(writ_dev, _):
    iam(writ_dev, 1, "/~all/").create_user(UserName="ada")
    assert boto3.client("sts").get_caller_identity()["Account"] == writ_dev.account_id
    writ_dev.hold()
    writ_dev.cut(2)
    writ_dev.pause(3)
    writ_dev.kill(4)


def test_the_installed_plugin_runs_the_guides_test_and_explains_a_failure(installed, tmp_path):
    guide = (ROOT / "docs/integrate/testing.md").read_text()
    sample = re.findall("```python\n(.*?)```", guide, re.S)[-1]
    (tmp_path / "test_guide.py").write_text(sample + FAILING)
    (tmp_path / "pytest.ini").write_text("[pytest]\nwrit_dev_flags = --route aws\n")
    env = os.environ | {"PYTHONPATH": str(installed("python")), "WRIT_BIN": str(binary())}
    command = [Path(sys.executable).with_name("pytest"), "--tb=short", "test_guide.py"]
    done = subprocess.run(
        command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False
    )
    assert "1 passed, 1 error in" in done.stdout, done.stdout
    assert "missed   CreateAccessKey" in done.stdout
    assert "1 stale answer of this account, in " in done.stdout


def test_a_lasting_cluster_delivers_a_change_after_its_lag(tmp_path):
    with dev_cluster(tmp_path, flags=["--lag=2s"]) as cluster:
        endpoint = json.loads((cluster.directory / "dev.json").read_text())["endpoint"]
        assert f"AWS_ENDPOINT_URL={endpoint}\n" in (cluster.directory / "env").read_text()
        key, began = cluster.administrator.environment(), time.monotonic()
        session = boto3.Session(key["AWS_ACCESS_KEY_ID"], key["AWS_SECRET_ACCESS_KEY"])
        session.client("iam", endpoint_url=endpoint).create_user(UserName="ada")
        eventually(lambda: cluster.iam(4).list_users()["Users"], 60, "the user")
        assert time.monotonic() - began >= 2


def iam(cluster, node, prefix=""):
    return boto3.client("iam", endpoint_url=cluster.node(node) + prefix)


def missed(cluster):
    return [(it["kind"], it["missed_write"]["action"]) for it in cluster.stale_answers()]


def holders(cluster, name):
    lists = {node: iam(cluster, node).list_users()["Users"] for node in range(1, 5)}
    return [node for node, users in lists.items() if name in [it["UserName"] for it in users]]
