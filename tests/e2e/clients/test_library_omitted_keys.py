"""If a `Deny` applies for some value of a key, no library gets an allow by omitting that key."""

import pytest
from support import condition_keys
from support.check_clients import make_user, policy
from support.client_requests import REPLICA, sign
from support.guarded_app import ORIGIN, App, rule
from support.libraries import MIDDLEWARES

ARN = "arn:aws:shop:::order/"
# For each key: the operator and the value of its `Deny`, and a value that passes.
KEYS = {
    "aws:ResourceTag/secret": ("StringEquals", "yes", "no"),
    "shop:Owner": ("StringEquals", "bob", "ada"),
    "aws:RequestTag/team": ("StringEquals", "hr", "sales"),
    "aws:RequestedRegion": ("StringEquals", "eu-west-1", "us-east-1"),
    "aws:MultiFactorAuthPresent": ("Bool", "false", "true"),
    "aws:TokenIssueTime": ("DateLessThan", "2020-01-01T00:00:00Z", "2021-01-01T00:00:00Z"),
    "aws:SourceIp": ("IpAddress", "203.0.113.0/24", "198.51.100.1"),
    "aws:SecureTransport": ("Bool", "false", "true"),
    "aws:UserAgent": ("StringLike", "robot*", "browser"),
    "aws:Referer": ("StringLike", "https://other.example/*", ORIGIN),
}
CONNECTION = list(KEYS)[-4:]
DENIALS_PER_POLICY = 30
ORDERS = {
    "arn": ARN + "{id}",
    "variables": {"id": {"type": "integer", "column": "orders.id"}},
    "attributes": {},
    "absent": [],
    "rows": {"1": {"id": 1}},
}
middlewares = pytest.mark.parametrize("driver", MIDDLEWARES, indirect=True)


def action(key):
    return f"shop:Unless{list(KEYS).index(key)}"


def denial(key, actions):
    operator, value, _ = KEYS[key]
    return {"Effect": "Deny", "Action": actions, "Condition": {operator: {key: value}}}


@pytest.fixture(scope="module")
def ada(cluster):
    """Her ARN and her access key. Each `Deny` has an action of its own."""
    denials = [denial(key, action(key)) for key in KEYS]
    return make_user(cluster.iam(1, prefix="~all"), "ada", {"Action": "shop:*"}, *denials)


@pytest.fixture(scope="module")
def bob(cluster):
    """His denials of connections cover every action."""
    denials = [denial(key, "*") for key in CONNECTION]
    return make_user(cluster.iam(1, prefix="~all"), "bob", {"Action": "shop:*"}, *denials)


@pytest.fixture
def client(driver, cluster, api_key):
    return driver.client([cluster.endpoint(REPLICA)], api_key)


@pytest.mark.parametrize("key", KEYS)
def test_a_check_a_batch_and_a_plan_deny_and_name_the_key(client, driver, ada, key):
    ask = {"principal": ada[0], "action": action(key), "resource": ARN + "1"}
    prefixes = ["", "typed_"] if driver.name == "rust" else [""]
    contexts = [({}, False), ({key: KEYS[key][2]}, True), ({key: []}, True)]
    for context, is_allowed in contexts:
        lacked = [] if is_allowed else [key.lower()]
        check = ask | {"context": context}
        assert client.outcome("batch", checks=[check, check]) == [is_allowed] * 2
        for prefix in prefixes:
            answer = client.call(f"{prefix}check" if prefix else "details", **check)["answer"]
            assert (answer["allowed"], answer.get("undeclared_keys", [])) == (is_allowed, lacked)
            plan = client.call(f"{prefix}plan", **check, columns={})["answer"]
            assert plan["kind"] == ("all" if is_allowed else "none")
            assert plan.get("undeclared_keys", []) == lacked
    lines = [line for line in driver.log().splitlines() if "request lacks" in line]
    assert sum(action(key) in line and key.lower() in line for line in lines) == 1

    rows = {"resource": ORDERS, "rows": [{"id": 1}], "principal": ada[0]}
    reply = client.call("rows", **rows, actions=[action(key), "shop:Other"])
    assert (reply["actions"], reply["plan"]["kind"]) == ([["shop:Other"]], "none")
    assert client.outcome("write", **rows, action=action(key)) is False


@middlewares
@pytest.mark.parametrize("key", [key for key in KEYS if key not in CONNECTION])
def test_no_kind_of_rule_takes_a_key_as_absent(client, ada, key):
    resources = {"/fixed": ARN + "1", "/variable/{id}": ARN + "{id}", "/row/{id}": ORDERS}
    routes = [rule(path, action(key), resource) for path, resource in resources.items()]
    app = App(client, [*routes, rule("/absent", action(key)) | {"absent": [key]}], cookies=True)
    cookie = [("Cookie", f"principal={ada[0]}")]
    targets = "/fixed", "/variable/1", "/row/1", "/absent"
    assert [app.send(target, cookie).status for target in targets] == [403, 403, 403, 200]


@pytest.fixture(scope="module")
def carol(cluster):
    """Each key of the catalog has an action, which she is denied if that key has a value."""
    iam = cluster.iam(1, prefix="~all")
    arn, _ = make_user(iam, "carol", {"Action": "shop:*"})
    denials = [
        {"Effect": "Deny", "Action": f"shop:Key{number}", "Condition": {"Null": {key: "false"}}}
        for number, key in enumerate(condition_keys.KEYS)
    ]
    for first in range(0, len(denials), DENIALS_PER_POLICY):
        document = policy(*denials[first : first + DENIALS_PER_POLICY])
        made = iam.create_policy(PolicyName=f"keys-{first}", PolicyDocument=document)["Policy"]
        iam.attach_user_policy(UserName="carol", PolicyArn=made["Arn"])
    return arn


def test_no_key_of_the_catalog_allows_by_its_omission(client, driver, carol):
    ask = {"principal": carol, "resource": ARN + "1"}
    keys = {f"shop:Key{number}": key for number, key in enumerate(condition_keys.KEYS)}
    given = [ask | {"action": name, "context": {key: "1"}} for name, key in keys.items()]
    # The node knows that the principal lacks some keys, whatever the context says.
    verdicts = zip(keys, client.outcome("batch", checks=given), strict=True)
    denied = [name for name, is_allowed in verdicts if not is_allowed]
    assert len(denied) > len(keys) * 3 / 4

    actions = [*denied, "shop:Other"]
    wanted = [False] * len(denied) + [True]
    checks = [ask | {"action": name} for name in actions]
    assert client.outcome("batch", checks=checks) == wanted
    assert [client.outcome("check", **check) for check in checks] == wanted
    plans = (client.call("plan", **check, columns={})["answer"] for check in checks)
    assert [plan["kind"] != "none" for plan in plans] == wanted
    rows = client.call("rows", resource=ORDERS, rows=[{"id": 1}], principal=carol, actions=actions)
    assert rows["actions"] == [["shop:Other"]]
    if driver.name in MIDDLEWARES:
        app = App(client, [rule(f"/{name}", name) for name in actions], cookies=True)
        headers = [("Cookie", f"principal={carol}"), ("User-Agent", "a"), ("Referer", ORIGIN)]
        assert [app.send(f"/{name}", headers).status == 200 for name in actions] == wanted


PEER = [("X-Forwarded-For", "127.0.0.1")]


@middlewares
@pytest.mark.parametrize(
    ("options", "headers", "is_allowed"),
    [
        ({}, [], True),
        ({}, [("User-Agent", "browser"), ("Referer", ORIGIN)], True),
        ({}, [("User-Agent", "x" * 2048)], True),
        ({}, [("User-Agent", "robot/1")], False),
        ({}, [("User-Agent", "x" * 2049)], False),
        ({}, [("User-Agent", "browser")] * 2, False),
        ({}, [("Referer", "https://other.example/a")], False),
        ({}, [("Referer", ORIGIN)] * 2, False),
        ({"origin": "http://shop.example"}, [], False),
        ({}, [("X-Forwarded-Proto", "http")], False),
        ({}, [("X-Forwarded-Proto", "https")], True),
        ({"peer": "none"}, [], False),
        ({}, [("X-Forwarded-For", "198.51.100.1")], False),
        ({}, [("X-Forwarded-For", "127.0.0.1, 203.0.113.9")], False),
        ({}, [*PEER, ("X-Real-IP", "203.0.113.9")], False),
        ({}, [("Forwarded", "for=203.0.113.9")], False),
        ({"peer": "proxy"}, PEER, True),
        ({"peer": "proxy"}, [("X-Forwarded-For", "203.0.113.9, 198.51.100.1")], False),
        ({"peer": "proxy"}, [("X-Forwarded-For", "203.0.113.9, 10.0.0.5, 10.0.0.2")], False),
        ({"peer": "proxy"}, [("X-Forwarded-For", "198.51.100.1, 198.51.100.1")], True),
        ({}, [("X-Forwarded-For", "203.0.113.9, 127.0.0.1")], False),
        ({"peer": "proxy"}, [("X-Forwarded-For", "198.51.100.1, 10.0.0.2")], True),
        ({"peer": "proxy"}, [("X-Forwarded-For", "198.51.100.1, 203.0.113.9")], False),
    ],
    ids=lambda it: str(it)[:50],
)
def test_the_middleware_passes_on_the_connection(client, bob, options, headers, is_allowed):
    routes = [
        rule("/rule"),
        rule("/absent") | {"absent": ["*"]},
        rule("/row/{id}", resource=ORDERS | {"absent": ["*"]}),
        {"methods": ["GET"], "path": "/caller", "authenticated": "shop"},
    ]
    app = App(client, routes, cookies=True, **options)
    for target in "/rule", "/absent", "/row/1", "/caller":
        signed = sign(bob[1], options.get("origin", ORIGIN) + target, "shop")["headers"]
        for credential in [("Cookie", f"principal={bob[0]}")], list(signed.items()):
            reply = app.send(target, headers + credential)
            # A handler's own check must not allow more than a rule does.
            assert reply.status in (200, 403)
            assert (reply.status == 200 and reply.echo["again"]) is is_allowed, target
            assert target == "/caller" or (reply.status == 200) is is_allowed, target
