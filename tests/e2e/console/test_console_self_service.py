"""The console for ordinary users, approvers, auditors and the help desk. It runs behind nginx."""

import re

import pytest
from playwright.sync_api import expect
from support.calls import device_of
from support.console_pages import (
    MARKUP,
    allow,
    fill_in,
    inspect,
    policy,
    press,
    review_and_save,
    row,
    signed_in,
)
from support.sign_in import NEW_PASSWORD, PASSWORD, Client, find
from support.totp import Device

IAM = "arn:aws:iam::123456789012"
CHOSEN = {"New password": NEW_PASSWORD, "Confirm password": NEW_PASSWORD}
SHORT = {"Condition": {"NumericLessThanEquals": {"writ:GrantDurationSeconds": "3600"}}}


@pytest.fixture
def iam(site):
    return site.cluster.iam(1, prefix="~all")


def test_a_required_reset_needs_no_permission(site, page, iam, browser_of):
    iam.remove_user_from_group(UserName="carol", GroupName="employees")
    open_credentials(site, page, "carol")
    press(page, "Reset password", "link")
    fill_in(page, {"Password": PASSWORD})
    page.get_by_label("Require password reset").check()
    press(page, "Reset password")
    site.cluster.wait()
    carol = browser_of("carol", PASSWORD)
    fill_in(carol, {"Current password": PASSWORD} | CHOSEN)
    press(carol, "Change password")
    expect(carol.locator(".notice")).to_have_text("Your password is changed.")
    expect(carol.locator("h1")).to_have_text("Welcome")
    expect(carol.locator("#menu a")).to_have_text(["My credentials"])
    expect(carol.locator(".finder, [data-poll], [href*=switch-role]")).to_have_count(0)


def test_an_invited_user_chooses_a_password_and_manages_own_credentials(site, page, new_page):
    page.goto(site.url("users/new"))
    fill_in(page, {"User name": "ivan"})
    page.get_by_label("Console access").check()
    inspect(page, "wizard-invitation")
    for button in ["Next: Permissions", "Next: Review", "Create user"]:
        press(page, button)
    link = shown_link(page)
    inspect(page, "invitation")
    page.goto(site.url("users"))
    expect(row(page, "ivan")).to_contain_text(re.compile("Invited.*WritSelfService", re.S))

    ivan = site.visitor(new_page)
    ivan.goto(link)
    inspect(ivan, "set-password")
    fill_in(ivan, CHOSEN)
    press(ivan, "Set password")
    expect(ivan.locator("h1")).to_have_text("My access")
    press(ivan, "Add MFA device", "link")
    device = add_app(ivan)
    expect(row(ivan, "mfa/ivan")).to_be_visible()
    expect(ivan.get_by_role("alert")).to_have_count(0)
    expect(ivan.get_by_role("link", name="Remove")).to_have_count(0)
    expect(ivan.locator("main")).to_contain_text("sign in with MFA first")
    site.cluster.wait()
    site.sign_in(ivan, "ivan", NEW_PASSWORD)
    fill_in(ivan, {"MFA code": device.code()})
    press(ivan, "Verify")
    press(ivan, "My credentials", "link", within="#menu")
    press(ivan, "Remove", "link")
    press(ivan, "Remove MFA device")
    expect(ivan.locator(".notice")).to_contain_text("MFA device removed.")
    assert ivan.goto(link).status == 403


def test_an_approval_turns_a_request_into_a_grant(site, page, iam, browser_of):
    create_user(iam, "lead", allow("iam:AddUserToGroup", resource=f"{IAM}:group/on-call") | SHORT)
    dave = browser_of("dave")
    expect(dave.locator("#menu a")).to_have_text(["My access", "My credentials", "Access requests"])
    expect(row(dave, "support")).to_contain_text("refunds")
    for group in ["finance", "on-call"]:
        press(dave, "Request access", "link")
        dave.get_by_label("Group").select_option(group)
        dave.get_by_label("Duration").select_option("4 hours")
        fill_in(dave, {"Reason": MARKUP})
        press(dave, "Request access")
    expect(dave.get_by_role("link", name="Approve")).to_have_count(0)
    site.cluster.wait()

    page.reload()
    press(page, "Approve", "link", within="tr:has-text('finance')")
    expect(row(page, "Gained").filter(has_text="arn:aws:s3:::reports").first).to_be_visible()
    press(page, "Back", "link")
    press(page, "Deny", "link", within="tr:has-text('finance')")
    fill_in(page, {"Comment": "Ask Carol"})
    press(page, "Deny request")

    lead = browser_of("lead", PASSWORD)
    press(lead, "Approve", "link", within="tr:has-text('dave')")
    expect(lead.locator("option").first).to_have_text("1 hour")
    expect(lead.locator("main")).not_to_contain_text("You need permission")
    press(lead, "Approve request")
    site.cluster.wait()

    dave.goto(site.url())
    expect(row(dave, "become-operator")).to_contain_text(re.compile(r"Ends in (5\d|60) minutes"))
    expect(row(dave, "Denied")).to_contain_text("Ask Carol")
    expect(row(dave, "127.0.0.1").first).to_contain_text("Password")
    inspect(dave, "my-access")
    press(dave, "Switch", "link", within="tr:has-text('operator')")
    press(dave, "Switch role")
    expect(dave.locator(".account summary b")).to_have_text("operator/dave")


def test_the_auditor_opens_every_menu_entry_and_is_offered_no_change(site, page, browser_of):
    erin = browser_of("erin")
    entries = page.locator("#menu a").all_inner_texts()
    assert erin.locator("#menu a").all_inner_texts() == entries
    for entry in entries:
        press(erin, entry, "link", within="#menu")
        assert "You need permission" not in erin.inner_text("main"), entry
    erin.goto(site.url("users/show", UserName="bob", tab="groups"))
    expect(row(erin, "on-call")).to_contain_text(re.compile("Ends in [67] days"))
    expect(row(erin, "developers")).to_contain_text("Permanent")
    expect(erin.locator("main .button, main .actions a")).to_have_text(["Test access"])
    press(erin, "Effective access", "link")
    expect(row(erin, "sts:AssumeRole")).to_contain_text("Allowed")


def test_an_end_that_the_user_may_not_read_is_unknown(site, iam, browser_of):
    create_user(iam, "reader", allow("iam:Get*", "iam:List*"))
    reader = browser_of("reader", PASSWORD)
    for path, query, name in [
        ("users/show", {"UserName": "bob", "tab": "groups"}, "on-call"),
        ("users/show", {"UserName": "contractor"}, "reports"),
        ("groups/show", {"GroupName": "on-call", "tab": "members"}, "bob"),
    ]:
        reader.goto(site.url(path, **query))
        assert "Unknown (needs writ:ListGrants)" in row(reader, name).inner_text()
        expect(reader.locator("main")).not_to_contain_text(re.compile("Permanent|Grant ends"))


def test_the_help_desk_unlocks_and_resets_only_ordinary_users(site, iam, browser_of):
    create_user(iam, "lou", allow("s3:GetObject"))
    for _ in range(10):
        Client(site.cluster).sign_in("lou", "wrong")
    site.cluster.wait()
    heidi = browser_of("heidi")
    press(heidi, "Users", "link", within="#menu")
    expect(row(heidi, "lou")).to_contain_text("Locked")
    inspect(heidi, "help-desk-users")
    press(heidi, "lou", "link")
    expect(heidi.locator("main")).to_contain_text(re.compile(r"Locked until \d{4}-"))
    inspect(heidi, "locked")
    press(heidi, "Unlock", "link")
    press(heidi, "Unlock user")
    site.cluster.wait()
    assert Client(site.cluster).sign_in("lou").is_redirect

    device_of(site.cluster, "lou")
    press(heidi, "Create reset link", "link")
    heidi.get_by_label("Also remove the user's MFA devices").check()
    press(heidi, "Create reset link")
    assert shown_link(heidi).startswith(site.url("set-password"))
    press(heidi, "Close", "link")
    expect(heidi.get_by_text("No MFA devices.")).to_be_visible()

    open_credentials(site, heidi, "admin")
    expect(heidi.locator("main")).to_contain_text("Only an administrator can reset or unlock")
    expect(heidi.locator("main .button")).to_have_count(0)
    inspect(heidi, "protected")


def test_a_permission_for_some_calls_offers_only_those(site, iam, browser_of):
    reports = {"ArnEquals": {"iam:PolicyARN": f"{IAM}:policy/reports"}}
    team = {"StringEquals": {"aws:ResourceTag/team": "checkout"}}
    create_user(
        iam,
        "delegate",
        allow("iam:Get*", "iam:List*"),
        allow("iam:AttachUserPolicy") | {"Condition": reports | team | SHORT["Condition"]},
        allow("iam:CreateGroup", resource=f"{IAM}:group/team-*"),
    )
    page = browser_of("delegate", PASSWORD)
    for url, offered in [
        (site.url("groups"), ["Create group"]),
        (site.url("users"), ["Attach policy"]),
        (site.url("users/show", UserName="bob"), []),
        (site.url("users/show", UserName="alice"), ["Attach policy"]),
    ]:
        page.goto(url)
        assert page.locator("main .button, .bulk button").all_text_contents() == offered, url
    page.goto(site.url("users/attach", UserName="alice", q="re"))
    expect(page.locator("option")).to_have_text(["15 minutes", "1 hour"])
    page.locator("[type=radio]:enabled").check()
    review_and_save(page)
    expect(row(page, "reports")).to_be_visible()


def test_each_list_shows_a_disabled_user_and_the_coming_ends(site, iam):
    create_user(iam, "viewer", allow("*"))
    assert site.cluster.writ("user", "disable", "contractor").returncode == 0
    iam.create_service_specific_credential(
        UserName="ci", ServiceName="writ.amazonaws.com", CredentialAgeDays=3
    )
    iam.update_account_password_policy(MaxPasswordAge=5)
    client = signed_in(site.cluster, "viewer")
    for path, expected in [
        ("users", "contractor Disabled"),
        ("users", "ci API key expires in"),
        ("users", "bob Grant ends in"),
        ("users", "erin Password expires in"),
        ("groups/show?GroupName=developers&tab=members", "contractor Disabled"),
        ("groups/members/add?GroupName=finance", "contractor Disabled"),
        (f"policies/show?PolicyArn={IAM}:policy/reports&tab=usage", "contractor Disabled"),
        ("search?q=contr", "contractor Disabled"),
        ("grants", "contractor user Disabled"),
        ("users/show?UserName=contractor&tab=credentials", "Copy User disabled"),
        ("", "Disabled users: contractor"),
        ("", "API keys at or near their expiry: ci"),
    ]:
        assert expected in find(client.get(path), "//main"), path
    iam.delete_account_password_policy()


def test_the_editor_adds_a_resource_whose_parts_are_left_open(site, page):
    page.goto(site.url("policies/new", **{"s.service": "shop"}))
    fill_in(page, {"Policy name": "any-order"})
    page.get_by_role("checkbox", name="RefundOrder").check()
    press(page, "Show the resource types of these actions")
    press(page, "Add order")
    chosen = page.get_by_label("Chosen resources").input_value()
    assert chosen == "arn:aws:shop::123456789012:order/*"
    press(page, "Create policy")
    expect(page.locator("h1")).to_have_text("any-order")


def test_required_mfa_is_added_at_the_next_sign_in(site, page, iam, browser_of, request):
    create_user(iam, "tina", allow("s3:GetObject"))
    create_user(iam, "pia", allow("s3:GetObject"))
    request.addfinalizer(lambda: site.cluster.writ("account", "require-mfa", "off"))
    page.goto(site.url("account"))
    press(page, "Require MFA", "link")
    press(page, "Require MFA")
    site.cluster.wait()

    tina = browser_of("tina", PASSWORD)
    tina.goto(site.url("credentials"))
    expect(tina.locator("h1")).to_have_text("Add an MFA device")
    inspect(tina, "enrolment")
    add_app(tina, "enrolment-app")
    expect(tina.locator("h1")).to_have_text("My security credentials")

    pia = browser_of("pia", PASSWORD)
    devtools = pia.context.new_cdp_session(pia)
    devtools.send("WebAuthn.enable")
    options = {"protocol": "ctap2", "transport": "internal", "hasResidentKey": True}
    options |= {"hasUserVerification": True, "isUserVerified": True}
    devtools.send("WebAuthn.addVirtualAuthenticator", {"options": options})
    fill_in(pia, {"Passkey name": "laptop"})
    press(pia, "Add passkey")
    expect(pia.locator("h1")).to_have_text("Welcome")
    site.sign_in(pia, "pia", PASSWORD)
    press(pia, "Use a passkey")
    expect(pia.locator(".account summary b")).to_have_text("pia")


def create_user(iam, name, *statements):
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
    iam.create_login_profile(UserName=name, Password=PASSWORD)


def open_credentials(site, page, name):
    page.goto(site.url("users/show", UserName=name, tab="credentials"))


def shown_link(page):
    page.get_by_text("Show one-time link").click()
    return page.locator("main details code").inner_text()


def add_app(page, picture=None):
    press(page, "Show QR code")
    if picture:
        inspect(page, picture)
    seed = page.locator("main details code").text_content()
    device = Device({"SerialNumber": "", "Base32StringSeed": seed.encode()})
    device.next += 7
    fill_in(page, {"First code": device.code(), "Next code": device.code()})
    press(page, "Add device")
    return device
