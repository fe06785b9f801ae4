"""Console sign-in over plain HTTP: lockout, revocation, refused proofs and audit events."""

import json
import time

import pytest
from botocore.exceptions import ClientError
from support.cluster import WRITER_NUMBERS, Credentials
from support.code_flow_idp import CodeFlowProvider
from support.saml_idp import IdentityProvider
from support.sign_in import (
    NEW_PASSWORD,
    PASSWORD,
    Client,
    Passkey,
    add_role,
    add_user,
    alert,
    console,
    find,
)
from support.totp import Device
from support.trail import all_records

LIMIT = 10


@pytest.fixture(scope="module")
def dev_environment():
    return {
        "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true",
        "WRIT_CONSOLE_LOCKOUT_FAILURES": str(LIMIT),
        "WRIT_AUDIT_FILE_EVERY_S": "1",
    }


def test_every_refusal_costs_one_hash_and_one_write(cluster):
    add_user(cluster, "wes")
    client, known, fastest = Client(cluster, 3), cluster.account_id, []

    def writes():
        [own] = [node for node in cluster.status(3)["nodes"] if node["node"] == 3]
        return own["durable"].get("3", 0)

    # The last round meets the lockout.
    for account, user in [("0" * 12, "wes"), (known, "stranger"), (known, "wes"), (known, "wes")]:
        before = writes()
        responses = [client.sign_in(user, "wrong", account=account) for _ in range(LIMIT)]
        # The node may also record the use of the key that asks for its status.
        assert writes() - before >= LIMIT
        fastest.append(min(response.elapsed.total_seconds() for response in responses))
    print("fastest refusals in seconds:", fastest)
    # Load only adds time, and no machine fills argon2's 19 MiB twice in less.
    assert min(fastest) > 0.004


def test_failures_at_all_nodes_lock_a_user_until_a_reset(cluster):
    add_user(cluster, "lou")
    for failures, status in [(LIMIT - 1, 303), (LIMIT - 1, 303), (LIMIT, 403)]:
        cluster.iam(1, prefix="~propagated").get_user()
        for attempt in range(failures):
            Client(cluster, attempt % 3 + 1).sign_in(["lou", "LOU"][attempt % 2], "wrong")
        cluster.iam(1, prefix="~latest").get_user()
        assert Client(cluster).sign_in("lou").status_code == status
    cluster.iam(1).update_login_profile(UserName="lou", Password=NEW_PASSWORD)
    assert Client(cluster).sign_in("lou", NEW_PASSWORD).status_code == 303


@pytest.mark.parametrize("way", ["signout", "everywhere", "change", "reset", "delete"])
def test_a_revocation_ends_sessions_at_every_node(cluster, way):
    add_user(cluster, way)
    own, other = Client(cluster, 2), Client(cluster, 3)
    for client in (own, other):
        client.sign_in(way)
    copied, iam = own.copy(1), cluster.iam(2)
    assert copied.names_at_all_writers() == {way}
    new = {"password": NEW_PASSWORD, "confirm": NEW_PASSWORD}
    {
        "signout": lambda: own.post("signout"),
        "everywhere": lambda: own.post("signout", everywhere="true"),
        "change": lambda: own.post("password", current=PASSWORD, **new),
        "reset": lambda: iam.update_login_profile(UserName=way, PasswordResetRequired=True),
        "delete": lambda: iam.delete_login_profile(UserName=way),
    }[way]()
    cluster.iam(2, prefix="~all").tag_user(UserName=way, Tags=[{"Key": "a", "Value": "b"}])
    assert copied.names_at_all_writers() == {None}
    assert other.names_at_all_writers() == {way if way == "signout" else None}
    assert own.name() == (way if way == "change" else None)
    own.sign_in(way)
    assert own.name() == (None if way in ("reset", "delete") else way)


def test_withdrawing_a_reset_revives_no_session(cluster):
    add_user(cluster, "rev")
    client = Client(cluster)
    client.sign_in("rev")
    for required in (True, False):
        cluster.iam(1).update_login_profile(UserName="rev", PasswordResetRequired=required)
        assert client.name() is None
    client.sign_in("rev")
    assert client.name() == "rev"


def test_a_cookie_is_no_sts_token_and_next_stays_in_the_console(cluster):
    add_user(cluster, "nia")
    client = Client(cluster)
    for target in ("//example.invalid/", "https://example.invalid/console/", "/console/\r\na: b"):
        assert client.sign_in("nia", next=target).headers["location"] == "/console/"
    cookie = client.http.cookies["writ-session"]
    token = cookie.replace("-", "+").replace("_", "/") + "=" * (-len(cookie) % 4)
    key = find(client.get("mfa"), "//@data-challenge")[32:]
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        cluster.sts(1, key, "secret", token).get_caller_identity()
    for forged in (cookie[:-4], "x", "%00"):
        response = client.send("GET", "mfa", headers={"cookie": f"writ-session={forged}"})
        assert response.headers["location"].startswith("/console/signin")


def test_a_switched_session_ends_with_its_role(cluster):
    add_user(cluster, "s")
    add_role(cluster, "ops", {"AWS": cluster.account_id}, "sts:AssumeRole")
    client, account = Client(cluster, 3), cluster.account_id
    client.sign_in("s")
    assert "sts:AssumeRole" in alert(client.post("switch-role", account=account, roleName="no"))
    client.post("switch-role", account=account, roleName="ops")
    switched = client.copy(1)
    assert switched.names_at_all_writers() == {"ops/s_"}
    client.post("switch-back")
    cluster.iam(1, prefix="~all").delete_role(RoleName="ops")
    assert client.name() == "s"
    for node in WRITER_NUMBERS:
        ended = switched.copy(node)
        assert find(ended.get("users"), "//h1") == "Your role session has ended"
        assert ended.name() == "s"
    # The sign-in behind the switch returns only while it is valid itself.
    client.post("signout")
    cluster.wait()
    assert switched.names_at_all_writers() == {None}


@pytest.mark.parametrize("algorithm", ["ES256", "EdDSA", "RS256"])
def test_only_a_fresh_assertion_of_the_registered_passkey_signs_in(cluster, algorithm):
    add_user(cluster, algorithm)
    key = add_passkey(cluster, lambda client: client.sign_in(algorithm), algorithm)
    client = Client(cluster)
    page = client.sign_in(algorithm)

    def verify(response):
        pending = find(page, "//*[@name='pending']/@value")
        return client.post("second-factor", pending=pending, passkey=response).status_code

    wrong = [
        "{",
        key.respond(page, 5),
        key.respond(page, 6, flags=0),
        key.respond(page, 6, host="example.invalid"),
        key.respond(page, 6, origin="https://example.invalid"),
        key.respond(page, 6, origin=key.origin.replace("//", "//evil")),
        key.respond(page, 6, challenge="AAAA"),
        key.respond(page, 6, type="webauthn.create"),
        Passkey(algorithm, key.origin).respond(page, 6),
    ]
    assert ({verify(response) for response in wrong}, client.name()) == ({403}, None)
    assert [verify(key.respond(page, count)) for count in (6, 7)] == [303, 403]
    iam = cluster.iam(1)
    [device] = iam.list_mfa_devices(UserName=algorithm)["MFADevices"]
    assert not iam.list_virtual_mfa_devices()["VirtualMFADevices"]
    iam.deactivate_mfa_device(UserName=algorithm, SerialNumber=device["SerialNumber"])
    assert client.sign_in(algorithm).status_code == 303


def test_each_registration_has_a_fresh_challenge_and_keeps_the_transports(cluster):
    add_user(cluster, "nfc")
    client, other = signed = Client(cluster), Client(cluster)
    for one in signed:
        one.sign_in("nfc")
    pages = [one.get("mfa") for one in (client, client, other)]
    assert len({find(page, "//@data-challenge") for page in pages}) == 3
    key = Passkey("ES256", console(cluster, 1).removesuffix("/console/"))
    for page, status in (pages[2], 400), (pages[0], 303):
        response = json.loads(key.respond(page, 5)) | {"transports": ["nfc", "usb"]}
        added = client.post("mfa/passkey", label="key", passkey=json.dumps(response))
        assert added.status_code == status
    assert find(Client(cluster).sign_in("nfc"), "//@data-transports") == "nfc,usb"


def test_a_correct_password_does_not_clear_failed_second_factors(cluster):
    add_user(cluster, "max")
    add_passkey(cluster, lambda client: client.sign_in("max"))
    client = Client(cluster)
    for _ in range(LIMIT):
        pending = find(client.sign_in("max"), "//*[@name='pending']/@value")
        client.post("second-factor", pending=pending, code="000000")
    assert client.sign_in("max").status_code == 403


def test_only_an_operator_recovers_a_root_user(cluster):
    account, client = "222222222222", Client(cluster)
    assert cluster.writ("account", "create", account).returncode == 0
    cluster.iam(1, prefix="~latest").get_user()

    def link(account, *flags, env=None):
        flags = "--endpoint", cluster.grpc(1), *flags
        return cluster.writ("account", "root-link", account, *flags, env=env)

    def set_up(account, *flags):
        created = link(account, *flags)
        assert created.returncode == 0, created.stderr
        token = created.stdout.strip().split("token=")[1]
        passwords = {"password": PASSWORD, "confirm": PASSWORD}
        return client.post("root-setup", token=token, email="two@example.com", **passwords)

    def sign_in(client, password=PASSWORD):
        return client.post("root-signin", email="TWO@example.com", password=password)

    set_up(account, "--as-node", cluster.node(1).data_dir)
    assert "Another account" in alert(set_up(cluster.account_id))
    add_passkey(cluster, sign_in)
    set_up(account)
    assert "Use a passkey" in sign_in(client).text
    set_up(account, "--reset-mfa")
    sign_in(client)
    new = {"password": NEW_PASSWORD, "confirm": NEW_PASSWORD}
    assert "current password" in alert(client.post("password", current="wrong", **new))
    client.post("password", current=PASSWORD, **new)
    assert sign_in(Client(cluster), NEW_PASSWORD).status_code == 303
    assert "does not exist" in link("333333333333").stderr
    add_user(cluster, "admin")
    key = Credentials.of(cluster.iam(1).create_access_key(UserName="admin")["AccessKey"])
    assert "root access key" in link(account, env=key.environment()).stderr


def test_the_root_user_enrols_despite_a_namesake_and_an_abandoned_device(cluster):
    cluster.iam(1).create_user(UserName=cluster.account_id)
    link = json.loads((cluster.directory / "dev.json").read_text())["root_link"]
    client, root = Client(cluster), {"email": "one@example.com", "password": PASSWORD}
    client.post("root-setup", token=link.split("token=")[1], confirm=PASSWORD, **root)
    client.post("root-signin", **root)
    client.post("mfa/totp", name="root")
    again = client.post("mfa/totp", name="root")
    serial, seed = (find(again, f"//*[@name='{name}']/@value") for name in ("serial", "seed"))
    device = Device({"SerialNumber": serial, "Base32StringSeed": seed.encode()})
    client.post("mfa/totp/enable", serial=serial, code1=device.code(), code2=device.code())
    assert "MFA code" in client.post("root-signin", **root).text


def test_a_saml_response_works_once_and_its_session_ends_with_the_provider(cluster, tmp_path):
    path = f"saml/{cluster.account_id}/portal"
    idp = IdentityProvider(tmp_path, console(cluster, 1, path))
    made = cluster.iam(1).create_saml_provider(Name="portal", SAMLMetadataDocument=idp.metadata)
    provider = made["SAMLProviderArn"]
    role = add_role(cluster, "saml", {"Federated": provider}, "sts:AssumeRoleWithSAML")

    def issue(name):
        attributes = {"Role": [f"{provider},{role}"], "RoleSessionName": [name]}
        return {"SAMLResponse": idp.response(attributes)}

    sam, sue, form = Client(cluster), Client(cluster), issue("sam")
    assert "console.url" in alert(sam.send("POST", path, data=form, headers={"host": "a.invalid"}))
    assert Client(cluster, 2).send("POST", path, data=form).status_code == 400
    assert not sam.send("POST", path, data=form | {"role": role + "2"}).ok
    assert sam.send("POST", path, data=form).status_code == 303
    assert "already used" in alert(sue.send("POST", path, data=form))
    sue.send("POST", path, data=issue("sue"))
    sue.copy(1).post("signout", everywhere="true")
    assert (sue.name(), sam.names_at_all_writers()) == (None, {"saml/sam"})
    cluster.iam(1, prefix="~all").delete_saml_provider(SAMLProviderArn=provider)
    assert sam.names_at_all_writers() == {None}


def test_an_openid_connect_callback_works_once_in_its_own_browser(cluster, tmp_path, request):
    idp, iam, client = CodeFlowProvider(tmp_path), cluster.iam(1), Client(cluster)
    request.addfinalizer(idp.stop)
    start = {"provider": idp.issuer.url, "role": f"arn:aws:iam::{cluster.account_id}:role/oidc"}
    assert "no provider" in alert(client.get("oidc", **start)) and not idp.asked
    provider = iam.create_open_id_connect_provider(
        Url=idp.issuer.url, ClientIDList=["writ"], ThumbprintList=["0" * 40]
    )["OpenIDConnectProviderArn"]
    assert "thumbprint" in alert(client.get("oidc", **start))
    iam.update_open_id_connect_provider_thumbprint(
        OpenIDConnectProviderArn=provider, ThumbprintList=[idp.thumbprint]
    )
    callback = idp.approve(find(client.get("oidc", **start), "//a[@class]/@href"))
    trust = iam.update_open_id_connect_provider_thumbprint
    trust(OpenIDConnectProviderArn=provider, ThumbprintList=["0" * 40])
    assert not client.get(callback).ok and "/a/token" not in idp.asked
    trust(OpenIDConnectProviderArn=provider, ThumbprintList=[idp.thumbprint])
    assert "Not authorized" in alert(client.get(callback))
    add_role(cluster, "oidc", {"Federated": provider}, "sts:AssumeRoleWithWebIdentity")
    assert "another browser" in alert(Client(cluster).get(callback))
    assert "another browser" in alert(client.get(callback + "x"))
    for idp.claims in ({"nonce": "other"}, {"aud": "other"}, {"exp": 1}, {"algorithm": "none"}):
        assert not client.get(callback).ok
    idp.claims, replay = {}, client.copy(1)
    client.get(callback)
    assert client.names_at_all_writers() == {"oidc/olga"}
    assert "already used" in alert(replay.get(callback))


def test_attempts_are_audited_without_secrets(cluster):
    add_user(cluster, "aud")
    client = Client(cluster, 2)
    client.http.headers["user-agent"] = "audited"
    for attempt in [(PASSWORD, "aud"), ("aud", NEW_PASSWORD), ("aud", PASSWORD)]:
        client.sign_in(*attempt)
    cookie = client.http.cookies["writ-session"]
    client.post("signout")
    records = all_records(cluster, 2)
    assert [
        (record["eventName"], record["userIdentity"]["userName"], record["responseElements"])
        for record in records
        if record["userAgent"] == "audited"
    ] == [
        ("ConsoleLogin", "HIDDEN_DUE_TO_SECURITY_REASONS", {"ConsoleLogin": "Failure"}),
        ("ConsoleLogin", "aud", {"ConsoleLogin": "Failure"}),
        ("ConsoleLogin", "aud", {"ConsoleLogin": "Success"}),
        ("ConsoleLogout", "aud", None),
    ]
    for secret in (PASSWORD, NEW_PASSWORD, cookie):
        assert secret not in json.dumps(records) + cluster.output()
    cluster.iam(2).generate_credential_report()
    report = cluster.iam(2).get_credential_report()["Content"].decode()
    [row] = [line.split(",") for line in report.splitlines() if line.startswith("aud,")]
    assert time.strptime(row[4][:10], "%Y-%m-%d")


def add_passkey(cluster, sign_in, algorithm="ES256"):
    client, key = Client(cluster), Passkey(algorithm, console(cluster, 1).removesuffix("/console/"))
    sign_in(client)
    added = client.post("mfa/passkey", label="key", passkey=key.respond(client.get("mfa"), 5))
    assert added.status_code == 303, alert(added)
    return key
