"""Wrong allows of release 55342988. The steps also run with its binary, where each test fails."""

import pytest
import requests
from support.calls import of, refusal
from support.check_clients import Http, make_api_key, make_user
from support.cluster import Credentials
from support.servers import ACCOUNT
from support.sign_in import ADMINISTRATOR, add_role

GROUP = {"schemas": ["urn:ietf:params:scim:schemas:core:2.0:Group"], "displayName": "staff"}


@pytest.fixture(scope="module")
def api_key(cluster):
    return make_api_key(cluster.iam(1), "directory", "*")[0]


@pytest.fixture(scope="module")
def raced_session(cluster, api_key):
    """Runs two races of a directory. Only one of the writers 1 and 2 is up at a time."""

    def scim(number, method, path, body=None):
        url = f"{cluster.endpoint(number)}/scim/v2/{path}"
        headers = {"Authorization": f"Bearer {api_key}"}
        requests.request(method, url, json=body, headers=headers, timeout=60).raise_for_status()

    iam = cluster.iam(1)
    role = add_role(cluster, "ops", {"AWS": cluster.account_id}, "sts:AssumeRole")
    key = make_user(iam, "leaver", {"Action": "sts:AssumeRole"})[1]
    leaver = iam.get_user(UserName="leaver")["User"]["UserId"]
    member = iam.create_user(UserName="member")["User"]["UserId"]
    group = iam.create_group(GroupName="staff")["Group"]["GroupId"]
    iam.attach_group_policy(GroupName="staff", PolicyArn=ADMINISTRATOR)
    cluster.wait()
    for number in (2, 3, 4):
        cluster.kill(number)
    scim(1, "DELETE", f"Users/{leaver}")
    scim(1, "PUT", f"Groups/{group}", GROUP | {"members": [{"value": member}]})
    cluster.kill(1)
    cluster.restart(2)
    scim(2, "PUT", f"Groups/{group}", GROUP | {"members": []})
    cluster.iam(2).tag_user(UserName="leaver", Tags=[{"Key": "team", "Value": "x"}])
    session = of(cluster, "sts", 2, key).assume_role(RoleArn=role, RoleSessionName="race")
    for number in (1, 3, 4):
        cluster.restart(number)
    cluster.wait()
    return Credentials.of(session["Credentials"])


def test_a_session_that_raced_a_directorys_deletion_is_refused(cluster, raced_session):
    sts = of(cluster, "sts", 2, raced_session)
    assert refusal(sts.get_caller_identity)[0] == "InvalidClientTokenId"


@pytest.mark.usefixtures("raced_session")
def test_a_member_that_raced_an_empty_list_gets_no_access(cluster, api_key):
    member = f"arn:aws:iam::{cluster.account_id}:user/member"
    assert not Http(cluster.endpoint(1), api_key).check(member)["allowed"]


def test_a_deny_on_a_boundary_protects_the_roles_that_have_it(cluster):
    iam = cluster.iam(1)
    add_role(cluster, "bounded", {"AWS": cluster.account_id}, "sts:AssumeRole")
    iam.put_role_permissions_boundary(RoleName="bounded", PermissionsBoundary=ADMINISTRATOR)
    condition = {"StringEquals": {"iam:PermissionsBoundary": ADMINISTRATOR}}
    deny = {"Effect": "Deny", "Action": "iam:*Role*", "Condition": condition}
    lead = of(cluster, "iam", 1, make_user(iam, "lead", {"Action": "iam:*"}, deny)[1])
    assert refusal(lambda: lead.delete_role(RoleName="bounded"))[0] == "AccessDenied"


def test_a_check_by_name_needs_the_permission_of_the_resources_account(servers):
    node = servers.writer("--init").start()
    client = Http(
        f"http://{node.aws}", make_api_key(node.ready().create_account().iam(), "app", "*")[0]
    )
    user = f"arn:aws:iam::{ACCOUNT}:user/app"
    for account, expected in [(ACCOUNT, True), ("210987654321", False)]:
        target = f"arn:aws:iam::{account}:user/bob"
        assert client.check(user, "iam:DeleteUser", target)["allowed"] == expected
