"""Each library's calls, against a healthy cluster."""

import sqlite3

import pytest
from support.check_clients import make_user, policy, signed
from support.client_requests import REPLICA, create_api_key
from support.cluster import token_of

ORDER = "arn:aws:shop:::order/1"
READ = {"action": "shop:Read", "resource": ORDER}
RED = {"StringEquals": {"aws:ResourceTag/team": "red"}}
LIST = {
    "action": "shop:List",
    "resource": "arn:aws:shop:::order/{id}",
    "columns": {"id": "orders.id", "aws:ResourceTag/team": "orders.team"},
    "types": {"orders.id": "integer"},
}


@pytest.fixture(scope="module")
def ada(cluster):
    """Her ARN and her access key."""
    sized = {"NumericLessThan": {"shop:Size": 5}, "ForAnyValue:StringEquals": {"shop:Tags": "é"}}
    return make_user(
        cluster.iam(1, prefix="~all"),
        "ada",
        {"Sid": "Read", "Action": "shop:Read"},
        {"Action": "shop:Ship", "Condition": sized},
        {"Action": "shop:List", "Condition": RED},
        {"Effect": "Deny", "Action": "shop:*", "Resource": "arn:aws:shop:::order/13"},
    )


@pytest.fixture(scope="module")
def bearer(cluster):
    return create_api_key(cluster, "bearer", "shop:*")


@pytest.fixture
def writ(driver, cluster, api_key):
    return driver.client([cluster.endpoint(REPLICA) + "/"], api_key + "\n")


def test_an_allow_is_truthy_and_names_its_statement(writ, ada):
    reply = writ.call("check", principal=ada[0], **READ, explain=True)
    answer = reply["answer"]
    assert reply["truthy"] is True and answer["verdict"] == "allow"
    assert [(one["sid"], one["allows"]) for one in answer["statements"]] == [("Read", True)]
    assert answer["consistency_token"] and answer["staleness_ms"] >= 0
    assert answer["explanation"]["chain"]


def test_a_deny_is_neither_truthy_nor_an_error(writ, ada):
    for change, verdict, is_unknown in [
        ({"action": "shop:Refund"}, "implicit_deny", False),
        ({"resource": ORDER + "3"}, "explicit_deny", False),
        ({"principal": ada[0] + "x"}, "implicit_deny", True),
    ]:
        check = {"principal": ada[0], **READ, **change}
        assert writ.outcome("check", **check) is False
        answer = writ.call("details", **check)["answer"]
        assert (answer["verdict"], bool(answer.get("error"))) == (verdict, is_unknown)


def test_the_context_and_the_resource_policy_reach_the_node(writ, ada, cluster):
    ship = {"principal": ada[0], "action": "shop:Ship", "resource": ORDER}
    assert writ.outcome("check", **ship, context={"shop:Size": 4, "shop:Tags": ["a", "é"]}) is True
    assert writ.outcome("check", **ship, context={"shop:Size": 5, "shop:Tags": ["é"]}) is False
    grant = {"Effect": "Allow", "Principal": {"AWS": ada[0]}, "Action": "*", "Resource": "*"}
    ship["resource_policy"] = {"Version": "2012-10-17", "Statement": [grant]}
    assert writ.outcome("check", **ship, resource_account=cluster.account_id) is True
    assert writ.outcome("check", **ship, resource_account="999999999999") is False


def test_a_batch_keeps_its_order(writ, ada):
    checks = [{"principal": ada[0], **READ, "resource": f"{ORDER}{n}"} for n in range(1000)]
    assert writ.outcome("batch", checks=checks) == [n != 3 for n in range(1000)]
    assert writ.outcome("batch", checks=[]) == []
    assert writ.outcome("batch", checks=checks + checks[:1]) == "refused"
    assert writ.outcome("batch", checks=checks[:2], consistency_token="bad") == "token_refused"


def test_authorize_names_the_signer_and_denies_a_changed_request(writ, ada):
    request = signed(ada[1])
    assert writ.call("authorize", request=request, **READ)["answer"]["principal"] == ada[0]
    request["url"] += "0"
    assert writ.outcome("authorize", request=request, **READ) is False
    error = writ.call("details", request=request, **READ)["answer"]["error"]
    assert error["code"] == "SignatureDoesNotMatch"


def test_a_bearer_token_is_a_subject(writ, bearer):
    for name in "check", "authorize":
        answer = writ.call(name, bearer_token=bearer, **READ)["answer"]
        assert answer["principal"].endswith("user/bearer")
        assert writ.outcome(name, bearer_token=bearer[:-4], **READ) is False
    assert writ.call("details", bearer_token="a.b.c", **READ)["answer"]["error"]["code"]
    checks = [{"bearer_token": token, **READ} for token in (bearer, "bad")]
    assert writ.outcome("batch", checks=checks) == [True, False]


def test_no_verdict_outlives_a_revocation(writ, cluster, driver):
    iam, name = cluster.iam(1), f"revoked-{driver.name}"
    check = {"principal": make_user(iam, name)[0], **READ}
    granted = iam.put_user_policy(
        UserName=name, PolicyName="p", PolicyDocument=policy({"Action": "shop:Read"})
    )
    assert writ.outcome("check", **check, consistency_token=token_of(granted)) is True
    token = token_of(iam.delete_user_policy(UserName=name, PolicyName="p"))
    assert writ.outcome("wait", consistency_token=token, timeout_ms=60_000) is True
    assert writ.outcome("check", **check) is False
    nowhere = writ.call("wait", consistency_token=token, scope="region:none", timeout_ms=60_000)
    assert (nowhere["truthy"], nowhere["answer"]["result"]) == (False, "unsatisfiable")


def test_a_refusal_has_its_status_and_never_the_key(driver, cluster, api_key, ada):
    weak = create_api_key(cluster, f"weak-{driver.name}", "shop:Read")
    for key, action, status in [(api_key, "", 400), (api_key[:-4], "a:B", 401), (weak, "a:B", 403)]:
        created = driver.try_client([cluster.endpoint(1)], key)
        check = {"principal": ada[0], "action": action, "resource": "*"}
        reply = driver.send("call", client=created["client"], name="check", fields=check)
        assert (reply["error"], reply["status"]) == ("refused", status)
        assert key[-30:] not in created["text"] + reply["text"] + driver.log()


def test_a_plan_selects_the_rows_that_checks_allow(writ, ada):
    rows = [(1, "red"), (2, "Red"), (3, None), (13, "red"), (14, "red")]
    plan = writ.call("plan", principal=ada[0], **LIST, dialect="sqlite")["answer"]
    assert plan["kind"] == "conditional" and plan["tree"]["op"] and plan["consistency_token"]
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE orders (id INTEGER, team TEXT)")
    database.executemany("INSERT INTO orders VALUES (?, ?)", rows)
    found = database.execute(f"SELECT id FROM orders WHERE {plan['sql']}", plan["parameters"])
    assert found.fetchall() == [(1,), (14,)]

    numbered = writ.call("plan", principal=ada[0], **LIST, dialect="postgres", first_parameter=70)
    assert "$70" in numbered["answer"]["sql"]
    unknown = writ.call("plan", principal=ada[0] + "x", **LIST)["answer"]
    assert unknown["kind"] == "none" and unknown["error"]["code"] and not unknown.get("sql")


def test_a_plan_names_each_key_that_is_neither_mapped_nor_absent(writ, ada):
    request = {"principal": ada[0], **LIST, "columns": {"id": "orders.id"}}
    for absent, keys in ([], ["aws:resourcetag/team"]), (["aws:ResourceTag/*"], []):
        plan = writ.call("plan", **request, absent=absent)["answer"]
        assert (plan["kind"], plan.get("undeclared_keys", [])) == ("none", keys)


def test_a_plan_takes_a_bearer_token(writ, bearer):
    plan = writ.call("plan", bearer_token=bearer, **LIST)["answer"]
    assert plan["kind"] == "all" and plan["principal"].endswith("user/bearer")


def test_the_feed_names_a_change_and_refuses_a_bad_cursor(driver, cluster, api_key):
    client = driver.client([cluster.endpoint(REPLICA)], api_key)
    cursor = client.call("cursor")["answer"]
    arn = cluster.iam(1, prefix="~all").create_user(UserName=f"new-{driver.name}")["User"]["Arn"]
    batch = client.call("changes", after=cursor, wait_ms=50_000)["answer"]
    assert ("call", "CreateUser", arn) in [
        (event["cause"], event["action"], event["arn"]) for event in batch["events"]
    ]
    assert client.call("check", principal=arn, action="a:B", resource="*")["truthy"] is False
    later = client.call("changes", after=batch["cursor"], wait_ms=0)["answer"]
    assert "CreateUser" not in [event["action"] for event in later["events"]]
    refused = client.call("changes", after="bad", wait_ms=0)
    assert refused["status"] == 400 and "InvalidCursor" in refused["text"], refused
