"""The check API at a read replica, over HTTP and gRPC."""

import codecs
import json
import queue
from pathlib import Path

import grpc
import pytest
import requests
from grpc_health.v1 import health_pb2, health_pb2_grpc
from support.calls import device_of
from support.check_clients import Grpc, Http, make_api_key, make_user, policy, signed
from support.cluster import Credentials, token_of

REPLICA = 4
OTHER = "222222222222"
READ = {"Action": "shop:Read"}
ALLOW, IMPLICIT_DENY = 1, 3
CHECK = {"principal": "unknown", "action": "shop:Read", "resource": "*"}


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def key(iam):
    return make_api_key(iam, "shop")[0]


@pytest.fixture(scope="module")
def api(cluster, key):
    return Http(cluster.endpoint(REPLICA), key)


@pytest.fixture(scope="module")
def rpc(cluster):
    client = Grpc(cluster, REPLICA)
    with client.channel:
        yield client


@pytest.fixture(scope="module")
def reader(iam):
    return make_user(iam, "reader", {"Sid": "Reads", **READ})


@pytest.fixture(scope="module")
def role(cluster, iam):
    """Returns the role's ARN and a function that assumes it."""
    _, user = make_user(iam, "assumer", {"Action": "sts:*"})
    trust = {"Effect": "Allow", "Action": "sts:*", "Principal": {"AWS": cluster.account_id}}
    trust = json.dumps({"Version": "2012-10-17", "Statement": trust})
    arn = iam.create_role(RoleName="app", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    team = {"Action": "shop:Write", "Resource": "arn:aws:shop:::${aws:PrincipalTag/team}/*"}
    iam.put_role_policy(RoleName="app", PolicyName="own", PolicyDocument=policy(READ, team))
    sts = cluster.sts(1, user.access_key_id, user.secret_access_key)

    def assume(name="job", **more):
        return Credentials.of(
            sts.assume_role(RoleArn=arn, RoleSessionName=name, **more)["Credentials"]
        )

    return arn, assume


def grant(principal, effect="Allow"):
    return json.loads(
        policy({"Effect": effect, "Action": "shop:*", "Principal": {"AWS": principal}})
    )


def test_a_check_names_its_statement_and_an_unknown_principal_is_denied(api, reader):
    arn, _ = reader
    statement = {"policy": f"{arn}/inline/own", "sid": "Reads", "index": 0, "allows": True}
    assert api.check(arn)["statements"] == [statement]
    checks = [{**CHECK, "principal": arn}, CHECK, {**CHECK, "principal": arn, "action": "a:B"}]
    _, reply = api.post(
        "/v1/check/batch", codecs.BOM_UTF8 + json.dumps({"checks": checks}).encode()
    )
    assert [result["allowed"] for result in reply["results"]] == [True, False, False]
    assert reply["results"][1]["error"]["code"] == "NoSuchEntity"


def test_a_cached_principal_follows_tags_renames_and_deletion(api, iam):
    arn, key = make_user(
        iam, "moved", {**READ, "Condition": {"StringEquals": {"aws:PrincipalTag/on": "yes"}}}
    )
    assert api.verdict(arn, context={"aws:PrincipalTag/on": "yes"}) == "implicit_deny"
    iam.tag_user(UserName="moved", Tags=[{"Key": "on", "Value": "yes"}])
    assert api.verdict(arn) == api.verdict(key) == "allow"
    iam.update_user(UserName="moved", NewUserName="moved2")
    assert (api.verdict(arn), api.verdict(f"{arn}2")) == ("implicit_deny", "allow")
    iam.delete_access_key(UserName="moved2", AccessKeyId=key.access_key_id)
    assert api.check(key)["error"]["code"] == "InvalidClientTokenId"


@pytest.mark.parametrize(
    "name",
    [
        "CurrentTime",
        "EpochTime",
        "ResourceAccount",
        "ResourceOrgID",
        "PrincipalArn",
        "userid",
        "ViaAWSService",
    ],
)
def test_a_deny_sees_each_key_that_the_node_supplies(cluster, api, iam, name):
    deny = {**READ, "Effect": "Deny", "Condition": {"Null": {f"aws:{name}": "false"}}}
    for subject in make_user(iam, name, READ, deny):
        assert api.verdict(subject, resource_account=cluster.account_id) == "explicit_deny"
        assert api.verdict(subject) == "explicit_deny"


def test_context_cannot_set_the_time_or_move_a_resource_to_another_account(cluster, api, iam):
    expired = {"DateLessThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}
    own = {"StringEquals": {"aws:ResourceAccount": cluster.account_id}}
    statements = [
        {**READ, "Condition": expired},
        {"Action": "shop:Pay", "Condition": own},
        {"Action": "shop:Drop"},
        {"Action": "shop:Drop", "Effect": "Deny", "Condition": own},
    ]
    past, moved = {"aws:CurrentTime": "2019-01-01T00:00:00Z"}, {"aws:ResourceAccount": OTHER}
    for subject in make_user(iam, "backdater", *statements):
        assert api.verdict(subject, context=past) == "implicit_deny"
        assert api.verdict(subject, "shop:Pay") == "allow"
        assert api.verdict(subject, "shop:Pay", context=moved) == "implicit_deny"
        assert api.verdict(subject, "shop:Drop", context=moved) == "explicit_deny"


def test_another_accounts_resource_is_denied_by_name_and_by_key(api, reader):
    for subject in reader:
        assert api.verdict(subject, resource=f"arn:aws:shop::{OTHER}:order/1") == "implicit_deny"


def test_context_takes_numbers_booleans_and_lists(api, iam):
    condition = {
        "NumericLessThan": {"shop:price": "10"},
        "Bool": {"shop:paid": "true"},
        "ForAnyValue:StringEquals": {"shop:tags": "b"},
    }
    arn, _ = make_user(iam, "typed", {**READ, "Condition": condition})
    context = {"shop:price": 9.5, "shop:paid": True, "shop:tags": ["a", "b"]}
    assert api.verdict(arn, context=context) == "allow"
    reply = api.check(arn, context={**context, "shop:paid": False}, explain=True)
    change = {"key": "shop:paid", "found": ["false"], "wanted": "true"}
    assert reply["explanation"]["near_misses"][0]["changes"] == [change]


def test_a_role_session_is_decided_with_its_policy_and_tags(cluster, api, role):
    session = role[1](
        Policy=policy({"Action": "shop:Write"}), Tags=[{"Key": "team", "Value": "red"}]
    )
    assert api.verdict(session, "shop:Write", "arn:aws:shop:::red/1") == "allow"
    assert api.verdict(session, "shop:Write", "arn:aws:shop:::blue/1") == "implicit_deny"
    assert api.verdict(session) == "implicit_deny"
    reply = api.check(role[1]())
    assert reply["allowed"]
    assert reply["principal"] == f"arn:aws:sts::{cluster.account_id}:assumed-role/app/job"


def test_a_resource_policy_that_names_a_session_allows_only_its_credential(api, role):
    arn, assume = role
    session = assume(Policy=policy(READ))
    named = api.check(session)["principal"]
    assert api.verdict(session, "shop:Pay", resource_policy=grant(named)) == "allow"
    for subject in (named, arn, assume("other")):
        assert api.verdict(subject, "shop:Pay", resource_policy=grant(named)) == "implicit_deny"
    # The session policy limits a grant to the role.
    assert api.verdict(session, "shop:Pay", resource_policy=grant(arn)) == "implicit_deny"
    assert api.verdict(arn, resource_policy=grant(named, "Deny")) == "explicit_deny"


def test_a_grant_by_principal_arn_passes_a_session_policy(api, role):
    arn, assume = role
    session, by_arn = assume(Policy=policy(READ)), grant("*")
    by_arn["Statement"][0]["Condition"] = {"ArnEquals": {"aws:PrincipalArn": arn}}
    assert api.verdict(session, "shop:Pay", resource_policy=by_arn) == "allow"
    named = api.check(session)["principal"]
    assert api.verdict(named, "shop:Pay", resource_policy=by_arn) == "implicit_deny"
    denied = assume(Policy=policy({"Effect": "Deny", "Action": "shop:Pay"}))
    assert api.verdict(denied, "shop:Pay", resource_policy=by_arn) == "explicit_deny"


def test_a_resource_policy_names_a_federated_user(cluster, api, iam):
    arn, key = make_user(iam, "broker", {"Action": "sts:GetFederationToken"})
    sts = cluster.sts(1, key.access_key_id, key.secret_access_key)
    guest, other = (
        Credentials.of(sts.get_federation_token(Name=name)["Credentials"])
        for name in ("guest", "other")
    )
    named = f"arn:aws:sts::{cluster.account_id}:federated-user/guest"
    assert api.verdict(guest, resource_policy=grant(named)) == "allow"
    assert api.verdict(guest, resource_policy=grant(named, "Deny")) == "explicit_deny"
    for subject in (other, key, arn):
        assert api.verdict(subject, resource_policy=grant(named)) == "implicit_deny"


def test_only_the_credential_proves_mfa_and_limits_a_federated_user(cluster, api, iam):
    present = {"aws:MultiFactorAuthPresent": "true"}
    pay = {"Action": "shop:Pay", "Condition": {"Bool": present}}
    _, key = make_user(iam, "payer", pay, {"Action": ["sts:*", "shop:Read"]})
    device = device_of(cluster, "payer")
    sts = cluster.sts(1, key.access_key_id, key.secret_access_key, prefix="~all")
    proven = sts.get_session_token(SerialNumber=device.serial, TokenCode=device.code())
    assert api.verdict(Credentials.of(proven["Credentials"]), "shop:Pay") == "allow"
    for unproven in (key, Credentials.of(sts.get_session_token()["Credentials"])):
        assert api.verdict(unproven, "shop:Pay", context=present) == "implicit_deny"
    for given, verdict in (({}, "implicit_deny"), ({"Policy": policy(READ)}, "allow")):
        federated = sts.get_federation_token(Name="guest", **given)["Credentials"]
        assert api.verdict(Credentials.of(federated)) == verdict


def test_across_accounts_both_sides_must_allow(cluster, api, reader, tmp_path):
    arn, _ = reader
    foreign = {"resource_account": OTHER}
    assert api.verdict(arn, "shop:Pay", resource_policy=json.dumps(grant(arn))) == "allow"
    assert api.verdict(arn, "shop:Pay", resource_policy=grant(arn), **foreign) == "implicit_deny"
    assert api.verdict(arn, **foreign) == "implicit_deny"
    assert api.verdict(cluster.administrator, **foreign) == "implicit_deny"
    (tmp_path / "policy").write_text(json.dumps(grant(cluster.account_id)), encoding="utf-16")
    command = f"check --principal {arn} --action shop:Read --resource * --resource-account {OTHER}"
    assert cluster.writ(*command.split()).stdout == "deny (implicit)\n"
    assert cluster.writ(*command.split(), "--resource-policy", tmp_path / "policy").returncode == 0


def test_another_accounts_principal_needs_a_resource_policy_and_stays_private(cluster, api, reader):
    printed = cluster.writ("account", "create", OTHER, "--endpoint", cluster.grpc(1)).stdout
    made = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line)
    root = Credentials(made["AWS_ACCESS_KEY_ID"], made["AWS_SECRET_ACCESS_KEY"])
    iam = cluster.iam(1, root.access_key_id, root.secret_access_key, prefix="~all")
    arn, key = make_user(iam, "visitor", READ)
    for subject in (root, key, arn):
        assert api.verdict(subject) == "implicit_deny"
        reply = api.check(subject, resource_policy=grant(OTHER), explain=True)
        assert (reply["allowed"], reply["statements"], "explanation" in reply) == (True, [], False)
    tenant = Http(api.endpoint, make_api_key(iam, "tenant")[0])
    assert tenant.check(reader[0], resource_policy=grant("*"))["error"]["code"] == "NoSuchEntity"


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"url": "https://shop.example/orders?a=2"}, "SignatureDoesNotMatch"),
        ({"body_sha256": "0" * 64}, "SignatureDoesNotMatch"),
        ({"headers": {}}, "MissingAuthenticationToken"),
    ],
)
def test_a_bad_signature_is_a_deny_with_the_aws_code(api, reader, change, code):
    reply = api.check(reader[1], request={**signed(reader[1]), **change})
    assert (reply["allowed"], reply["error"]["code"], "principal" in reply) == (False, code, False)


def test_the_caller_needs_a_credential_and_each_permission(cluster, api, iam):
    key, revoke = make_api_key(iam, "limited", "writ:Check")
    limited = Http(api.endpoint, key)
    assert limited.post("/v1/check", CHECK)[0] == 200
    status, reply = limited.post("/v1/check", {**CHECK, "explain": True})
    assert status == 403 and "writ:GetExplanation" in reply["error"]["message"]
    assert limited.post("/v1/wait", {})[0] == 403
    revoke()
    for refused in (key, "wrong", None):
        assert Http(api.endpoint, refused).post("/v1/check", CHECK)[0] == 401
    url, body = f"{api.endpoint}/v1/check", json.dumps(CHECK).encode()
    headers = signed(cluster.administrator, url, body, "writ")["headers"]
    assert requests.post(url, body, headers=headers, timeout=60).status_code == 200
    assert requests.post(url, body + b" ", headers=headers, timeout=60).status_code == 401


def test_a_token_orders_a_check_and_a_wait_after_a_write(cluster, api, iam):
    arn, _ = make_user(iam, "late")
    written = cluster.iam(2).put_user_policy(
        UserName="late", PolicyName="p", PolicyDocument=policy(READ)
    )
    token = {"consistency_token": token_of(written)}
    assert api.check(arn, **token)["allowed"]
    assert api.post("/v1/wait", token)[1]["propagated"]
    assert api.post("/v1/wait", {**token, "scope": "region:none"})[1]["result"] == "unsatisfiable"
    assert api.post("/v1/wait", {"stage": "soon"})[0] == 400


def nested(field):
    return json.dumps({**CHECK, field: {"k": 0}}).replace("0", "[" * 20_000 + "]" * 20_000).encode()


BAD_INPUT = {
    "must be a JSON object": b"[" * 100_000,
    "not UTF-8": b"\xff",
    "missing field `action`": b"{}",
    "limit of 1048576 bytes": b" " * 1_048_577,
    "`context`: `k` must be a string": nested("context"),
    "32": nested("resource_policy"),
    "`action`: invalid type": {**CHECK, "action": 1},
    "`action` is over its limit of 256": {**CHECK, "action": "a" * 257},
    "`context` is over its limit of 5000": {**CHECK, "context": {"k": ["v"] * 5001}},
    "unknown field `resourcePolicy`": {**CHECK, "resourcePolicy": {}},
    "`resource_policy` is not valid": {**CHECK, "resource_policy": {}},
    "`resource_account` must be 12": {**CHECK, "resource_account": "1"},
    "`resource_account` differs": {
        **CHECK,
        "resource": f"arn:aws:a::{OTHER}:b",
        "resource_account": "3" * 12,
    },
    "`consistency_token`": {**CHECK, "consistency_token": "x"},
    "`request`: invalid type: string, expected": {**CHECK, "request": "secret"},
    "`checks[1].principal`": {"checks": [CHECK, {**CHECK, "principal": ""}]},
    "`checks` is over its limit of 1000": {"checks": [CHECK] * 1001},
}


@pytest.mark.parametrize("message", BAD_INPUT)
def test_bad_input_names_the_field_or_the_limit(api, message):
    status, reply = api.post(
        "/v1/check/batch" if "checks" in message else "/v1/check", BAD_INPUT[message]
    )
    assert status in (400, 413)
    assert message in reply["error"]["message"]


def test_grpc_takes_an_api_key_and_a_signed_request(rpc, key, reader):
    health = health_pb2_grpc.HealthStub(rpc.channel).Watch(
        health_pb2.HealthCheckRequest(), timeout=60
    )
    assert any(reply.status == reply.SERVING for reply in health)
    request = signed(reader[1])
    request["headers"] = [
        {"name": name, "value": value} for name, value in request["headers"].items()
    ]
    reply = rpc.call("Check", key, {**CHECK, "principal": "", "request": request})
    assert (reply.verdict, reply.principal) == (ALLOW, reader[0])
    (unknown,) = rpc.call("BatchCheck", key, {"checks": [CHECK]}).replies
    assert (unknown.verdict, unknown.error_code) == (IMPLICIT_DENY, "NoSuchEntity")
    with pytest.raises(grpc.RpcError, match="does not accept an API key"):
        rpc.call("Query", key, {}, "writ.v1.Reads")


def test_a_stream_keeps_its_order_and_ends_when_its_key_is_revoked(rpc, iam, reader):
    key, revoke = make_api_key(iam, "streamer")
    good = {**CHECK, "principal": reader[0]}
    checks = queue.SimpleQueue()
    for check in [
        good,
        {**good, "resource_account": "1"},
        CHECK,
        {**good, "action": "a" * 257},
    ] * 100:
        checks.put(check)
    replies = rpc.call("StreamCheck", key, iter(checks.get, None))
    codes = [next(replies).error_code for _ in range(400)]
    assert codes == ["", "InvalidInput", "NoSuchEntity", "InvalidInput"] * 100
    revoke()
    checks.put(good)
    checks.put(None)
    with pytest.raises(grpc.RpcError, match="PERMISSION_DENIED"):
        next(replies)


def test_context_cannot_set_the_claims_or_the_time_of_a_credential(api, iam):
    context = {"accounts.google.com:sub": "1", "saml:sub": "1", "aws:EpochTime": "1"}
    statements = [{**READ, "Condition": {"StringEquals": {name: "1"}}} for name in context]
    _, key = make_user(iam, "claimant", *statements)
    assert api.verdict(key, context=context) == "implicit_deny"


def test_a_batch_of_empty_checks_is_refused_before_it_fills_memory(cluster, rpc, key):
    call = rpc.channel.unary_unary("/writ.v1.Authorization/BatchCheck")
    with pytest.raises(grpc.RpcError, match="limit of 1000 checks"):
        call(b"\n\0" * 2_000_000, metadata=[("authorization", f"Bearer {key}")], timeout=60)
    status = Path(f"/proc/{cluster.node(REPLICA).pid}/status").read_text()
    peak_kib = int(status.split("VmHWM:")[1].split()[0])
    assert peak_kib < 500_000
