"""Every console route: its session, CSRF and permission checks, and its page in Chromium."""

import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from support.agents import create_profile
from support.console_pages import (
    MARKUP,
    allow,
    inspect,
    page_of,
    policy,
    press,
    signed_in,
    type_policy,
)
from support.saml_idp import IdentityProvider, write_key
from support.sign_in import ADMINISTRATOR, PASSWORD, Client, add_user, console, find
from support.totp import Device

IAM = "arn:aws:iam::123456789012"
DOCUMENT = policy(allow("s3:GetObject", resource=f"arn:aws:s3:::{MARKUP}"))
TRUST = policy(
    {
        "Effect": "Allow",
        "Principal": {"AWS": f"{IAM}:root"},
        "Action": "sts:AssumeRole",
        "Condition": {"StringEquals": {"sts:ExternalId": MARKUP}},
    }
)

# The routes that need no session.
PUBLIC = {
    "GET": "/console assets/{name} routes.json signin signin/{account} root-signin root-setup oidc "
    "oidc/callback sso set-password",
    "POST": "signin root-signin root-setup second-factor saml/{account}/{provider} cli/token "
    "cli/revoke set-password",
}
# The routes of the session itself. The sign-in tests cover their pages and permissions.
SESSION = {
    "GET": "password mfa switch-role cli",
    "POST": "password mfa/totp mfa/totp/enable mfa/totp/cancel mfa/passkey signout switch-role "
    "switch-back cli",
}
# `test_console.py`, `test_console_partition.py`, `test_conflict_causes.py`,
# `test_console_self_service.py` and `test_console_analysis.py` submit these forms.
SUBMITTED_ELSEWHERE = ["users/new", "conflicts/show", "conflicts/cause", "account/mfa/require"]
SUBMITTED_ELSEWHERE += ["findings/accept"]
# Only the requester can send this form, and needs no action for it.
WITHDRAW = "requests/cancel"
# A user without any permission cannot see the request behind this form.
END = "requests/end"
# The forms that need no preview, although the action that they require has one.
WITHOUT_PREVIEW = {
    "groups/new": "a new group has no members or policies",
    "policies/new": "a new policy is not attached",
    "policies/versions/delete": "the default version cannot be deleted",
    "organization/policies/delete": "an attached SCP cannot be deleted",
    "roles/revoke": "it ends sessions, and changes no policy",
    "requests/deny": "a request gives no access",
    END: "it lists the group's access instead, which needs no permission",
}


@dataclass
class Row:
    path: str
    # The actions that GET and POST need. A blank form needs none, and a view has no POST.
    reads: str | None
    writes: str | None = None
    query: dict = field(default_factory=dict)
    typed: dict = field(default_factory=dict)


def entity_rows():
    user, group, role = {"UserName": "bob"}, {"GroupName": "staff"}, {"RoleName": "deploy"}
    managed, path = {"PolicyArn": f"{IAM}:policy/reports"}, f"/{MARKUP}/"
    document, described = {"PolicyDocument": DOCUMENT}, {"Description": MARKUP}
    yield Row("users/new", None, "CreateUser", {}, {"UserName": "new", "step": "create"})
    yield Row("groups/new", None, "CreateGroup", {}, group)
    yield Row(
        "roles/new",
        None,
        "CreateRole",
        {},
        role | {"Path": path, "AssumeRolePolicyDocument": TRUST},
    )
    yield Row(
        "policies/new", None, "CreatePolicy", {}, {"PolicyName": "reports"} | described | document
    )
    yield Row("users/edit", "GetUser", "UpdateUser", user, {"NewUserName": "bob", "NewPath": path})
    yield Row(
        "groups/edit", "GetGroup", "UpdateGroup", group, {"NewGroupName": "staff", "NewPath": path}
    )
    yield Row("roles/edit", "GetRole", "UpdateRole", role, described)
    yield Row("roles/trust", "GetRole", "UpdateAssumeRolePolicy", role, {"PolicyDocument": TRUST})
    for section, subject, other in [("users/groups", user, group), ("groups/members", group, user)]:
        yield Row(f"{section}/add", None, "AddUserToGroup", subject, other)
        yield Row(f"{section}/remove", "ListGroupPolicies", "RemoveUserFromGroup", user | group)
    yield Row("users/groups/add", None, "AddUserToGroup", user, group)

    kinds = [
        ("users", "User", user, ["access", "groups", "credentials", "history", "tags"]),
        ("groups", "Group", group, ["members", "history"]),
        ("roles", "Role", role, ["access", "trust", "sessions", "history", "tags"]),
        ("policies", "Policy", managed, ["json", "usage", "versions", "history", "tags"]),
    ]
    undo = []
    for at, kind, subject, _ in kinds:
        if kind != "Policy":
            inline = {"PolicyName": "own"}
            yield Row(f"{at}/attach", None, f"Attach{kind}Policy", subject, managed)
            yield Row(f"{at}/inline", None, f"Put{kind}Policy", subject, inline | document)
            yield Row(f"{at}/inline/show", f"Get{kind}Policy", None, subject | inline)
            undo += [
                Row(f"{at}/detach", "GetPolicy", f"Detach{kind}Policy", subject | managed),
                Row(
                    f"{at}/inline/delete",
                    f"Get{kind}Policy",
                    f"Delete{kind}Policy",
                    subject | inline,
                ),
            ]
        if kind != "Group":
            # IAM refuses markup in tags.
            tag = {"Tags.member.1.Key": "team", "Tags.member.1.Value": "=a"}
            yield Row(f"{at}/tag", None, f"Tag{kind}", subject, tag)
            undo += [
                Row(f"{at}/untag", None, f"Untag{kind}", subject | {"TagKeys.member.1": "team"})
            ]
        if kind in ("User", "Role"):
            boundary, chosen = f"{kind}PermissionsBoundary", {"PermissionsBoundary": ADMINISTRATOR}
            yield Row(f"{at}/boundary", None, f"Put{boundary}", subject, chosen)
            undo += [Row(f"{at}/boundary/delete", None, f"Delete{boundary}", subject)]
    edited = {"PolicyDocument": DOCUMENT.replace("GetObject", "PutObject")}
    first, second = managed | {"VersionId": "v1"}, managed | {"VersionId": "v2"}
    yield Row("policies/edit", "GetPolicy", "CreatePolicyVersion", managed, edited)
    yield Row("policies/versions/default", "GetPolicyVersion", "SetDefaultPolicyVersion", first)
    for at, kind, subject, tabs in kinds:
        yield Row(at, f"List{at.capitalize()}")
        for tab in ["", *tabs]:
            yield Row(f"{at}/show", f"Get{kind}", None, subject | {"tab": tab, "VersionId": "v2"})
    question = {"action": "s3:GetObject", "resource": f"arn:aws:s3:::{MARKUP}"}
    yield Row("explain", "writ:Check", None, question | {"principal": f"{IAM}:user{path}bob"})
    yield Row("who-can", "writ:ListPrincipalsWithAccess", None, question)
    yield Row("findings", "writ:ListAccessFindings")
    finding, reason = {"finding": "0" * 16}, {"reason": MARKUP, "duration": "604800"}
    actions = "writ:ListAccessFindings", "writ:AcceptAccessFinding"
    # The form searches for its finding before it accepts it.
    yield Row("findings/accept", actions[0], actions[0], finding, reason)
    yield Row("findings/reopen", *actions, finding)
    yield Row("search", "ListRoles", None, {"q": "e"})
    yield Row("roles/revoke", None, "PutRolePolicy", role, {"subject": MARKUP})
    yield Row("roles/profile", None, "CreateInstanceProfile", role)
    yield Row("policies/versions/delete", "GetPolicyVersion", "DeletePolicyVersion", second)
    yield from undo
    for (at, kind, subject, _), name in zip(
        kinds, ["bob", "staff", "deploy", "reports"], strict=True
    ):
        yield Row(f"{at}/delete", f"Get{kind}", f"Delete{kind}", subject, {"confirm": name})


def credential_rows(iam):
    user = {"UserName": "bob"}
    yield Row("credentials", "ListAccessKeys")
    for at, owner, name in [("users", user, "bob"), ("credentials", {}, "admin")]:
        key = {"AccessKeyId": iam.create_access_key(UserName=name)["AccessKey"]["AccessKeyId"]}
        yield Row(f"{at}/keys/new", None, "CreateAccessKey", owner)
        yield Row(f"{at}/keys/deactivate", None, "UpdateAccessKey", owner | key)
        yield Row(f"{at}/keys/activate", None, "UpdateAccessKey", owner | key)
        yield Row(f"{at}/keys/delete", None, "DeleteAccessKey", owner | key)
        made = iam.create_virtual_mfa_device(VirtualMFADeviceName=at)
        device = user | {"SerialNumber": made["VirtualMFADevice"]["SerialNumber"]}
        iam.enable_mfa_device(**device | Device(made["VirtualMFADevice"]).two_codes())
        yield Row(f"{at}/mfa/remove", None, "DeactivateMFADevice", device)
        yield Row(f"{at}/api-keys/new", None, "CreateServiceSpecificCredential", {"UserName": name})
        yield from deletions(iam, at, name)
    yield Row("users/offboard", "GetCredentialReport", "UpdateUser", user)
    yield Row("users/offboard/status", "writ:WaitForPropagation", None, user | {"token": "none"})
    yield Row("users/disable", None, "UpdateUser", user)
    yield Row("users/enable", None, "UpdateUser", user)
    yield Row("users/unlock", None, "UpdateLoginProfile", user)
    yield Row("users/password/link", None, "UpdateLoginProfile", user)
    iam.create_user(UserName="invited")
    yield Row("users/invite", None, "CreateLoginProfile", {"UserName": "invited"})
    yield Row("users/password/reset", None, "UpdateLoginProfile", user, {"Password": PASSWORD})
    yield Row("users/password/delete", None, "DeleteLoginProfile", user)
    yield Row("users/password/new", None, "CreateLoginProfile", user, {"Password": PASSWORD})


def deletions(iam, at, name):
    """Gives a user one more credential of each kind, and yields the forms that delete them."""
    user = {"UserName": name}
    with tempfile.TemporaryDirectory() as directory:
        write_key(Path(directory) / "key", pem := Path(directory) / "certificate")
        certificate = pem.read_text()
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    key = key.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
    api_key = iam.create_service_specific_credential(**user, ServiceName="writ.amazonaws.com")
    for path, made, kind in [
        ("api-keys", api_key, "ServiceSpecificCredential"),
        ("ssh-keys", iam.upload_ssh_public_key(**user, SSHPublicKeyBody=key), "SSHPublicKey"),
        (
            "certificates",
            iam.upload_signing_certificate(**user, CertificateBody=certificate),
            "Certificate",
        ),
    ]:
        action = "Delete" + kind.replace("Certificate", "SigningCertificate")
        yield Row(
            f"{at}/{path}/delete", None, action, user | {f"{kind}Id": made[kind][f"{kind}Id"]}
        )


def selection_rows(iam):
    name = {"users": "UserName", "groups": "GroupName", "roles": "RoleName", "policies": "Arn"}
    made = {
        "users": iam.create_user(UserName="ticked")["User"],
        "groups": iam.create_group(GroupName="ticked")["Group"],
        "roles": iam.create_role(RoleName="ticked", AssumeRolePolicyDocument=TRUST)["Role"],
        "policies": iam.create_policy(PolicyName="ticked", PolicyDocument=DOCUMENT)["Policy"],
    }
    for (at, entity), kind in zip(made.items(), ["User", "Group", "Role", "Policy"], strict=True):
        item = {"item": f"{entity[kind + 'Id']} {entity[name[at]]}"}
        if kind == "User":
            yield Row("users/selected/group", None, "AddUserToGroup", item, {"GroupName": "ticked"})
            yield Row("users/selected/disable", None, "UpdateUser", item)
        if kind != "Policy":
            chosen = {"PolicyArn": made["policies"]["Arn"]}
            yield Row(f"{at}/selected/attach", None, f"Attach{kind}Policy", item, chosen)
        yield Row(f"{at}/selected/delete", None, f"Delete{kind}", item, {"confirm": "delete"})


def grant_rows(cluster):
    cluster.iam(1).create_group(GroupName="brief")
    granted = cluster.writ(
        "grant", "--user", "bob", "--group", "brief", "--for", "1h", "--reason", MARKUP
    )
    assert granted.returncode == 0, granted.stderr
    grant = {"holder": f"{IAM}:user/bob", "access": f"{IAM}:group/brief"}
    yield Row("grants", "writ:ListGrants")
    yield Row("grants/extend", None, "AddUserToGroup", grant, {"duration": "86400"})
    yield Row("grants/end", None, "RemoveUserFromGroup", grant)


def request_rows(cluster):
    def ask(user, group):
        cluster.iam(1).create_group(GroupName=group)
        client = signed_in(cluster, user)
        assert client.post("requests/new", GroupName=group, **typed).is_redirect
        link = find(client.get("requests"), f"//tr[contains(., '{group}')]//a[.='Withdraw']/@href")
        return dict(parse_qsl(urlsplit(link).query))

    add_user(cluster, "asker")
    typed, comment = {"duration": "3600", "reason": MARKUP}, {"comment": MARKUP}
    approved, active = ask("asker", "approved"), ask("asker", "active")
    assert cluster.writ("request", "approve", active["id"]).returncode == 0
    yield Row("requests/show", None, None, approved)
    yield Row("requests/approve", None, "AddUserToGroup", approved, comment)
    yield Row(END, None, "RemoveUserFromGroup", active)
    yield Row("requests/deny", None, "AddUserToGroup", ask("asker", "denied"), comment)
    yield Row(WITHDRAW, None, "writ:RequestAccess", ask("admin", "withdrawn"))
    yield Row("requests/new", None, "writ:RequestAccess", {}, typed | {"GroupName": "denied"})
    yield Row("requests", None)
    yield Row("my-access", "writ:GetOwnAccess")


def deleted_rows(iam):
    gone = iam.create_user(UserName="gone", Path="/<xss>/")["User"]["UserId"]
    iam.delete_user(UserName="gone")
    action = "GetAccountAuthorizationDetails"
    yield Row("deleted", action)
    yield Row("deleted/undelete", action, action, {"id": gone})


def organization_rows(cluster):
    scp = {
        "Name": MARKUP,
        "Description": MARKUP,
        "Content": policy(allow("s3:*") | {"Effect": "Deny"}),
    }
    made = cluster.organizations(1).create_policy(
        **scp | {"Name": "old"}, Type="SERVICE_CONTROL_POLICY"
    )
    one, target = {"PolicyId": made["Policy"]["PolicySummary"]["Id"]}, {"TargetId": "222233334444"}
    yield Row(
        "organization/accounts/new", None, "writ:CreateAccount", {}, {"AccountId": "222233334444"}
    )
    for path, reads, writes, query, typed in [
        ("policies/new", None, "CreatePolicy", {}, scp),
        ("policies/edit", "DescribePolicy", "UpdatePolicy", one, scp | {"Name": MARKUP + "2"}),
        ("policies/attach", None, "AttachPolicy", one, target),
        ("policies/show", "DescribePolicy", None, one, {}),
        ("target", "ListPoliciesForTarget", None, target, {}),
        ("", "ListAccounts", None, {}, {}),
        ("policies/detach", None, "DetachPolicy", one | target, {}),
        ("policies/delete", None, "DeletePolicy", one, {}),
    ]:
        actions = (action and f"organizations:{action}" for action in (reads, writes))
        yield Row(f"organization/{path}".rstrip("/"), *actions, query, typed)


def new_role_rows():
    issuer = {"provider": f"{IAM}:oidc-provider/localhost {MARKUP}"}
    yield Row("roles/create", None)
    for kind, typed in {
        "account": {"account": "123456789012", "external_id": MARKUP},
        "instance": {},
        "github": {"owner": "acme", "repository": "shop"},
        "kubernetes": issuer | {"namespace": "shop", "service_account": "api"},
        "oidc": issuer | {"subject": MARKUP},
        "saml": {"provider": f"{IAM}:saml-provider/corp"},
    }.items():
        yield Row(
            f"roles/create/{kind}", None, "CreateRole", {}, {"RoleName": f"for-{kind}"} | typed
        )


def denial_row(cluster):
    link = find(
        signed_in(cluster, "powerless").get("users"), "//main//a[contains(@href, 'denial')]/@href"
    )
    return Row(
        "denial", "sts:DecodeAuthorizationMessage", None, dict(parse_qsl(urlsplit(link).query))
    )


def instance_rows(iam):
    create_profile(iam, "web")
    instance = {"InstanceName": "web-1"}
    yield Row(
        "instances/new", None, "RegisterInstance", {}, instance | {"InstanceProfileName": "web"}
    )
    yield Row("instances", "ListInstances")
    yield Row("instances/revoke", None, "RevokeInstance", instance)


def account_rows(metadata):
    kind, client = "OpenIDConnectProvider", {"ClientID": MARKUP}
    oidc = {f"{kind}Arn": f"{IAM}:oidc-provider/localhost"}
    issuer = {"Url": "https://localhost", "ThumbprintList.member.1": "a" * 40}
    saml, xml = {"SAMLProviderArn": f"{IAM}:saml-provider/corp"}, {"SAMLMetadataDocument": metadata}
    principal = {"Federated": saml["SAMLProviderArn"]}
    trust = policy({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRoleWithSAML"})
    role = {"RoleName": "sso", "AssumeRolePolicyDocument": trust}
    alias, rules = {"AccountAlias": "acme"}, "AccountPasswordPolicy"
    return [
        Row("providers/oidc/new", None, f"Create{kind}", {}, issuer),
        Row("providers/oidc/audiences/add", None, f"AddClientIDTo{kind}", oidc, client),
        Row("providers/saml/new", None, "CreateSAMLProvider", {}, xml | {"Name": "corp"}),
        Row("providers/saml/edit", None, "UpdateSAMLProvider", saml, xml),
        Row("roles/new", None, "CreateRole", {}, role),
        *new_role_rows(),
        Row("providers", "ListSAMLProviders"),
        Row("providers/oidc", f"Get{kind}", None, oidc),
        Row("providers/saml", "GetSAMLProvider", None, saml),
        Row(
            "providers/oidc/audiences/remove",
            "ListRoles",
            f"RemoveClientIDFrom{kind}",
            oidc | client,
        ),
        Row("providers/oidc/delete", "ListRoles", f"Delete{kind}", oidc),
        Row("providers/saml/delete", "ListRoles", "DeleteSAMLProvider", saml),
        Row("account/alias", None, "CreateAccountAlias", {}, alias),
        Row("account/password-policy", f"Get{rules}", f"Update{rules}"),
        Row("account/help", None, "PutAccountProperties", {}, {"help": MARKUP}),
        Row("account/mfa/require", None, f"Update{rules}"),
        Row("account/mfa/optional", None, f"Update{rules}"),
        Row("account", f"Get{rules}"),
        Row("account/alias/delete", None, "DeleteAccountAlias", alias),
        Row("account/password-policy/delete", None, f"Delete{rules}"),
        Row("report", "GenerateCredentialReport"),
        Row("report/credentials.csv", "GenerateCredentialReport"),
        Row("", "GetAccountSummary"),
        Row("audit", "cloudtrail:LookupEvents"),
        Row("audit/events.csv", "cloudtrail:LookupEvents"),
        Row("audit/events.json", "cloudtrail:LookupEvents"),
        Row("report/access.csv", "GetAccountAuthorizationDetails"),
        Row("cluster", "writ:GetClusterStatus"),
        Row("propagation", "writ:WaitForPropagation"),
        Row("conflicts", "writ:ListConflicts"),
        Row(
            "conflicts/show",
            "writ:ListConflicts",
            "writ:ResolveConflict",
            {"id": "0" * 20},
            {"choice": "1"},
        ),
        Row(
            "conflicts/cause",
            "writ:ListConflicts",
            "writ:ResolveConflict",
            {"id": "0" * 20, "decision": "keep"},
        ),
    ]


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def table(cluster, tmp_path_factory):
    """The pages, in an order in which each form succeeds."""
    iam = cluster.iam(1)
    for name in ["admin", "bob", "powerless"]:
        add_user(cluster, name)
    for name in ["bob", "powerless"]:
        iam.detach_user_policy(UserName=name, PolicyArn=ADMINISTRATOR)
    metadata = IdentityProvider(tmp_path_factory.mktemp("saml")).metadata
    cluster.wait()
    return [
        *credential_rows(iam),
        *instance_rows(iam),
        *account_rows(metadata),
        *grant_rows(cluster),
        *request_rows(cluster),
        *deleted_rows(iam),
        *organization_rows(cluster),
        *selection_rows(iam),
        denial_row(cluster),
        *entity_rows(),
    ]


def routes(paths):
    return {(method, path) for method in paths for path in paths[method].split()}


def private(table):
    posts = {("POST", row.path) for row in table if row.writes}
    return routes(SESSION) | posts | {("GET", row.path) for row in table}


def test_the_table_has_every_route(cluster, table):
    served = Client(cluster).get("routes.json").json()
    served = {(route["method"], route["path"].removeprefix("/console/")) for route in served}
    assert served == private(table) | routes(PUBLIC)


def test_no_cookie_leads_to_sign_in(cluster, table):
    for method, path in private(table):
        response = Client(cluster).send(method, path)
        assert response.status_code == 303, path
        assert response.headers["location"].startswith("/console/signin"), path


def test_a_post_needs_its_csrf_token_and_origin(cluster, table):
    admin = signed_in(cluster, "admin")
    own, foreign = (
        find(c.get("signin"), "//*[@name='csrf']/@value") for c in (admin, Client(cluster))
    )
    attempts = [
        (None, {}),
        (foreign, {}),
        (own, {"Origin": cluster.endpoint(2)}),
        (own, {"Sec-Fetch-Site": "same-site"}),
    ]
    for method, path in private(table) | routes(PUBLIC):
        if method == "POST" and not path.startswith(("saml/", "cli/")):
            for token, headers in attempts:
                response = admin.send("POST", path, data={"csrf": token}, headers=headers)
                assert response.status_code == 403 and "CSRF" in response.text, path


def test_no_permission_names_the_missing_action(cluster, table):
    def assert_names(response, action):
        action = action if ":" in action else f"iam:{action}"
        assert f"You need permission for {action}." in find(response, "//main"), response.url

    client = signed_in(cluster, "powerless")
    for row in table:
        if row.reads:
            assert_names(client.get(row.path, **row.query), row.reads)
        if row.writes:
            response = client.post(row.path, **row.query | row.typed)
            if row.path == WITHDRAW:
                assert "Only the requester can cancel" in response.text
            elif row.path != END:
                assert_names(response, row.writes)
            assert response.status_code == (404 if row.path == END else 403), row.path


def test_markup_in_any_field_stays_text_under_a_strict_policy(cluster, table):
    client = signed_in(cluster, "admin")
    for row in table:
        for name in [*row.query, *row.typed, "q", "Marker", "sort", "ResourceName"]:
            response = client.get(row.path, **row.query | {name: MARKUP})
            assert response.status_code < 500, (row.path, name)
            if response.headers.get("content-disposition", "").startswith("attachment"):
                # The trail's files hold the markup of earlier calls, which no browser may render.
                assert response.headers["content-type"].startswith(("text/csv", "application/json"))
                assert response.headers["x-content-type-options"] == "nosniff"
            else:
                assert "<xss" not in response.text, (row.path, name)
            csp = response.headers["content-security-policy"]
            assert "default-src 'none'; script-src 'self';" in csp and "unsafe" not in csp


@pytest.mark.soak("WRIT_PAGES")
def test_every_page_is_accessible_and_every_form_saves(cluster, table, new_page):
    client = signed_in(cluster, "admin")
    page = page_of(client, new_page)
    for number, row in enumerate(table):
        if row.path in SUBMITTED_ELSEWHERE or row.path.endswith((".csv", ".json")):
            continue
        # Pages share their components, so alternating covers the contrast of both schemes.
        page.emulate_media(color_scheme=["light", "dark"][number % 2])
        assert page.goto(console(cluster, 1, f"{row.path}?{urlencode(row.query)}")).ok, row.path
        assert page.get_by_role("alert").all_inner_texts() == [], row.path
        inspect(page, f"{row.path}-{row.query.get('tab', '')}")
        if row.writes:
            submit(cluster, page, row)
        else:
            for link in page.locator("main a").evaluate_all("all => all.map(link => link.href)"):
                assert client.get(link).status_code == 200, link


def submit(cluster, page, row):
    for name, value in row.typed.items():
        control = page.locator(f"main [name='{name}']").first
        if name in ("PolicyDocument", "AssumeRolePolicyDocument", "Content"):
            type_policy(page, value)
        elif control.get_attribute("type") == "radio":
            page.get_by_role("radio", name=value.rpartition("/")[2], exact=True).check()
        elif control.evaluate("it => it.tagName") == "SELECT":
            control.select_option(value)
        else:
            control.fill(value)
    if page.inner_text("main .primary").startswith("Review"):
        press(page, page.inner_text("main .primary"))
        inspect(page, f"{row.path}-review")
    if "Assumptions: " not in page.inner_text("main") and row.path not in WITHOUT_PREVIEW:
        assert_action_has_no_preview(cluster, row)
    press(page, page.inner_text("main .primary"))
    assert page.get_by_role("alert").all_inner_texts() == [], row.path
    assert (page.locator(".notice, #nodes").count(), page.locator("xss").count()) == (1, 0), (
        row.path
    )


def assert_action_has_no_preview(cluster, row):
    """Asks the node, so that a form fails as soon as its action gets a preview."""
    # The node reads a call's parameters first. The forms add these by themselves.
    fixed = {
        "CreateLoginProfile": {"Password": PASSWORD},
        "UpdateAccessKey": {"Status": "Active"},
        "CreateServiceSpecificCredential": {"ServiceName": "writ.amazonaws.com"},
        "organizations:CreatePolicy": {"Type": "SERVICE_CONTROL_POLICY"},
    }.get(row.writes, {})
    given = fixed | row.query | row.typed
    if row.path == "roles/profile":
        given = {"InstanceProfileName": given["RoleName"]}
    words = [f"{name}={value}" for name, value in given.items()]
    answer = cluster.writ("access", "compare", "--call", row.writes, *words)
    assert "has no preview" in answer.stderr, f"{row.path} shows no preview"


def test_a_kept_form_reopens_without_a_token_but_never_writes(cluster, table):
    admin, own = signed_in(cluster, "admin"), {"Sec-Fetch-Site": "same-origin"}
    for row in table:
        if row.writes:
            data = row.query | row.typed | {"reopen": "true"}
            response = admin.send("POST", row.path, data=data, headers=own)
            assert (
                response.status_code in (200, 400, 404) and "writ-written" not in response.cookies
            ), row.path
    for headers in ({}, {"Sec-Fetch-Site": "cross-site"}):
        assert (
            admin.send("POST", "groups/new", data={"reopen": "true"}, headers=headers).status_code
            == 403
        )
    linked = admin.get("users/new", reopen="true", policy=ADMINISTRATOR)
    assert ADMINISTRATOR not in linked.text
