"""Every row of the table of operations, over HTTP and gRPC."""

import base64
import functools
import itertools
import re
from types import SimpleNamespace

import pytest
from google.protobuf import json_format, message_factory
from support import trail
from support.agents import create_profile
from support.check_clients import make_user, policy
from support.client_requests import REPLICA, SERVICE
from support.cluster import Credentials
from support.cuts import cut, heal
from support.operations import OPERATIONS_SERVICE, ROWS, over_grpc, over_http
from support.peer import Peer, schema

READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"
CHECK = {"principal": "arn:aws:iam::123456789012:user/ada", "action": "s3:Get", "resource": "*"}
GRANT = {"subject": {"user": "ada", "member_of": "staff"}}
SHOP = {"document": '{"Name": "shop", "Actions": [{"Name": "Read"}]}'}
# Each call gets a number of its own, for the names that it uses up.
SERIALS = itertools.count(770_000)
# The values that differ between two equal calls.
VOLATILE = re.compile(
    r"(\w*_ms|\w*[tT]oken|\w*[sS]ecret\w*|\w*(id|Id|ID)|url|free_bytes|\w*Date|eventTime|userAgent"
    r"|protocol|tlsDetails|resumed|xml|nodes|members|keys|tokens|instances|conflicts|name"
    r"|term|leader|control_plane_stalled)"
)
# The actions of the IAM calls that an operation makes for its caller.
MADE_CALLS = {"Query": ["iam:GetUser"], "ResolveConflict": ["iam:TagUser", "iam:UntagUser"]}
# These get past their authorization, and then find nothing to act on.
STATUSES = {"PreviewUndelete": 404, "RemoveNode": 404, "RetireCa": 400, "ExportHistory": 400}


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def site(cluster):
    iam = cluster.iam(1, prefix="~all")
    make_user(iam, "ada", {"Action": "s3:*"})
    iam.create_group(GroupName="staff")
    create_profile(iam, "web")
    cut(cluster, 2)
    for number in 1, 2:
        tags = [{"Key": f"k{index}", "Value": str(number)} for index in range(12)]
        cluster.iam(number).tag_user(UserName="ada", Tags=tags)
    heal(cluster)
    endpoint, root = cluster.endpoint(1), cluster.administrator
    with Peer(cluster.node(1).data_dir, with_certificate=False) as peer:
        yield SimpleNamespace(
            cluster=cluster,
            iam=iam,
            local=cluster.iam(1),
            http=functools.partial(over_http, endpoint),
            grpc=functools.partial(over_grpc, peer, cluster.grpc(1)),
            root=lambda name, fields=None: succeeded(over_http(endpoint, name, root, fields or {})),
        )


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
        ('{"user": "ada"}'.encode("utf-16"), "UTF-8"),
    ],
)
def test_a_bad_request_names_its_cause(site, body, cause):
    status, error = site.http("DisableUser", site.cluster.administrator, body)
    assert status == 400 and cause in error["message"], error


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


def succeeded(answer):
    assert answer[0] == 200, answer
    return answer[1]


def pending_request(site, name=None):
    """Returns the id of a new access request by this user, or else by a new one."""
    if name is None:
        name = f"n{next(SERIALS)}"
        make_user(site.local, name, {"Action": "writ:RequestAccess"})
    # A key of its own keeps this call out of the records that the test compares.
    key = Credentials.of(site.local.create_access_key(UserName=name)["AccessKey"])
    reply = succeeded(site.http("RequestAccess", key, request(site, "RequestAccess")))
    site.local.delete_access_key(UserName=name, AccessKeyId=key.access_key_id)
    return reply["request"]["id"]


def request(site, name, requester=None):
    """Returns a valid request, and creates the things that it acts on."""
    root, serial = site.root, next(SERIALS)
    fresh, lasting = f"n{serial}", GRANT | {"duration_seconds": 3600}
    match name:
        case "Check" | "Plan":
            return CHECK
        case "BatchCheck":
            return {"checks": [CHECK]}
        case "CompareTokens":
            return dict.fromkeys(["one", "other"], root("ListConflicts")["consistency_token"])
        case "WaitForPropagation":
            return {"scope": "all"}
        case "PreviewUndelete":
            return {"filter": {"author": "user/ada", "since_ms": 1}}
        case "ExportHistory":
            return {"at": "now"}
        case "CreateGrant":
            return lasting
        case "ExtendGrant" | "EndGrant":
            root("CreateGrant", lasting)
            return GRANT if name == "EndGrant" else lasting
        case "DisableUser" | "EnableUser" | "ListCreatedCredentials" | "CreateApiKey":
            site.local.create_user(UserName=fresh)
            return {"user": fresh}
        case "CreateSignInLink" | "UnlockUser" | "GetSignInStatus":
            site.local.create_user(UserName=fresh)
            return {"user": fresh}
        case "SetMfaRequirement":
            return {"required": False}
        case "RequestAccess":
            site.local.create_group(GroupName=fresh)
            return {"group": fresh, "duration_seconds": 3600, "reason": "on call"}
        case "ApproveAccessRequest" | "DenyAccessRequest" | "ListAccessRequests":
            return {"id": pending_request(site)}
        case "CancelAccessRequest":
            # Cancelling needs no `Allow`, so the call that must fail names another user's request.
            return {"id": pending_request(site, requester)}
        case "RevokeApiKey":
            site.local.create_user(UserName=fresh)
            return {"user": fresh, "id": root("CreateApiKey", {"user": fresh})["key"]["id"]}
        case "RevokeRoleSessions":
            return {"role": "web"}
        case "CreateJoinToken":
            return {"role": "ROLE_REPLICA"}
        case "RevokeJoinToken":
            root("CreateJoinToken", {"role": "ROLE_REPLICA"})
            return {"id": root("ListJoinTokens")["tokens"][0]["id"]}
        case "ShowConflict" | "ResolveConflict":
            first = {"id": root("ListConflicts")["conflicts"][0]["id"]}
            return first if name == "ShowConflict" else first | {"choice": "1"}
        case "PreviewConflictCause":
            return {"id": root("ListConflictCauses")["causes"][0]["id"], "decision": "1"}
        case "ResolveConflictCause":
            token = f"keep.{'0' * 20}." + root("ListConflicts")["consistency_token"]
            return {"id": "0" * 20, "decision": "keep", "preview_token": token}
        case "WhoCan":
            return {"action": "s3:GetObject", "resource": "*"}
        case "WhatCan":
            return {"principal": CHECK["principal"]}
        case "CompareAccess":
            return {"attachments": {"owner": {"user": "ada"}, "attach": [READ_ONLY]}}
        case "RegisterInstance":
            return {"name": fresh, "instance_profile": "web"}
        case "RevokeInstance":
            root("RegisterInstance", {"name": fresh, "instance_profile": "web"})
            return {"name": fresh}
        case "PutService":
            return SHOP
        case "AcceptFinding":
            return {"id": "0" * 16, "reason": "intended", "duration_seconds": 60}
        case "ReopenFinding":
            return {"id": "0" * 16}
        case "GetService" | "DeleteService":
            root("PutService", SHOP)
            return {"name": "shop"}
        case "Query":
            form = b"Action=GetUser&UserName=ada&Version=2010-05-08"
            return {"form": base64.b64encode(form).decode()}
        case "ApplyCompliancePreset":
            return {"dry_run": True}
        case "CreateAccount":
            return {"account_id": f"000000{serial}"}
        case "CreateRootLink":
            return {"account_id": site.cluster.account_id}
        case "RemoveNode" | "ListUnsharedWrites" | "ResubmitWrites":
            return {"node": 99}
        case "RotateKey":
            return {"kind": "KEY_KIND_SESSION"}
        case "RotateCa":
            return {"delay_ms": 3_600_000}
        case _:
            return {}
