"""`writ login`, `writ logout` and `writ credential-process`, with Chromium and the AWS CLI."""

import hashlib
import json
import os
import socket
import subprocess
import sys
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import pytest
import requests
from botocore.exceptions import ClientError
from support.client_requests import client
from support.cluster import COMMAND_SECONDS, WRITER_NUMBERS, Credentials, binary, eventually
from support.console_pages import DESKTOP, allow, inspect, policy, press, signed_in
from support.issuer import certificate, encode
from support.people import HELP_DESK, SELF_SERVICE, add_person, link_fields
from support.saml_idp import IdentityProvider
from support.sign_in import NEW_PASSWORD, PASSWORD, Client, add_role, add_user, console, find
from support.totp import Device

REPLICA = 4
MFA = {"Condition": {"Bool": {"aws:MultiFactorAuthPresent": "true"}}}


class Terminal:
    """A shell with its own home directory and no credentials."""

    def __init__(self, cluster, home):
        self.cluster, self.home, self.process = cluster, home, None
        (home / "browser").write_text(f'#!/bin/sh\necho "$1" > {home}/opened\n')
        (home / "browser").chmod(0o700)
        self.env = os.environ | {
            "XDG_CONFIG_HOME": str(home),
            "BROWSER": str(home / "browser"),
            "AWS_CONFIG_FILE": str(home / "aws"),
            "WRIT_CONTEXT_FILE": str(cluster.directory / "context.toml"),
        }

    def run(self, *command, status=0):
        done = subprocess.run(
            command, env=self.env, input="", capture_output=True, text=True, timeout=COMMAND_SECONDS
        )
        assert done.returncode == status, done.stderr
        return done.stderr if status else done.stdout

    def writ(self, *arguments, status=0):
        return self.run(binary(), *arguments, status=status)

    def start(self, *flags, node=1):
        """Starts a login, and returns its link."""
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
        command = [binary(), "login", "--url", console(self.cluster, node), *flags]
        self.process = subprocess.Popen(command, env=self.env, text=True, **pipes)
        return next(line.strip() for line in self.process.stderr if line.startswith("  http"))

    def finish(self, code="", status=0):
        out, errors = self.process.communicate(f"{code}\n", COMMAND_SECONDS)
        assert self.process.returncode == status, errors
        return errors if status else out

    def login(self, browser):
        return self.finish(
            approve(browser, **fields(self.start("--no-browser", node=browser.node)))
        )

    def credentials(self, *flags):
        return json.loads(self.writ("credential-process", *flags))

    def files(self):
        return list(self.home.glob("writ/logins/*"))


def fields(link):
    return dict(parse_qsl(urlsplit(link).query))


def approve(browser, **request):
    return find(browser.post("cli", decision="approve", **request), "//*[@id='code']//code")


def arn_of(cluster, credentials):
    """Returns the principal as the replica sees it, or None if it refuses the credentials."""
    cluster.wait()
    try:
        return client(cluster, "sts", REPLICA, Credentials.of(credentials)).get_caller_identity()[
            "Arn"
        ]
    except ClientError as error:
        assert error.response["Error"]["Code"] == "InvalidClientTokenId"
        return None


@pytest.fixture
def terminal(cluster, tmp_path):
    terminal = Terminal(cluster, tmp_path)
    yield terminal
    if terminal.process:
        terminal.process.kill()
        terminal.process.wait()


@pytest.fixture(scope="module")
def role(cluster):
    return add_role(cluster, "deploy", {"AWS": cluster.account_id}, "sts:AssumeRole")


def test_a_browser_signs_in_the_aws_cli(cluster, terminal, role, new_page):
    add_user(cluster, "ada")
    link, opened, page = terminal.start(), terminal.home / "opened", new_page(viewport=DESKTOP)
    eventually(lambda: opened.exists() and opened.read_text().strip() == link, 30, "BROWSER ran")
    page.goto(link)
    for name, value in {
        "account": cluster.account_id,
        "username": "ada",
        "password": PASSWORD,
    }.items():
        page.fill(f"[name={name}]", value)
    press(page, "Sign in")
    inspect(page, "login-approve")
    assert fields(link)["challenge"][:8] in page.inner_text("main")
    port = int(fields(link)["port"])
    # Neither an idle connection nor a request with another state ends the wait.
    with socket.create_connection(("127.0.0.1", port)):
        assert not requests.get(f"http://127.0.0.1:{port}/callback?state=x&code=x", timeout=60).ok
        page.get_by_role("button", name="Approve").click()
        page.get_by_text("You approved the request.").wait_for()
    assert ":user/ada until" in terminal.finish()
    [saved] = terminal.files()
    assert [path.stat().st_mode & 0o777 for path in (saved, saved.parent)] == [0o600, 0o700]

    process = f"credential_process = {binary()} credential-process"
    (terminal.home / "aws").write_text(
        f"[default]\n{process}\n[profile deploy]\n{process} --role {role}\n"
    )
    aws = [Path(sys.executable).parent / "aws", "--endpoint-url", cluster.endpoint(2)]
    assert ":user/ada" in terminal.run(*aws, "iam", "get-user")
    assert "assumed-role/deploy/ada" in terminal.run(
        *aws, "sts", "get-caller-identity", "--profile", "deploy"
    )

    page.goto(terminal.start())
    page.get_by_role("button", name="Deny").click()
    assert "denied" in terminal.finish(status=1)
    page.get_by_text("You denied the request.").wait_for()
    first = terminal.credentials()
    page.goto(terminal.start("--no-browser"))
    press(page, "Approve")
    inspect(page, "login-code")
    terminal.finish(page.inner_text("#code code"))
    assert arn_of(cluster, first) is None
    terminal.writ("logout")
    assert terminal.files() == []
    assert "run `writ login`" in terminal.writ("credential-process", status=1)


def test_a_login_prints_json_and_assumes_roles_by_name(cluster, terminal, role):
    add_user(cluster, "namer")
    trust = cluster.iam(1).get_role(RoleName="deploy")["Role"]["AssumeRolePolicyDocument"]
    cluster.iam(1).create_role(
        RoleName="ops", Path="/a/", AssumeRolePolicyDocument=json.dumps(trust)
    )
    link = terminal.start("--no-browser", "-o", "json")
    login = json.loads(terminal.finish(approve(signed_in(cluster, "namer"), **fields(link))))
    assert login["arn"].endswith(":user/namer")
    for name in ["deploy", "ops"]:
        assert arn_of(cluster, terminal.credentials("--role", name)).endswith(f"/{name}/namer")
    assert "give its ARN" in terminal.writ("credential-process", "--role", "absent", status=1)
    assert json.loads(terminal.writ("logout", "-o", "json")) == {"signed_out_of": login["url"]}


@pytest.mark.parametrize("way", ["logout", "signout", "reset", "disable"])
def test_credentials_and_their_role_sessions_end_with_the_sign_in(cluster, terminal, role, way):
    add_user(cluster, way)
    browser = signed_in(cluster, way)
    terminal.login(browser)
    both = [terminal.credentials(), terminal.credentials("--role", role)]
    assert all(arn_of(cluster, one).endswith(way) for one in both)
    {
        "logout": lambda: terminal.writ("logout"),
        "signout": lambda: browser.post("signout"),
        "reset": lambda: cluster.iam(1).update_login_profile(UserName=way, Password=NEW_PASSWORD),
        "disable": lambda: browser.post("users/disable", UserName=way),
    }[way]()
    assert [arn_of(cluster, one) for one in both] == [None, None]
    assert browser.name() == (way if way == "logout" else None)
    assert "writ login" in terminal.writ("credential-process", "--role", role, status=1)
    terminal.writ("logout")


def test_people_without_administration_ask_approve_and_reset_after_a_login(cluster, terminal):
    def log_in(name, *access):
        add_person(cluster, name, *access)
        cluster.iam(1, prefix="~all").create_login_profile(UserName=name, Password=PASSWORD)
        terminal.login(signed_in(cluster, name))

    cluster.iam(1).create_group(GroupName="on-call")
    del terminal.env["WRIT_CONTEXT_FILE"]
    ca = terminal.home / "ca.pem"
    ca.write_text(cluster.writ("node", "ca", cluster.node(1).data_dir).stdout)
    log_in("asker", SELF_SERVICE)
    assert "iam:UpdateLoginProfile" in terminal.writ("user", "unlock", "asker", status=1)
    assert "  127.0.0.1  no   0\n" in terminal.writ("access", "mine")
    asked = terminal.writ("request", "create", "--group=on-call", "--for=1h", "--reason=INC-42")

    log_in("approver", HELP_DESK, allow("iam:AddUserToGroup"))
    assert "INC-42" in terminal.writ("request", "list")
    where = "--endpoint", cluster.grpc(1), "--ca-file", ca
    terminal.writ("context", "add", "work", *where, "--no-discover")
    assert "INC-42" in terminal.writ("request", "list", "--pending")
    assert "is approved" in terminal.writ("request", "approve", asked.split()[1])
    assert "is unlocked" in terminal.writ("user", "unlock", "asker")
    link = link_fields(terminal.writ("user", "link", "asker"))
    assert "has an open link" in terminal.writ("user", "status", "asker")
    terminal.writ("logout")
    assert Client(cluster).get("set-password", **link).status_code == 200


def test_writ_commands_use_the_login_with_its_mfa_status(cluster, terminal):
    iam, browser = cluster.iam(1, prefix="~all"), Client(cluster, 2)
    iam.create_user(UserName="mia")
    iam.create_login_profile(UserName="mia", Password=PASSWORD)
    iam.put_user_policy(UserName="mia", PolicyName="p", PolicyDocument=policy(allow("*") | MFA))
    browser.sign_in("mia")
    terminal.login(browser)
    assert "user/mia is not authorized" in terminal.writ("status", status=1)

    device = Device(iam.create_virtual_mfa_device(VirtualMFADeviceName="mia")["VirtualMFADevice"])
    iam.enable_mfa_device(UserName="mia", SerialNumber=device.serial, **device.two_codes())
    pending = find(browser.sign_in("mia"), "//*[@name='pending']/@value")
    assert browser.post("second-factor", pending=pending, code=device.code()).status_code == 303
    terminal.login(browser)
    (terminal.home / "aws").write_text("[profile p]\ncredential_process = writ credential-process")
    terminal.env["AWS_PROFILE"] = "p"
    terminal.writ("status")

    [path] = terminal.files()
    saved = json.loads(path.read_text())
    for change, status, cause in [
        ({"expires": 1}, 1, "has expired"),
        ({"cluster_ca": "other"}, 2, "no profile"),
        ({"arn": 1}, 2, "damaged"),
    ]:
        path.write_text(json.dumps(saved | {"grant": saved["grant"] | change}))
        assert cause in terminal.writ("status", status=status)


def test_single_sign_on_returns_to_the_request_and_limits_role_sessions(
    cluster, terminal, tmp_path
):
    path, browser = f"saml/{cluster.account_id}/corp", Client(cluster)
    idp = IdentityProvider(tmp_path, console(cluster, 1, path))
    provider = cluster.iam(1).create_saml_provider(Name="corp", SAMLMetadataDocument=idp.metadata)[
        "SAMLProviderArn"
    ]
    staff = add_role(cluster, "staff", {"Federated": provider}, "sts:AssumeRoleWithSAML")
    chained = add_role(cluster, "chained", {"AWS": staff}, "sts:AssumeRole")
    link = terminal.start("--no-browser")
    browser.get(link)
    attributes = {
        "Role": [f"{provider},{staff}"],
        "RoleSessionName": ["sam"],
        "SessionDuration": ["900"],
    }
    entered = browser.send("POST", path, data={"SAMLResponse": idp.response(attributes)})
    assert link.endswith(browser.get(entered.headers["location"]).headers["location"])
    assert browser.get("").status_code == 200
    assert "assumed-role/staff/sam" in terminal.finish(approve(browser, **fields(link)))
    own = terminal.credentials()
    assert terminal.credentials("--role", chained)["Expiration"] == own["Expiration"]
    terminal.writ("logout")
    assert arn_of(cluster, own) is None


def test_a_code_needs_approval_and_its_verifier_and_works_once(cluster):
    add_user(cluster, "cody")
    browser, verifier = signed_in(cluster, "cody"), "v" * 43
    challenge = encode(hashlib.sha256(verifier.encode()).digest())
    assert 'id="code"' not in browser.get("cli", challenge=challenge, decision="approve").text
    for wrong in [
        {"challenge": "short"},
        {"port": "80"},
        {"port": "1@example.invalid"},
        {"state": ""},
    ]:
        request = {"challenge": challenge, "port": "4000", "state": challenge} | wrong
        assert browser.post("cli", decision="approve", **request).status_code == 400

    def call(node, path, **form):
        return Client(cluster, node).send("POST", f"cli/{path}", data=form)

    code = approve(browser, challenge=challenge)
    for text, proof in [
        (code, challenge),
        (code[:-4], verifier),
        (browser.http.cookies["writ-session"], verifier),
    ]:
        assert call(1, "token", code=text, verifier=proof).status_code == 403
    grant = call(2, "token", code=code, verifier=verifier).json()
    assert call(1, "revoke", **grant | {"secret_access_key": "guess"}).status_code == 403
    cluster.wait()
    for node in WRITER_NUMBERS:
        assert "already used" in call(node, "token", code=code, verifier=verifier).text

    add_user(cluster, "newcomer", reset=True)
    refused = signed_in(cluster, "newcomer").post("cli", decision="approve", challenge=challenge)
    assert refused.headers["location"].startswith("/console/password")


def test_a_wrong_url_or_certificate_fails_before_the_browser_opens(terminal, servers, tmp_path):
    tls = certificate(tmp_path / "tls")
    node = servers.writer("--init", "--tls-cert", tls / "chain.pem", "--tls-key", tls / "key.pem")
    url = f"https://{node.start().ready().aws}"
    assert "--url" in terminal.writ("login", status=2)
    assert "not a Writ console" in terminal.writ("login", "--url", f"http://{node.ops}", status=1)
    assert "certificate" in terminal.writ("login", "--url", url, status=7)
    assert not (terminal.home / "opened").exists()
    trusted = ["login", "--url", url, "--ca-file", tls / "ca.pem"]
    assert "--timeout" in terminal.writ(*trusted, "--timeout", "100ms", status=1)
    assert "standard input" in terminal.writ(*trusted, "--no-browser", status=2)


def test_a_profile_selects_its_login_also_after_a_ca_rotation(cluster, terminal):
    rotated = cluster.writ("keys", "rotate", "ca")
    assert rotated.returncode == 0, rotated.stderr
    for node, name in [(1, "first"), (2, "second")]:
        cluster.iam(1).create_user(UserName=name)
        cluster.iam(1, prefix="~all").create_login_profile(UserName=name, Password=PASSWORD)
        terminal.login(signed_in(cluster, name).copy(node))
    assert "is not authorized" in terminal.writ("status", status=1)
    terminal.env["AWS_PROFILE"] = "p"
    for node, name in [(1, "first"), (2, "second")]:
        command = f"writ credential-process --url {console(cluster, node)}"
        (terminal.home / "aws").write_text(f"[profile p]\ncredential_process = {command}")
        assert f"user/{name} is not authorized" in terminal.writ("status", status=1)
