"""The accounts of a cluster are an organization: it sets service control policies, and reaches
members' root users.
"""

import json

import pytest
from botocore.exceptions import ClientError
from support.calls import MEMBER, TASK
from support.cluster import REPLICAS, WRITERS, Credentials


def document(effect: str, action: str) -> str:
    """A policy of one statement."""
    statement = {"Effect": effect, "Action": action, "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": statement})


@pytest.fixture(scope="module")
def member(cluster) -> Credentials:
    """The root user of a second account, as an operator makes it."""
    made = cluster.writ("account", "create", MEMBER, "--endpoint", cluster.grpc(1))
    assert made.returncode == 0, made.stderr
    printed = dict(line.split("=", 1) for line in made.stdout.split())
    key = {"AccessKeyId": printed["AWS_ACCESS_KEY_ID"], "SecretAccessKey": printed["AWS_SECRET_ACCESS_KEY"]}
    cluster.wait()
    return Credentials.of(key)


def iam(cluster, number: int, credentials: Credentials):
    """A client of some account."""
    return cluster.iam(
        number, credentials.access_key_id, credentials.secret_access_key, credentials.session_token
    )


def aws(cluster, *arguments) -> dict:
    """What `aws organizations` says, as the administrator of the management account."""
    done = cluster.aws(1, "organizations", *arguments, "--output", "json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout or "{}")


def attach(cluster, name: str, policy: str, target: str) -> tuple[str, ...]:
    """A policy that is attached, as the command line names both."""
    made = aws(
        cluster, "create-policy", "--name", name, "--description", "", "--content", policy,
        "--type", "SERVICE_CONTROL_POLICY",
    )  # fmt: skip
    edge = ("--policy-id", made["Policy"]["PolicySummary"]["Id"], "--target-id", target)
    aws(cluster, "attach-policy", *edge)
    cluster.wait()
    return edge


def check(cluster, node: int, member: Credentials, action: str, *more) -> str:
    """What `writ check` says of the member's root user, to itself."""
    said = cluster.writ(
        "check", "--endpoint", cluster.grpc(node), "--principal", f"arn:aws:iam::{MEMBER}:root",
        "--action", action, "--resource", "*", *more, env=member.environment(),
    )  # fmt: skip
    return said.stdout or said.stderr


def test_an_organization_has_all_accounts(cluster, member):
    organization = aws(cluster, "describe-organization")["Organization"]
    assert organization["MasterAccountId"] == cluster.account_id
    listed = cluster.organizations(1).get_paginator("list_accounts")
    pages = listed.paginate(PaginationConfig={"PageSize": 1})
    accounts = {account["Id"] for page in pages for account in page["Accounts"]}
    assert accounts == {cluster.account_id, MEMBER}


def test_a_policy_binds_the_root_user_of_a_member_at_every_node(cluster, member):
    root = aws(cluster, "list-roots")["Roots"][0]["Id"]
    edge = attach(cluster, "no-users", document("Deny", "iam:CreateUser"), root)
    with pytest.raises(ClientError) as denied:
        iam(cluster, 2, member).create_user(UserName="new")
    assert "with an explicit deny in a service control policy" in str(denied.value)
    for node in (2, WRITERS + REPLICAS):
        assert check(cluster, node, member, "iam:CreateUser").startswith("deny")
        assert check(cluster, node, member, "iam:GetUser").startswith("allow")
    explained = check(cluster, 1, member, "iam:CreateUser", "--explain")
    assert "service control policy" in explained, explained
    cluster.iam(2).create_user(UserName="unbound")
    client = cluster.organizations(1)
    with pytest.raises(client.exceptions.PolicyInUseException):
        client.delete_policy(PolicyId=edge[1])
    aws(cluster, "detach-policy", *edge)
    aws(cluster, "delete-policy", *edge[:2])
    cluster.wait()
    iam(cluster, 2, member).create_user(UserName="new")


def test_without_full_access_only_what_is_allowed_is_left(cluster, member):
    full = ("--policy-id", "p-FullAWSAccess", "--target-id", MEMBER)
    client = cluster.organizations(1)
    with pytest.raises(client.exceptions.ConstraintViolationException):
        client.detach_policy(PolicyId=full[1], TargetId=MEMBER)
    edge = attach(cluster, "read", document("Allow", "iam:List*"), MEMBER)
    aws(cluster, "detach-policy", *full)
    kind = ("--filter", "SERVICE_CONTROL_POLICY")
    attached = aws(cluster, "list-policies-for-target", "--target-id", MEMBER, *kind)["Policies"]
    assert [policy["Id"] for policy in attached] == [edge[1]]
    [target] = aws(cluster, "list-targets-for-policy", *edge[:2])["Targets"]
    assert (target["TargetId"], target["Type"]) == (MEMBER, "ACCOUNT")
    iam(cluster, 1, member).list_users()
    with pytest.raises(ClientError) as denied:
        iam(cluster, 1, member).get_user()
    assert "because no service control policy allows the iam:GetUser action" in str(denied.value)

    aws(cluster, "update-policy", *edge[:2], "--content", document("Allow", "iam:Get*"))
    described = aws(cluster, "describe-policy", *edge[:2])["Policy"]
    assert described["Content"] == document("Allow", "iam:Get*")
    assert iam(cluster, 1, member).get_user()["User"]["UserId"] == MEMBER
    aws(cluster, "attach-policy", *full)
    aws(cluster, "detach-policy", *edge)


def test_a_member_account_manages_nothing(cluster, member):
    theirs = cluster.organizations(1, member.access_key_id, member.secret_access_key)
    with pytest.raises(theirs.exceptions.AccessDeniedException):
        theirs.list_roots()
    its = iam(cluster, 1, member)
    with pytest.raises(its.exceptions.AccountNotManagementOrDelegatedAdministratorException):
        its.enable_organizations_root_sessions()


def test_the_management_account_deletes_a_members_root_key(cluster, member):
    management = cluster.iam(1)
    management.create_user(UserName="auditor")
    policy = document("Allow", "sts:AssumeRoot")
    management.put_user_policy(UserName="auditor", PolicyName="p", PolicyDocument=policy)
    key = management.create_access_key(UserName="auditor")["AccessKey"]
    sts = cluster.sts(1, key["AccessKeyId"], key["SecretAccessKey"])
    task = {"TargetPrincipal": MEMBER, "TaskPolicyArn": {"arn": TASK}}
    with pytest.raises(ClientError) as denied:
        sts.assume_root(**task)
    assert denied.value.response["Error"]["Code"] == "AccessDenied"

    features = management.enable_organizations_root_credentials_management()["EnabledFeatures"]
    assert features == ["RootCredentialsManagement"]
    session = Credentials.of(sts.assume_root(**task)["Credentials"])
    cluster.wait()
    root = iam(cluster, 2, session)
    [listed] = root.list_access_keys()["AccessKeyMetadata"]
    assert listed["AccessKeyId"] == member.access_key_id
    with pytest.raises(ClientError):
        root.create_access_key()
    root.delete_access_key(AccessKeyId=member.access_key_id)
    with pytest.raises(ClientError) as gone:
        iam(cluster, 2, member).get_user()
    assert gone.value.response["Error"]["Code"] == "InvalidClientTokenId"

    management.delete_access_key(UserName="auditor", AccessKeyId=key["AccessKeyId"])
    cluster.wait()
    with pytest.raises(ClientError) as ended:
        root.get_user()
    assert ended.value.response["Error"]["Code"] == "InvalidClientTokenId"
