"""The console tells requesters, approvers and locked-out users what to expect and to do next."""

import re

import pytest
from playwright.sync_api import expect
from support.calls import device_of
from support.console_pages import MARKUP, allow, fill_in, inspect, policy, press, row
from support.sign_in import PASSWORD

IAM = "arn:aws:iam::123456789012"
HELP = f"Call the desk at 4711 {MARKUP}"


@pytest.fixture
def iam(site):
    return site.cluster.iam(1, prefix="~all")


def test_an_approver_sees_the_access_and_either_side_can_end_it(site, iam, browser_of):
    short = {"Condition": {"NumericLessThanEquals": {"writ:GrantDurationSeconds": "14400"}}}
    actions = "iam:AddUserToGroup", "iam:RemoveUserFromGroup"
    approver = policy(allow(*actions, resource=f"{IAM}:group/on-call") | short)
    iam.put_user_policy(UserName="carol", PolicyName="approve", PolicyDocument=approver)
    dave, carol = browser_of("dave"), browser_of("carol")
    for ending, link in (carol, "End"), (dave, "Give back"):
        dave.goto(site.url("requests/new"))
        groups = dave.get_by_label("Group").locator("option").all_inner_texts()
        powers = [group.endswith("(can change access)") for group in groups]
        assert powers == sorted(powers) and groups[powers.index(True)].startswith("administrators")
        assert any(re.match("on-call: role operator", group) for group in groups)
        inspect(dave, "request-new")
        dave.get_by_label("Group").select_option("on-call")
        fill_in(dave, {"Reason": link})
        press(dave, "Request access")
        own = f"tr:has-text('dave'):has(td:text-is('{link}'))"
        site.cluster.wait()

        carol.goto(site.url("requests"))
        inspect(carol, "requests")
        press(carol, "Details", "link", within=own)
        expect(carol.locator("dl")).to_contain_text(re.compile("Approvers.*carol", re.S))
        inspect(carol, "request-details")
        press(carol, "Approve", "link")
        expect(row(carol, "shop:*")).to_contain_text("operator")
        inspect(carol, "request-approve")
        press(carol, "Approve request")
        site.cluster.wait()

        ending.goto(site.url("requests"))
        press(ending, link, "link")
        inspect(ending, "request-end")
        press(ending, "End access")
        site.cluster.wait()
        members = iam.get_group(GroupName="on-call")["Users"]
        assert "dave" not in [user["UserName"] for user in members]


def test_a_denial_and_the_sign_in_pages_name_the_next_step(site, page, iam, browser_of, new_page):
    page.goto(site.url("account"))
    press(page, "Set help text", "link")
    fill_in(page, {"Help text": HELP})
    inspect(page, "help-text")
    press(page, "Set help text")
    expect(page.locator("main")).to_contain_text(HELP)
    inspect(page, "account-help")
    site.cluster.wait()

    iam.create_group(GroupName="readers")
    readers = policy(allow("iam:List*"))
    iam.put_group_policy(GroupName="readers", PolicyName="lists", PolicyDocument=readers)
    dave = browser_of("dave")
    dave.goto(site.url("roles"))
    press(dave, "Why was this denied?", "link")
    expect(dave.locator("main")).to_contain_text(HELP)
    expect(row(dave, "readers")).to_contain_text("readers: lists")
    expect(row(dave, "finance")).to_have_count(0)
    inspect(dave, "denial-next-step")
    press(dave, "Request", "link", within="tr:has-text('readers')")
    expect(dave.get_by_label("Group")).to_have_value("readers")

    own = "arn:aws:iam::aws:policy/WritSelfService"
    iam.put_user_permissions_boundary(UserName="dave", PermissionsBoundary=own)
    dave.goto(site.url("roles"))
    press(dave, "Why was this denied?", "link")
    expect(dave.get_by_role("link", name="Request", exact=True)).to_have_count(0)
    iam.delete_user_permissions_boundary(UserName="dave")

    iam.create_user(UserName="lost")
    iam.create_login_profile(UserName="lost", Password=PASSWORD)
    site.cluster.wait()
    without_policy = browser_of("lost", PASSWORD)
    without_policy.goto(site.url("roles"))
    press(without_policy, "Why was this denied?", "link")
    expect(without_policy.locator("main")).to_contain_text(HELP)
    device_of(site.cluster, "lost")
    site.cluster.wait()
    lost = site.visitor(new_page)
    site.sign_in(lost, "lost", "forgotten")
    expect(lost.locator("main")).to_contain_text(f"Forgot your password? {HELP}")
    inspect(lost, "sign-in-help")
    site.sign_in(lost, "lost", PASSWORD)
    expect(lost.locator("main")).to_contain_text(f"Lost your device? {HELP}")
    inspect(lost, "second-factor-help")


def test_a_large_preview_has_one_row_for_each_policy(site, page):
    page.goto(site.url("users/delete", UserName="frank"))
    rows = page.locator(".pairs tbody tr:has(.request)").all_inner_texts()
    assert len(rows) <= 8
    assert ["WritSelfService" in text for text in rows] == [False] * (len(rows) - 1) + [True]
    assert not re.search("user/example|is TRUE|more differences", page.inner_text("main"))
    inspect(page, "large-preview")
