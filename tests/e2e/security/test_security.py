"""The cases of docs/reference/security-tests.md that no other file covers, and the secret search.

One writer and one replica run under umask 0, log at trace level and export every span.
"""

import base64
import contextlib
import gzip
import random
import re
import secrets
import types
from urllib.parse import quote

import boto3
import botocore.auth
import botocore.config
import pytest
import requests
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials as Key
from botocore.exceptions import ClientError
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.ciphers.aead import AESGCMSIV
from support.check_clients import make_api_key, make_user, policy, signed
from support.cluster import ROOT, Credentials, eventually, metric_at
from support.collector import Collector
from support.peer import Peer, message, path, random_fields, schema
from support.people import link_fields
from support.rpcs import DECISIONS, DENIED, REFUSED, REQUESTS, derive, key_request, rpcs
from support.seeds import seeded
from support.servers import ACCOUNT, Servers
from support.sign_in import ADMINISTRATOR, Client, alert
from support.totp import Device

OPEN_UMASK = ("sh", "-c", 'umask 0; exec "$@"', "sh")
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with Servers(tmp_path_factory.mktemp("writ")) as group, Collector("grpc") as collector:
        (writer,), flags = seeded(group, 1)
        replica = group.add("--role=replica", *flags)
        env = {"WRIT_LOG": "trace", "WRIT_OTLP_ENDPOINT": collector.url}
        env |= {"OTEL_TRACES_SAMPLER": "always_on", "WRIT_CONSOLE_LOCKOUT_FAILURES": "2"}
        env |= {"WRIT_SNAPSHOT_EVERY_RECORDS": "10", "WRIT_AUDIT_FILE_EVERY_S": "1"}

        def start(node):
            decisions = f"--decision-log-file={node.data_dir}.decisions"
            return node.start(decisions, wrapper=OPEN_UMASK, env=env).ready()

        start(writer).create_account()
        yield types.SimpleNamespace(
            group=group,
            writer=writer,
            replica=start(replica),
            start=start,
            collector=collector,
            iam=writer.iam("~all/"),
            root=Credentials(group.env["AWS_ACCESS_KEY_ID"], group.env["AWS_SECRET_ACCESS_KEY"]),
            account_id=ACCOUNT,
            endpoint=lambda number: f"http://{group.nodes[number - 1].aws}",
        )


def client(node, service, key):
    config = botocore.config.Config(retries={"total_max_attempts": 1})
    options = {name.lower(): value for name, value in key.environment().items()}
    return boto3.client(service, endpoint_url=f"http://{node.aws}", config=config, **options)


def post(url, key, service, body, headers=FORM, auth=botocore.auth.SigV4Auth):
    # The query signer would copy the body into the URL.
    data = "" if auth is botocore.auth.SigV4QueryAuth else body
    request = AWSRequest("POST", url, data=data, headers=headers)
    auth(Key(*key.environment().values()), service, "us-east-1").add_auth(request)
    return requests.post(request.url, data=body, headers=dict(request.headers), timeout=60)


def signed_rpc(peer, node, rpc, key, fields):
    body = message(schema()[1][rpc].input_type.name)(**fields).SerializeToString()
    request = signed(key, f"https://writ{path(rpc)}", len(body).to_bytes(5) + body, "writ")
    metadata = [(name.lower(), value) for name, value in request["headers"].items()]
    return peer.call(node.grpc, rpc, body, metadata)


def test_the_table_has_every_case_and_names_only_existing_tests():
    rows = re.findall(
        r"^\| T(\d+) \|.*?\|(.*)", (ROOT / "docs/reference/security-tests.md").read_text(), re.M
    )
    assert [int(number) for number, _ in rows] == list(range(1, 53))
    for number, evidence in rows:
        tests = re.findall(r"\[`(\w+)`\]\(\.\./\.\./(.*?)\)", evidence)
        assert tests or "Does not apply:" in evidence, number
        for name, file in tests:
            assert re.search(rf"(fn|def) {name}\(", (ROOT / file).read_text()), (number, name)


def test_no_route_accepts_a_fabricated_credential(site):
    wrong = Credentials(site.root.access_key_id, "wrong")
    api_key = make_api_key(site.iam, "routes")[0]
    bearer = {"Authorization": f"Bearer {api_key[:-8]}AAAAAAA{api_key[-1]}"}
    openapi = requests.get(f"{site.endpoint(1)}/v1/openapi.json", timeout=60).json()
    routes = [route for route, methods in openapi["paths"].items() if "post" in methods]
    routes += [f"/access/v1/{name}" for name in ("evaluation", "evaluations", "search/subject")]
    routes += [f"/v1/kubernetes/c/{name}-review" for name in ("token", "subject-access")]
    calls = [(route, "writ", "{}", {"Content-Type": "application/json"}) for route in routes]
    calls += [("/", "iam", "Action=ListUsers&Version=2010-05-08", FORM)]
    calls += [("/~all/", "sts", "Action=GetCallerIdentity&Version=2011-06-15", FORM)]
    aws_json = {"Content-Type": "application/x-amz-json-1.1"}
    target = {"X-Amz-Target": "AWSOrganizationsV20161128.ListAccounts"}
    calls += [("/", "organizations", "{}", aws_json | target)]
    # Only the scope in the `Authorization` header routes a request to the audit trail.
    with pytest.raises(ClientError, match="Signature"):
        client(site.writer, "cloudtrail", wrong).describe_trails()
    with pytest.raises(ClientError, match="Signature"):
        client(site.writer, "s3", wrong).get_object(Bucket="any", Key="any")
    for number in 1, 2:
        for route, service, body, headers in calls:
            url = site.endpoint(number) + route
            for reply in (
                post(url, wrong, service, body, headers),
                post(url, wrong, service, body, headers, botocore.auth.SigV4QueryAuth),
                post(url, Credentials("ASIA" + "A" * 16, "wrong", "AAAA"), service, body, headers),
                requests.post(url, data=body, headers=headers | bearer, timeout=60),
                requests.post(url, data=body, headers=headers, timeout=60),
            ):
                is_refused = reply.status_code in (401, 403) or "Signature" in reply.text
                assert not reply.ok and is_refused, (route, service, reply.text)
    with Peer(site.replica.data_dir) as peer:
        for rpc in schema()[1]:
            assert signed_rpc(peer, site.writer, rpc, wrong, {}) in DENIED, rpc


def test_only_federation_works_without_a_signature(site):
    with requests.Session() as http:
        for model in (
            site.iam.meta.service_model,
            client(site.writer, "sts", site.root).meta.service_model,
        ):
            for action in model.operation_names:
                form = {"Action": action, "Version": model.api_version}
                reply = http.post(site.endpoint(1), data=form, timeout=60)
                is_open = "MissingAuthenticationToken" not in reply.text
                assert is_open == action.startswith("AssumeRoleWith"), action


def test_a_user_without_policies_gets_no_answer_from_any_rpc(site):
    key, rng = make_user(site.iam, "powerless")[1], random.Random(3)
    asker = make_user(site.iam, "asker", {"Action": "writ:RequestAccess"})[1]
    site.iam.create_group(GroupName="any")
    with Peer(site.replica.data_dir, with_certificate=False) as peer:
        assert signed_rpc(peer, site.writer, "Cluster/GetStatus", site.root, {}).nodes
        ask = "AccessRequests/RequestAccess"
        pending = signed_rpc(peer, site.writer, ask, asker, REQUESTS[ask]).request
        valid = REQUESTS | {rpc: {"id": pending.id} for rpc in DECISIONS}
        for rpc in rpcs(REFUSED):
            reply = signed_rpc(peer, site.writer, rpc, key, valid.get(rpc, {}))
            if rpc == "AccessRequests/ListAccessRequests":
                assert reply.ByteSize() == 0
            else:
                assert reply in DENIED or getattr(reply, "status", None) == 403, rpc
            for _ in range(3):
                fields = random_fields(schema()[1][rpc].input_type, rng)
                signed_rpc(peer, site.writer, rpc, key, fields)
    assert "panicked" not in site.writer.log.read_text()


def test_a_new_cluster_has_no_default_credential(site):
    assert site.iam.get_account_summary()["SummaryMap"].get("AccountPasswordPresent", 0) == 0
    keys = site.iam.list_access_keys()["AccessKeyMetadata"]
    assert [key["AccessKeyId"] for key in keys] == [site.root.access_key_id]
    node = site.group.add("--init").start()
    assert node.process.wait(60) != 0 and "key-encryption key" in node.log.read_text()


def test_request_headers_set_no_condition_key(site):
    condition = {"StringEquals": {"aws:username": "admin"}}
    key = make_user(site.iam, "headers", {"Action": "iam:ListUsers", "Condition": condition})[1]
    headers = FORM | dict.fromkeys(
        ("username", "userid", "aws-username", "x-amz-username"), "admin"
    )
    reply = post(site.endpoint(1), key, "iam", "Action=ListUsers&Version=2010-05-08", headers)
    assert "AccessDenied" in reply.text


def test_self_service_rights_reach_no_other_user_and_no_policy(site):
    own = f"arn:aws:iam::{ACCOUNT}:user/${{aws:username}}"
    actions = ["iam:*AccessKey*", "iam:UpdateUser", "iam:CreateUser"]
    key = make_user(site.iam, "self", {"Action": actions, "Resource": own})[1]
    other, iam = make_user(site.iam, "other")[1], client(site.writer, "iam", key)
    assert iam.create_access_key()["AccessKey"]["UserName"] == "self"
    for victim in other, site.root:
        for named in {}, {"UserName": "self"}, {"UserName": "other"}:
            with pytest.raises(ClientError, match=r"AccessDenied|NoSuchEntity"):
                iam.update_access_key(AccessKeyId=victim.access_key_id, Status="Inactive", **named)
    everything = {"PolicyName": "own", "PolicyDocument": policy({"Action": "*"})}
    for call, fields in [
        (iam.create_access_key, {"UserName": "root"}),
        (iam.put_user_policy, {"UserName": "self", **everything}),
        (iam.attach_user_policy, {"UserName": "self", "PolicyArn": ADMINISTRATOR}),
        (iam.tag_user, {"UserName": "self", "Tags": [{"Key": "a", "Value": "b"}]}),
    ]:
        with pytest.raises(ClientError, match="AccessDenied"):
            call(**fields)
    extra = f"PolicyArn={ADMINISTRATOR}&Tags.member.1.Key=a&Tags.member.1.Value=b"
    post(
        site.endpoint(1), key, "iam", f"Action=UpdateUser&Version=2010-05-08&UserName=self&{extra}"
    )
    assert not site.iam.list_attached_user_policies(UserName="self")["AttachedPolicies"]
    assert not site.iam.list_user_tags(UserName="self")["Tags"]


def test_no_name_stands_for_the_root_user(site):
    with pytest.raises(ClientError, match="AccessDenied"):
        client(site.writer, "iam", make_user(site.iam, "root")[1]).list_users()
    for name in " root", "root\n", "ROOT", "r\u043eot", "<root_account>":
        with pytest.raises(ClientError, match=r"ValidationError|EntityAlreadyExists"):
            site.iam.create_user(UserName=name)


def test_no_altered_session_token_authenticates(site):
    made = Credentials.of(client(site.writer, "sts", site.root).get_session_token()["Credentials"])

    def status(token):
        key = Credentials(
            made.access_key_id, made.secret_access_key, base64.b64encode(token).decode()
        )
        body = "Action=GetCallerIdentity&Version=2011-06-15"
        return post(site.endpoint(1), key, "sts", body).status_code

    token = base64.b64decode(made.session_token)
    assert status(token) == 200
    altered = [token + b"\0", token[1:], token[:-1], token[:-16], token[:20]]
    for at in [*range(24), *range(24, len(token), 8)]:
        altered.append(token[:at] + bytes([token[at] ^ 1]) + token[at + 1 :])
    assert {status(one) for one in altered} == {403}


def test_the_console_trusts_no_host_or_origin_header(site):
    headers = {"Host": "evil.invalid", "Origin": "http://evil.invalid"}
    role = f"arn:aws:iam::{ACCOUNT}:role/any"
    start = {"provider": "https://idp.invalid", "role": role}
    assert "console.url" in alert(Client(site).send("GET", "oidc", params=start, headers=headers))
    for method in "GET", "OPTIONS":
        for route in "/console/", "/console/signin", "/v1/check", "/":
            reply = Client(site).send(method, route, headers=headers)
            assert not re.search("evil|access-control-allow", str(reply.headers), re.I)
    scripts = [file.read_text() for file in (ROOT / "crates/web-console").rglob("*.js")]
    assert scripts and not re.search("localStorage|sessionStorage", "".join(scripts))


def test_sign_in_replaces_a_planted_cookie_and_a_lockout_survives_a_crash(site):
    for name in "mallory", "lou":
        site.iam.create_user(UserName=name)
        site.iam.create_login_profile(UserName=name, Password="Correct1horse")
    planter = Client(site)
    planter.sign_in("mallory")
    victim = planter.copy(1)
    assert "HttpOnly" in victim.sign_in("lou").headers["set-cookie"]
    assert (victim.name(), planter.name()) == ("lou", "mallory")
    for _ in range(2):
        Client(site).sign_in("lou", "wrong")
    site.writer.kill()
    site.writer.log.rename(site.group.directory / "before-crash.log")
    site.start(site.writer)
    assert Client(site).sign_in("lou").status_code == 403


def plant(site):
    """Creates and uses each kind of secret at both nodes, in failing calls too."""
    iam, password = site.writer.iam("~all/"), "Aa1" + secrets.token_hex(12)
    key = make_user(iam, "planted", {"Action": "*"})[1]
    iam.create_login_profile(UserName="planted", Password=password)
    api_key = make_api_key(iam, "gateway")[0]
    device = Device(iam.create_virtual_mfa_device(VirtualMFADeviceName="d")["VirtualMFADevice"])
    iam.enable_mfa_device(UserName="gateway", SerialNumber=device.serial, **device.two_codes())
    git = iam.create_service_specific_credential(
        UserName="planted", ServiceName="codecommit.amazonaws.com"
    )
    session = Credentials.of(client(site.writer, "sts", key).get_session_token()["Credentials"])
    rejected = secrets.token_hex(20)
    found = {}
    for number, node in enumerate((site.writer, site.replica), 1):
        browser = Client(site, number)
        if node is site.writer:
            browser.sign_in("planted", rejected)
            browser.sign_in("planted", password)
            assert browser.name() == "planted"
            found["cookie"] = browser.http.cookies["writ-session"]
            found["sign-in link"] = plant_link(site, number, password)
        else:
            assert browser.send("POST", "signin", data={"password": password}).status_code == 403
        for one in key, session, Credentials(session.access_key_id, "wrong", session.session_token):
            sts = client(node, "sts", one)
            requests.get(sts.generate_presigned_url("get_caller_identity"), timeout=60)
            with contextlib.suppress(ClientError):
                sts.get_caller_identity()
            for bearer in api_key, rejected:
                check = {"request": signed(one), "action": "shop:Read", "resource": "*"}
                headers = {"Authorization": f"Bearer {bearer}"}
                requests.post(
                    f"http://{node.aws}/v1/authorize", json=check, headers=headers, timeout=60
                )
        with Peer(site.replica.data_dir) as peer:
            peer.call(
                node.grpc, "Authorization/Check", {}, [("authorization", f"Bearer {api_key}")]
            )
            signed_rpc(peer, node, "Cluster/GetStatus", session, {})
        with pytest.raises(ClientError):
            client(node, "iam", key).change_password(OldPassword=rejected, NewPassword=password)
        with pytest.raises(ClientError):
            role = {"RoleArn": f"arn:aws:iam::{ACCOUNT}:role/any", "RoleSessionName": "ci"}
            sts.assume_role_with_web_identity(**role, WebIdentityToken=rejected)
    join_token = site.writer.writ("token", "create", "--role", "replica")
    today = key_request(key, "s3")["date"]
    return found | {
        "password": password,
        "rejected secret": rejected,
        "root key": site.root.secret_access_key,
        "access key": key.secret_access_key,
        "day key": derive(f"AWS4{key.secret_access_key}".encode(), today),
        "session secret": session.secret_access_key,
        "session token": session.session_token,
        "API key": api_key,
        "Git password": git["ServiceSpecificCredential"]["ServicePassword"],
        "MFA seed": base64.b32decode(device.seed + b"=" * (-len(device.seed) % 8)),
        "join token": join_token.removeprefix("writ-join-").partition(".")[0],
        "bootstrap secret": (site.group.directory / "secret").read_text().strip(),
    }


def plant_link(site, number, password):
    """Opens and uses a link at one node, then tries it again. Returns its token."""
    site.writer.iam().create_user(UserName=f"invited{number}")
    fields = link_fields(site.writer.writ("user", "link", f"invited{number}"))
    for statuses in (200, 303), (403, 403):
        browser = Client(site, number)
        opened = browser.get("set-password", **fields)
        used = browser.post("set-password", **fields, password=password, confirm=password)
        assert (opened.status_code, used.status_code) == statuses
    return fields["token"]


def cluster_keys(site):
    """Decrypts the data key and the CA key in the replica's Raft log, with the writers' KEK."""
    kek, cluster_id = (
        bytes.fromhex(site.group.kek.read_text()),
        site.writer.identity()["cluster_id"],
    )
    stored = b"".join(file.read_bytes() for file in site.replica.data_dir.rglob("db"))
    found = {"KEK": kek}
    # Fields 2 and 3 of both `DataKey` and `Sealed`: a nonce, then the ciphertext's length.
    for match in re.finditer(rb"\x12\x0c(.{12})\x1a(\x30|[\x80-\xff]\x01)", stored, re.S):
        sealed = stored[match.end() : match.end() + match[2][0]]
        for name in "data key 1", "certificate authority":
            with contextlib.suppress(InvalidTag):
                aad = f"writ {name} of {cluster_id}".encode()
                found[name] = AESGCMSIV(kek).decrypt(match[1], sealed, aad)
    assert len(found) == 3
    ca = serialization.load_der_private_key(found["certificate authority"], None)
    return found | {"CA private number": ca.private_numbers().private_value.to_bytes(32)}


def spellings(secret):
    raw = secret.encode() if isinstance(secret, str) else secret
    texts = raw.hex(), quote(raw, safe=""), str(list(raw))[1:-1]
    encoded = base64.b64encode(raw).rstrip(b"="), base64.b32encode(raw).rstrip(b"=")
    return {raw, *encoded, *(text.encode() for text in texts)}


def test_planted_secrets_are_in_no_file_backup_log_trace_or_metric(site):
    planted, directory, places = plant(site), site.group.directory, {}
    snapshots = [(node, metric_at(node.ops, "writ_snapshot_lsn")) for node in site.group.nodes[:2]]

    def have_new_snapshots():
        site.iam.tag_user(UserName="planted", Tags=[{"Key": "planted", "Value": "again"}])
        return all(metric_at(node.ops, "writ_snapshot_lsn") > lsn for node, lsn in snapshots)

    def has_trail_file():
        files = site.writer.data_dir.rglob("*.json.gz")
        return any(b"planted" in gzip.decompress(file.read_bytes()) for file in files)

    eventually(have_new_snapshots, 60, "snapshots with the secrets")
    eventually(has_trail_file, 60, "a trail file with the calls")
    site.writer.writ("backup", "create", directory / "backup")
    for node in site.replica, site.writer:
        for route in "metrics", "livez", "readyz?verbose":
            reply = requests.get(f"http://{node.ops}/{route}", timeout=60)
            assert str(directory) not in reply.text
            places[reply.url] = reply.content
        node.stop()
    planted |= cluster_keys(site)
    places["traces"] = b"".join(site.collector.exports)
    for file in set(directory.rglob("*")) - {site.group.kek, directory / "secret"}:
        if file.is_file():
            content = file.read_bytes()
            places[file] = gzip.decompress(content) if file.suffix == ".gz" else content
    assert b"TRACE" in places[site.writer.log] and b"CreateAccessKey" in places["traces"]
    # The search must be able to read the logs, snapshots and audit files.
    readable = " ".join(str(place) for place, content in places.items() if b"planted" in content)
    for part in "/db", "/snapshots/", ".json.gz", ".decisions":
        assert part in readable
    assert not [
        (name, place)
        for name, secret in planted.items()
        for place, content in places.items()
        if any(spelling in content for spelling in spellings(secret))
    ]


def test_only_the_owner_can_reach_the_data_under_umask_0(site):
    for node in site.writer, site.replica:
        files = [node.data_dir, *node.data_dir.rglob("*")]
        assert not [file for file in files if file.stat().st_mode & 0o077]
