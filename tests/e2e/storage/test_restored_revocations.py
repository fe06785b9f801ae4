"""Access that was revoked after a backup: the archive keeps it revoked, `writ recover` lists it."""

import json

from botocore.exceptions import ClientError
from support import clients
from support.archive import Archive, archived, attempt, destroy, restore
from support.check_clients import make_user
from support.cluster import Credentials
from support.servers import ACCOUNT

TRUST = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": ACCOUNT}}


def test_a_restore_from_the_archive_undoes_no_revocation(servers):
    archive = Archive(servers)
    node = archive.found()
    keys, backup = issue_and_back_up(node)
    node.iam().delete_access_key(UserName="bob", AccessKeyId=keys["bob"].access_key_id)
    node.writ("role", "revoke-sessions", "deployer")
    done = servers.writ("user", "disable", "eve")
    # The command waits for the archive, or says that it gave up.
    if "archive" in done.stderr:
        archived(node)
    destroy(node)
    new, _ = restore(servers, backup, archive.source, "--keep-sessions")
    assert accepted(new, keys) == {"ada", "reader"}
    new, _ = restore(servers, archive.source)
    assert accepted(new, keys | {"new": assume(new, keys["ada"], "reader")}) == {"ada", "new"}


def test_a_restore_from_a_file_ends_all_sessions(servers):
    node = servers.writer().start("--init").ready().create_account()
    keys, backup = issue_and_back_up(node)
    keys["later"] = assume(node, keys["ada"], "reader")
    node.writ("keys", "rotate", "session", "--revoke-sessions")
    destroy(node)
    new, _ = restore(servers, backup)
    keys["new"] = assume(new, keys["ada"], "reader")
    assert accepted(new, keys) == {"ada", "bob", "eve", "new"}


def test_the_archive_holds_the_control_state(servers):
    archive = Archive(servers)
    node = archive.found()
    keys, backup = issue_and_back_up(node)
    node.writ("keys", "rotate", "data")
    _, keys["late"] = make_user(node.iam(), "late")
    archived(node)
    node.writ("keys", "rotate", "session", "--revoke-sessions")
    archived(node)
    destroy(node)
    new, _ = restore(servers, backup, archive.source, "--keep-sessions")
    assert accepted(new, keys) == {"ada", "bob", "eve", "late"}


def test_without_an_archive_a_restore_warns_and_recover_lists_each_revocation(servers):
    node = servers.writer().start("--init").ready().create_account()
    _, backup = issue_and_back_up(node)
    node.writ("role", "revoke-sessions", "deployer")
    node.writ("keys", "rotate", "session", "--revoke-sessions")
    node.stop()
    new = servers.writer()
    done = attempt(new, backup, "--keep-sessions")
    lost = json.loads(new.start().ready().write_context().writ("recover", node.data_dir))
    assert "deployer" in json.dumps(lost["transactions"])
    assert "sessions" in json.dumps(lost["control"])
    assert done.returncode == 0 and "archive" in done.stderr


def issue_and_back_up(node):
    """Returns the keys of three users and two role sessions, and a backup that accepts them."""
    iam, backup = node.iam(), node.group.directory / "writ.backup"
    keys = {name: make_user(iam, name, {"Action": "sts:*"})[1] for name in ("ada", "bob", "eve")}
    for role in ("deployer", "reader"):
        iam.create_role(RoleName=role, AssumeRolePolicyDocument=json.dumps({"Statement": [TRUST]}))
        keys[role] = assume(node, keys["ada"], role)
    assert accepted(node, keys) == set(keys)
    node.writ("backup", "create", backup)
    return keys, backup


def sts(node, key):
    options = {name.lower(): value for name, value in key.environment().items()}
    return clients.client("sts", f"http://{node.aws}", **options)


def assume(node, key, role):
    arn = f"arn:aws:iam::{ACCOUNT}:role/{role}"
    reply = sts(node, key).assume_role(RoleArn=arn, RoleSessionName="work")
    return Credentials.of(reply["Credentials"])


def accepted(node, keys):
    def works(key):
        try:
            return sts(node, key).get_caller_identity()
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] in (400, 403)
            return False

    return {name for name, key in keys.items() if works(key)}
