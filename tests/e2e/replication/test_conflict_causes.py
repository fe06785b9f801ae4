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
from support.sign_in import ADMINISTRATOR, add_user, console, find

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
    again = cluster.writ(*confirm, "--endpoint", cluster.grpc(1))
    assert again.returncode == 0 and "nothing has changed" in again.stdout
    batches = [it for it in trail.all_records(cluster, 1) if it["eventName"] == "ResolveConflicts"]
    assert sum(len(it["additionalEventData"]["resolvedConflictIds"]) for it in batches) > 1000


def test_a_doubted_deletion_is_rejected(cluster, race):
    assert not works(cluster, race["svc"])
    cause = cause_of(cluster, "eve")["id"]
    wrong = cluster.writ("conflicts", "keep", cause, "--side", "1", "--yes")
    assert wrong.returncode == 1 and "keep or reject" in wrong.stderr
    kept = cluster.writ("conflicts", "keep", cause).stdout
    assert kept.startswith("no user, role or credential returns\n")
    assert "user/svc: s3:" in kept.partition("access that stays withheld:")[2]
    first, _, rest = cluster.writ("conflicts", "reject", cause).stdout.partition(cause)
    assert f"return:\n  access key {race['svc'].access_key_id} of user svc\n  user svc\n" in first
    assert "user svc: SCIM or console deletion by arn:" in first and "    on user eve, " in rest
    run(cluster, "conflicts", "reject", cause, "--yes")
    cluster.wait()
    assert works(cluster, race["svc"])
    assert cluster.iam(3).list_user_policies(UserName="svc")["PolicyNames"] == ["own"]


def test_the_console_marks_a_doubted_side_and_a_known_secret(cluster, race):
    admin = signed_in(cluster, "admin")
    listed = {it["kind"]: it["id"] for it in run(cluster, "conflicts", "list")["conflicts"]}
    document, key = (
        admin.get("conflicts/show", id=listed[it]) for it in ["inline_policy", "access_key"]
    )
    for page in document, key:
        doubted = find(page, "//section[.//*[@class='badge warn' and .='Doubted']]")
        assert "changed by DisableUser, node 1" in doubted
        assert "Reject the doubted call" in page.text and '"primary" name="choice"' not in page.text
    assert "belongs to user/backdoor" in find(key, "//main") and "know the secret" in key.text


def test_the_console_rejects_a_creation_and_leaves_nothing(cluster, race, new_page):
    admin = signed_in(cluster, "admin")
    keep = {"id": cause_of(cluster, "mallory")["id"], "decision": "keep"}
    keep["preview"] = find(admin.get("conflicts/cause", **keep), "//*[@name='preview']/@value")
    page = page_of(admin, new_page)
    page.goto(console(cluster, 1, "conflicts"))
    inspect(page, "causes")
    press(page, "Keep all…", "link")
    expect(page.get_by_text("may know the secret")).to_be_visible()
    expect(page.get_by_text("Gained", exact=True).first).to_be_visible()
    inspect(page, "cause-keep")
    press(page, "Back to the inbox", "link")
    press(page, "Reject all…", "link")
    expect(page.get_by_text("Withheld", exact=True).first).to_be_visible()
    press(page, "Reject the doubted calls")
    expect(page.get_by_text("No open conflicts")).to_be_visible()
    assert find(admin.post("conflicts/cause", **keep), "//h1") == "Nothing has changed"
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


def test_one_command_decides_all_causes_of_a_node_or_a_session(cluster, race):
    iam, names = cluster.iam(1), [f"both{number}" for number in range(3)]
    allow = {"Effect": "Allow", "Principal": {"AWS": "123456789012"}, "Action": "sts:AssumeRole"}
    trust = {"Version": "2012-10-17", "Statement": allow}
    role = iam.create_role(RoleName="ci", AssumeRolePolicyDocument=json.dumps(trust))["Role"]
    iam.attach_role_policy(RoleName="ci", PolicyArn=ADMINISTRATOR)
    ann = make_user(iam, "ann", {"Action": "sts:AssumeRole"})[1]
    for name in names:
        iam.create_user(UserName=name)
    cluster.wait()
    cut(cluster, 2)
    for node in 1, 2:
        for name in names:
            cluster.iam(node).tag_user(UserName=name, Tags=[{"Key": "site", "Value": str(node)}])
        make_user(cluster.iam(node), "twin", {"Action": "s3:*"})
    sts = cluster.sts(2, ann.access_key_id, ann.secret_access_key)
    for job in "good", "bad":
        issued = sts.assume_role(RoleArn=role["Arn"], RoleSessionName=job)["Credentials"]
        session = (issued[it] for it in ["AccessKeyId", "SecretAccessKey", "SessionToken"])
        cluster.iam(2, *session).create_group(GroupName=job)
    iam.delete_access_key(UserName="ann", AccessKeyId=ann.access_key_id)
    heal(cluster)
    eventually(lambda: "quarantined" in cluster.writ("conflicts", "list").stdout, 60)
    assert "role/ci (session `bad` of arn:aws:iam::123456789012:user/ann)" in (
        cluster.writ("conflicts", "causes").stdout
    )

    def decide(*words):
        return run(cluster, "conflicts", *words, "--yes")["outcome"]["resolved_count"]

    token = run(cluster, "conflicts", "keep", "--races", "--node", "2")["preview"]["preview_token"]
    other = cluster.writ("conflicts", "keep", "--races", "--node", "1", "--confirm", token)
    assert other.returncode == 1 and "not from a preview of this decision" in other.stderr
    assert decide("keep", "--races", "--node", "2") == len(names)
    assert decide("delete-quarantined", "--node", "2") == 1
    assert decide("keep", "--author", "role/ci", "--session", "good")
    assert decide("reject", "--author", "user/ann")
    cluster.wait()
    assert causes(cluster) == []
    assert [group["GroupName"] for group in iam.list_groups()["Groups"]] == ["good"]
    assert iam.list_user_tags(UserName=names[0])["Tags"] == [{"Key": "site", "Value": "2"}]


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
