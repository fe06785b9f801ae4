"""`writ diff --undo` and `writ import --update` revert an author's changes, and widen no access."""

import json
import re

import pytest
import requests
from botocore.exceptions import ClientError
from support.archive import Archive
from support.check_clients import make_api_key, make_user, policy
from support.cluster import START_SECONDS, dev_cluster, eventually
from support.cuts import cut, heal
from support.history import moment
from support.restored import fails, succeeds

NARROW, WIDE = policy({"Action": "s3:Get*"}), policy({"Action": "*"})
MEMBER = {"UserName": "ada", "GroupName": "staff"}
INLINE = {"UserName": "ada", "PolicyName": "inline"}
PATCH = "urn:ietf:params:scim:api:messages:2.0:PatchOp"


class Incident:
    """ada is in staff, and has an inline policy. mallory is an administrator."""

    def __init__(self, servers):
        self.servers, self.node = servers, Archive(servers).found()
        self.root, self.file = self.node.iam(), servers.directory / "undo.json"
        key = make_user(self.root, "mallory", {"Action": "iam:*"})[1].environment()
        keys = {name.lower(): value for name, value in key.items()}
        self.mallory = servers.client(f"http://{self.node.aws}", **keys)
        self.root.create_user(UserName="ada")
        self.root.create_group(GroupName="staff")
        self.root.add_user_to_group(**MEMBER)
        self.root.put_user_policy(**INLINE, PolicyDocument=NARROW)
        self.began = moment()

    def save(self, *flags):
        done = self.servers.writ("diff", self.began, "--undo", self.file, *flags)
        assert done.returncode == 0, done.stderr
        return done.stderr

    def undo(self, *flags):
        """Returns the notes on the changes that are left."""
        notes = self.save(*flags)
        self.node.writ("import", "--update", self.file)
        return notes

    def groups(self):
        return [it["GroupName"] for it in self.root.list_groups_for_user(UserName="ada")["Groups"]]


@pytest.fixture
def incident(servers):
    return Incident(servers)


def trusting(principal):
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def test_an_undoing_reverts_grants_with_their_ends(incident):
    def grants(*flags):
        users = json.loads(succeeds(incident.servers.writ("export", *flags)))["UserDetailList"]
        return [it.get("WritGrants") for it in users if it["UserName"] == "ada"]

    def grant(group, *words):
        incident.node.writ("grant", *words, "--user", "ada", "--group", group)

    for group in "ended", "extended", "permanent", "new":
        incident.root.create_group(GroupName=group)
        if group != "new":
            grant(group, "--for", "1h")
    before, incident.began = grants(), moment()
    assert len(before[0]) == 3
    grant("ended", "end")
    grant("extended", "extend", "--for", "9h")
    grant("permanent", "end")
    incident.root.add_user_to_group(UserName="ada", GroupName="permanent")
    grant("new", "--for", "1h")
    assert grants("--at", incident.began) == before != grants()
    assert "not undone" not in incident.undo()
    incident.node.writ("import", "--update", incident.file)
    assert grants() == before
    assert sorted(incident.groups()) == ["ended", "extended", "permanent", "staff"]


def test_an_undoing_keeps_the_changes_of_others_and_brings_back_no_credential(servers, tmp_path):
    node = Archive(servers).found()
    root = node.iam()
    _, key = make_user(root, "mallory", {"Action": "iam:*"})
    for group in "staff", "admins":
        root.create_group(GroupName=group)
    for name in "ada", "bob", "cy":
        make_user(root, name)
        for group in "staff", "admins":
            root.add_user_to_group(UserName=name, GroupName=group)
    own = {"PolicyDocument": policy({"Action": "s3:Get*"})}
    arn = root.create_policy(PolicyName="own", **own)["Policy"]["Arn"]
    root.put_group_policy(GroupName="staff", PolicyName="read", **own)
    root.create_user(UserName="gone")
    began = moment()

    keys = {name.lower(): value for name, value in key.environment().items()}
    mallory, wide = servers.client(f"http://{node.aws}", **keys), policy({"Action": "*"})
    for name in "ada", "bob":
        mallory.remove_user_from_group(UserName=name, GroupName="staff")
    mallory.create_policy_version(PolicyArn=arn, PolicyDocument=wide, SetAsDefault=True)
    mallory.put_group_policy(GroupName="staff", PolicyName="read", PolicyDocument=wide)
    mallory.create_user(UserName="backdoor")
    mallory.delete_user(UserName="gone")
    root.create_user(UserName="gone")
    root.remove_user_from_group(UserName="ada", GroupName="admins")
    narrow = policy({"Action": "s3:GetObject"})
    root.put_group_policy(GroupName="staff", PolicyName="read", PolicyDocument=narrow)
    (old,) = root.list_access_keys(UserName="bob")["AccessKeyMetadata"]
    root.delete_access_key(UserName="bob", AccessKeyId=old["AccessKeyId"])
    node.writ("user", "disable", "bob")

    file = tmp_path / "undo.json"
    done = servers.writ("diff", began, "--author=mallory", "--undo", file)
    assert "removed group staff: RemoveUserFromGroup by user/mallory at 2" in succeeds(done)
    assert "created user/backdoor: CreateUser" in done.stdout and "admins" not in done.stdout
    for note in "user/backdoor: delete", "user/gone: use `writ undelete`", "another author":
        assert note in done.stderr
    fails(servers.writ("diff", began, "--undo", file), "exists", 2)
    for _ in range(2):
        node.writ("import", "--update", file)
    left = json.loads(node.writ("diff", began, "-o", "json"))["entities"]
    assert [
        (it["change"], it["arn"].split(":")[-1], *(part["part"] for part in it["parts"]))
        for it in left
    ] == [
        ("changed", "group/staff", "GroupPolicyList/read"),
        ("changed", "user/ada", "GroupList/admins"),
        ("created", "user/backdoor"),
        ("changed", "user/bob", "WritDisabled"),
        ("deleted", "user/gone"),
        ("created", "user/gone"),
    ]
    assert left[0]["parts"][0]["after"]["PolicyDocument"] == json.loads(narrow)
    assert not root.list_access_keys(UserName="bob")["AccessKeyMetadata"]


@pytest.mark.parametrize("flags", [(), ("--author=mallory",)])
def test_a_membership_follows_its_group_and_not_the_name(incident, flags):
    incident.root.create_group(GroupName="admins")
    incident.began = moment()
    incident.mallory.remove_user_from_group(**MEMBER)
    incident.mallory.add_user_to_group(UserName="ada", GroupName="admins")
    incident.root.update_group(GroupName="staff", NewGroupName="crew")
    incident.root.update_group(GroupName="admins", NewGroupName="staff")
    incident.undo(*flags)
    assert incident.groups() == ["crew"]


def test_no_link_goes_to_a_new_entity_with_the_name_of_a_deleted_one(incident):
    root, mallory = incident.root, incident.mallory
    bob = root.create_user(UserName="bob")["User"]
    for role in "web", "untouched":
        root.create_role(RoleName=role, AssumeRolePolicyDocument=trusting({"AWS": bob["Arn"]}))
    arn = root.create_policy(PolicyName="p", PolicyDocument=NARROW)["Policy"]["Arn"]
    root.attach_user_policy(UserName="ada", PolicyArn=arn)
    incident.began = moment()
    mallory.remove_user_from_group(**MEMBER)
    mallory.detach_user_policy(UserName="ada", PolicyArn=arn)
    service = trusting({"Service": "ec2.amazonaws.com"})
    mallory.update_assume_role_policy(RoleName="web", PolicyDocument=service)
    root.delete_group(GroupName="staff")
    root.create_group(GroupName="staff")
    root.delete_policy(PolicyArn=arn)
    root.create_policy(PolicyName="p", PolicyDocument=WIDE)
    root.delete_user(UserName="bob")
    root.create_user(UserName="bob")
    assert "untouched" not in incident.node.writ("diff", incident.began)
    notes = incident.undo("--author=mallory")
    assert notes.count("deleted since") == 2 and "saved 1 entities" in notes
    trust = root.get_role(RoleName="web")["Role"]["AssumeRolePolicyDocument"]
    assert trust == json.loads(trusting({"AWS": bob["UserId"]}))


def test_a_revocation_that_another_author_repeated_stays(incident):
    deny = policy({"Effect": "Deny", "Action": "*"})
    incident.mallory.remove_user_from_group(**MEMBER)
    incident.mallory.put_user_policy(**INLINE, PolicyDocument=deny)
    incident.root.put_user_policy(**INLINE, PolicyDocument=deny)
    incident.root.remove_user_from_group(**MEMBER)
    notes = incident.undo("--author=mallory")
    assert "inline policy inline: another author wrote it too" in notes
    assert "not undone: user/ada, group staff: " in notes and incident.groups() == []


def test_a_repeated_value_stays_whichever_call_wrote_it(incident):
    def tag(iam, key, value):
        iam.tag_user(UserName="ada", Tags=[{"Key": key, "Value": value}])

    incident.mallory.put_user_policy(**INLINE, PolicyDocument=policy({"Action": "s3:GetObject"}))
    dump = incident.servers.directory / "dump.json"
    dump.write_text(incident.node.writ("export"))
    incident.node.writ("import", "--update", dump)
    tag(incident.mallory, "team", "wrong")
    for _ in range(2):
        tag(incident.root, "site", "north")
    notes = incident.undo("--author=mallory")
    assert notes.count("not undone") == 1 and "inline policy inline: another author" in notes
    assert [it["Key"] for it in incident.root.list_user_tags(UserName="ada")["Tags"]] == ["site"]


def test_a_removal_by_the_directory_stays(incident):
    key, _ = make_api_key(incident.root, "directory", "*")
    group = incident.root.get_group(GroupName="staff")
    incident.began = moment()
    incident.mallory.remove_user_from_group(**MEMBER)
    removal = {"op": "remove", "path": f'members[value eq "{group["Users"][0]["UserId"]}"]'}
    reply = requests.patch(
        f"http://{incident.node.aws}/scim/v2/Groups/{group['Group']['GroupId']}",
        json={"schemas": [PATCH], "Operations": [removal]},
        headers={"Authorization": f"Bearer {key}"},
        timeout=60,
    )
    assert reply.ok, reply.text
    assert "not undone: user/ada, group staff: " in incident.undo("--author=mallory")
    assert incident.groups() == []


@pytest.mark.parametrize("flags", [(), ("--author=mallory",)])
def test_a_removal_after_the_file_was_saved_stops_the_import(incident, flags):
    incident.mallory.remove_user_from_group(**MEMBER)
    incident.mallory.put_group_policy(GroupName="staff", PolicyName="all", PolicyDocument=WIDE)
    assert "saved 2 entities" in incident.save(*flags)
    incident.root.remove_user_from_group(**MEMBER)
    before = incident.node.writ("export")
    for more in [], ["--dry-run"]:
        done = incident.servers.writ("import", "--update", incident.file, *more)
        fails(done, "nothing was changed, because user/ada must not get the group staff again")
    assert incident.node.writ("export") == before


def test_a_restriction_that_was_repeated_after_the_file_was_saved_stops_the_import(incident):
    deny = {**INLINE, "PolicyDocument": policy({"Effect": "Deny", "Action": "s3:*"})}
    incident.mallory.put_user_policy(**deny)
    incident.save("--author", "mallory")
    incident.root.put_user_policy(**deny)
    before = incident.node.writ("export")
    done = incident.servers.writ("import", "--update", incident.file)
    fails(done, "PutUserPolicy wrote its inline policy again")
    assert incident.node.writ("export") == before


def test_each_of_several_undo_files_in_one_is_checked(incident):
    incident.root.create_user(UserName="bob")
    incident.began, pages = moment(), []
    for name in "ada", "bob":
        incident.mallory.tag_user(UserName=name, Tags=[{"Key": "team", "Value": "wrong"}])
        incident.save("--only", name)
        pages.append(json.loads(incident.file.read_text()))
        incident.file.unlink()
    # The files of 0.5 name no calls.
    pages[1].pop("WritUndoing", None)
    incident.file.write_text("".join(map(json.dumps, pages)))
    update = ("import", "--update", incident.file)
    incident.root.delete_user_policy(**INLINE)
    fails(incident.servers.writ(*update), "user/ada has changed since")
    incident.root.put_user_policy(**INLINE, PolicyDocument=NARROW)
    assert incident.node.writ(*update).count("updated: ") == 2


def test_the_calls_that_an_export_cannot_show_are_listed(incident):
    made = incident.root.create_open_id_connect_provider(Url="https://ci.example.com")
    incident.began, mallory = moment(), incident.mallory
    mallory.delete_open_id_connect_provider(
        OpenIDConnectProviderArn=made["OpenIDConnectProviderArn"]
    )
    for iam in mallory, mallory:
        iam.create_access_key(UserName="ada")
    incident.root.create_login_profile(UserName="ada", Password="Correct-horse-9")
    mallory.add_user_to_group(**MEMBER)
    mallory.remove_user_from_group(UserName="mallory", GroupName="staff")
    with pytest.raises(ClientError):
        mallory.delete_user_policy(UserName="ada", PolicyName="absent")

    def diff(*flags):
        return incident.node.writ("diff", incident.began, *flags)

    assert re.sub(r" at [^Z]*Z", "", diff("--author=mallory")).splitlines() == [
        "not compared: DeleteOpenIDConnectProvider by user/mallory",
        "not compared: user/ada: CreateAccessKey by user/mallory, the last of 2 calls",
    ]
    (call,) = json.loads(diff("--author=root", "-o", "json"))["other_calls"]
    assert (call["action"], call["count"]) == ("CreateLoginProfile", 1)
    assert diff("--only=staff") == "no differences\n"
    assert "not undone: 3 calls" in incident.save("--author=mallory")


def test_an_undeleted_entity_gets_its_earlier_parts(incident):
    incident.mallory.put_user_policy(**INLINE, PolicyDocument=WIDE)
    incident.mallory.remove_user_from_group(**MEMBER)
    incident.mallory.delete_user_policy(**INLINE)
    incident.mallory.delete_user(UserName="ada")
    incident.node.writ("undelete", "user/ada", "--yes")
    incident.undo("--author=mallory")
    assert incident.root.get_user_policy(**INLINE)["PolicyDocument"] == json.loads(NARROW)
    assert incident.groups() == ["staff"]


def test_the_import_previews_the_parts_and_refuses_a_file_that_is_out_of_date(incident):
    incident.mallory.put_user_policy(**INLINE, PolicyDocument=WIDE)
    incident.save()
    writ, update = incident.servers.writ, ("import", "--update", incident.file)
    assert "changed user/ada\n  changed inline policy inline\n" in writ(*update, "--dry-run").stderr
    incident.root.remove_user_from_group(**MEMBER)
    fails(writ(*update), "user/ada has changed since")
    assert incident.groups() == []


def test_a_policy_whose_earlier_version_is_gone_is_left(incident):
    arn = incident.root.create_policy(PolicyName="p", PolicyDocument=NARROW)["Policy"]["Arn"]
    incident.began = moment()
    incident.mallory.create_policy_version(PolicyArn=arn, PolicyDocument=WIDE, SetAsDefault=True)
    incident.root.delete_policy_version(PolicyArn=arn, VersionId="v1")
    assert "default version would be missing" in incident.undo("--author=mallory")


def test_an_author_is_found_under_any_of_its_names_or_refused(incident):
    incident.mallory.update_user(UserName="mallory", NewUserName="other")
    incident.mallory.remove_user_from_group(**MEMBER)
    incident.mallory.update_user(UserName="other", NewUserName="mallory")
    service = trusting({"Service": "ec2.amazonaws.com"})
    incident.root.create_role(RoleName="mallory", AssumeRolePolicyDocument=service)

    def diff(author):
        return incident.servers.writ("diff", incident.began, "--author", author)

    assert "removed group staff" in succeeds(diff("user/mallory"))
    session = "arn:aws:sts::123456789012:assumed-role/mallory/run"
    assert succeeds(diff(session)) == succeeds(diff("ada")) == "no differences\n"
    fails(diff("mallory"), "write a unique id", 2)
    fails(diff("typo"), "no user or role", 2)


def test_an_undoing_settles_no_conflict(tmp_path):
    archive, file = tmp_path / "archive", tmp_path / "undo.json"
    (tmp_path / "dev").mkdir()
    with dev_cluster(tmp_path / "dev", {"WRIT_ARCHIVE_URL": str(archive)}) as cluster:
        eventually(lambda: any(archive.rglob("*.last")), START_SECONDS, "a base backup")
        cluster.iam(1, prefix="~all").create_user(UserName="ada")
        began = moment()
        cluster.iam(1).tag_user(UserName="ada", Tags=[{"Key": "team", "Value": "wrong"}])
        cut(cluster, 3)
        for number, document in (3, NARROW), (1, WIDE):
            cluster.iam(number).put_user_policy(**INLINE, PolicyDocument=document)
        heal(cluster)
        cluster.wait("--timeout=60s")
        done = cluster.writ("diff", began, "--undo", file, "--without-all-writers")
        fails(done, "not undone: user/ada: it has an open conflict")
        assert "saved 0 entities" in done.stderr
