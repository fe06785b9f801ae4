"""One decision for all conflicts of a race: the CLI, the operator, the console and the signals."""

import json
import re

import pytest
import requests
from botocore.exceptions import ClientError
from playwright.sync_api import expect
from support import trail
from support.check_clients import make_api_key, make_user, policy
from support.cluster import Credentials, eventually
from support.console_pages import inspect, page_of, press, signed_in
from support.cuts import cut, heal
from support.operations import over_http
from support.sign_in import ADMINISTRATOR, add_user, console

MEMBER = "210987654321"
USERS = 24
TAGS = [{"Key": f"k{index}", "Value": "v"} for index in range(40)]
# A hundred of these documents are too large for one transaction.
LARGE = policy({"Action": "s3:GetObject"}) + " " * 60_000


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def race(cluster):
    """One partition, in which four administrators are revoked while they work at node 2."""
    iam, keys = cluster.iam(1), {}
    add_user(cluster, "admin")
    for name in "job", "mallory":
        keys[name] = make_user(iam, name, {"Action": "iam:*"})[1]
    keys["desk"] = make_user(iam, "desk", {"Action": ["writ:*", "iam:CreateUser"]})[1]
    keys["svc"] = make_user(iam, "svc", {"Action": "s3:*"})[1]
    directory, _ = make_api_key(iam, "eve", ["iam:*", "writ:*"])
    svc = iam.get_user(UserName="svc")["User"]["UserId"]
    created = run(cluster, "account", "create", MEMBER)
    root = Credentials(created["access_key_id"], created["secret_access_key"])
    cluster.wait()
    keys["ada"] = make_user(client(cluster, 1, root), "ada", {"Action": "*"})[1]
    cluster.wait()

    cut(cluster, 2)
    job = client(cluster, 2, keys["job"])
    for number in range(USERS):
        job.create_user(UserName=f"new{number}", Tags=TAGS)
        job.put_user_policy(UserName=f"new{number}", PolicyName="own", PolicyDocument=LARGE)
        keys["new"] = Credentials.of(job.create_access_key(UserName=f"new{number}")["AccessKey"])
    make_user(client(cluster, 2, keys["mallory"]), "backdoor", {"Action": "*"})
    bearer = {"Authorization": f"Bearer {directory}"}
    url = f"{cluster.endpoint(2)}/scim/v2/Users/{svc}"
    assert requests.delete(url, headers=bearer, timeout=60).status_code == 204
    # Ada replaces her only policy, while the root user denies her exactly that.
    ada = client(cluster, 2, keys["ada"])
    ada.attach_user_policy(UserName="ada", PolicyArn=ADMINISTRATOR)
    ada.delete_user_policy(UserName="ada", PolicyName="own")
    deny = policy({"Effect": "Deny", "Action": ["iam:AttachUserPolicy", "iam:DeleteUserPolicy"]})
    client(cluster, 1, root).put_user_policy(UserName="ada", PolicyName="no", PolicyDocument=deny)
    for name in "job", "mallory", "eve":
        disabled = over_http(
            cluster.endpoint(1), "DisableUser", cluster.administrator, {"user": name}
        )
        assert disabled[0] == 200, disabled
    heal(cluster)
    return keys


def test_every_node_lists_the_same_causes_and_reports_the_withheld_access(cluster, race):
    lists = [causes(cluster, "--endpoint", cluster.grpc(n)) for n in cluster.numbers()]
    assert all(one == lists[0] for one in lists) and len(lists[0]) == 3
    assert {cause["changes"][0]["action"] for cause in lists[0]} == {"DisableUser"}
    listed = run(cluster, "conflicts", "list")["conflicts"]
    assert sum(cause["conflict_count"] for cause in lists[0]) == len(listed) > 1000
    assert cluster.metric(1, "writ_conflicts_withholding") > 1000
    assert "access is withheld by open conflicts" in cluster.writ("doctor").stdout


def test_a_preview_changes_nothing_and_a_repeat_finishes_a_refused_decision(cluster, race):
    cause = cause_of(cluster, "job")
    keep = ("conflicts", "keep", cause["id"])
    done = cluster.writ(*keep)
    assert f"doubted: {USERS} CreateAccessKey by arn:" in done.stdout, done.stderr
    assert "user/new0: s3:GetObject on " in done.stdout.partition("access gained:")[2]
    assert f"user/job may know the secret of {USERS} of the kept credentials" in done.stdout
    assert cause_of(cluster, "job") == cause
    confirm = (*keep, *re.search(r"--confirm \S+", done.stderr)[0].split())
    opposite = cluster.writ("conflicts", "reject", *confirm[2:])
    assert opposite.returncode == 1 and "not from a preview of this decision" in opposite.stderr

    partly = cluster.writ(*confirm, env=race["desk"].environment())
    assert partly.returncode == 1 and "not authorized to perform: iam:" in partly.stdout
    assert not works(cluster, race["new"])

    outcome = run(cluster, *confirm, "--endpoint", cluster.grpc(1))["outcome"]
    assert outcome["open_count"] == 0 and works(cluster, race["new"])
    assert len(cluster.iam(1).list_user_tags(UserName="new0")["Tags"]) == len(TAGS)
    assert run(cluster, *confirm, "--endpoint", cluster.grpc(1))["outcome"]["resolved_count"] == 0
    batches = [it for it in trail.all_records(cluster, 1) if it["eventName"] == "ResolveConflicts"]
    assert sum(len(it["additionalEventData"]["resolvedConflictIds"]) for it in batches) > 1000


def test_a_doubted_deletion_is_rejected(cluster, race):
    assert not works(cluster, race["svc"])
    cause = cause_of(cluster, "eve")["id"]
    wrong = cluster.writ("conflicts", "keep", cause, "--side", "1", "--yes")
    assert wrong.returncode == 1 and "keep or reject" in wrong.stderr
    lost = cluster.writ("conflicts", "keep", cause).stdout.partition("access lost:")[2]
    assert "user/svc: s3:" in lost
    run(cluster, "conflicts", "reject", cause, "--yes")
    cluster.wait()
    assert works(cluster, race["svc"])
    assert cluster.iam(3).list_user_policies(UserName="svc")["PolicyNames"] == ["own"]


def test_the_console_rejects_a_creation_and_leaves_nothing(cluster, race, new_page):
    page = page_of(signed_in(cluster, "admin"), new_page)
    page.goto(console(cluster, 1, "conflicts"))
    inspect(page, "causes")
    press(page, "Keep all…", "link")
    expect(page.get_by_text("may know the secret")).to_be_visible()
    expect(page.get_by_text("Gained", exact=True).first).to_be_visible()
    inspect(page, "cause-keep")
    press(page, "Back to the inbox", "link")
    press(page, "Reject all…", "link")
    press(page, "Reject the doubted calls")
    expect(page.get_by_text("No open conflicts")).to_be_visible()
    cluster.wait()
    with pytest.raises(ClientError, match="NoSuchEntity"):
        cluster.iam(2).get_user(UserName="backdoor")


def test_the_operator_ends_a_lockout_of_a_member_account(cluster, race):
    ada, node = race["ada"].environment(), cluster.node(1)
    assert cluster.writ("conflicts", "causes", env=ada).returncode == 1
    operator = ("--as-node", node.data_dir, "--endpoint", cluster.grpc(1))
    [cause] = [it for it in causes(cluster, *operator) if it["account_id"] == MEMBER]
    assert cluster.writ("conflicts", "keep", cause["id"], "--yes").returncode == 1
    run(cluster, "conflicts", "keep", cause["id"], "--yes", *operator)
    cluster.wait()
    assert cluster.writ("conflicts", "causes", env=ada).stdout == "no conflicts\n"
    eventually(lambda: cluster.metric(1, "writ_conflicts_withholding") == 0, 30)


def run(cluster, *arguments):
    done = cluster.writ(*arguments, "-o", "json")
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr
    return json.loads(done.stdout)


def causes(cluster, *arguments):
    return run(cluster, "conflicts", "causes", *arguments)["causes"]


def cause_of(cluster, author):
    [cause] = [it for it in causes(cluster) if it["doubted_calls"][0]["author"].endswith(author)]
    return cause


def client(cluster, number, key):
    return cluster.iam(number, key.access_key_id, key.secret_access_key)


def works(cluster, key):
    try:
        return bool(cluster.sts(1, key.access_key_id, key.secret_access_key).get_caller_identity())
    except ClientError:
        return False
