"""The console's previews, findings, and answers to "Who can do this?"."""

import json

import lxml.html
import pytest
from playwright.sync_api import expect
from support.console_pages import (
    MARKUP,
    allow,
    fill_in,
    inspect,
    page_of,
    policy,
    press,
    row,
    signed_in,
)
from support.sign_in import ADMINISTRATOR, PASSWORD, add_role, add_user, alert, console, find

IAM = "arn:aws:iam::123456789012"
INVOICES = "arn:aws:s3:::invoices/*"
NO_INVOICES = allow("s3:*", resource=INVOICES) | {"Effect": "Deny"}
GAINED, LOST = (f"{word} s3:GetObject on {INVOICES}" for word in ("Gained", "Lost"))
GUARD = {"PolicyArn": f"{IAM}:policy/guard"}


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def admin(cluster):
    add_user(cluster, "ada")
    return signed_in(cluster, "ada")


@pytest.fixture(scope="module")
def ticks(iam):
    """Makes three readers, of which a group keeps bob from invoices. Returns their list rows."""
    rows = {name: user(iam, name, allow("s3:GetObject")) for name in ["bob", "cy", "di"]}
    rows["guarded"] = iam.create_group(GroupName="guarded")["Group"]["GroupId"] + " guarded"
    iam.create_policy(PolicyName="guard", PolicyDocument=policy(NO_INVOICES))
    iam.create_policy_version(**GUARD, PolicyDocument=policy(allow("sqs:SendMessage")))
    iam.attach_group_policy(GroupName="guarded", **GUARD)
    iam.add_user_to_group(GroupName="guarded", UserName="bob")
    return rows


def test_a_misspelt_action_gets_a_suggestion(admin):
    assert "did you mean s3:GetObject?" in alert(admin.get("who-can", action="s3:GetObjcet"))
    assert alert(admin.get("who-can", action="s3:GetObject")) == ""


def test_a_path_starts_at_the_outside_party(cluster, iam, admin, new_page):
    role(cluster, "upload", "444455556666", allow("s3:PutObject"))
    page, release = page_of(admin, new_page), "arn:aws:s3:::releases/x"
    page.goto(console(cluster, 1, f"who-can?action=s3:PutObject&resource={release}"))
    stops = page.locator("section", has_text="From outside the account").locator(".stop")
    expect(stops).to_contain_text(["444455556666", "role upload", release])
    inspect(page, "who-can-outside")


def test_a_denial_of_one_bucket_leaves_some_resources(cluster, iam, admin):
    user(iam, "cleaner", allow("s3:DeleteObject"), NO_INVOICES)
    role(cluster, "sweeper", "777788889999", allow("s3:DeleteObject"), NO_INVOICES)
    answer = admin.get("who-can", action="s3:DeleteObject", resource="*")
    goal = "//ol[contains(li[1], '{}')]/li[last()]".format
    assert find(answer, goal("cleaner")) == "Some resources"
    assert find(answer, goal("777788889999")) == "Some resources"
    assert find(answer, goal("ada")) == "All resources"


def test_a_page_that_lifts_a_denial_shows_the_gain_and_writes_nothing(iam, admin, ticks):
    for path, query in [
        ("groups/delete", {"GroupName": "guarded"}),
        ("groups/selected/delete", {"item": ticks["guarded"], "confirm": "delete"}),
        ("policies/delete", GUARD),
        ("policies/versions/default", GUARD | {"VersionId": "v2"}),
    ]:
        text = changes(admin.get(path, **query))
        assert "user/bob" in text and GAINED in text, path
    assert iam.get_policy(**GUARD)["Policy"]["AttachmentCount"] == 1


def test_ticked_rows_share_one_preview(iam, admin, ticks):
    both = [ticks["cy"], ticks["di"]]
    text = changes(admin.post("users/selected/attach", item=both, step="review", **GUARD))
    assert "user/cy" in text and "user/di" in text and LOST in text
    own = iam.get_user(UserName="ada")["User"]["UserId"] + " ada"
    text = changes(admin.get("users/selected/disable", item=[own, *both]))
    assert "leaves out ada: You are signed in" in text and "Lost s3:GetObject" in text


def test_a_users_tag_path_status_and_existence_have_previews(iam, admin, ticks):
    tagged = {"Condition": {"StringEquals": {"aws:PrincipalTag/team": "ops"}}}
    user(
        iam,
        "eve",
        allow("sqs:PurgeQueue") | tagged,
        allow("iam:GetUser", resource=f"{IAM}:user/ops/*"),
    )
    tag = {"Tags.member.1.Key": "team", "Tags.member.1.Value": "ops"}
    for path, name, fields, expected in [
        ("tag", "eve", tag, "Gained sqs:PurgeQueue"),
        ("tag", "cy", tag, "Writ proved that no request changes its result"),
        ("edit", "cy", {"NewUserName": "cy", "NewPath": "/ops/"}, "Gained iam:GetUser"),
        ("groups/add", "cy", {"GroupName": "guarded", "duration": "3600"}, LOST),
        ("new", "fay", {"policy": ADMINISTRATOR, "console": "true"}, "Gained * on *"),
        ("delete", "eve", {"confirm": "eve"}, "Lost iam:GetUser"),
        ("disable", "eve", {}, "Lost iam:GetUser"),
    ]:
        text = changes(admin.post(f"users/{path}", UserName=name, step="review", **fields))
        assert expected in text and "Assumptions: no other change" in text, path
    assert admin.post("users/disable", UserName="eve").is_redirect
    assert "Gained iam:GetUser" in changes(admin.get("users/enable", UserName="eve"))


def test_an_scp_shows_each_member_account(cluster, admin):
    target, at = {"TargetId": "222233334444"}, "organization/policies"
    assert admin.post("organization/accounts/new", AccountId=target["TargetId"]).ok
    scp = {"Name": "invoices", "Description": "", "Content": policy(NO_INVOICES)}
    made = cluster.organizations(1).create_policy(**scp, Type="SERVICE_CONTROL_POLICY")
    one = {"PolicyId": made["Policy"]["PolicySummary"]["Id"]}
    text = changes(admin.post(f"{at}/attach", step="review", **one, **target))
    assert "All principals of account 222233334444" in text and f"Lost s3:* on {INVOICES}" in text
    assert admin.post(f"{at}/attach", **one, **target).is_redirect
    scp["Content"] = policy(NO_INVOICES | {"Action": "s3:PutObject"})
    assert "Gained s3:*" in changes(admin.post(f"{at}/edit", step="review", **one, **scp))
    assert "Gained s3:*" in changes(admin.get(f"{at}/detach", **one, **target))


def test_a_refused_preview_does_not_block_the_change(cluster, iam, new_page):
    page = page_of(visitor(cluster, "tagger", "iam:TagUser", "iam:GetUser"), new_page)
    page.goto(console(cluster, 1, "users/tag?UserName=tagger"))
    fill_in(page, {"Key": "desk", "Value": "7"})
    press(page, "Review changes")
    expect(page.get_by_role("note")).to_contain_text("permission for writ:ComparePrincipalAccess")
    inspect(page, "preview-refused")
    press(page, "Save changes")
    assert iam.list_user_tags(UserName="tagger")["Tags"] == [{"Key": "desk", "Value": "7"}]


def test_a_finding_is_accepted_and_reopened(cluster, iam, admin, new_page):
    role(cluster, "vendor", "*", allow("sqs:SendMessage"))
    user(iam, "gus", allow("*") | {"Condition": {"Bool": {"aws:MultiFactorAuthPresent": "true"}}})
    page = page_of(admin, new_page)
    page.goto(console(cluster, 1, "findings"))
    expect(row(page, "gus")).to_contain_text("aws:MultiFactorAuthPresent is true")
    press(page, "Accept", "link", within="#findings .rows > li:has-text('vendor')")
    press(page, "Accept finding")
    expect(page.locator(".field-error")).to_contain_text("Reason")
    inspect(page, "finding-accept")
    fill_in(page, {"Reason": MARKUP})
    press(page, "Accept finding")
    expect(page.locator("section li", has_text="Accepted by ada until")).to_contain_text(MARKUP)
    inspect(page, "finding-accepted")
    assert "vendor" not in admin.get("findings", brief="true").text
    press(page, "Reopen", "link")
    press(page, "Reopen finding")
    assert "vendor" in admin.get("findings", brief="true").text


def test_the_old_form_of_a_fixed_finding_accepts_nothing(cluster, iam, admin):
    role(cluster, "lapsed", "*", allow("sqs:SendMessage"))
    link = find(admin.get("findings"), "//li[contains(., 'lapsed')]//a[.='Accept']/@href")
    public = json.dumps(iam.get_role(RoleName="lapsed")["Role"]["AssumeRolePolicyDocument"])
    fixed = public.replace('"*"', '"123456789012"')
    iam.update_assume_role_policy(RoleName="lapsed", PolicyDocument=fixed)
    sent = admin.post("findings/accept", finding=link.partition("=")[2], reason="x", duration="60")
    assert sent.status_code == 409 and "Nothing was accepted" in sent.text
    iam.update_assume_role_policy(RoleName="lapsed", PolicyDocument=public)
    assert "lapsed" in admin.get("findings", brief="true").text


def test_only_a_complete_search_passes(cluster, iam, admin):
    def verdict(client):
        links = lxml.html.fromstring(admin.get("findings").text).xpath("//a[.='Accept']/@href")
        for link in links:
            fields = {"finding": link.partition("=")[2], "reason": "known", "duration": "3600"}
            assert admin.post("findings/accept", **fields).is_redirect
        return find(client.get("findings", brief="true"), "//*[@id='findings']//li/span")

    assert verdict(admin) == "Passed"
    assert verdict(visitor(cluster, "auditor", "writ:ListAccessFindings")) == "Incomplete"
    # Each user can take over the one before it, and the search does not follow so many.
    victim = "ada"
    for name in (f"link-{number}" for number in range(9)):
        user(iam, name, allow("iam:CreateAccessKey", resource=f"{IAM}:user/{victim}"))
        victim = name
    assert verdict(admin) == "Incomplete"


def user(iam, name, *statements):
    """Returns the value of the new user's checkbox in a list."""
    made = iam.create_user(UserName=name)["User"]
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
    return f"{made['UserId']} {name}"


def role(cluster, name, trusted, *statements):
    add_role(cluster, name, {"AWS": trusted}, "sts:AssumeRole")
    cluster.iam(1).put_role_policy(
        RoleName=name, PolicyName="own", PolicyDocument=policy(*statements)
    )


def visitor(cluster, name, *actions):
    iam = cluster.iam(1, prefix="~all")
    user(iam, name, allow(*actions))
    iam.create_login_profile(UserName=name, Password=PASSWORD)
    return signed_in(cluster, name)


def changes(response):
    assert response.status_code == 200 and "writ-written" not in response.cookies, alert(response)
    return find(response, "//section[header/h2='Access that changes']")
