"""`writ undelete`, the console's "Recently deleted", and the audit records of deletions."""

import json

import pytest
import requests
from support import cuts, trail
from support.calls import allow, new_user_key, of, refusal
from support.client_requests import create_api_key
from support.cluster import Credentials
from support.console_pages import signed_in
from support.operations import create_key
from support.restored import fails, succeeds
from support.shell_blocks import blocks, paste
from support.sign_in import ADMINISTRATOR, add_role, add_user, find
from support.terraform import Terraform

RENEWED = {"UserId", "GroupId", "RoleId", "PolicyId", "InstanceProfileId", "WritDisabled"}
DATES = {"CreateDate", "UpdateDate"}


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def call(cluster):
    add_user(cluster, "operator")
    headers = {"Authorization": f"Bearer {create_key(cluster, 'operator')}"}
    url = f"{cluster.endpoint(1)}/v1/"
    return lambda name, **body: requests.post(url + name, json=body, headers=headers, timeout=60)


def writ(cluster, *arguments, key=None):
    return cluster.writ(*arguments, "--endpoint", cluster.grpc(1), env=key and key.environment())


def preview(cluster, *arguments):
    return json.loads(writ(cluster, "undelete", *arguments, "-o", "json").stdout)


def exported(cluster):
    def steady(members):
        return {name: value for name, value in members.items() if name not in RENEWED | DATES}

    return json.loads(succeeds(writ(cluster, "export")), object_hook=steady)


def create_and_delete(iam, name):
    iam.create_user(UserName=name)
    iam.attach_user_policy(UserName=name, PolicyArn=ADMINISTRATOR)
    iam.detach_user_policy(UserName=name, PolicyArn=ADMINISTRATOR)
    iam.delete_user(UserName=name)


@pytest.mark.soak("WRIT_PROGRAMS")
@pytest.mark.parametrize(
    "resources", [20, pytest.param(200, marks=pytest.mark.soak("WRIT_LARGE_DESTROY"))]
)
def test_one_undelete_undoes_a_destroy(own_cluster, tmp_path, resources):
    cluster, iam = own_cluster, own_cluster.iam(1)
    key = new_user_key(cluster, "terraform")
    iam.attach_user_policy(UserName="terraform", PolicyArn=ADMINISTRATOR)
    create_and_delete(iam, "leaver")
    variables = {"teams": resources // 20}
    terraform = Terraform(tmp_path, variables, key.environment(), "teams/main.tf")
    terraform.at(cluster.endpoint(1)).run("apply", "-auto-approve")
    policy = f"arn:aws:iam::{cluster.account_id}:policy/teams/team-0"
    iam.create_policy_version(PolicyArn=policy, PolicyDocument=allow("sns:*"))
    before = exported(cluster)
    assert f"{resources} destroyed" in terraform.run("destroy", "-auto-approve", "-refresh=false")

    succeeds(writ(cluster, "undelete", "--author", "terraform", "--since", "1h", "--yes"))

    assert exported(cluster) == before
    role = iam.get_role(RoleName="team-0")["Role"]
    assert (role["Description"], role["MaxSessionDuration"]) == ("Deploys", 7200)
    assert iam.get_policy(PolicyArn=policy)["Policy"]["Tags"][0]["Key"] == "Owner"
    assert iam.list_access_keys(UserName="member-0")["AccessKeyMetadata"] == []


def test_the_manuals_commands_bring_back_a_trusted_user_without_its_key(cluster, iam, tmp_path):
    old = new_user_key(cluster, "ada")
    arn = iam.get_user(UserName="ada")["User"]["Arn"]
    role = add_role(cluster, "deploy", {"AWS": arn}, "sts:AssumeRole")
    iam.delete_access_key(UserName="ada", AccessKeyId=old.access_key_id)
    iam.delete_user(UserName="ada")
    terraform = new_user_key(cluster, "terraform")
    iam.attach_user_policy(UserName="terraform", PolicyArn=ADMINISTRATOR)
    create_and_delete(of(cluster, "iam", 1, terraform), "destroyed")
    ca = tmp_path / "ca.pem"
    ca.write_text(succeeds(cluster.writ("node", "ca", cluster.node(1).data_dir)))
    commands = [f"writ context add own --endpoint {cluster.grpc(1)} --ca-file {ca}\n"]
    commands += blocks("docs/administer/undelete.md", "Bring an entity back")
    env = cluster.administrator.environment() | {"PLAN": preview(cluster, "user/ada")["plan"]}

    done = paste("".join(commands), tmp_path, env)

    assert done.returncode == 0 and f"link role/deploy\n  + trust in {arn}" in done.stdout
    new = Credentials.of(iam.create_access_key(UserName="ada")["AccessKey"])
    of(cluster, "sts", 2, new).assume_role(RoleArn=role, RoleSessionName="again")
    assert refusal(of(cluster, "sts", 2, old).get_caller_identity)[0] == "InvalidClientTokenId"
    assert "no step" in succeeds(writ(cluster, "undelete", "user/ada", "--apply", env["PLAN"]))


def test_roles_that_trust_each_other_come_back_with_a_preview_of_their_access(cluster, iam):
    one = add_role(cluster, "one", {"AWS": cluster.account_id}, "sts:AssumeRole")
    two = add_role(cluster, "two", {"AWS": one}, "sts:AssumeRole")
    trust = {"Effect": "Allow", "Principal": {"AWS": two}, "Action": "sts:AssumeRole"}
    iam.update_assume_role_policy(RoleName="one", PolicyDocument=json.dumps({"Statement": trust}))
    iam.put_role_policy(RoleName="one", PolicyName="p", PolicyDocument=allow("s3:GetObject"))
    iam.delete_role_policy(RoleName="one", PolicyName="p")
    for name in "one", "two":
        iam.delete_role(RoleName=name)
    gains = preview(cluster, "role/one", "role/two", "--access")["differences"]
    assert (one, "s3:GetObject") in [(it["principal"], it["action"]) for it in gains]
    printed = succeeds(writ(cluster, "undelete", "role/one", "role/two", "--yes"))
    assert "Executed 3 of 3" in printed and printed.count("trust in") == 2


def test_the_console_records_and_undoes_a_deletion(cluster, iam):
    for name in "admin", "frank":
        add_user(cluster, name)
    iam.create_group(GroupName="support")
    iam.add_user_to_group(GroupName="support", UserName="frank")
    iam.put_user_policy(UserName="frank", PolicyName="Own", PolicyDocument=allow("s3:*"))
    key = iam.create_access_key(UserName="frank")["AccessKey"]["AccessKeyId"]
    before, admin = exported(cluster), signed_in(cluster, "admin")
    assert admin.post("users/delete", UserName="frank", confirm="frank").is_redirect
    deletions = [it for it in trail.all_records(cluster, 1) if it["eventName"] == "DeleteUser"]
    [record] = [it for it in deletions if it["requestParameters"] == {"userName": "frank"}]
    assert record["additionalEventData"]["removed"] == {
        "groupName": ["support"],
        "policyArn": [ADMINISTRATOR],
        "policyName": ["Own"],
        "accessKeyId": [key],
        "loginProfile": ["frank"],
    }

    page = admin.get(find(admin.get("deleted"), "//tr[contains(., 'frank')]//a[2]/@href"))
    assert "group/support" in find(page, "//main") and "could not preview" not in page.text
    form = {it: find(page, f"//main//*[@name='{it}']/@value") for it in ("author", "since", "plan")}
    assert "changed since" in admin.post("deleted/undelete", **form | {"plan": "0"}).text
    assert admin.post("deleted/undelete", **form).is_redirect

    assert exported(cluster) == before
    assert refusal(iam.get_login_profile, UserName="frank")[0] == "NoSuchEntity"
    assert "frank" not in find(admin.get("deleted"), "//main")
    history = find(admin.get("groups/show", GroupName="support", tab="history"), "//main")
    assert "DeleteUser" in history and "UndeleteEntity" in history


def test_a_directory_goes_on_with_its_undeleted_entries(cluster):
    headers = {"Authorization": f"Bearer {create_api_key(cluster, 'directory', '*')}"}

    def scim(method, path, **body):
        url = f"{cluster.endpoint(1)}/scim/v2/{path}"
        reply = requests.request(method, url, json=body or None, headers=headers, timeout=60)
        assert reply.ok, reply.text
        return reply.text and reply.json()

    sent = {"userName": "zoe@example.com", "externalId": "e-17", "title": "Engineer"}
    user = scim("POST", "Users", **sent)["id"]
    group = scim("POST", "Groups", displayName="Night shift", members=[{"value": user}])["id"]
    scim("DELETE", f"Groups/{group}")
    scim("DELETE", f"Users/{user}")
    [record] = [it for it in trail.all_records(cluster, 1) if it["eventName"] == "DeleteGroup"]
    assert record["additionalEventData"]["removed"] == {"userName": [sent["userName"]]}
    twin = scim("POST", "Users", userName="twin", externalId="e-17")["id"]
    assert "its external id" in preview(cluster, user)["steps"][0]["refusal"]
    scim("DELETE", f"Users/{twin}")

    succeeds(writ(cluster, "undelete", user, group, "--yes"))

    [found] = scim("GET", 'Users?filter=externalId eq "e-17"')["Resources"]
    assert found.items() >= (sent | {"active": False}).items()
    [shift] = scim("GET", 'Groups?filter=displayName eq "Night shift"')["Resources"]
    assert [member["value"] for member in shift["members"]] == [found["id"]]
    path = f"Users/{found['id']}"
    assert not scim("PUT", path, **sent, active=True)["active"]
    succeeds(writ(cluster, "user", "enable", sent["userName"]))
    assert scim("GET", path)["active"]

    # The directory still has the former ids.
    removal = {"op": "remove", "path": f'members[value eq "{user}"]'}
    scim("PATCH", f"Groups/{group}", Operations=[removal])
    scim("PUT", f"Users/{user}", **sent, active=False)
    left = scim("GET", path)
    assert not left["active"] and not left.get("groups")


def test_a_group_gets_no_policy_back_while_a_member_lacks_its_deny(cluster, iam):
    arn = iam.create_policy(PolicyName="wide", PolicyDocument=allow("s3:*"))["Policy"]["Arn"]
    iam.create_group(GroupName="crew")
    iam.create_user(UserName="intern")
    iam.add_user_to_group(GroupName="crew", UserName="intern")
    iam.attach_group_policy(GroupName="crew", PolicyArn=arn)
    limit = {"UserName": "intern", "PolicyName": "limit"}
    deny = allow("s3:DeleteObject").replace("Allow", "Deny")
    iam.put_user_policy(**limit, PolicyDocument=deny)
    iam.detach_group_policy(GroupName="crew", PolicyArn=arn)
    iam.delete_user_policy(**limit)
    iam.delete_policy(PolicyArn=arn)
    assert "inline policy limit of" in preview(cluster, arn)["steps"][-1]["refusal"]
    iam.put_user_policy(**limit, PolicyDocument=deny)
    succeeds(writ(cluster, "undelete", arn, "--yes"))
    assert iam.list_attached_group_policies(GroupName="crew")["AttachedPolicies"]


def test_only_the_previewed_steps_run(cluster, iam, call):
    create_and_delete(iam, "eve")
    shown = preview(cluster, "user/eve")
    refusal(iam.detach_user_policy, UserName="eve", PolicyArn=ADMINISTRATOR)
    fails(writ(cluster, "undelete", "user/eve", "--apply", shown["plan"]), "have changed")
    [step] = call("Undelete", steps=shown["steps"] * 100).json()["steps"]
    assert "changed since the preview" in step["refusal"]
    assert call("Undelete", steps=shown["steps"] * 101).status_code == 400
    assert refusal(iam.get_user, UserName="eve")[0] == "NoSuchEntity"


def test_wrong_requests_name_their_remedy(cluster):
    fails(writ(cluster, "undelete", "nobody"), "user/ada")
    fails(writ(cluster, "undelete", "--author", "ada", "--since", "1h"), "no recent deletion")
    fails(writ(cluster, "undelete", "--since", "1h"), "--author", code=2)
    fails(writ(cluster, "undelete", "list", "--since", "monday"), "such as 2h", code=2)
    key = new_user_key(cluster, "powerless")
    fails(writ(cluster, "undelete", "list", key=key), "iam:GetAccountAuthorizationDetails")


def test_a_revocation_at_a_cut_off_writer_wins(cluster, iam, call):
    create_and_delete(iam, "mallory")
    cuts.cut(cluster, 3)
    refusal(cluster.iam(3).detach_user_policy, UserName="mallory", PolicyArn=ADMINISTRATOR)
    shown = preview(cluster, "mallory")
    assert "not every writer" in shown["warning"]
    assert "without all writers" in call("Undelete", steps=shown["steps"]).text
    assert call("Undelete", steps=shown["steps"], without_all_writers=True).ok
    assert call("EnableUser", user="mallory").ok
    key = Credentials.of(cluster.iam(1).create_access_key(UserName="mallory")["AccessKey"])
    of(cluster, "iam", 1, key).list_users()
    cuts.heal(cluster)
    for number in 1, 3:
        assert refusal(of(cluster, "iam", number, key).list_users)[1] == 403


def test_a_user_stays_deleted_while_a_group_denies_its_id(cluster, iam):
    own = {"GroupName": "limits", "PolicyName": "not-kim"}
    by_id = {"StringEquals": {"aws:userid": iam.create_user(UserName="kim")["User"]["UserId"]}}
    deny = {"Effect": "Deny", "Action": "s3:*", "Resource": "*", "Condition": by_id}
    iam.create_group(GroupName="limits")
    iam.put_group_policy(**own, PolicyDocument=json.dumps({"Statement": deny}))
    iam.delete_user(UserName="kim")
    [step] = preview(cluster, "user/kim")["steps"]
    assert "inline policy not-kim of" in step["refusal"] and "group/limits" in step["refusal"]
    assert writ(cluster, "undelete", "user/kim", "--yes").returncode == 1
    iam.delete_group_policy(**own)
    succeeds(writ(cluster, "undelete", "user/kim", "--yes"))
