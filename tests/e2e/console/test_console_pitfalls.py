"""Situations in which a console could mislead or strand its user. Each runs behind nginx."""

import csv
import json
import re

import pytest
from playwright.sync_api import expect
from support.browser import FLAGS, launcher
from support.calls import device_of, refusal
from support.client_requests import create_api_key, post
from support.cluster import eventually
from support.console_pages import (
    allow,
    fill_in,
    inspect,
    pick,
    policy,
    press,
    review_and_save,
    row,
    type_policy,
)
from support.cuts import cut, heal
from support.dumps import policy_lines
from support.sign_in import PASSWORD, add_role, add_user

IAM = "arn:aws:iam::123456789012"
READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"


@pytest.fixture
def iam(site):
    return site.cluster.iam(1, prefix="~all")


def create_policy(iam, name, *statements):
    made = iam.create_policy(PolicyName=name, PolicyDocument=policy(*statements))
    return made["Policy"]["Arn"]


def test_the_row_of_a_user_that_lost_its_name_deletes_that_user(site, page, iam):
    cluster = site.cluster
    cut(cluster, 3)
    made = [cluster.iam(node).create_user(UserName="twin")["User"]["UserId"] for node in (1, 3)]
    heal(cluster)

    def is_decided():
        page.goto(site.url("users", q="twin"))
        return row(page, "twin").count() == 2 and row(page, "Quarantined").count() == 1

    eventually(is_decided, 90, "a decision on the name")
    cluster.wait()
    loser = row(page, "Quarantined").locator("code").inner_text()
    [winner] = set(made) - {loser}
    expect(row(page, "Quarantined")).to_contain_text("Conflict")
    inspect(page, "twins")
    press(page, "twin", "link", within="tr:has-text('Quarantined')")
    expect(page.locator("dl").first).to_contain_text("Quarantined")
    expect(page.locator("dl").first).not_to_contain_text("Enabled")
    inspect(page, "quarantined")
    press(page, "Delete user", "link")
    stale = page.url
    fill_in(page, {"Type the name to confirm": "twin"})
    press(page, "Delete user")
    cluster.wait()
    assert [it["UserId"] for it in iam.list_users()["Users"] if it["UserName"] == "twin"] == [
        winner
    ]
    page.goto(stale)
    expect(page.get_by_role("alert")).to_contain_text("deleted or renamed")


def test_a_picker_puts_the_exact_name_first_pages_and_takes_an_arn(site, page, iam):
    for number in range(25):
        create_policy(site.cluster.iam(1), f"Amazon{number:02}ReadOnlyAccess", allow("s3:Get*"))
    iam.create_user(UserName="reader")
    page.goto(site.url("users/attach", UserName="reader"))
    pick(page, "ReadOnlyAccess")
    expect(page.get_by_role("radio").first).to_have_value(READ_ONLY)
    inspect(page, "picker")
    press(page, "Later matches")
    expect(page.locator(".picker")).to_contain_text("21\N{EN DASH}")
    expect(page.get_by_role("radio", name="ReadOnlyAccess", exact=True)).to_be_checked()
    pick(page, READ_ONLY)
    review_and_save(page)
    site.cluster.wait()
    [attached] = iam.list_attached_user_policies(UserName="reader")["AttachedPolicies"]
    assert attached["PolicyArn"] == READ_ONLY


def test_a_password_that_a_csv_file_would_change_gets_a_warning(site, page):
    page.goto(site.url("users/new"))
    for label in ["Programmatic access", "Console access", "Custom password"]:
        page.get_by_label(label).check()
    fill_in(page, {"User name": "at", "Password": "@Correct1horse"})
    for button in ["Next: Permissions", "Next: Review"]:
        press(page, button)
        assert "Correct1horse" not in page.content()
    expect(page.locator("main")).to_contain_text("the CSV file will have an apostrophe")
    press(page, "Create user")
    expect(page.locator("main")).to_contain_text("The apostrophe is not part of the password")
    with page.expect_download() as download:
        page.get_by_text("Download .csv").click()
    [saved] = csv.DictReader(download.value.path().read_text().splitlines())
    site.cluster.wait()
    sts = site.cluster.sts(2, saved["Access key ID"], saved["Secret access key"])
    assert sts.get_caller_identity()["Arn"] == f"{IAM}:user/at"


def test_a_denial_is_explained_with_the_keys_of_its_session(site, page, new_page, iam):
    without_mfa = {"BoolIfExists": {"aws:MultiFactorAuthPresent": "false"}}
    deny = allow("iam:ListGroups") | {"Sid": "NeedMfa", "Effect": "Deny", "Condition": without_mfa}
    add_user(site.cluster, "guarded")
    browser = site.sign_in(site.visitor(new_page), "guarded", PASSWORD)
    for withheld in ["none:None", "writ:Check", "sts:DecodeAuthorizationMessage"]:
        document = policy(deny, allow(withheld) | {"Effect": "Deny"})
        iam.put_user_policy(UserName="guarded", PolicyName="guard", PolicyDocument=document)
        browser.goto(site.url("groups"))
        press(browser, "Why was this denied?", "link")
        inspect(browser, f"denial-{withheld[:3]}")
        if withheld.startswith("sts"):
            expect(browser.get_by_role("link", name="Why was this denied?")).to_have_count(0)
            page.goto(browser.locator("main .copy code").text_content())
        explained = page if withheld.startswith("sts") else browser
        expect(explained.locator("main")).to_contain_text("Explicitly denied")
        expect(explained.locator("h3")).to_contain_text("statement NeedMfa")
        expect(explained.locator("mark")).to_contain_text("iam:ListGroups")
        expect(row(explained, "aws:securetransport")).to_contain_text("true")


def test_an_api_key_is_listed_with_its_last_use_and_can_be_revoked(site, page):
    cluster, key = site.cluster, create_api_key(site.cluster, "gateway")

    def ask():
        return post(cluster, 4, key, "/v1/check", principal=f"{IAM}:user/bob").status_code

    def is_used():
        return page.reload() and "No use" not in row(page, "APIK").inner_text()

    page.goto(site.url("users/show", UserName="gateway", tab="credentials"))
    expect(row(page, "APIK")).to_contain_text("No use recorded")
    assert ask() == 200
    eventually(is_used, 90, "the replica's report of the use")
    inspect(page, "api-key")
    press(page, "Revoke", "link")
    press(page, "Revoke key")
    cluster.wait()
    assert ask() == 401


def test_a_full_policy_offers_to_delete_a_version_and_every_edit_is_found(site, page, iam):
    arn = create_policy(iam, "often", allow("s3:GetObject"))
    for number in range(2, 8):
        page.goto(site.url("policies/edit", PolicyArn=arn))
        fill_in(page, {"Statement name (optional)": f"Edit{number}"})
        press(page, "Review changes")
        offer = page.get_by_label(f"Delete the oldest version, v{number - 5}")
        expect(offer).to_have_count(int(number > 5))
        if number == 6:
            inspect(page, "oldest-version")
        press(page, "Save changes")
    site.cluster.wait()
    versions = iam.list_policy_versions(PolicyArn=arn)["Versions"]
    assert [it["VersionId"] for it in versions] == ["v7", "v6", "v5", "v4", "v3"]

    def events():
        page.goto(site.url("audit", ResourceName="often", EventName="Create"))
        return row(page, "Success").count() == 7

    eventually(events, 60, "the creation and six edits")
    page.goto(site.url("policies/show", PolicyArn=arn, tab="history"))
    expect(row(page, "DeletePolicyVersion")).to_have_count(2)


def test_a_policy_of_a_service_linked_role_cannot_be_attached(site, page, iam, tmp_path):
    lines = policy_lines({"aws-service-role/Reserved": json.loads(policy(allow("s3:*")))})
    (tmp_path / "policies.jsonl").write_text(lines)
    assert site.cluster.writ("import", tmp_path / "policies.jsonl").returncode == 0
    site.cluster.wait()
    arn = "arn:aws:iam::aws:policy/aws-service-role/Reserved"
    for call, parameters in [
        (iam.attach_user_policy, {"UserName": "bob", "PolicyArn": arn}),
        (iam.attach_role_policy, {"RoleName": "deploy", "PolicyArn": arn}),
        (iam.put_user_permissions_boundary, {"UserName": "bob", "PermissionsBoundary": arn}),
    ]:
        assert refusal(call, **parameters)[:2] == ("PolicyNotAttachable", 400)
    page.goto(site.url("users/attach", UserName="bob", q=arn))
    expect(page.get_by_role("radio", name="Reserved", exact=True)).to_be_disabled()


@pytest.mark.parametrize("script", [True, False], ids=["script", "no script"])
def test_back_keeps_the_wizards_input(site, chromium, request, script, tmp_path):
    # Chromium caches nothing from a server whose certificate it only tolerates.
    program = launcher(tmp_path)
    browser = chromium.browser_type.launch(executable_path=program, args=[*FLAGS, site.trust_flag])
    request.addfinalizer(browser.close)
    page = site.sign_in(browser.new_page(java_script_enabled=script))
    page.goto(site.url("users/new"))
    fill_in(page, {"User name": "returner"})
    press(page, "Next: Permissions")
    page.get_by_role("checkbox", name="developers").check()
    press(page, "Next: Review")
    page.go_back()
    expect(page.get_by_role("checkbox", name="developers")).to_be_checked()
    page.go_back()
    expect(page.get_by_label("User name")).to_have_value("returner")


def test_a_typed_policy_outlives_the_session(site, new_page, iam):
    add_user(site.cluster, "slow")
    page = site.sign_in(site.visitor(new_page), "slow", PASSWORD)
    typed = policy(allow("s3:GetObject", resource="arn:aws:s3:::typed/*"))
    page.goto(site.url("policies/new"))
    fill_in(page, {"Policy name": "typed"})
    type_policy(page, typed)
    iam.update_login_profile(UserName="slow", Password=PASSWORD + "2")
    press(page, "Create policy")
    inspect(page, "kept")
    with page.context.expect_page() as tab:
        page.get_by_role("link", name="Sign in, in a new tab").click()
    site.sign_in(tab.value, "slow", PASSWORD + "2")
    press(page, "2. Return to the form")
    expect(page.get_by_label("Policy document")).to_have_value(typed)
    assert refusal(iam.get_policy, PolicyArn=f"{IAM}:policy/typed")[0] == "NoSuchEntity"
    press(page, "Create policy")
    expect(page.locator("h1")).to_have_text("typed")


def test_a_reload_at_any_node_creates_no_second_key(site, page, iam):
    iam.create_user(UserName="once")
    page.goto(site.url("users/keys/new", UserName="once"))
    press(page, "Create access key")
    titles = {page.reload() and page.inner_text("h1") for _ in range(8)}
    assert "Already saved" in titles and titles <= {"Already saved", "Access key created"}
    site.cluster.wait()
    assert len(iam.list_access_keys(UserName="once")["AccessKeyMetadata"]) == 1


def test_every_node_gives_one_credential_report(site, page):
    add_user(site.cluster, "reported")

    def answers():
        url = site.url("report", q="reported")
        return {
            page.goto(url) and row(page, "reported").locator(".badge").last.inner_text()
            for _ in range(5)
        }

    assert answers() == {"Off"}
    device_of(site.cluster, "reported")
    assert answers() == {"On"}


def test_lists_with_long_names_are_not_clipped(site, page, iam):
    name = "PaymentsReconciliationNightlyExportToWarehouseRole"
    add_role(site.cluster, name, {"AWS": "444455556666"}, "sts:AssumeRole")
    arn = create_policy(iam, name, allow("s3:GetObject"))
    iam.attach_role_policy(RoleName=name, PolicyArn=arn)
    iam.create_group(GroupName=name)
    iam.create_user(UserName=name)
    iam.add_user_to_group(UserName=name, GroupName=name)
    for path in ["roles", "users", "groups", "policies", "report", "audit"]:
        page.goto(site.url(path, **{} if path != "policies" else {"q": "Payments"}))
        expect(row(page, name).first).to_be_visible()
        inspect(page, f"long-{path}")


def test_an_explanation_marks_only_the_matching_action(site, page, iam):
    actions = [f"service{number}:List*" for number in range(200)]
    arn = create_policy(iam, "wide", allow(*actions[:90], "s3:Get*", *actions[90:]))
    iam.attach_user_policy(UserName="dave", PolicyArn=arn)
    page.goto(site.url("explain"))
    fill_in(page, {"Principal": "dave", "Action": "s3:GetObject"})
    press(page, "Explain")
    expect(page.locator("mark")).to_have_text('"s3:Get*",')
    expect(page.locator("pre")).to_contain_text("110 other actions")
    inspect(page, "excerpt")


def test_a_newcomer_gets_guidance_and_no_raw_errors(site, page, new_page, iam):
    browser = site.visitor(new_page)
    browser.goto(site.origin)
    expect(browser.locator("h1")).to_have_text("Sign in")
    iam.remove_user_from_group(UserName="carol", GroupName="employees")
    site.sign_in(browser, "carol")
    expect(browser.locator("main")).to_contain_text("ask an administrator")
    expect(browser.locator(".bad")).to_have_count(0)
    inspect(browser, "no-permissions")

    for path, values, rule in [
        ("groups/new", {"Group name": "a b"}, "only letters, digits and + = , . @ _ -"),
        ("groups/new", {"Group name": "a", "Path": "b"}, "start and end with a slash"),
        ("account/alias", {"Alias": "Not Valid"}, "only lowercase letters"),
    ]:
        page.goto(site.url(path))
        fill_in(page, values)
        press(page, page.inner_text("main .primary"))
        expect(page.locator(".field-error")).to_contain_text(rule)
        expect(page.locator("main")).not_to_contain_text(re.compile(r"regular expression|\\"))


def test_effective_access_judges_a_whole_row(site, page, iam):
    def deny(**members):
        return {"Effect": "Deny", **members}

    elsewhere = {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
    only_get = create_policy(iam, "only-get", allow("s3:GetObject"))
    cases = [
        ([allow("*")], None, "Allowed"),
        ([allow("*"), deny(Action="*", Resource="*")], None, "Not allowed"),
        ([allow("*"), deny(Action="*", Resource="*", Condition=elsewhere)], None, "Partly allowed"),
        ([allow("*"), deny(NotAction="iam:*", Resource="*")], None, "Partly allowed"),
        (
            [allow("s3:*"), deny(Action="s3:*", NotResource="arn:aws:s3:::a/*")],
            None,
            "Partly allowed",
        ),
        ([allow("s3:GetObject", "s3:PutObject")], only_get, "Partly allowed"),
        ([allow("s3:GetObject")], only_get, "Allowed"),
        ([allow("iam:*")], only_get, "Not allowed"),
    ]
    result = page.locator("main td .badge")
    for number, (statements, boundary, expected) in enumerate(cases):
        user, limit = {"UserName": f"judged{number}"}, {"PermissionsBoundary": boundary}
        site.cluster.iam(1).create_user(**user, **limit if boundary else {})
        iam.put_user_policy(**user, PolicyName="own", PolicyDocument=policy(*statements))
        page.goto(site.url("users/show", **user, tab="access"))
        expect(result).to_have_text(expected)
    for action, expected in [("s3:GetObject", "Allowed"), ("s3:PutObject", "Not allowed")]:
        page.goto(site.url("users/show", UserName="judged5", tab="access", q=action))
        expect(result).to_have_text(expected)
    assert site.cluster.writ("user", "disable", "judged0").returncode == 0
    page.goto(site.url("users/show", UserName="judged0", tab="access"))
    expect(result).to_have_text("Allowed once active")


def test_a_policy_that_lost_its_name_is_opened_and_detached_from_its_user(site, page, iam):
    cluster = site.cluster
    for node in (1, 3):
        iam.create_user(UserName=f"side{node}")
    cut(cluster, 3)
    for node in (1, 3):
        arn = create_policy(cluster.iam(node), "pair", allow(f"side{node}:Read"))
        cluster.iam(node).attach_user_policy(UserName=f"side{node}", PolicyArn=arn)
    heal(cluster)
    eventually(lambda: "quarantined" in cluster.writ("conflicts", "list").stdout, 90, "a decision")
    for node in (1, 2, 3):
        cluster.iam(node, prefix="~latest").get_account_summary()
    for node in (3, 1):
        page.goto(site.url("users/show", UserName=f"side{node}"))
        press(page, "pair", "link")
        expect(page.locator("main table")).to_contain_text(f"side{node}:Read")
        page.go_back()
        press(page, "Detach", "link")
        press(page, "Detach policy")
        expect(page.get_by_text("No attached policies")).to_be_visible()


def test_the_visual_editor_widens_nothing_in_silence(site, page, iam):
    arn = create_policy(iam, "narrowed", allow("s3:GetObject"))
    page.goto(site.url("policies/edit", PolicyArn=arn))
    fill_in(page, {"BucketName": "only"})
    press(page, "Add object")
    expect(page.get_by_label("Chosen resources")).to_have_value("arn:aws:s3:::only/*")
    for network, button in [
        ("10.0.0.0/8", "Add another condition"),
        ("0.0.0.0/0", "Review changes"),
    ]:
        last = page.locator(".condition").last
        last.get_by_label("Key", exact=True).fill("aws:SourceIp")
        last.get_by_label("Operator").select_option("IpAddress")
        last.get_by_label("Values, one on each line").fill(network)
        press(page, button)
    expect(page.get_by_role("alert")).to_contain_text(
        "only one IpAddress condition on aws:SourceIp"
    )
    assert "0.0.0.0/0" not in page.content()


def test_a_concurrent_edit_needs_a_new_review(site, page, iam):
    arn = create_policy(iam, "shared", allow("s3:GetObject", "s3:PutObject"))
    page.goto(site.url("policies/edit", PolicyArn=arn))
    fill_in(page, {"Statement name (optional)": "Named"})
    press(page, "Review changes")
    narrower = policy(allow("s3:GetObject"))
    iam.create_policy_version(PolicyArn=arn, PolicyDocument=narrower, SetAsDefault=True)
    press(page, "Save changes")
    expect(page.get_by_role("alert")).to_contain_text("has changed since you opened it")
    expect(page.locator("ins", has_text="s3:PutObject")).to_be_visible()
    assert iam.get_policy(PolicyArn=arn)["Policy"]["DefaultVersionId"] == "v2"
    press(page, "Save changes")
    expect(page.locator(".notice")).to_contain_text("Policy saved")


def test_a_selection_cannot_disable_the_caller(site, page):
    page.goto(site.url("users", q="admin"))
    page.get_by_label("Select admin", exact=True).check()
    press(page, "Disable")
    press(page, "Disable users")
    expect(page.get_by_role("alert")).to_contain_text("You are signed in as this user")


def test_a_denial_without_a_statement_names_the_layer_that_allowed_nothing(site, new_page):
    page = site.sign_in(site.visitor(new_page), "dave")
    site.cluster.iam(1, prefix="~all").put_user_policy(
        UserName="dave", PolicyName="ask", PolicyDocument=policy(allow("sts:Decode*", "writ:*"))
    )
    page.goto(site.url("roles"))
    press(page, "Why was this denied?", "link")
    expect(page.locator("main")).to_contain_text(
        "no identity-based policy allows the iam:ListRoles"
    )


def test_an_explanation_has_the_verdict_and_the_cause_of_the_real_call(site, page, iam):
    def explain(principal, action, resource, keys=""):
        page.goto(site.url("explain"))
        asked = {"Principal": principal, "Action": action, "Resource": resource}
        fill_in(page, asked | {"Condition keys": keys})
        press(page, "Explain")
        return page.locator("section", has=page.get_by_role("heading", name="Decision"))

    abroad = {"Effect": "Deny", "Condition": {"IpAddress": {"aws:SourceIp": "203.0.113.0/24"}}}
    for name, statements in [("trusted", [allow("shop:*")]), ("stranger", [allow("sts:*")])]:
        iam.create_user(UserName=name)
        text = policy(*statements, allow("shop:*") | abroad)
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=text)
    role = add_role(site.cluster, "payroll", {"AWS": f"{IAM}:user/trusted"}, "sts:AssumeRole")
    site.cluster.wait()
    expect(explain("trusted", "sts:AssumeRole", role)).to_contain_text("may perform")
    inspect(page, "trusted")
    expect(explain("stranger", "sts:AssumeRole", role)).to_contain_text("no role trust policy")
    expect(explain("trusted", "shop:Read", "*")).to_contain_text("Unknown or in conflict")
    expect(explain("trusted", "shop:Read", "*", "!aws:SourceIp")).to_contain_text("may perform")
    site.cluster.writ("user", "disable", "trusted")
    expect(explain("trusted", "shop:Read", "*")).to_contain_text("This user is disabled")
