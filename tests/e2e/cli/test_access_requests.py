"""`writ request` and `writ access mine`, for callers that are not administrators."""

import re

import pytest
from support import federation
from support.change_feed import Consumer
from support.client_requests import REPLICA
from support.cluster import Credentials
from support.cuts import cut, heal
from support.operations import create_key, over_http
from support.people import AUDITOR, SELF_SERVICE, Person, add_person
from support.saml_idp import IdentityProvider
from support.sign_in import ADMINISTRATOR, add_role
from support.statements import allow, policy

GROUP = "on-call"
OWN = "cannot decide your own request"


@pytest.fixture(scope="module", autouse=True)
def lead(cluster):
    """May grant the group for four hours, and has no other permission, not even to wait."""
    iam, document = cluster.iam(1), policy(allow("shop:Refund"))
    group = iam.create_group(GroupName=GROUP, Path="/teams/")["Group"]["Arn"]
    iam.put_group_policy(GroupName=GROUP, PolicyName="refunds", PolicyDocument=document)
    iam.create_group(GroupName="finance")
    limit = {"NumericLessThanEquals": {"writ:GrantDurationSeconds": 4 * 3600}}
    return add_person(cluster, "lead", allow("iam:AddUserToGroup", group, Condition=limit))


@pytest.fixture(scope="module")
def roles(cluster):
    """Two administrator roles that the account trusts."""
    arns = []
    for name in "first", "second":
        arns.append(add_role(cluster, name, {"AWS": cluster.account_id}, "sts:AssumeRole"))
        cluster.iam(1).attach_role_policy(RoleName=name, PolicyArn=ADMINISTRATOR)
    return arns


def may_refund(person, node=1):
    question = "--principal", f"user/{person.name}", "--action", "shop:Refund", "--resource", "*"
    done = person.cluster.writ("check", *question, "--endpoint", person.cluster.grpc(node))
    assert done.returncode in (0, 4), done.stderr
    return done.returncode == 0


def listed(person, *filters, node=1):
    requests = person.json("request", "list", *filters, node=node)["requests"]
    return {request["id"]: request["status"] for request in requests}


def test_only_an_approval_gives_the_group(cluster, lead, roles):
    dave = add_person(cluster, "dave", SELF_SERVICE, allow("sts:AssumeRole", roles[0]))
    assert "GROUPS TO REQUEST\nfinance\non-call\n" in dave.writ("access", "mine")
    asked = dave.writ("request", "create", "--group", GROUP, "--for", "90m", "--reason", "<b>é")
    request = re.match(r"request (\w+) of user/dave for \S+on-call is pending until 2", asked)[1]
    assert not may_refund(dave)
    row = rf"{request} +user/dave +group/teams/on-call +1h30m +pending +2\S+ +- +<b>é +-\n"
    assert re.search(row, lead.writ("request", "list", "--pending", node=REPLICA))

    assert "is approved until 2" in lead.writ("request", "approve", request, "--comment", "go")
    assert may_refund(dave)
    assert re.search(r"approved +2\S+ +user/lead +<b>é +go\n", dave.writ("request", "list"))
    assert listed(dave, "--pending") == {}
    mine = dave.writ("access", "mine")
    assert re.search(r"group/teams/on-call +user/dave +2\S+ +active +<b>é\n", mine)
    assert re.search(r"policy/WritSelfService +user/dave +permanent", mine)
    assert re.search(r"inline policy refunds +group/teams/on-call +with the group", mine)
    assert f"ROLES TO ASSUME\n{roles[0]}\n\n" in mine
    assert re.search(r"user/dave .* active +user/lead", cluster.writ("grant", "list").stdout)

    assert cluster.writ("grant", "end", "--user", "dave", "--group", GROUP).returncode == 0
    assert "`approved`" in lead.writ("request", "approve", request, status=1)
    assert not may_refund(dave)


def test_an_approval_stays_within_the_approvers_permission_and_the_request(cluster, lead):
    ada = add_person(cluster, "ada", SELF_SERVICE)
    long, other = ada.ask(GROUP, "8h"), ada.ask("finance")
    for decision in ("approve", long), ("approve", other), ("deny", other):
        assert "iam:AddUserToGroup" in lead.writ("request", *decision, status=1)
    assert "more than the requested" in cluster.writ("request", "approve", long, "--for=9h").stderr
    assert not may_refund(ada)
    request = lead.json("request", "approve", long, "--for", "4h")["request"]
    assert int(request["grant_ends_ms"]) - int(request["decided_ms"]) == 4 * 3_600_000


def test_a_request_shows_its_access_and_its_holder_can_give_it_back(cluster, lead):
    gil, other = (add_person(cluster, name, SELF_SERVICE) for name in ("gil", "guy"))
    request = gil.ask(GROUP)
    # A requester sees only the names of the policies.
    for person, actions in (gil, "-"), (lead, "shop:Refund"):
        shown = person.writ("request", "show", request)
        assert re.search(f"refunds +{actions} ", shown)
        assert re.search(r"approvers: .*user/lead", shown)
    assert "no such request" in other.writ("request", "show", request, status=1)
    lead.writ("request", "approve", request)
    cluster.wait()
    holders = cluster.writ("access", "who-can", "--action", "shop:Refund", "--resource", "*").stdout
    assert re.search(r"user/gil .*\n  until 2\S+, when a grant ends", holders)
    end = "grant", "end", "--user", "gil", "--group", GROUP
    assert "iam:RemoveUserFromGroup" in other.writ(*end, status=1)
    gil.writ(*end)
    assert not may_refund(gil)
    assert "already ended" in gil.writ(*end, status=1)


def test_a_request_shows_the_policies_that_test_its_group_and_only_real_approvers(cluster, lead):
    member = {"ForAnyValue:StringEquals": {"writ:PrincipalGroups": GROUP}}
    with_mfa = {"Bool": {"aws:MultiFactorAuthPresent": True}}
    ivy = add_person(cluster, "ivy", SELF_SERVICE, allow("pay:Send", Condition=member))
    add_person(cluster, "with-mfa", allow("iam:AddUserToGroup", Condition=with_mfa))
    # An IAM call does not know this key.
    add_person(cluster, "by-group", allow("iam:AddUserToGroup", Condition=member))
    cluster.iam(1).add_user_to_group(GroupName=GROUP, UserName="by-group")
    details = lead.json("request", "show", ivy.ask(GROUP, "8h"))["details"]
    assert [row["actions"] for row in details["access"]] == ["shop:Refund", "pay:Send"]
    names = [arn.rpartition("/")[2] for arn in details["approvers"]]
    assert names[:2] == ["with-mfa", "lead"] and "by-group" not in names


def test_a_list_shows_only_the_callers_business(cluster, lead):
    bob, eve = (add_person(cluster, name, SELF_SERVICE) for name in ("bob", "eve"))
    auditor = add_person(cluster, "erin", AUDITOR)
    both = on_call, finance = bob.ask(GROUP), bob.ask("finance")
    for person, seen in (bob, [finance, on_call]), (auditor, [finance, on_call]), (lead, [on_call]):
        assert [request for request in listed(person) if request in both] == seen
    assert listed(eve) == listed(eve, on_call) == {}
    for person in eve, auditor:
        assert "iam:AddUserToGroup" in person.writ("request", "approve", on_call, status=1)
    assert "Only the requester" in lead.writ("request", "cancel", on_call, status=1)


def test_a_denied_or_cancelled_request_cannot_be_approved(cluster, lead):
    cid = add_person(cluster, "cid", allow("writ:RequestAccess"))
    denied = cid.ask(GROUP)
    assert lead.writ("request", "deny", denied).endswith(" is denied\n")
    cancelled = cid.ask(GROUP)
    cluster.iam(1).delete_user_policy(UserName="cid", PolicyName="p0")
    assert cid.writ("request", "cancel", cancelled).endswith(" is cancelled\n")
    assert listed(cid) == {denied: "denied", cancelled: "cancelled"}
    for request in denied, cancelled:
        assert "not pending" in lead.writ("request", "approve", request, status=1)
    assert not may_refund(cid)


def test_a_bad_request_names_its_cause(cluster, lead):
    fay = add_person(cluster, "fay", SELF_SERVICE)
    pending = fay.ask(GROUP)
    for group, duration, reason, status, cause in [
        (GROUP, "1h", "again", 1, pending),
        ("missing", "1h", "why", 1, "missing"),
        ("finance", "367d", "why", 1, "366 days"),
        ("finance", "60", "why", 2, "units"),
        ("finance", "1h", " ", 1, "needs a reason"),
        ("finance", "1h", "a\x1b[2J", 1, "one line"),
        ("finance", "1h", "a" * 257, 1, "256"),
    ]:
        options = "--group", group, "--for", duration, "--reason", reason
        assert cause in fay.writ("request", "create", *options, status=status)
    for unknown in "0" * 16, f"arn:aws:writ::999999999999:access-request/{pending}":
        assert "no such request" in lead.writ("request", "approve", unknown, status=1)
    assert listed(fay) == {pending: "pending"}


def test_a_chat_tool_gets_from_an_event_to_the_request(cluster, lead):
    gus = add_person(cluster, "gus", SELF_SERVICE)
    chat = add_person(cluster, "chat", allow(["writ:WatchChanges", "writ:ListGrants"]))
    feed = Consumer(cluster, create_key(cluster, "chat"))
    cursor = feed.cursor()
    request = gus.ask(GROUP, reason="disk full")
    [event], cursor = feed.drain(cursor, 1)
    arn = f"arn:aws:writ::{cluster.account_id}:access-request/{request}"
    assert (event["action"], event["arn"]) == ("RequestAccess", arn)
    fields = {"id": arn, "consistency_token": event["token"]}
    _, reply = over_http(cluster.endpoint(REPLICA), "ListAccessRequests", feed.key, fields)
    [read] = reply["requests"]
    assert (read["user"], read["reason"]) == (event["author"], "disk full")

    lead.writ("request", "approve", arn)
    events, _ = feed.drain(cursor, 1)
    assert {event["action"] for event in events} == {"ApproveAccessRequest"}
    assert {event["arn"] for event in events} == {arn, read["user"], read["group"]}
    assert listed(chat, arn, "--token", events[-1]["token"], node=REPLICA) == {request: "approved"}


def test_no_one_decides_their_own_request_also_through_roles(cluster, roles):
    hal, ida = (add_person(cluster, name, "AdministratorAccess") for name in ("hal", "ida"))
    request, session = hal.ask(GROUP), hal.assume(roles[0])
    for caller in hal, session, session.assume(roles[1]):
        for decision in "approve", "deny":
            assert OWN in caller.writ("request", decision, request, status=1)
    cluster.iam(1).update_user(UserName="hal", NewUserName="harold")
    assert OWN in session.writ("request", "approve", request, status=1)
    assert "is approved" in ida.assume(roles[0]).writ("request", "approve", request)


def test_a_federated_session_with_the_requesters_name_cannot_approve(cluster, roles, tmp_path):
    idp = IdentityProvider(tmp_path)
    named = federation.setup(cluster, "corp", idp)
    cluster.iam(1).attach_role_policy(RoleName="corp", PolicyArn=ADMINISTRATOR)

    def sign_on(subject, name, **more):
        attributes = federation.attributes(named, RoleSessionName=[name], **more)
        sts, assertion = federation.anonymous(cluster, 1), idp.response(attributes, subject)
        reply = sts.assume_role_with_saml(**named, SAMLAssertion=assertion)
        return Person(cluster, name, Credentials.of(reply["Credentials"]))

    request = add_person(cluster, "joy", SELF_SERVICE).ask(GROUP)
    for caller in [
        sign_on("joy", "other"),
        sign_on("joy", "other").assume(roles[0]),
        sign_on("00u1", "Joy"),
        sign_on("00u1", "Joy").assume(roles[0]),
        sign_on("00u1", "Joy").assume(roles[0]).assume(roles[1]),
        sign_on("JOY", "other").assume(roles[0]),
        sign_on("00u1", "other", SourceIdentity=["joy"]),
    ]:
        assert OWN in caller.writ("request", "approve", request, status=1)
    assert "is approved" in sign_on("00u2", "kim").writ("request", "approve", request)
    request = add_person(cluster, "lou", SELF_SERVICE).ask(GROUP)
    chained = sign_on("00u2", "kim").assume(roles[0])
    assert "is approved" in chained.writ("request", "approve", request)


def test_a_denial_or_a_cancellation_overrules_an_approval_across_a_partition(cluster, lead):
    names = "denied", "cancelled", "approved"
    people = {name: add_person(cluster, name, allow("writ:RequestAccess")) for name in names}
    requests = {name: person.ask(GROUP) for name, person in people.items()}
    root = Person(cluster, "root", cluster.administrator)
    cluster.wait()
    cut(cluster, 2)
    # A caller that may wait learns that a node lacks the denial.
    assert "writ wait --token" in root.writ("request", "deny", requests["denied"], status=3)
    people["cancelled"].writ("request", "cancel", requests["cancelled"])
    for name, person in people.items():
        lead.writ("request", "approve", requests[name], node=2)
        assert may_refund(person, 2)
    heal(cluster)
    for node in 1, 2, REPLICA:
        for name, person in people.items():
            assert listed(person, node=node) == {requests[name]: name}
            assert may_refund(person, node) == (name == "approved")

    lead.writ("request", "approve", people["denied"].ask(GROUP))
    assert may_refund(people["denied"])
