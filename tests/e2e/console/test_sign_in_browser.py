"""Console sign-in in Chromium. Set WRIT_SCREENSHOTS to a directory to save each page."""

import json
import os

import pytest
from playwright.sync_api import expect
from support.browser import assert_accessible
from support.code_flow_idp import CodeFlowProvider
from support.saml_idp import IdentityProvider
from support.sign_in import NEW_PASSWORD, PASSWORD, PRIVATE, add_role, add_user, console
from support.totp import Device

OTHER_WRITER = 3


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true", "WRIT_CONSOLE_LOCKOUT_FAILURES": "2"}


def test_the_link_of_writ_dev_sets_up_the_root_user_once(cluster, new_page):
    link = json.loads((cluster.directory / "dev.json").read_text())["root_link"]
    page = new_page()
    page.goto(link)
    assert f"# {link}\n" in cluster.output()
    submit(page, "Set password", email="Root@example.com", password="short", confirm="short")
    expect(page.locator("#password")).to_have_attribute("aria-invalid", "true")
    inspect(page, "Set up the root user")
    submit(page, "Set password", password=PASSWORD, confirm=PASSWORD)
    inspect(page, "Sign in as the root user")
    submit(page, "Sign in", password=PASSWORD)
    assert_signed_in(page, cluster, "Root user")
    assert page.goto(link).status == 403


def test_the_first_sign_in_at_another_node_forces_a_new_password(cluster, new_page):
    add_user(cluster, "ada", reset=True)
    cluster.iam(2, prefix="~all").create_account_alias(AccountAlias="acme")
    page = new_page()
    page.goto(console(cluster, 2, "signin/acme"))
    inspect(page, "Sign in")
    submit(page, "Sign in", username="Ada", password=PASSWORD)
    page.goto(console(cluster, 3, PRIVATE))
    inspect(page, "Change your password")
    submit(page, "Change password", current=PASSWORD, password=NEW_PASSWORD, confirm=NEW_PASSWORD)
    inspect(page, "Switch role")
    assert_signed_in(page, cluster, "ada")


def test_an_authenticator_app_becomes_the_second_factor(cluster, new_page):
    add_user(cluster, "tom")
    page = new_page()
    sign_in(page, cluster, 1, "tom")
    page.goto(console(cluster, 1, "mfa"))
    submit(page, "Show QR code")
    submit(page, "Add device", code1="000000", code2="000000")
    inspect(page, "Set up the authenticator app")
    assert page.locator(".qr").evaluate("image => image.naturalWidth") > 100
    seed = page.locator("main details code").text_content()
    device = Device({"SerialNumber": "", "Base32StringSeed": seed.encode()})
    device.next += 7
    submit(page, "Add device", code1=device.code(), code2=device.code())
    page.context.clear_cookies(name="writ-session")
    sign_in(page, cluster, 2, "tom")
    inspect(page, "Verify your identity")
    code = device.code()
    submit(page, "Verify", code=f"{code[:3]} {code[3:]}")
    assert_signed_in(page, cluster, "tom")
    sign_in(page, cluster, 3, "tom")
    assert submit(page, "Verify", code=code).status == 403


def test_a_passkey_becomes_the_second_factor(cluster, new_page):
    add_user(cluster, "pia")
    page = new_page()
    devtools = page.context.new_cdp_session(page)
    devtools.send("WebAuthn.enable")
    options = {"protocol": "ctap2", "transport": "internal", "hasResidentKey": True}
    options |= {"hasUserVerification": True, "isUserVerified": True}
    devtools.send("WebAuthn.addVirtualAuthenticator", {"options": options})
    sign_in(page, cluster, 1, "pia")
    page.goto(console(cluster, 1, "mfa"))
    inspect(page, "Add an MFA device")
    submit(page, "Add passkey", label="laptop")
    page.context.clear_cookies(name="writ-session")
    sign_in(page, cluster, OTHER_WRITER, "pia")
    inspect(page, "Verify your identity", "passkey")
    submit(page, "Use a passkey")
    assert_signed_in(page, cluster, "pia")


def test_a_saml_portal_signs_in_to_a_chosen_role(cluster, new_page, tmp_path):
    endpoint = console(cluster, 2, f"saml/{cluster.account_id}/portal")
    idp = IdentityProvider(tmp_path, endpoint)
    made = cluster.iam(1).create_saml_provider(Name="portal", SAMLMetadataDocument=idp.metadata)
    provider = made["SAMLProviderArn"]
    trust = {"Federated": provider}, "sts:AssumeRoleWithSAML"
    roles = [f"{add_role(cluster, name, *trust)},{provider}" for name in ("Auditor", "Operator")]
    response = idp.response({"Role": roles, "RoleSessionName": ["sam"]})
    page = new_page()
    page.set_content(
        f'<form method="post" action="{endpoint}">'
        f'<button name="SAMLResponse" value="{response}">Writ</button></form>'
    )
    submit(page, "Writ")
    inspect(page, "Choose a role")
    submit(page, "Operator")
    assert_signed_in(page, cluster, "Operator/sam")


def test_an_openid_connect_provider_signs_in_to_a_role(cluster, new_page, tmp_path, request):
    idp = CodeFlowProvider(tmp_path)
    request.addfinalizer(idp.stop)
    provider = cluster.iam(1).create_open_id_connect_provider(
        Url=idp.issuer.url, ClientIDList=["writ"], ThumbprintList=[idp.thumbprint]
    )["OpenIDConnectProviderArn"]
    role = add_role(cluster, "Staff", {"Federated": provider}, "sts:AssumeRoleWithWebIdentity")
    # The provider's CA exists only in this test.
    page = new_page(ignore_https_errors=True)
    page.goto(console(cluster, OTHER_WRITER, "oidc"))
    inspect(page, "Single sign-on")
    submit(page, "Next", provider=idp.issuer.url, role=role)
    inspect(page, "Single sign-on", "continue")
    page.get_by_role("link", name="Continue to localhost").click()
    page.wait_for_url("**/console/")
    assert_signed_in(page, cluster, "Staff/olga")


def test_a_wrong_account_user_and_password_and_a_lockout_look_the_same(cluster, new_page):
    add_user(cluster, "wes")
    page = new_page()
    page.goto(console(cluster, 1, "signin"))
    known, seen = cluster.account_id, set()
    for account, user in [("no-such-alias", "wes"), (known, "stranger"), (known, "wes")]:
        for password in ("wrong", "wrong", PASSWORD):
            response = submit(page, "Sign in", account=account, username=user, password=password)
            cookies = response.header_value("set-cookie")
            seen.add((response.status, page.inner_text("body"), cookies))
            assert page.input_value("#username") == user
    assert [status for status, *_ in seen] == [403]
    inspect(page, "Sign in", "refused")


def submit(page, button, **fields):
    for name, value in fields.items():
        page.fill(f"#{name}", value)
    with page.expect_navigation() as navigation:
        page.get_by_role("button", name=button, exact=True).click()
    return navigation.value


def sign_in(page, cluster, node, user):
    page.goto(console(cluster, node, f"signin/{cluster.account_id}"))
    submit(page, "Sign in", username=user, password=PASSWORD)


def assert_signed_in(page, cluster, name):
    page.goto(console(cluster, OTHER_WRITER, PRIVATE))
    expect(page.locator(".account summary b")).to_have_text(name)


def inspect(page, title, variant=""):
    expect(page.locator("h1")).to_have_text(title)
    assert_accessible(page)
    if directory := os.environ.get("WRIT_SCREENSHOTS"):
        name = "-".join(f"{title} {variant}".lower().split())
        page.screenshot(path=f"{directory}/{name}.png", full_page=True)
