"""The request, the reply and the refusals of plans, over HTTP and gRPC."""

import json
import re
from pathlib import Path

import grpc
import pytest
from google.protobuf.json_format import MessageToDict
from support import cuts
from support.check_clients import Grpc, Http, make_api_key, make_user, policy, signed
from support.clients import Json
from support.cluster import Credentials, token_of

GUIDE = Path(__file__).parents[3] / "docs/integrate/plans.md"
OTHER = "210987654321"
ORDERS = {
    "action": "shop:GetOrder",
    "resource": "arn:aws:shop:::order/{id}",
    "columns": {"id": "orders.id", "aws:ResourceTag/team": "orders.team"},
}
RED = {"Action": "shop:*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "red"}}}
RED_TREE = {"op": "in", "column": "orders.team", "values": ["red"]}
NO_ROWS = {"kind": "none", "tree": {"op": "false"}}


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def key(iam):
    return make_api_key(iam, "application", "writ:Plan")[0]


@pytest.fixture(scope="module")
def api(cluster, key):
    return Http(cluster.endpoint(4), key)


@pytest.fixture(scope="module")
def ada(iam):
    return make_user(iam, "ada", RED)


def plan(api: Http, **fields: object) -> Json:
    status, reply = api.post("/v1/plan", ORDERS | fields)
    assert status == 200, reply
    return reply


def refusal(api: Http, **fields: object) -> tuple[int, str]:
    status, reply = api.post("/v1/plan", ORDERS | fields)
    assert status != 200, reply
    return status, reply["error"]["message"]


def test_the_guide_shows_the_real_reply(api, ada):
    request, shown, _relation = re.findall(r"```json\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    status, reply = api.post("/v1/plan", request.encode())
    assert status == 200, reply
    assert json.loads(shown) == reply | {"consistency_token": "…", "staleness_ms": 0}


def test_a_plan_has_sql_only_for_a_dialect(api, ada):
    assert plan(api, principal=ada[0]).keys() == {
        "kind",
        "tree",
        "consistency_token",
        "staleness_ms",
    }
    reply = plan(api, principal=ada[0], dialect="postgres", first_parameter=7)
    assert re.findall(r"\$\d+", reply["sql"]) == ["$7", "$8"]


def test_all_and_none_have_valid_sql(cluster, api, ada):
    root = plan(api, principal=f"arn:aws:iam::{cluster.account_id}:root", dialect="mysql")
    assert (root["kind"], root["sql"], root["parameters"]) == ("all", "(1 = 1)", [])
    other = plan(api, principal=ada[0], action="bank:Get", dialect="sqlite")
    assert (other["kind"], other["sql"], "error" in other) == ("none", "(1 = 0)", False)


def test_a_signed_request_names_its_principal_and_a_stranger_gets_no_rows(api, ada):
    arn, credentials = ada
    reply = plan(api, request=signed(credentials))
    assert (reply["tree"], reply["principal"]) == (RED_TREE, arn)
    forged = signed(Credentials(credentials.access_key_id, "wrong"))
    for subject, code in [
        ({"request": forged}, "SignatureDoesNotMatch"),
        ({"principal": arn + "x"}, "NoSuchEntity"),
    ]:
        reply = plan(api, **subject)
        assert reply.items() >= NO_ROWS.items() and reply["error"]["code"] == code


def test_a_disabled_user_gets_no_rows(cluster, api, iam):
    arn, _ = make_user(iam, "leaver", RED)
    done = cluster.writ("user", "disable", "leaver")
    assert done.returncode == 0, done.stderr
    cluster.wait()
    assert plan(api, principal=arn)["kind"] == "none"


def test_a_plan_needs_its_own_permission(cluster, iam, ada):
    checker = Http(cluster.endpoint(4), make_api_key(iam, "checker", "writ:Check")[0])
    status, message = refusal(checker, principal=ada[0])
    assert status == 403 and "writ:Plan" in message
    power = Http(cluster.endpoint(4), make_api_key(iam, "power")[0])
    all_but_iam = policy({"NotAction": "iam:*"})
    iam.put_user_policy(UserName="power", PolicyName="own", PolicyDocument=all_but_iam)
    assert refusal(power, principal=ada[0])[0] == 403


def test_a_plan_waits_for_its_token(cluster, api, iam):
    arn, _ = make_user(iam, "late")
    cuts.cut(cluster, 4)
    named = {"UserName": "late", "PolicyName": "own"}
    token = token_of(cluster.iam(1).put_user_policy(**named, PolicyDocument=policy(RED)))
    assert refusal(api, principal=arn, consistency_token=token, wait_ms=1)[0] == 503
    cuts.heal(cluster)
    assert plan(api, principal=arn, consistency_token=token)["tree"] == RED_TREE


def test_a_deny_on_an_unmapped_key_applies_until_the_request_describes_the_key(api, iam):
    deny = {"Effect": "Deny", "Action": "*", "Condition": {"Bool": {"shop:Secret": True}}}
    arn, _ = make_user(iam, "careful", {"Action": "*"}, deny)
    omitted = plan(api, principal=arn)
    assert (omitted["kind"], omitted["undeclared_keys"]) == ("none", ["shop:secret"])
    status, message = refusal(api, principal=arn, strict=False)
    assert status == 400 and "`shop:secret`" in message
    assert plan(api, principal=arn, absent=["shop:Secret"])["kind"] == "all"
    assert plan(api, principal=arn, absent=["shop:*"])["kind"] == "all"
    assert plan(api, principal=arn, context={"shop:Secret": []})["kind"] == "all"
    assert plan(api, principal=arn, context={"shop:Secret": True})["kind"] == "none"


def test_ownership_applies_as_in_a_check(cluster, api, iam):
    arn, _ = make_user(iam, "owner", {"Action": "*"})
    own = {"principal": arn, "resource_account": cluster.account_id}
    assert plan(api, **own)["kind"] == "all"
    assert plan(api, principal=arn, resource_account=OTHER)["kind"] == "none"
    keys = plan(api, **own, action="kms:Decrypt", resource="arn:aws:kms:::{id}")["tree"]
    assert keys["operands"] == [{"op": "starts_with", "column": "orders.id", "value": "key/"}]
    assert plan(api, principal=arn, resource="order/{id}")["kind"] == "all"
    assert "five colons" in refusal(api, principal=arn, resource="{id}")[1]
    foreign = f"arn:aws:shop::{OTHER}:order/{{id}}"
    assert "`resource_account` differs" in refusal(api, **own, resource=foreign)[1]


def test_the_filter_of_another_accounts_principal_stays_private(cluster, api, ada):
    printed = cluster.writ("account", "create", OTHER, "--endpoint", cluster.grpc(1)).stdout
    made = dict(line.split("=", 1) for line in printed.split())
    iam = cluster.iam(1, made["AWS_ACCESS_KEY_ID"], made["AWS_SECRET_ACCESS_KEY"], prefix="~all")
    arn, credentials = make_user(iam, "visitor", RED)
    assert plan(api, principal=arn)["error"]["code"] == "NoSuchEntity"
    assert plan(api, request=signed(credentials))["kind"] == "none"
    for subject in {"principal": arn}, {"request": signed(credentials)}:
        foreign, unmapped = subject | {"resource_account": OTHER}, {"columns": {"id": "id"}}
        for fields in {}, unmapped | {"strict": False}:
            status, message = refusal(api, **foreign, **fields)
            assert status == 403 and "team" not in message
        omitted = plan(api, **foreign, **unmapped)
        assert (omitted["kind"], "undeclared_keys" in omitted) == ("none", False)
    tenant = Http(api.endpoint, make_api_key(iam, "tenant")[0])
    assert plan(tenant, principal=ada[0], resource_account=OTHER)["kind"] == "none"


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"colums": {}}, "unknown field `colums`"),
        ({"resource_policy": "{}"}, "unknown field `resource_policy`"),
        ({"principal": ""}, "`principal`"),
        ({"dialect": "oracle"}, "`dialect` must be"),
        ({"dialect": "sqlite", "first_parameter": 2}, "`first_parameter` needs"),
        ({"dialect": "postgres", "first_parameter": 0}, "from 1 to 65535"),
        ({"dialect": "postgres", "first_parameter": 65536}, "from 1 to 65535"),
        ({"resource": "{id}" + "a" * 2045}, "`resource` is over its limit"),
        ({"columns": {}}, "variable `id`"),
        ({"columns": {"id": "id; DROP TABLE t"}}, "letters, digits"),
        ({"columns": {"id": 1}}, "`columns.id`"),
        ({"columns": {"id": "id", "aws:UserName": "name"}}, "`aws:username`, which Writ supplies"),
        ({"columns": {"id": "id", "aws:ResourceAccount": "a"}}, "which Writ supplies"),
        ({"context": {"AWS:ResourceTag/Team": "red"}}, "both `columns` and `context`"),
        ({"types": {"orders.id": "blob"}}, "text, integer, boolean"),
    ],
)
def test_a_bad_request_names_its_cause(api, ada, fields, cause):
    status, message = refusal(api, **{"principal": ada[0], **fields})
    assert status == 400 and cause in message, message


def test_grpc_gives_the_plan_of_http(cluster, api, key, iam):
    conditions = {
        "NumericLessThan": {"shop:Total": 5},
        "ArnLike": {"shop:Source": "arn:aws:*:*:*:x?"},
        "StringNotEqualsIgnoreCase": {"aws:ResourceTag/team": ""},
    }
    resources = ["arn:aws:shop:::order/*${shop:Source, 'x'}", "arn:aws:shop:::order/a*"]
    statement = {"Action": "*", "Resource": resources, "Condition": conditions}
    arn, _ = make_user(iam, "varied", statement)
    columns = ORDERS["columns"] | {"shop:Total": "total", "shop:Source": "source"}
    expected = plan(api, principal=arn, columns=columns, dialect="postgres")
    check = {"principal": arn, "action": ORDERS["action"], "resource": ORDERS["resource"]}
    client, request = Grpc(cluster, 4), {"columns": columns, "dialect": "postgres"}
    reply = client.call("Plan", key, {"check": check, **request}, "writ.v1.Plans")
    reply = MessageToDict(reply, preserving_proto_field_name=True)
    assert reply["kind"] == "PLAN_KIND_CONDITIONAL" and reply["consistency_token"]
    assert all(reply[name] == expected[name] for name in ("tree", "sql", "parameters"))
    for name, value in ("resource_policy", "{}"), ("explain", True), ("verdict_only", True):
        with pytest.raises(grpc.RpcError) as refused:
            client.call("Plan", key, {"check": check | {name: value}, **request}, "writ.v1.Plans")
        assert refused.value.code() == grpc.StatusCode.INVALID_ARGUMENT
        assert name in refused.value.details()


def test_the_command_prints_the_kind_the_sql_and_the_parameters(cluster, api, ada):
    command = ["plan", "--action", ORDERS["action"], "--resource", ORDERS["resource"]]
    command += [f"--column={key}={name}" for key, name in ORDERS["columns"].items()]
    expected = plan(api, principal=ada[0], dialect="postgres")
    kind, sql, parameters = cluster.writ(*command, "--principal", "ada").stdout.splitlines()
    assert (kind, sql, json.loads(parameters)) == ("conditional", expected["sql"], ["red", "red"])
    for flags, cause in [
        (["--principal", "nobody"], "nobody"),
        (["--principal", "ada", "--column", "id=other"], "`id` twice"),
    ]:
        done = cluster.writ(*command, *flags)
        assert done.returncode != 0 and cause in done.stderr and not done.stdout


def test_a_plan_applies_ownership_to_a_named_principal(own_cluster):
    iam = own_cluster.iam(1)
    api = Http(own_cluster.endpoint(1), make_api_key(iam, "application")[0])
    fields = {"principal": make_user(iam, "ada", RED)[0]}
    foreign = {"resource": f"arn:aws:shop::{OTHER}:order/{{id}}"}
    assert plan(api, **fields, **foreign)["kind"] == "none"
    assert plan(api, **fields)["tree"] == RED_TREE
