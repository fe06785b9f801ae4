"""`writ diff --undo` and `writ import --update` revert an author's changes, and widen no access."""

import json

import pytest
from support.archive import Archive
from support.check_clients import make_user, policy
from support.cluster import START_SECONDS, dev_cluster, eventually
from support.cuts import cut, heal
from support.history import moment
from support.restored import fails, succeeds

NARROW, WIDE = policy({"Action": "s3:Get*"}), policy({"Action": "*"})
MEMBER = {"UserName": "ada", "GroupName": "staff"}
INLINE = {"UserName": "ada", "PolicyName": "inline"}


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
    bob = {"AWS": root.create_user(UserName="bob")["User"]["Arn"]}
    root.create_role(RoleName="web", AssumeRolePolicyDocument=trusting(bob))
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
    notes = incident.undo("--author=mallory")
    assert notes.count("deleted since") == 3 and "saved 0 entities" in notes


def test_a_revocation_that_another_author_repeated_stays(incident):
    deny = policy({"Effect": "Deny", "Action": "*"})
    for iam in incident.mallory, incident.root:
        iam.remove_user_from_group(**MEMBER)
        iam.put_user_policy(**INLINE, PolicyDocument=deny)
    notes = incident.undo("--author=mallory")
    assert notes.count("repeated such a call") == 2 and incident.groups() == []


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
