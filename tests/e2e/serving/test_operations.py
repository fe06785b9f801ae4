"""Every row of the table of operations, over HTTP and gRPC."""

import itertools
import re

import grpc
import pytest
from google.protobuf import json_format, message_factory
from support import trail
from support.check_clients import make_user, policy
from support.client_requests import REPLICA, SERVICE
from support.operation_requests import CHECK, SERIALS, STATUSES, open_site, request
from support.operations import OPERATIONS_SERVICE, ROWS, over_http
from support.peer import Peer, schema

# The values that differ between two equal calls.
VOLATILE = re.compile(
    r"(\w*_ms|\w*[tT]oken|\w*[sS]ecret\w*|\w*(id|Id|ID)|url|free_bytes|\w*Date|eventTime|userAgent"
    r"|protocol|tlsDetails|resumed|xml|nodes|members|keys|tokens|instances|conflicts|name"
    r"|term|leader|control_plane_stalled)"
)
# The actions of the IAM calls that an operation makes for its caller.
MADE_CALLS = {"Query": ["iam:GetUser"], "ResolveConflict": ["iam:TagUser", "iam:UntagUser"]}


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def site(cluster):
    with open_site(cluster) as site:
        yield site


@pytest.fixture(scope="module")
def results(site):
    """Calls each row in both protocols, with each credential of a user that first lacks and then
    has the row's actions. Returns the statuses, the replies and the credential's audit records."""
    found, credentials = {}, {}
    # A CA rotation would change the replies of the other rows.
    for row in sorted(ROWS.values(), key=lambda row: (row.name.endswith("Ca"), row.name)):
        users, denied = {protocol: caller(site, []) for protocol in ("grpc", "http")}, {}
        actions = row.entry["x-writ-actions"] + MADE_CALLS.get(row.name, [])
        document = {"PolicyName": "own", "PolicyDocument": policy({"Action": actions})}
        for protocol, user in users.items():
            for kind in set(accepted(row)) & set(kinds(row)):
                denied[kind, protocol] = call(site, row, protocol, user[kind])
            site.local.put_user_policy(UserName=user["name"], **document)
            if row.name == "CreateRootLink":
                user["signature"] = site.cluster.administrator
        for kind, protocol in itertools.product(kinds(row), users):
            key = row.name, kind, protocol
            credentials[key] = users[protocol][kind]
            answer = call(site, row, protocol, credentials[key], users[protocol]["name"])
            found[key] = [answer, denied.get(key[1:])]
    records = trail.all_records(site.cluster, 1)
    for key, credential in credentials.items():
        key_id = credential.split("_")[1] if key[1] != "signature" else credential.access_key_id
        own = [it for it in records if it["userIdentity"].get("accessKeyId") == key_id]
        if credential is site.cluster.administrator:
            own = [it for it in own if it["eventName"] == key[0]]
        found[key].append(sorted(map(steady, own), key=repr))
    return found


@pytest.mark.parametrize("name", ROWS)
def test_both_protocols_give_one_result_and_one_record(site, results, name):
    row = ROWS[name]
    for kind in kinds(row):
        assert results[name, kind, "grpc"] == results[name, kind, "http"], kind
        (status, reply), denied, records = results[name, kind, "http"]
        if kind not in accepted(row):
            assert status == 401 and "does not accept an API key" in reply["message"], kind
            assert [record["errorCode"] for record in records] == ["unauthenticated"]
            continue
        assert status == STATUSES.get(name, 200), (kind, reply)
        if name == "ListAccessRequests":
            assert denied == (200, {"requests": []}) and len(reply["requests"]) == 1
        else:
            # `Query` puts the status of its IAM call into the reply.
            assert denied[1].get("status", denied[0]) == 403, (kind, denied)
        is_change = row.entry["x-writ-effect"] == "change"
        assert is_change == any(not record["readOnly"] for record in records), records
    assert site.http(name, None, {})[0] == site.grpc(row.rpc, None, {})[0] == 401


@pytest.mark.parametrize(
    ("rpc", "action", "accepted"),
    [
        ("Authorization/StreamCheck", "writ:Check", ["checks", "operations"]),
        ("Backup/CreateBackup", "writ:CreateBackup", ["signature"]),
        ("Conflicts/WatchConflicts", "writ:ListConflicts", ["signature", "operations"]),
    ],
)
def test_a_stream_without_a_route_takes_only_its_credentials(site, rpc, action, accepted):
    users, fields = [caller(site, [action]), caller(site, [])], CHECK if "Check" in rpc else {}
    for kind in "signature", "checks", "operations":
        statuses = [site.grpc(rpc, user[kind], fields)[0] for user in users]
        assert statuses == ([200, 403] if kind in accepted else [401, 401]), kind


@pytest.mark.parametrize(
    "name", ["CreateGrant", "CreateSignInLink", "DisableUser", "GetKeyStatus", "RemoveNode"]
)
def test_a_replica_sends_the_caller_to_a_writer(site, name):
    cluster = site.cluster
    replica = cluster.endpoint(REPLICA)
    status, error = over_http(replica, name, cluster.administrator, request(site, name))
    assert (status, error["code"]) == (400, "NotAWriter")
    if name == "CreateGrant":
        assert error["message"].split()[-1] in map(cluster.endpoint, (1, 2, 3))


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (b'{"usr": "ada"}', "usr"),
        (b'{"user": "ada", "user": "bob"}', "`user` appears twice"),
        (b'{"user": 7}', "`user`"),
        (b"user=ada", "line 1"),
        (b"{}", "user name"),
        (b" ", "empty"),
        pytest.param(b'{"user": ' + b"[" * 80_000, "limit of 127 levels", id="nested"),
        ('{"user": "ada"}'.encode("utf-16"), "UTF-8"),
    ],
)
def test_a_bad_request_names_its_cause(site, body, cause):
    status, error = site.http("DisableUser", site.cluster.administrator, body)
    assert status == 400 and cause in error["message"], error


def test_a_refused_reason_names_the_character(site):
    fields = request(site, "CreateGrant") | {"reason": "on\tcall"}
    status, error = site.http("CreateGrant", site.cluster.administrator, fields)
    assert status == 400 and "U+0009 at 3" in error["message"], error


def test_a_grpc_client_may_compress_its_calls(site):
    key = caller(site, ["writ:Check"])["checks"]
    with Peer(site.cluster.node(1).data_dir, with_certificate=False) as peer:
        check = CHECK | {"resource": "arn:aws:s3:::" + "a" * 1000}
        options = {"metadata": [("authorization", f"Bearer {key}")], "timeout": 60}
        stub = peer.stub(site.cluster.grpc(1), "Authorization/Check")
        [reply] = stub(iter([check]), compression=grpc.Compression.Gzip, **options)
        assert reply.verdict and not reply.error_code


def test_what_can_is_exact_under_a_permissions_boundary(site):
    arn, _ = make_user(site.iam, "bounded", {"Action": "s3:*"}, {"Action": "sqs:*"})
    only = policy({"Action": "s3:GetObject"})
    boundary = site.iam.create_policy(PolicyName="boundary", PolicyDocument=only)["Policy"]["Arn"]
    site.iam.put_user_permissions_boundary(UserName="bounded", PermissionsBoundary=boundary)
    services = site.root("WhatCan", {"principal": arn})["services"]
    shares = {one["service"]: [grant["share"] for grant in one["grants"]] for one in services}
    assert shares == {"s3": ["SHARE_SOME"], "sqs": ["SHARE_NOTHING"]}
    printed = site.cluster.writ("access", "what-can", "--principal", arn).stdout
    assert "s3:* on * (in part)" in printed and "sqs:* on * (not as things are)" in printed


def test_a_key_for_operations_needs_the_permission_for_an_access_key(site):
    _, key = make_user(site.iam, "keeper", {"Action": "iam:CreateServiceSpecificCredential"})
    create = ["api-key", "create", "--user", "keeper"]
    done = site.cluster.writ(*create, "--operations", env=key.environment())
    assert done.returncode == 1 and "iam:CreateAccessKey" in done.stderr
    assert site.cluster.writ(*create, env=key.environment()).returncode == 0
    assert site.cluster.writ(*create, "--operations").returncode == 0
    listed = site.root("ListApiKeys", {"user": "keeper"})["keys"]
    assert sorted(one["operations"] for one in listed) == [False, True]


@pytest.mark.parametrize("service", [SERVICE, OPERATIONS_SERVICE])
def test_a_deny_on_either_service_name_covers_a_key_for_operations(site, service):
    named = {"StringEquals": {"iam:ServiceSpecificCredentialServiceName": service}}
    deny = {"Effect": "Deny", "Action": "iam:*", "Condition": named}
    _, key = make_user(site.local, service, {"Action": "*"}, deny)
    assert site.http("CreateApiKey", key, {"user": service, "operations": True})[0] == 403
    status, _ = site.http("CreateApiKey", key, {"user": service})
    assert status == (403 if service == SERVICE else 200)


def caller(site, actions):
    """Returns a new user's name, and its credentials by their kind."""
    name = f"n{next(SERIALS)}"
    user = {"name": name}
    _, user["signature"] = make_user(site.local, name, *([{"Action": actions}] if actions else []))
    for kind, service in ("checks", SERVICE), ("operations", OPERATIONS_SERVICE):
        made = site.local.create_service_specific_credential(UserName=name, ServiceName=service)
        user[kind] = made["ServiceSpecificCredential"]["ServiceCredentialSecret"]
    return user


def kinds(row):
    """The tests' signer signs only POST requests."""
    return ["checks", "operations", *(["signature"] if row.verb == "post" else [])]


def accepted(row):
    keys = {"any": ["checks", "operations"], "operations": ["operations"], "none": []}
    return ["signature", *keys[row.entry["x-writ-api-key"]]]


def call(site, row, protocol, credential, requester=None):
    fields = request(site, row.name, requester)
    if protocol == "http":
        status, reply = site.http(row.name, credential, fields)
    else:
        fields = {"check": fields} if row.name == "Plan" else fields
        status, reply = site.grpc(row.rpc, credential, fields)
    if not row.has_message_form:
        return status, {}
    return status, steady(as_json(row, reply) if status == 200 else {"message": reply["message"]})


def as_json(row, reply):
    """Returns the JSON that Google's own library makes of either protocol's reply."""
    if isinstance(reply, dict):
        kind = message_factory.GetMessageClass(schema()[1][row.rpc].output_type)
        reply = json_format.ParseDict(reply, kind())
    form = {"preserving_proto_field_name": True, "always_print_fields_with_no_presence": True}
    return json_format.MessageToDict(reply, **form)


def steady(value):
    if isinstance(value, dict):
        return {k: "…" if VOLATILE.fullmatch(k) else steady(v) for k, v in value.items()}
    if isinstance(value, list):
        return [steady(one) for one in value]
    numbered = r"(?<=access-request/)\w+|77\d{4}"
    return re.sub(numbered, "N", value) if isinstance(value, str) else value
