"""SCIM: an independent tester, directories' request forms, limits, permissions and deactivation."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import httpx2
import pytest
import requests
from botocore.exceptions import ClientError
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import Status, check_server
from support.client_requests import client, create_api_key, post
from support.cluster import ROOT, TOKEN_HEADER, Credentials
from support.console_pages import signed_in
from support.sign_in import ADMINISTRATOR, PASSWORD, Client, add_role, add_user, find
from support.totp import Device
from support.trail import all_records

CORE = "urn:ietf:params:scim:schemas:core:2.0"
ENTERPRISE = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"
REPLICA = 4
GROUPS_PER_USER = 11
REFUSED_REVOCATION = "alarm: refused a directory's revocation"


class Scim:
    def __init__(self, cluster, key, node=1):
        self.url, self.key, self.token = f"{cluster.endpoint(node)}/scim/v2", key, None
        self.headers = {
            "Authorization": f"Bearer {key}",
            "Content-Type": "application/scim+json; charset=utf-8",
        }

    def send(self, method, path, body=None, status=200, **query):
        reply = requests.request(
            method, f"{self.url}/{path}", json=body, params=query, headers=self.headers, timeout=60
        )
        assert reply.status_code == status, reply.text
        assert reply.headers["content-type"] == "application/scim+json"
        self.token = reply.headers.get(TOKEN_HEADER, self.token)
        if status == 201:
            assert reply.headers["location"] == reply.json()["meta"]["location"]
        return reply.json() if reply.content else None

    def user(self, name, /, **more):
        return self.send("POST", "Users", {"userName": name, **more}, 201)["id"]

    def group(self, name, *ids, **more):
        return self.send(
            "POST", "Groups", {"displayName": name, "members": values(*ids), **more}, 201
        )["id"]

    def patch(self, path, *operations, status=200):
        keys = ("op", "path", "value")
        operations = [
            {k: v for k, v in zip(keys, one, strict=True) if v is not None} for one in operations
        ]
        body = {
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
            "Operations": operations,
        }
        return self.send("PATCH", path, body, status)

    def find(self, path, text, **query):
        return [one["id"] for one in self.send("GET", path, filter=text, **query)["Resources"]]


def values(*ids):
    return [{"value": one} for one in ids]


def members(iam, group):
    return {user["UserId"] for user in iam.get_group(GroupName=group)["Users"]}


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1", "WRIT_QUOTAS": f"GroupsPerUser={GROUPS_PER_USER}"}


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def scim(cluster, iam):
    """A directory with the policy of the documented recipe."""
    key = create_api_key(cluster, "directory")
    recipe = re.search(
        r"scim --policy-document '(.*?)'", (ROOT / "docs/integrate/federation.md").read_text(), re.S
    )
    iam.put_user_policy(UserName="directory", PolicyName="scim", PolicyDocument=recipe[1])
    iam.update_user(UserName="directory", NewPath="/system/")
    return Scim(cluster, key)


def test_the_independent_tester_passes(scim):
    with httpx2.Client(
        base_url=scim.url, headers=scim.headers, timeout=60, trust_env=False
    ) as http:
        results = check_server(SyncSCIMClient(http), seed=1)
    print(len(results), "checks")
    passed = (Status.SUCCESS, Status.COMPLIANT)
    assert [
        (one.status, one.title, one.reason) for one in results if one.status not in passed
    ] == []
    assert len(results) > 100


def test_okta_forms(scim, iam):
    lookup = 'userName eq "Olga@example.com"'
    assert scim.find("Users", lookup, startIndex=1, count=100) == []
    profile = {
        "schemas": [f"{CORE}:User"],
        "name": {"givenName": "Olga", "familyName": "Ødegård"},
        "emails": [{"primary": True, "value": "olga@example.com", "type": "work"}],
        "locale": "en-US",
        "externalId": "00u1",
        "groups": [],
        "active": True,
    }
    olga = scim.user("olga@example.com", password=PASSWORD, **profile)
    assert scim.find("Users", lookup) == [olga]
    assert (
        scim.send("POST", "Users", {"userName": "OLGA@example.com"}, 409)["scimType"]
        == "uniqueness"
    )
    whole = scim.send("GET", f"Users/{olga}")
    assert whole == whole | profile and "password" not in whole
    del whole["locale"]
    assert "locale" not in scim.send("PUT", f"Users/{olga}", whole | {"userName": "olga"})
    assert iam.get_user(UserName="olga")["User"]["UserId"] == olga
    assert scim.patch(f"Users/{olga}", ("replace", None, {"active": False}))["active"] is False
    assert scim.send("PUT", f"Users/{olga}", {"userName": "olga"})["active"] is False

    group, other = scim.group("Sales"), scim.user("otto")
    for operation, expected in [
        (("replace", None, {"id": group, "displayName": "Sales Team"}), set()),
        (("add", "members", [{"value": olga, "display": "olga"}]), {olga}),
        (("replace", "members", values(other)), {other}),
        (("remove", f'members[value eq "{other}"]', None), set()),
    ]:
        scim.patch(f"Groups/{group}", operation, status=204)
        assert members(iam, "Sales-Team") == expected
    assert scim.find("Groups", 'displayName eq "sales team"') == [group]
    iam.update_group(GroupName="Sales-Team", NewGroupName="sellers")
    assert scim.send("GET", f"Groups/{group}")["displayName"] == "sellers"


def test_entra_forms(scim):
    boss = scim.user("boss")
    erik = scim.user("erik", externalId="0a21", roles=[], title=None, meta={"resourceType": "User"})
    user = scim.patch(
        f"Users/{erik}?aadOptscim062020",
        ("Replace", 'emails[type eq "work"].value', "erik@example.com"),
        ("Add", 'roles[primary eq "True"].value', "Reader"),
        ("Add", f"{ENTERPRISE}:manager", boss),
        ("Add", "urn:ietf:params:scim:schemas:extension:Custom:2.0:User:floor", "3"),
        ("replace", None, {"name.givenName": "Erik", f"{ENTERPRISE}:department": "Ops"}),
        ("Replace", "active", "False"),
    )
    assert user[ENTERPRISE] == {"manager": {"value": boss}, "department": "Ops"}
    assert user["roles"] == [{"primary": True, "value": "Reader"}]
    assert (user["name"], user["active"]) == ({"givenName": "Erik"}, False)
    for text in [
        'externalId eq "0a21"',
        'emails[type eq "work"].value eq "erik@example.com"',
        f'id eq "{erik}" and manager eq "{boss}"',
    ]:
        assert scim.find("Users", text) == [erik]

    group = scim.group("R&D (Zürich)", boss, externalId="8aa1")
    for op, expected in [("Add", [group]), ("Remove", [])]:
        scim.patch(f"Groups/{group}", (op, "members", [{"$ref": None, "value": erik}]), status=204)
        text = f'id eq "{group}" and members[value eq "{erik}"]'
        assert scim.find("Groups", text, excludedAttributes="members") == expected
    assert scim.find("Groups", f'displayName eq "R&D (Zürich)" and members eq "{boss}"') == [group]


def test_any_name_works_and_different_names_stay_apart(scim, iam):
    users = [
        "o'user@example.com",
        "o-user@example.com",
        "guest_example.org#EXT#@tenant.example.com",
        "réception@example.com",
        "営業",
        *("x" * length for length in (64, 65, 256)),
    ]
    groups = ["On Call", "On-Call", "Off-Call", "Off Call"]
    for path, attribute, names in [("Users", "userName", users), ("Groups", "displayName", groups)]:
        ids = [scim.send("POST", path, {attribute: name}, 201)["id"] for name in names]
        for name, one in zip(names, ids, strict=True):
            assert scim.find(path, f'{attribute} eq "{name.upper()}"') == [one]
            assert (
                scim.patch(f"{path}/{one}?attributes={attribute}", ("add", "externalId", "any"))[
                    attribute
                ]
                == name
            )
            scim.send("POST", path, {attribute: name.upper()}, 409)
        assert "256" in scim.send("POST", path, {attribute: "x" * 257}, 400)["detail"]
    assert iam.get_user(UserName="x" * 64)
    assert max(len(user["UserName"]) for user in iam.list_users()["Users"]) == 64
    # The name stays taken when its preferred IAM name becomes free.
    scim.send("DELETE", f"Groups/{ids[0]}", status=204)
    scim.send("POST", "Groups", {"displayName": "On-Call"}, 409)


def test_a_reused_name_is_a_new_user(scim):
    name = "accounts.payable@emea.example.com"
    leaver = f"Users/{scim.user(name, externalId='first')}"
    scim.patch(leaver, ("Replace", "active", "False"))
    takeover = [("Replace", "externalId", "second"), ("Replace", "active", "True")]
    for operations in (takeover, takeover[:1]):
        assert "externalId" in scim.patch(leaver, *operations, status=409)["detail"]

    freed = "0123456789abcdef" * 2 + name
    user = scim.patch(leaver, ("Replace", "userName", freed), ("Replace", "active", "False"))
    assert (user["userName"], user["externalId"], user["active"]) == (freed, "first", False)
    assert scim.find("Users", f'userName eq "{name}"') == []
    assert scim.user(name, externalId="second") != user["id"]
    assert scim.patch(leaver, ("Replace", "active", "True"))["active"] is True


def test_no_other_part_of_a_request_blocks_a_deactivation(scim):
    path, off = f"Users/{scim.user('stubborn')}", ("Replace", "active", "False")
    scim.user("taken")
    for operations, status in [
        ([("Add", f"{CORE}:User:tier", "gold"), off], 200),
        ([("Add", "tier", "gold"), off], 200),
        ([("replace", f"{CORE}:User", {"active": False})], 200),
        ([("Replace", "userName", "taken"), off], 409),
        ([("Replace", "userName", "x" * 257), off], 400),
        ([("Replace", "id", "1"), ("move", "title", "x"), off], 400),
        ([("replace", None, {"active": False, "addresses": 7, "title": "x"})], 400),
    ]:
        assert scim.patch(path, ("replace", "active", True))["active"] is True
        reply = scim.patch(path, *operations, status=status)
        assert status == 200 or "deactivated anyway" in reply["detail"]
        user = scim.send("GET", path)
        assert (user["userName"], user["active"], user.get("title")) == ("stubborn", False, None)
    scim.patch(path, ("replace", "active", True))
    scim.patch(path, ("replace", "activ", False), status=400)
    scim.send("PUT", path, {"userName": "taken", "active": False}, 409)
    assert scim.send("GET", path)["active"] is False


HIRE = "AIDA" + "A" * 17


@pytest.mark.expects_alarm(REFUSED_REVOCATION)
def test_a_refused_request_removes_its_leavers_or_raises_an_alarm(cluster, scim, iam):
    joiner, leaver = scim.user("joiner"), scim.user("mover")
    for number in range(GROUPS_PER_USER):
        scim.group(f"busy{number}", joiner)
    group = f"Groups/{scim.group('last', leaver)}"
    join, leave = ("add", "members", values(joiner)), ("remove", "members", values(leaver))

    def alarms():
        return cluster.metric(1, "writ_scim_revocations_refused_total")

    before = alarms()
    detail = scim.patch(group, join, status=400)["detail"]
    assert f"GroupsPerUser: {GROUPS_PER_USER}" in detail and f"`joiner` ({joiner})" in detail
    scim.patch(group, ("replace", "members", values(joiner, leaver)), status=400)
    assert alarms() == before
    for refuse in (
        lambda: scim.patch(group, join, leave, status=400),
        lambda: scim.send("PUT", group, {"displayName": "last", "members": values(joiner)}, 400),
        # The hire has not reached this node.
        lambda: scim.send("PUT", group, {"displayName": "last", "members": values(HIRE)}, 400),
    ):
        assert "removed anyway" in refuse()["detail"] and members(iam, "last") == set()
        scim.patch(group, ("add", "members", values(leaver)), status=204)
    scim.send("PUT", group, {"displayName": "last", "members": values("no id")}, 400)
    reader = Scim(cluster, create_api_key(cluster, "reader", ["iam:Get*"]))
    reader.patch(f"Users/{leaver}", ("replace", "active", False), status=403)
    reader.send("DELETE", f"Users/{leaver}", status=403)
    assert alarms() == before + 3
    assert re.search(f"{REFUSED_REVOCATION}.*{leaver}", cluster.output())
    assert members(iam, "last") == {leaver}


def test_pages_list_each_match_once(scim):
    ids = sorted(scim.user(f"page{number}") for number in range(35))
    pages = [
        scim.find("Users", 'userName sw "page"', startIndex=at, count=20) for at in (1, 21, 41)
    ]
    assert pages == [ids[:20], ids[20:], []]
    counted = scim.send("GET", "Users", count=0)
    assert counted["Resources"] == [] and counted["totalResults"] == len(scim.find("Users", None))


def test_a_filter_past_a_limit_gets_a_quick_400(scim):
    deep, long = "(" * 17 + "title pr" + ")" * 17, " or ".join(["title pr"] * 200)
    path, started = f"Users/{scim.user('limits')}", time.monotonic()
    for error, limit in [
        (scim.send("GET", "Users", status=400, filter=deep), "depth limit of 16"),
        (scim.send("GET", "Users", status=400, filter=long), "2048 bytes"),
        (scim.send("POST", ".search", {"filter": "(" * 900_000}, 400), "2048 bytes"),
        (scim.patch(path, ("remove", f"emails[{'(' * 2000}]", None), status=400), "depth limit"),
    ]:
        assert error["scimType"] == "invalidFilter" and limit in error["detail"]
    assert time.monotonic() - started < 5


@pytest.mark.expects_alarm(REFUSED_REVOCATION)
def test_a_refused_request_changes_nothing(cluster, scim, iam):
    ann, full, absent = scim.user("ann"), scim.user("full"), "AIDA" + "A" * 17
    for number in range(GROUPS_PER_USER):
        scim.group(f"full{number}", full)
    group, user = f"Groups/{scim.group('atomic', ann)}", f"Users/{ann}"
    iam.create_access_key(UserName="ann")
    actions = [
        "iam:Get*",
        "iam:DeleteUser",
        "iam:CreateGroup",
        "iam:UpdateGroup",
        "iam:RemoveUserFromGroup",
    ]
    weak = Scim(cluster, create_api_key(cluster, "weak", actions))
    before = scim.send("POST", ".search", {"count": 1000})

    rename = ("replace", "displayName", "renamed")
    many = [f"AIDA{number:017}" for number in range(3001)]
    for ids, cause in [
        ([absent], absent),
        ([full], "GroupsPerUser"),
        (["x"], "user's id"),
        (many, "3000"),
    ]:
        members = ("replace", "members", values(ann, *ids))
        assert cause in scim.patch(group, rename, members, status=400)["detail"]
        scim.send("POST", "Groups", {"displayName": "new", "members": values(ann, *ids)}, 400)
    for name, active, status in [("full", True, 409), ("x" * 257, True, 400)]:
        scim.patch(
            user,
            ("replace", None, {"active": active, "title": "x", "userName": name}),
            status=status,
        )
    for error, action in [
        (weak.send("GET", "Users", status=403), "ListUsers"),
        (weak.send("POST", "Users", {"userName": "new"}, 403), "CreateUser"),
        (
            weak.send("POST", "Groups", {"displayName": "new", "members": values(ann)}, 403),
            "AddUser",
        ),
        (weak.patch(group, rename, ("add", "members", values(ann)), status=403), "AddUser"),
        (weak.patch(user, ("replace", "active", False), status=403), "UpdateUser"),
        (weak.send("DELETE", user, status=403), "DeleteAccessKey"),
    ]:
        assert f"iam:{action}" in error["detail"]
    [protected] = scim.find("Users", 'userName eq "directory"')
    scim.patch(f"Users/{protected}", ("replace", "active", False), status=403)
    scim.send("DELETE", f"Groups/{ann}", status=404)
    Scim(cluster, scim.key[:-1] + "0").send("DELETE", user, status=401)
    assert "replica" in Scim(cluster, scim.key, REPLICA).send("DELETE", user, status=400)["detail"]
    assert scim.send("POST", ".search", {"count": 1000}) == before


def test_parallel_patches_all_take_effect(scim):
    path = f"Users/{scim.user('parallel')}"
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda role: scim.patch(path, ("add", "roles", values(role))), "abcdefgh"))
    assert len(scim.send("GET", path)["roles"]) == 8


def test_deactivation_ends_every_credential_at_every_node(cluster, scim, iam):
    api_key = create_api_key(cluster, "leaver", "*")
    iam.create_login_profile(UserName="leaver", Password=PASSWORD)
    key = Credentials.of(iam.create_access_key(UserName="leaver")["AccessKey"])
    user, sts = iam.get_user(UserName="leaver")["User"], client(cluster, "sts", 1, key)
    role = add_role(cluster, "ops", {"AWS": user["Arn"]}, "sts:AssumeRole")
    issued = [
        sts.get_session_token(),
        sts.get_federation_token(Name="guest"),
        sts.assume_role(RoleArn=role, RoleSessionName="leaver"),
    ]
    keys = [key, *(Credentials.of(one["Credentials"]) for one in issued)]
    signers = {n: [client(cluster, "sts", n, one) for one in keys] for n in (2, REPLICA)}
    browser = signed_in(cluster, "leaver")
    add_user(cluster, "admin")
    admin = signed_in(cluster, "admin")

    def signs(signer):
        try:
            return bool(signer.get_caller_identity())
        except ClientError as error:
            assert error.response["Error"]["Code"] == "InvalidClientTokenId"
            return False

    def assert_works(lasting, sessions):
        cluster.wait()
        for node, (own, *temporary) in signers.items():
            check = post(cluster, node, scim.key, "/v1/check", principal=user["Arn"])
            bearer = post(cluster, node, api_key, "/v1/check", principal=user["Arn"])
            assert [signs(own), check.json()["allowed"], bearer.ok] == [lasting] * 3
            assert [*map(signs, temporary)] == [sessions] * 3
        assert Client(cluster, 2).sign_in("leaver").ok == lasting
        assert bool(browser.copy(2).name()) == sessions
        for page in (admin.get("users", q="leaver"), admin.get("users/show", UserName="leaver")):
            assert ("Disabled" in find(page, "//main")) != lasting

    assert_works(lasting=True, sessions=True)
    for active in (False, True):
        scim.patch(f"Users/{user['UserId']}", ("replace", "active", active))
        assert_works(lasting=active, sessions=False)
    admin.post("users/disable", UserName="leaver")
    whole = {"userName": "leaver", "title": "Manager", "active": True}
    assert scim.send("PUT", f"Users/{user['UserId']}", whole)["active"] is False
    assert_works(lasting=False, sessions=False)


def test_deletion_takes_credentials_policies_and_memberships_along(cluster, scim, iam):
    create_api_key(cluster, "gone")
    iam.create_login_profile(UserName="gone", Password=PASSWORD)
    iam.attach_user_policy(UserName="gone", PolicyArn=ADMINISTRATOR)
    device = Device(iam.create_virtual_mfa_device(VirtualMFADeviceName="gone")["VirtualMFADevice"])
    iam.enable_mfa_device(UserName="gone", SerialNumber=device.serial, **device.two_codes())
    [gone], stays = scim.find("Users", 'userName eq "gone"'), scim.user("stays")
    group = scim.group("doomed", gone, stays)
    iam.attach_group_policy(GroupName="doomed", PolicyArn=ADMINISTRATOR)
    for path in (f"Users/{gone}", f"Groups/{group}"):
        scim.send("DELETE", path, status=204)
        scim.send("DELETE", path, status=404)
    replica = Scim(cluster, scim.key, REPLICA)
    replica.headers[TOKEN_HEADER] = scim.token
    assert replica.send("GET", f"Users/{stays}")["groups"] == []
    iam.delete_virtual_mfa_device(SerialNumber=device.serial)
    iam.delete_user(UserName="stays")


def test_requests_are_audited_as_iam_events_without_attributes(cluster, scim):
    path = f"Users/{scim.user('audited', password=PASSWORD, title='Astronaut')}"
    scim.send("POST", "Users", {"userName": "audited"}, 409)
    scim.patch(path, ("replace", "active", False))
    scim.patch(
        f"Groups/{scim.group('watched')}",
        ("add", "members", values(path.removeprefix("Users/"))),
        status=204,
    )
    scim.send("DELETE", path, status=204)
    records = [one for one in all_records(cluster, 1) if '"userName": "audited"' in json.dumps(one)]
    assert {
        (one["eventName"], one["requestParameters"].get("active"), one.get("errorCode"))
        for one in records
    } == {
        ("CreateUser", None, None),
        ("CreateUser", None, "EntityAlreadyExists"),
        ("GetUser", None, None),
        ("AddUserToGroup", None, None),
        ("UpdateUser", False, None),
        ("DeleteUser", None, None),
    }
    assert {
        (one["userIdentity"]["userName"], one["additionalEventData"]["protocol"]) for one in records
    } == {("directory", "SCIM")}
    assert not re.search(f"{PASSWORD}|Astronaut|{scim.key}", json.dumps(records) + cluster.output())
