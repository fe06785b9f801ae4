"""`writ grant`, and the end of a grant at nodes that are cut off."""

import contextlib
import json
import time

import pytest
import requests
from botocore.exceptions import ClientError
from support import cuts, trail
from support.calls import allow, new_user_key, of, refusal
from support.client_requests import create_api_key, post
from support.cluster import STATIC, Credentials, eventually
from support.restored import fails, succeeds
from support.sign_in import ADMINISTRATOR, add_role

WRITER, REPLICA = 3, 4


@pytest.fixture(scope="module")
def dev_environment():
    return STATIC | {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def iam(cluster):
    iam = cluster.iam(1, prefix="~all")
    iam.create_group(GroupName="oncall")
    iam.attach_group_policy(GroupName="oncall", PolicyArn=ADMINISTRATOR)
    return iam


@pytest.fixture(scope="module")
def api_key(cluster):
    return create_api_key(cluster, "application", "*")


def grant(cluster, *arguments, key=None):
    endpoint = ("--endpoint", cluster.grpc(1))
    return cluster.writ("grant", *arguments, *endpoint, env=key and key.environment())


def listed(cluster, holder):
    grants = json.loads(succeeds(grant(cluster, "list", "-o", "json")))["grants"]
    return [one for one in grants if one["holder"].endswith(f"/{holder}")]


def answers(cluster, number, api_key, user, key):
    """Whether each way to ask says that the user has access."""
    arn = f"arn:aws:iam::{cluster.account_id}:user/{user}"
    rows = {"resource": "arn:aws:s3:::reports/{id}", "columns": {"id": "id"}}
    iam = cluster.iam(number)
    simulated = iam.simulate_principal_policy(PolicySourceArn=arn, ActionNames=["s3:GetObject"])
    who_can = ("access", "who-can", "--action", "s3:GetObject", "--resource", "*")

    def ask(path, **fields):
        return post(cluster, number, api_key, path, principal=arn, **fields).json()

    def calls():
        try:
            return bool(of(cluster, "iam", number, key).list_users())
        except ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDenied"
            return False

    return {
        "check": ask("/v1/check")["allowed"],
        "explanation": ask("/v1/check", explain=True)["allowed"],
        "plan": ask("/v1/plan", **rows)["kind"] != "none",
        "simulator": simulated["EvaluationResults"][0]["EvalDecision"] == "allowed",
        "who-can": arn in succeeds(cluster.writ(*who_can, "--endpoint", cluster.grpc(number))),
        "groups": bool(iam.list_groups_for_user(UserName=user)["Groups"]),
        "own call": calls(),
    }


def test_create_list_extend_and_end(cluster, iam, api_key):
    key, subject = new_user_key(cluster, "ada"), ("--user", "ada", "--group", "oncall")
    printed = succeeds(grant(cluster, *subject, "--for", "2h", "--reason", "Incident 17"))
    assert printed.startswith("granted arn:aws:iam::123456789012:group/oncall to arn:")
    [first] = listed(cluster, "ada")
    assert (first["status"], first["reason"]) == ("active", "Incident 17")
    assert 7100 < first["ends_ms"] / 1000 - time.time() <= 7200
    assert "Incident 17" in succeeds(grant(cluster, "list"))
    assert set(answers(cluster, REPLICA, api_key, "ada", key).values()) == {True}

    fails(grant(cluster, "extend", *subject, "--for", "1h"), "already lasts until")
    longer = json.loads(succeeds(grant(cluster, "extend", *subject, "--for", "1d", "-o", "json")))
    assert longer["ends_ms"] > first["ends_ms"] and longer["reason"] == "Incident 17"
    assert succeeds(grant(cluster, "end", *subject)).startswith("ended the grant")
    assert set(answers(cluster, REPLICA, api_key, "ada", key).values()) == {False}
    fails(grant(cluster, "end", *subject), "no such grant")


def test_bad_input_gets_an_error_that_names_the_cause(cluster, iam):
    iam.create_user(UserName="bea")
    subject = ("--user", "bea", "--group", "oncall")
    for duration, cause in ("2", "units"), ("-1h", "units"), ("1.5h", "units"), ("0s", "at least"):
        fails(grant(cluster, *subject, "--for", duration), cause, 2)
    fails(grant(cluster, *subject), "--for", 2)
    fails(
        grant(cluster, "--role", "r", "--group", "oncall", "--for", "1h"), "--user and --group", 2
    )
    fails(grant(cluster, *subject, "--for", "367d"), "366 days")
    fails(grant(cluster, *subject, "--for", "1h", "--reason", "a\x1b[2J"), "one line")
    fails(grant(cluster, "--user", "bea", "--group", "none", "--for", "1h"), "none")
    fails(grant(cluster, "--user", "bea", "--policy", "arn:Admin", "--for", "1h"), "policy ARN")
    fails(grant(cluster, "--user", "bea", "--policy", "Admin", "--for", "1h"), "no managed policy")
    iam.add_user_to_group(GroupName="oncall", UserName="bea")
    fails(grant(cluster, *subject, "--for", "1h"), "permanent")
    assert listed(cluster, "bea") == []


def test_a_policy_permits_short_grants_only_and_passes_the_linter(cluster, iam, tmp_path):
    short = {"NumericLessThanEquals": {"writ:GrantDurationSeconds": 3600}}
    statement = {"Effect": "Allow", "Action": "iam:AddUserToGroup", "Condition": short}
    statement["Resource"] = "arn:aws:iam::123456789012:group/oncall"
    file = tmp_path / "short.json"
    file.write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    assert "GrantDuration" not in succeeds(cluster.writ("policy", "lint", file))
    key, subject = new_user_key(cluster, "lead"), ("--user", "lead", "--group", "oncall")
    iam.put_user_policy(UserName="lead", PolicyName="short", PolicyDocument=file.read_text())
    add = of(cluster, "iam", 1, key).add_user_to_group
    assert refusal(add, GroupName="oncall", UserName="lead")[0] == "AccessDenied"
    fails(grant(cluster, *subject, "--for", "61m", key=key), "iam:AddUserToGroup")
    fails(grant(cluster, "list", key=key), "writ:ListGrants")
    assert "user/lead" in cluster.writ("access", "findings").stdout
    succeeds(grant(cluster, *subject, "--for", "1h", key=key))
    assert listed(cluster, "lead")[0]["granted_by"].endswith("user/lead")


def test_no_repeated_call_and_no_import_makes_a_grant_permanent(cluster, iam, api_key, tmp_path):
    iam.create_user(UserName="cy")
    group = iam.create_group(GroupName="synced")["Group"]["GroupId"]
    succeeds(grant(cluster, "--user", "cy", "--group", "synced", "--for", "1h"))
    succeeds(grant(cluster, "--user", "cy", "--policy", ADMINISTRATOR, "--for", "1h"))
    before = listed(cluster, "cy")

    iam.add_user_to_group(GroupName="synced", UserName="cy")
    iam.attach_user_policy(UserName="cy", PolicyArn=ADMINISTRATOR)
    url = f"{cluster.endpoint(1)}/scim/v2/Groups/{group}"
    headers = {"Authorization": f"Bearer {api_key}"}
    read = requests.get(url, headers=headers, timeout=60).json()
    assert not read.get("members")
    assert requests.put(url, json=read | {"members": []}, headers=headers, timeout=60).ok

    exported = json.loads(succeeds(cluster.writ("export")))
    [cy] = [it for it in exported["UserDetailList"] if it["UserName"] == "cy"]
    users = iam.get_account_authorization_details(Filter=["User"])["UserDetailList"]
    [without_ends] = [it for it in users if it["UserName"] == "cy"]
    for user in cy, without_ends:
        assert user["GroupList"] == ["synced"]
        assert [it["PolicyArn"] for it in user["AttachedManagedPolicies"]] == [ADMINISTRATOR]
        (tmp_path / "dump.json").write_text(json.dumps({"UserDetailList": [user]}, default=str))
        for flags in [], ["--update"]:
            succeeds(cluster.writ("import", tmp_path / "dump.json", *flags))
            assert listed(cluster, "cy") == before

    deny = allow("s3:*").replace("Allow", "Deny")
    iam.put_group_policy(GroupName="synced", PolicyName="p", PolicyDocument=deny)
    fails(cluster.writ("import", tmp_path / "dump.json", "--update"), "a grant that may deny")
    assert listed(cluster, "cy") == before


def test_a_proof_on_an_export_sees_an_active_grant(cluster, iam, tmp_path):
    iam.create_user(UserName="eli")
    succeeds(grant(cluster, "--user", "eli", "--policy", ADMINISTRATOR, "--for", "366d"))
    (tmp_path / "export.json").write_text(succeeds(cluster.writ("export")))
    claims = tmp_path / "claims.toml"
    claims.write_text('account = "export.json"\n[[never]]\nprincipal = "eli"\naction = "iam:*"')
    done = cluster.writ("policy", "test", claims)
    assert done.returncode == 1 and "AdministratorAccess" in done.stdout, done.stdout + done.stderr


def test_cut_off_nodes_enforce_the_end_and_the_leader_removes_the_grant(cluster, iam, api_key):
    key, subject = new_user_key(cluster, "dee"), ("--user", "dee", "--group", "oncall")
    role = add_role(cluster, "repair", {"AWS": cluster.account_id}, "sts:AssumeRole")
    iam.put_role_policy(RoleName="repair", PolicyName="p", PolicyDocument=allow("*"))
    iam.put_user_policy(UserName="dee", PolicyName="p", PolicyDocument=allow("writ:Check"))
    sts, arn = of(cluster, "sts", 1, key), iam.get_user(UserName="dee")["User"]["Arn"]
    assert set(answers(cluster, REPLICA, api_key, "dee", key).values()) == {False}

    def check(number, bearer):
        return post(cluster, number, bearer, "/v1/check", principal=arn)

    # A busy machine needs a longer grant to get as far as the cut before the end.
    for lasts in "5s", "20s", "90s":
        own_key = succeeds(
            cluster.writ("api-key", "create", "--user", "dee", "--for", lasts)
        ).strip()
        made = json.loads(succeeds(grant(cluster, *subject, "--for", lasts, "-o", "json")))
        ends, session = made["ends_ms"] / 1000, None
        with contextlib.suppress(ClientError):
            session = sts.assume_role(RoleArn=role, RoleSessionName="fix")["Credentials"]
        for number in WRITER, REPLICA:
            cuts.cut(cluster, number)
        if session and all(check(n, own_key).json().get("allowed") for n in (WRITER, REPLICA)):
            break
        cuts.heal(cluster)
        succeeds(cluster.writ("api-key", "revoke", own_key))
    else:
        pytest.fail("no node allowed during the grant")
    assert session["Expiration"].timestamp() == int(ends)
    eventually(lambda: time.time() > ends, 100, "the end")

    assert set(answers(cluster, WRITER, api_key, "dee", key).values()) == {False}
    for number in WRITER, REPLICA:
        assert check(number, api_key).json()["allowed"] is False
        assert check(number, own_key).status_code == 401
    in_session = of(cluster, "iam", WRITER, Credentials.of(session))
    assert refusal(in_session.list_users)[0] == "ExpiredToken"
    # The leader cannot ask every writer, so it removes nothing.
    assert [one["status"] for one in listed(cluster, "dee")] == ["ended"]
    cuts.heal(cluster)
    eventually(lambda: listed(cluster, "dee") == [], 60, "the removal")
    assert json.loads(succeeds(cluster.writ("conflicts", "list", "-o", "json")))["conflicts"] == []

    def events():
        records = [one for number in (1, 2, 3) for one in trail.records(cluster, number)]
        return {one["eventName"] for one in records if "dee" in str(one["requestParameters"])}

    eventually(lambda: events() >= {"CreateGrant", "ExpireGrant"}, 30, "the audit records")
