"""Single sign-on by a button, behind nginx with its default limits."""

import json
import re
import secrets

import pytest
from playwright.sync_api import expect
from support.code_flow_idp import CodeFlowProvider
from support.console_pages import inspect, press
from support.saml_idp import IdentityProvider
from support.sign_in import ADMINISTRATOR, add_role

ACCOUNT = "123456789012"
SECRET = "s3cr:t +%"
METHODS = "token_endpoint_auth_methods_supported"


@pytest.fixture(scope="module")
def idp(tmp_path_factory):
    idp = CodeFlowProvider(tmp_path_factory.mktemp("idp"))
    idp.secret = SECRET
    yield idp
    idp.stop()


@pytest.fixture(scope="module")
def dev_environment(idp, tmp_path_factory):
    secret = tmp_path_factory.mktemp("secret") / "client"
    secret.write_text(SECRET + "\n")
    oidc = (
        f'label = "Corp & Co", provider = "{idp.issuer.url}", client_id = "writ", '
        f'role = "arn:aws:iam::{ACCOUNT}:role/Staff", client_secret_file = "{secret}"'
    )
    saml = f'label = "Portal", url = "{idp.issuer.url}/portal?app=writ"'
    buttons = f"[{{{oidc}}}, {{{saml}}}]"
    return {"WRIT_CONSOLE_SINGLE_SIGN_ON": buttons, "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true"}


def register(iam, idp):
    made = iam.create_open_id_connect_provider(
        Url=idp.issuer.url, ClientIDList=["writ"], ThumbprintList=[idp.thumbprint]
    )
    return made["OpenIDConnectProviderArn"]


def test_a_button_signs_in_with_a_client_secret_and_opens_the_wanted_page(site, idp, new_page):
    iam = site.cluster.iam(1, prefix="~all")
    trust = {"Federated": register(iam, idp)}, "sts:AssumeRoleWithWebIdentity"
    add_role(site.cluster, "Staff", *trust)
    iam.attach_role_policy(RoleName="Staff", PolicyArn=ADMINISTRATOR)
    for methods in (["client_secret_post"], ["client_secret_basic", "client_secret_post"]):
        idp.pages["/a/.well-known/openid-configuration"][METHODS] = methods
        page = site.visitor(new_page)
        page.goto(site.url("groups", q="dev"))
        inspect(page, "sign-in-buttons")
        page.get_by_role("link", name="Sign in with Corp & Co").click()
        page.wait_for_url(site.url("groups", q="dev"))
        expect(page.locator(".account summary b")).to_have_text("Staff/olga")
    assert SECRET not in site.cluster.output()


def test_another_accounts_provider_never_gets_the_client_secret(site, idp, new_page):
    printed = site.cluster.writ("account", "create", "333344445555").stdout
    key, secret = (re.search(form, printed)[0] for form in (r"AKIA\w{16}", r"[\w+/]{40}"))
    site.cluster.wait()
    iam = site.cluster.iam(1, key, secret, prefix="~all")
    trust = {"Effect": "Allow", "Principal": {"Federated": register(iam, idp)}}
    trust = {"Statement": trust | {"Action": "sts:AssumeRoleWithWebIdentity"}}
    role = iam.create_role(RoleName="Staff", AssumeRolePolicyDocument=json.dumps(trust))["Role"]
    page = site.visitor(new_page)
    page.goto(site.url("oidc", provider=idp.issuer.url, role=role["Arn"]))
    page.get_by_role("link", name="Continue to localhost").click()
    expect(page.get_by_role("alert")).to_contain_text("Cannot get the provider's ID token")
    assert "401" in site.cluster.output()


@pytest.mark.parametrize(
    ("relay_state", "opens"),
    [
        ("{origin}/console/roles", "roles"),
        ("/console/users", "users"),
        ("https://localhost:1/", ""),
    ],
)
def test_saml_with_45_tags_signs_in_and_follows_a_local_relay_state(
    site, idp, new_page, tmp_path, relay_state, opens
):
    name = f"portal-{opens}"
    endpoint = site.url(f"saml/{ACCOUNT}/{name}")
    portal = IdentityProvider(tmp_path, endpoint)
    made = site.cluster.iam(1).create_saml_provider(Name=name, SAMLMetadataDocument=portal.metadata)
    provider, actions = made["SAMLProviderArn"], ["sts:AssumeRoleWithSAML", "sts:TagSession"]
    role = add_role(site.cluster, name, {"Federated": provider}, actions)
    tags = {
        f"PrincipalTag:DirectoryAttribute{n}": [f"department-{secrets.token_hex(10)}"]
        for n in range(45)
    }
    response = portal.response({"Role": [f"{role},{provider}"], "RoleSessionName": ["sam"], **tags})
    form = (
        f'<form method="post" action="{endpoint}">'
        f'<input name="RelayState" value="{relay_state.format(origin=site.origin)}">'
        f'<button name="SAMLResponse" value="{response}">Writ</button></form>'
    )
    page = site.visitor(new_page)
    page.goto(site.url("signin"))
    press(page, "Sign in with Portal", "link")
    assert page.url == f"{idp.issuer.url}/portal?app=writ"
    page.set_content(form)
    press(page, "Writ", within="body")
    assert page.url == site.url(opens)
    expect(page.locator(".account summary b")).to_have_text(f"{name}/sam")


@pytest.mark.parametrize(
    ("entry", "cause"),
    [
        ('{url = "https://localhost"}', "needs a `label`"),
        ('{label = "a", url = "javascript:x"}', "an https `url`"),
        (
            '{label = "a", provider = "https://localhost", client_id = "b", '
            'role = "arn:aws:iam::123456789012:role/c", client_secret_file = "absent"}',
            "unreadable or empty",
        ),
    ],
)
def test_a_bad_button_is_refused_at_the_start(site, entry, cause):
    env = {"WRIT_CONSOLE_SINGLE_SIGN_ON": f"[{entry}]", "WRIT_KEK_FILE": "unread"}
    printed = site.cluster.writ("server", "config", env=env).stderr
    assert "would not start" in printed and cause in printed
