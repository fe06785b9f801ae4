"""Each library's checks of writes, claims, warnings and refusals."""

import json

import pytest
from support.gateways import allow, deny
from support.guarded_app import App, rule
from support.libraries import MIDDLEWARES
from support.python_library import HOST, notes_node

PROJECTS = {"table": "projects", "column": "org", "key": "id", "references": "tickets.project_id"}
ORG = {"relation": PROJECTS, "field": "project.org", "keys": ["project_id", "project.id"]}
ACME, GLOBEX = {"id": 1, "org": "acme"}, {"id": 6, "org": "globex"}
OWN = {"id": 1, "reporter": "ada", "project_id": 1, "project": ACME}
FOREIGN = OWN | {"id": 2, "project_id": 6, "project": GLOBEX}
TICKETS = {
    "arn": "arn:aws:docs:::ticket/{id}",
    "variables": {"id": {"type": "integer", "column": "tickets.id"}},
    "attributes": {
        "docs:Reporter": {"type": "text", "column": "tickets.reporter"},
        "docs:Org": ORG,
    },
    "absent": [],
    "rows": {"1": OWN, "2": FOREIGN},
}
ROUTES = [
    {"methods": ["GET"], "path": "/tickets", "authenticated": "docs"},
    rule("/tickets/{id}", "docs:Write", TICKETS),
    rule("/settings", "docs:Configure"),
]
middlewares = pytest.mark.parametrize("driver", MIDDLEWARES, indirect=True)


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        node.set_policy(
            "role",
            "member",
            allow("docs:Write", Condition={"StringEquals": {"docs:Reporter": f"${{{HOST}:sub}}"}}),
            deny("docs:*", Condition={"StringEquals": {"docs:Org": "globex"}}),
            allow("docs:Misspelt"),
            deny("docs:Misspelt", Condition={"Bool": {"docs:Privat": "true"}}),
        )
        node.token = node.issuer.token(sub="ada", aud="member")
        yield node


@pytest.fixture
def client(driver, node):
    return driver.client([node.url], node.key)


@pytest.fixture
def write(client, node):
    def write(*rows, resource=TICKETS):
        fields = {"resource": resource, "action": "docs:Write", "rows": rows}
        reply = client.call("write", **fields, bearer_token=node.token)
        assert reply["rolled_back"] is not reply.get("truthy", False)
        return reply.get("error") or reply["truthy"]

    return write


def bearer(token):
    return [("Authorization", f"Bearer {token}")]


def without(row, *names):
    return {name: value for name, value in row.items() if name not in names}


def test_a_creation_is_decided_on_the_stored_row_and_its_parent(write):
    assert write(OWN) is write(OWN | {"project_id": None, "project": None}) is True
    assert write(FOREIGN) is write(OWN | {"reporter": "bob"}) is False
    assert write(OWN | {"id": "one"}) == write(without(OWN, "id")) == "invalid"


def test_an_outage_rolls_a_write_back(driver):
    client = driver.client(["http://127.0.0.1:1"], "key")
    for rows in [OWN], [OWN, OWN]:
        reply = client.call("write", resource=TICKETS, action="a:B", rows=rows, bearer_token="a")
        assert (reply["error"], reply["rolled_back"]) == ("unavailable", True)


@pytest.mark.parametrize(
    "row",
    [
        without(OWN, "project"),
        without(OWN, "project_id"),
        OWN | {"project": None},
        OWN | {"project_id": 6},
        OWN | {"project_id": None},
        OWN | {"project": {"id": 1}},
        OWN | {"project": {"id": 1, "org": '["acme", "globex"]'}},
    ],
)
def test_a_parent_that_is_not_loaded_or_has_another_key_is_unknown(write, driver, row):
    assert write(row) is write(OWN, row) is False
    assert "docs:Write" in driver.log() and "docs:Org" in driver.log()


def test_an_update_needs_an_allow_before_and_after(write):
    moved, of_bob = FOREIGN | {"id": 1}, OWN | {"reporter": "bob"}
    assert write(OWN, OWN | {"project_id": 2, "project": {"id": 2, "org": "acme"}}) is True
    for other in moved, of_bob:
        assert write(OWN, other) is write(other, OWN) is False


def test_a_change_in_place_leaves_the_row_before_it_alone(write):
    reporters = {"docs:Reporter": {"type": "text[]", "column": "tickets.reporters"}}
    shared = TICKETS | {"attributes": TICKETS["attributes"] | reporters}
    of_ada, of_nobody = OWN | {"reporters": ["ada"]}, OWN | {"reporters": []}
    assert write(of_ada, of_ada, resource=shared) is True
    assert write(of_nobody, of_ada, resource=shared) is False


def test_a_decision_has_the_claims_of_a_verified_token(client, node):
    token = node.issuer.token(sub="auth0|bob", aud="member")
    fields = {
        "resource": TICKETS,
        "action": "docs:Write",
        "rows": [OWN | {"reporter": "auth0|bob"}],
    }
    assert client.call("write", **fields, bearer_token=token)["claims"]["sub"] == "auth0|bob"
    forged = token.rpartition(".")[0] + "." + node.token.rpartition(".")[2]
    reply = client.call("write", **fields, bearer_token=forged)
    assert not reply["truthy"] and not reply.get("claims")


def test_the_log_names_an_undeclared_key_once(client, node, driver):
    for _ in range(2):
        fields = {"resource": TICKETS, "actions": ["docs:Misspelt"], "rows": [OWN]}
        reply = client.call("rows", **fields, bearer_token=node.token)
        assert (reply["actions"], reply["plan"]["kind"]) == ([[]], "none")
        assert reply["plan"]["undeclared_keys"] == ["docs:privat"]
    lines = [
        line for line in driver.log().splitlines() if "request lacks" in line and "Misspelt" in line
    ]
    assert len(lines) == 1 and "docs:privat" in lines[0]


def test_each_denial_of_a_batch_names_its_undeclared_keys(node):
    row = {"resource": "*", "context": {"docs:Org": "acme"}}
    checks = [row | {"action": f"docs:{name}"} for name in ("Other", "Misspelt", "Misspelt")]
    decisions = node.writ.batch(checks, bearer_token=node.token)
    assert [it.undeclared_keys for it in decisions] == [(), ("docs:privat",), ("docs:privat",)]


def test_only_a_deny_that_leaves_no_request_refuses_a_valid_caller(node):
    node.add_user("guarded", [])
    token = node.issuer.token(sub="guarded", org="acme")
    no_mfa = {"BoolIfExists": {"aws:MultiFactorAuthPresent": "false"}}
    for statement, is_admitted in [
        ({"NotAction": ["docs:Read"], "Resource": "*"}, True),
        ({"Action": "*", "NotResource": "arn:aws:docs:::*"}, True),
        (deny("*", Condition={"StringNotEquals": {"docs:Org": f"${{{HOST}:org}}"}}), True),
        (deny("*", Condition={"StringNotEquals": {f"{HOST}:org": "globex"}}), False),
        (deny("*", Condition={"Null": {f"{HOST}:other": "true"}}), False),
        ({"NotAction": "iam:*MFADevice", "Resource": "*", "Condition": no_mfa}, False),
    ]:
        node.set_policy("user", "guarded", {"Effect": "Deny", **statement})
        assert bool(node.writ.authenticate(service="docs", bearer_token=token)) is is_admitted


@middlewares
def test_a_route_can_need_only_a_valid_caller(client, node, driver):
    app = App(client, ROUTES, visitors=True)
    for name in "plain", "blocked", "disabled":
        node.add_user(f"{name}-{driver.name}", [])
    node.set_policy("user", f"blocked-{driver.name}", deny("*"))
    node.writer.writ("user", "disable", f"disabled-{driver.name}")

    def status(name):
        token = node.issuer.token(sub=f"{name}-{driver.name}")
        return app.send("/tickets", bearer(token)).status

    assert [*map(status, ["plain", "blocked", "disabled", "unknown"])] == [200, 403, 401, 403]
    expired = node.issuer.token(sub="ada", aud="member", exp=1)
    for headers in [], bearer("a.b.c"), bearer(expired):
        assert app.send("/tickets", headers).status == 401


@middlewares
def test_the_handler_gets_the_claims(client, node):
    app, token = App(client, ROUTES), node.issuer.token(sub="ada", aud="member", mail="a@b.example")
    for path in "/tickets", "/tickets/1":
        echo = app.send(path, bearer(token)).echo
        assert (echo["claims"]["sub"], echo["claims"]["mail"]) == ("ada", "a@b.example")


@middlewares
def test_the_application_shapes_each_refusal(client, node, driver):
    app, ada = App(client, ROUTES, refusals=True), bearer(node.token)
    down = App(driver.client(["http://127.0.0.1:1"], "key"), ROUTES, refusals=True)
    for reply, wanted in [
        (app.send("/tickets/2", ada), (403, "hidden", "docs:Write")),
        (app.send("/tickets/3", ada), (403, "missing", "docs:Write")),
        (app.send("/settings", ada), (403, "denied", "docs:Configure")),
        (app.send("/other", ada), (403, "norule", None)),
        (app.send("/tickets/01", ada), (400, "invalid", None)),
        (app.send("/tickets/3", bearer("a.b.c")), (401, "unauthenticated", None)),
        (down.send("/tickets", ada), (503, "unavailable", None)),
    ]:
        refusal = json.loads(reply.text)
        reason = refusal["reason"].lower().replace("_", "")
        assert (reply.status, refusal["status"], reason, refusal["action"]) == (418, *wanted)
