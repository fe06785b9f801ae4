"""`writ user`, `writ role` and `writ token`: their output, waits, permissions and audit records."""

import json

import pytest
from support import trail
from support.agents import create_profile
from support.calls import refusal, text
from support.check_clients import make_user
from support.client_requests import SERVICE, client
from support.cluster import NOT_PROPAGATED, START_SECONDS, Credentials, eventually
from support.restored import fails, succeeds
from support.sign_in import ADMINISTRATOR, NEW_PASSWORD, PASSWORD, add_role

EVERYTHING = {"Action": "*"}
REPLICA = 4


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def ops(cluster, iam):
    arn = add_role(cluster, "ops", {"AWS": cluster.account_id}, "sts:AssumeRole")
    iam.attach_role_policy(RoleName="ops", PolicyArn=ADMINISTRATOR)
    return arn


def writ(cluster, *arguments, key=None):
    env = key and key.environment()
    return cluster.writ(*arguments, "--endpoint", cluster.grpc(1), env=env)


def writ_json(cluster, *arguments):
    return json.loads(succeeds(writ(cluster, *arguments, "-o", "json")))


def assume(cluster, key, role):
    reply = client(cluster, "sts", 1, key).assume_role(RoleArn=role, RoleSessionName="work")
    return Credentials.of(reply["Credentials"])


def left_behind(cluster, name):
    listed = writ_json(cluster, "user", "disable", name)["created_credentials"]
    return sorted((it["kind"], it["owner"].rpartition(":")[2]) for it in listed)


def test_disable_lists_a_credential_until_its_secret_is_replaced(cluster, iam, ops):
    key, bob = make_user(iam, "eve", EVERYTHING)[1], {"UserName": "bob"}
    make_user(iam, "bob")
    create_profile(iam, "web")
    eve, role = (client(cluster, "iam", 1, it) for it in (key, assume(cluster, key, ops)))
    eve.create_access_key(UserName="eve")
    access_key = bob | {"AccessKeyId": role.create_access_key(**bob)["AccessKey"]["AccessKeyId"]}
    role.create_login_profile(**bob, Password=PASSWORD, PasswordResetRequired=True)
    api_key, _ = (
        bob | {"ServiceSpecificCredentialId": made["ServiceSpecificCredentialId"]}
        for service in (SERVICE, "codecommit.amazonaws.com")
        for reply in [eve.create_service_specific_credential(**bob, ServiceName=service)]
        for made in [reply["ServiceSpecificCredential"]]
    )
    eve.upload_ssh_public_key(**bob, SSHPublicKeyBody=text("ssh-1.pub"))
    eve.upload_signing_certificate(**bob, CertificateBody=text("certificate-1.pem"))
    pair = {"CertificateBody": text("certificate-2.pem"), "PrivateKey": text("certificate-2.key")}
    eve.upload_server_certificate(ServerCertificateName="www", **pair)
    eve.create_virtual_mfa_device(VirtualMFADeviceName="phone")
    succeeds(writ(cluster, "instance", "register", "web-1", "--instance-profile=web", key=key))
    succeeds(writ(cluster, "account", "create", "210987654321", key=key))

    iam.update_access_key(**access_key, Status="Inactive")
    iam.update_service_specific_credential(**api_key, Status="Inactive")
    iam.update_login_profile(**bob, PasswordResetRequired=False)
    succeeds(writ(cluster, "keys", "rotate", "data"))
    replaced = [(kind, "user/bob") for kind in ("access_key", "api_key", "password")]
    kept = [
        ("access_key", "root"),
        ("account", "root"),
        ("instance", "instance/web-1"),
        ("mfa_device", "mfa/phone"),
        ("server_certificate", "server-certificate/www"),
        ("service_credential", "user/bob"),
        ("signing_certificate", "user/bob"),
        ("ssh_public_key", "user/bob"),
    ]
    assert left_behind(cluster, "eve") == sorted(replaced + kept)
    printed = succeeds(writ(cluster, "user", "disable", "eve"))
    assert printed.startswith("user eve is disabled on every node\n")
    assert access_key["AccessKeyId"] in printed
    assert "Revoked" in succeeds(writ(cluster, "instance", "list"))

    iam.delete_access_key(**access_key)
    iam.reset_service_specific_credential(**api_key)
    iam.update_login_profile(**bob, Password=NEW_PASSWORD)
    assert left_behind(cluster, "eve") == kept
    assert left_behind(cluster, "bob") == []
    assert writ_json(cluster, "user", "enable", "eve")["propagated"] is True
    client(cluster, "sts", REPLICA, key).get_caller_identity()
    assert "no conflicts" in succeeds(writ(cluster, "conflicts", "list"))


def test_disable_names_the_nodes_that_lack_the_change(cluster, iam):
    make_user(iam, "ada")
    succeeds(cluster.writ("dev", "cut", REPLICA, "--data-dir", cluster.directory))
    try:
        disable = ("user", "disable", "ada", "--timeout=1s")
        printed, as_json = writ(cluster, *disable), writ(cluster, *disable, "-o", "json")
    finally:
        succeeds(cluster.writ("dev", "heal", "--data-dir", cluster.directory))
    fails(printed, "writ wait --token", NOT_PROPAGATED)
    assert "run this command again" in printed.stderr
    assert "not yet on every node" in printed.stdout and f"node {REPLICA}: " in printed.stdout
    report = json.loads(as_json.stdout)
    assert (as_json.returncode, report["propagated"]) == (NOT_PROPAGATED, False)
    assert REPLICA in [missing["node"] for missing in report["missing_nodes"]]
    cluster.wait("--token", report["consistency_token"], "--timeout=60s")


def test_disable_reports_each_missing_permission(cluster, iam):
    make_user(iam, "tom")
    key, actions = make_user(iam, "helpdesk")[1], []
    for action, code, is_saved in [
        ("iam:UpdateUser", 1, False),
        ("writ:WaitForPropagation", NOT_PROPAGATED, True),
        ("iam:GetCredentialReport", 1, True),
    ]:
        done = writ(cluster, "user", "disable", "tom", key=key)
        assert done.returncode == code and action in done.stdout + done.stderr
        assert ("user tom is disabled" in done.stdout) == is_saved
        actions.append(action)
        statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
        document = json.dumps({"Version": "2012-10-17", "Statement": statement})
        iam.put_user_policy(UserName="helpdesk", PolicyName="p", PolicyDocument=document)
    succeeds(writ(cluster, "user", "disable", "tom", key=key))
    fails(writ(cluster, "user", "disable", "nobody"), "cannot be found")
    fails(writ(cluster, "user", "enable", "a b"), "the user name is not valid")
    fails(cluster.writ("user", "disable", "tom", "--endpoint", cluster.grpc(REPLICA)), "a writer")


def test_a_revoked_join_token_leaves_the_list(cluster, iam):
    tokens = [
        succeeds(writ(cluster, "token", "create", "--role=replica", valid)).strip()
        for valid in ("--for=1h", "--for=2h")
    ]

    def listed():
        return writ_json(cluster, "token", "list")["tokens"]

    eventually(lambda: len(listed()) >= len(tokens), START_SECONDS, "both tokens")
    first, second = listed()[-2:]
    assert (first["role"], first["withheld"]) == ("ROLE_REPLICA", False)
    assert first["id"] in succeeds(writ(cluster, "token", "list"))

    plain = make_user(iam, "plain")[1]
    fails(writ(cluster, "token", "list", key=plain), "writ:ListJoinTokens")
    fails(writ(cluster, "token", "revoke", first["id"], key=plain), "writ:RevokeJoinToken")
    assert succeeds(writ(cluster, "token", "revoke", tokens[0])) == f"revoked {first['id']}\n"
    assert first not in listed() and second in listed()
    assert writ_json(cluster, "token", "revoke", second["id"])["status"] == "revoked"
    fails(writ(cluster, "token", "revoke", second["id"]), "no unused join token")
    fails(writ(cluster, "token", "revoke", "0123"), "writ instance revoke", 2)


def test_the_token_list_shows_the_issuer_and_its_revocation(cluster, iam):
    arn, key = make_user(iam, "operator", EVERYTHING)
    succeeds(writ(cluster, "token", "create", key=key))

    def withheld():
        tokens = writ_json(cluster, "token", "list")["tokens"]
        return [it["withheld"] for it in tokens if it.get("issuer") == arn]

    assert eventually(withheld, START_SECONDS, "the token") == [False]
    succeeds(writ(cluster, "user", "disable", "operator"))
    assert withheld() == [True]


def test_revoke_sessions_waits_for_every_node_and_spares_later_sessions(cluster, iam, ops):
    key = make_user(iam, "worker", {"Action": "sts:AssumeRole"})[1]
    earlier = client(cluster, "sts", REPLICA, assume(cluster, key, ops))
    revoke = ("role", "revoke-sessions", "ops")
    fails(writ(cluster, *revoke, key=key), "iam:PutRolePolicy")
    fails(writ(cluster, "role", "revoke-sessions", "absent"), "cannot be found")
    fails(writ(cluster, *revoke, "--subject", "s" * 4097), "1 to 4096 bytes")
    assert writ_json(cluster, *revoke, "--subject", "s" * 4096)["propagated"] is True
    earlier.get_caller_identity()
    printed = succeeds(writ(cluster, *revoke))
    assert printed == "the sessions of role ops are revoked on every node\n"
    assert refusal(earlier.get_caller_identity)[0] == "InvalidClientTokenId"
    client(cluster, "sts", REPLICA, assume(cluster, key, ops)).get_caller_identity()


def test_each_command_leaves_an_audit_record(cluster, iam, ops):
    make_user(iam, "audited")
    token = succeeds(writ(cluster, "token", "create")).strip()
    token_id = writ_json(cluster, "token", "revoke", token)["id"]
    for command in ("token list", "user disable audited", "user enable audited"):
        succeeds(writ(cluster, *command.split()))
    succeeds(writ(cluster, "role", "revoke-sessions", "ops", "--subject", "alice"))
    records = trail.all_records(cluster, 1)
    recorded = [(it["eventName"], it["requestParameters"]) for it in records]
    for expected in [
        ("RevokeJoinToken", {"tokenId": token_id}),
        ("ListJoinTokens", None),
        ("RevokeRoleSessions", {"roleName": "ops", "subject": "alice"}),
        ("UpdateUser", {"userName": "audited", "active": False}),
        ("ListCreatedCredentials", {"userName": "audited"}),
        ("UpdateUser", {"userName": "audited", "active": True}),
    ]:
        assert expected in recorded
    assert token.removeprefix("writ-join-").partition(".")[0] not in json.dumps(records)
