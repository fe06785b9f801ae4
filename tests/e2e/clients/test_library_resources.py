"""A declared resource gives one verdict in each library's checks, lists and middleware."""

import contextlib
import itertools
import sqlite3
import uuid

import pytest
from support.gateways import allow, deny, document, open_site
from support.guarded_app import ORIGIN, App, rule
from support.issuer import Host
from support.libraries import MIDDLEWARES
from support.servers import ACCOUNT

NOTE = "arn:aws:docs:::note/"
TAG = "aws:ResourceTag/"
OWNER = uuid.UUID("abcdef01-2345-4678-9abc-def012345678")
NOON = "2030-01-01T12:00:00Z"
# For each column: its type, an operator with its operand, and values as SQLite stores them.
COLUMNS = {
    "tenant": ("text", "StringEquals", "red", ["red", "Red", "red ", ""]),
    "secret": ("boolean", "Bool", "true", [0, 0, 1]),
    "state": ("enum", "StringEquals", "draft", ["draft", "final"]),
    "size": ("integer", "NumericLessThan", "10", [9, 10, -1, 2**40]),
    "price": ("number", "NumericLessThan", "9.5", [9.25, 9.5, 1e-7, 1e30, 12]),
    "owner": ("uuid", "StringEquals", str(OWNER), [OWNER.hex, str(OWNER).upper(), "0" * 32]),
    "due": (
        "time",
        "DateLessThan",
        NOON,
        ["2030-01-01", "2030-01-01 11:59:59.9999", NOON, "2030-01-01T13:00+02:00", "1960-01-01"],
    ),
    "teams": (
        "json_text",
        "ForAnyValue:StringEquals",
        "hr",
        ['["hr", null]', '["it"]', "[]", "null", '["hr", 1]', '"hr"', "{}"],
    ),
}
CONDITIONS = {name: {test: {TAG + name: value}} for name, (_, test, value, _) in COLUMNS.items()}
CONDITIONS["readers"] = {"ForAnyValue:StringEquals": {"docs:Readers": "${aws:username}"}}
SHARES = {"table": "shares", "column": "grantee", "key": "note", "references": "notes.id"}
middlewares = pytest.mark.parametrize("driver", MIDDLEWARES, indirect=True)


def declared(key="integer", rows=None, **types):
    types = {name: column[0] for name, column in COLUMNS.items()} | types
    attributes = {TAG + name: {"type": it, "column": f"notes.{name}"} for name, it in types.items()}
    readers = {"relation": SHARES | {"where": {"level": "read"}}, "field": "readers"}
    return {
        "arn": NOTE + "{id}",
        "variables": {"id": {"type": key, "column": "notes.id"}},
        "attributes": attributes | {"docs:Readers": readers},
        "absent": [TAG + "*"],
        "rows": rows,
    }


NOTES = {
    "1": {"id": 1, "tenant": "red", "secret": 0, "state": "final"},
    "2": {"id": 2, "tenant": "blue", "secret": 0},
    "3": {"id": 3, "tenant": "red", "secret": 1},
    "4": {"id": 4, "tenant": "red"},
    # The loader follows an alias to a denied row.
    "5": {"id": 13, "tenant": "red", "secret": 0},
    "6": "fails",
    "7": {"tenant": "red", "secret": 0},
}
ROUTES = [
    rule("/notes/{id}", "docs:Read", declared(rows=NOTES)),
    rule("/keyed/{id}", "docs:Open", declared("uuid", {str(OWNER): {"id": OWNER.hex}})),
    rule("/plain/{id}", "docs:Unless-secret", NOTE + "{id}"),
    rule("/int/{id:int}", "docs:Open", NOTE + "{id}"),
    rule("/uuid/{id:uuid}", "docs:Open", NOTE + "{id}"),
]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    host, config, iam = Host(directory), directory / "writ.toml", f"arn:aws:iam::{ACCOUNT}:"
    provider = host.issuer.url.replace("https://", f"{iam}oidc-provider/")
    tokens = (
        f'[[gateways.tokens]]\nprovider = "{provider}"\nservices = ["docs"]\nname_claim = "sub"'
    )
    config.write_text(
        f'{tokens}\naudience = "web"\n{tokens}\naudience = "open"\nfallback_role = "guest"\n'
        f'[[gateways.visitors]]\nrole = "{iam}role/guest"\nservices = ["docs"]\n'
    )
    flags = ["--web-identity-ca-file", host.ca_file, "--web-identity-private-addresses"]
    with contextlib.ExitStack() as stack:
        stack.callback(host.stop)
        site = stack.enter_context(open_site(directory, "--config", config, *flags))
        site.iam.create_open_id_connect_provider(Url=host.issuer.url, ClientIDList=["web", "open"])
        trust = {"Effect": "Allow", "Action": "sts:*", "Principal": {"Federated": provider}}
        site.iam.create_role(RoleName="guest", AssumeRolePolicyDocument=document(trust))
        final = document(allow("docs:Read", Condition={"StringEquals": {TAG + "state": "final"}}))
        site.iam.put_role_policy(RoleName="guest", PolicyName="p", PolicyDocument=final)
        site.service, site.ada = site.user("service", allow("writ:*")), create_ada(site)
        site.token = lambda sub="ada", **claims: host.issuer.token(sub=sub, **claims)
        yield site


def create_ada(site):
    """She has `docs:If-NAME` where the condition holds, and `docs:Unless-NAME` where it fails."""
    own_tenant = {"StringEquals": {TAG + "tenant": "${aws:PrincipalTag/tenant}"}}
    ada = site.user(
        "ada",
        allow(["docs:Open", "docs:Unless-*"]),
        allow("docs:Read", Condition=own_tenant),
        deny("docs:Read", Condition=CONDITIONS["secret"]),
        deny("docs:Read", NOTE + "13"),
        deny("docs:Unless-undeclared", Condition={"Bool": {"docs:Locked": "true"}}),
        deny("docs:Unless-absent", Condition={"Bool": {TAG + "locked": "true"}}),
    )
    statements = [allow(f"docs:If-{name}", Condition=it) for name, it in CONDITIONS.items()]
    statements += [deny(f"docs:Unless-{name}", Condition=it) for name, it in CONDITIONS.items()]
    policy = site.iam.create_policy(PolicyName="columns", PolicyDocument=document(*statements))
    site.iam.attach_user_policy(UserName="ada", PolicyArn=policy["Policy"]["Arn"])
    site.iam.tag_user(UserName="ada", Tags=[{"Key": "tenant", "Value": "red"}])
    return ada


@pytest.fixture
def client(driver, site):
    return driver.client([site.url], site.service.api_key)


@pytest.fixture
def ask(client, site):
    def rows(actions, rows, **types):
        token = site.token(padding="x" * 2000)
        fields = {"resource": declared(**types), "actions": actions, "rows": rows}
        reply = client.call("rows", **fields, bearer_token=token)
        assert "error" not in reply, reply["text"]
        return reply

    return rows


@pytest.fixture(scope="module")
def database():
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        database.row_factory = sqlite3.Row
        database.execute(f"CREATE TABLE notes (id INTEGER, {', '.join(COLUMNS)})")
        values = (itertools.cycle([*column[3], None]) for column in COLUMNS.values())
        rows = zip(range(24), *values, strict=False)
        database.executemany(f"INSERT INTO notes VALUES (?{', ?' * len(COLUMNS)})", rows)
        database.execute("CREATE TABLE shares (note, grantee, level)")
        shares = [(1, "ada", "read"), (1, "bob", "read"), (2, "ada", "none"), (3, "bob", "read")]
        database.executemany("INSERT INTO shares VALUES (?, ?, ?)", shares)
        yield database


def bearer(token):
    return [("Authorization", f"Bearer {token}")]


def statuses(app, headers, *ids):
    return [app.send(f"/notes/{id}", headers).status for id in ids]


def test_a_list_has_the_rows_that_checks_allow(ask, database):
    rows = [dict(row) for row in database.execute("SELECT * FROM notes")]
    shares = "SELECT grantee FROM shares WHERE note = :id AND level = 'read'"
    for row in rows:
        row["readers"] = [share[0] for share in database.execute(shares, row)]

    def count(action):
        reply = ask([f"docs:{action}"], rows)
        plan = reply["plan"]
        listed = database.execute(f"SELECT id FROM notes WHERE {plan['sql']}", plan["parameters"])
        allowed = [id for id, actions in enumerate(reply["actions"]) if actions]
        assert sorted(row["id"] for row in listed) == allowed, action
        return len(allowed)

    for action in ["Read", *(f"{kind}-{name}" for kind in ("If", "Unless") for name in CONDITIONS)]:
        assert 0 < count(action) < len(rows), action
    assert (count("Unless-undeclared"), count("Unless-absent")) == (0, len(rows))


def test_a_missing_field_or_a_value_of_another_type_is_unknown(ask):
    for name, values in {
        "tenant": [1, True, ["red"], {}, "x" * 2049],
        "secret": [2, "", "no"],
        "size": [1.5, "09", "", True, 2**63, str(2**63)],
        "price": ["NaN", "", True],
        "owner": [OWNER.hex[1:], 1],
        "due": ["2030", 5, "2030-02-31", "infinity"],
        "teams": ["[", 1],
        "readers": ["ada", ["ada", 1], [["ada"]], [str(it) for it in range(5001)]],
    }.items():
        rows = [{"id": 1, name: None}, {"id": 1}, *({"id": 1, name: it} for it in values)]
        absent, *others = ask([f"docs:If-{name}", f"docs:Unless-{name}"], rows)["actions"]
        assert (absent, others) == ([f"docs:Unless-{name}"], [[]] * len(others)), name


@pytest.mark.parametrize("driver", ["typescript", "rust"], indirect=True)
def test_a_row_may_have_the_values_of_a_postgresql_driver(ask):
    row = {"id": str(2**63 - 1), "tenant": "red ", "secret": True, "size": "9", "price": "9.250"}
    row |= {"due": "2030-01-01 13:00:00.5+02", "teams": ["hr", None], "readers": '["ada"]'}
    actions = [f"docs:If-{name}" for name in row if name != "id"]
    for teams in "json", "text[]":
        assert ask(actions, [row], tenant="char", teams=teams)["actions"] == [actions]
    assert ask(actions, [{"id": 1, "teams": '["hr"]'}], teams="json")["actions"] == [[]]


def test_a_context_takes_the_types_of_the_language(client, site, driver):
    known = {
        "DateEquals": {"a:time": "1970-01-02T00:00:00.123Z"},
        "StringEquals": {"a:integer": str(2**62 + 1)},
        "NumericEquals": {"a:number": "0.0000001"},
        "Null": {"a:none": "true"},
    }
    either = [{"Null": {key: it}} for key in ("a:nan", "a:list") for it in ("true", "false")]
    unknown = [allow("a:Unknown", Condition=condition) for condition in either]
    user = site.user(driver.name, allow("a:Known", Condition=known), *unknown)
    for action, wanted in ("a:Known", True), ("a:Unknown", False):
        assert client.outcome("natives", principal=user.arn, action=action, resource="*") is wanted


@pytest.mark.parametrize(("count", "readers"), [(0, []), (251, []), (100, ["é" * 1000] * 2)])
def test_buttons_for_a_long_token_stay_within_the_limits_of_a_batch(ask, count, readers):
    rows = [{"id": id, "secret": id % 3 == 0, "readers": readers} for id in range(count)]
    reply = ask(["docs:Open", "docs:If-secret", "docs:Unless-secret", "docs:Never"], rows)
    wanted = [{"docs:Open", f"docs:{'If' if row['secret'] else 'Unless'}-secret"} for row in rows]
    assert [set(actions) for actions in reply["actions"]] == wanted


@middlewares
def test_a_route_checks_the_loaded_row_and_hands_it_over(client, site):
    app, ada = App(client, ROUTES), bearer(site.token())
    assert app.send("/notes/1", ada).echo["row"] == NOTES["1"]
    assert statuses(app, ada, 2, 3, 4, 5, 6, 7) == [403, 403, 403, 403, 500, 500]
    assert app.send("/plain/3", ada).status == 403


@middlewares
def test_no_answer_reveals_that_a_row_is_missing(client, site):
    app = App(client, ROUTES)
    for token, status in (site.token(), 403), (site.token("nobody"), 403), ("a.b.c", 401):
        targets = "/notes/2", "/notes/99", f"/keyed/{uuid.UUID(int=0)}"
        replies = [app.send(target, bearer(token)) for target in targets]
        assert {(it.status, it.text) for it in replies} == {(status, replies[0].text)}
    # Loading note 6 would fail.
    assert statuses(app, [], 1, 6, 99) == [401] * 3


@middlewares
def test_a_typed_variable_has_one_spelling(client, site):
    app, ada = App(client, ROUTES), bearer(site.token())
    for folders, good, bad in [
        (["notes", "int"], 1, ["01", "+1", "1.0", "-0", "1%20", "%D9%A1", "1_0", 2**63]),
        (["keyed", "uuid"], OWNER, [str(OWNER).upper(), OWNER.hex, OWNER.urn]),
    ]:
        for folder in folders:
            found = [app.send(f"/{folder}/{id}", ada).status for id in (good, *bad)]
            assert found == [200] + [400] * len(bad), folder


@middlewares
def test_only_a_request_without_a_credential_is_a_visitors(client, site):
    app = App(client, ROUTES, visitors=True)
    assert app.send("/notes/1").echo["principal"] == "anonymous"
    assert app.send("/notes/1", bearer(site.token())).echo["principal"] == site.ada.arn
    assert statuses(app, [], 2, 99, "1?X-Amz-Credential=a") == [401] * 3
    for value in "Bearer a.b.c", "Bearer ", "Basic YTpi", "":
        assert statuses(app, [("Authorization", value)], 1) == [401], value


@middlewares
def test_an_unknown_user_gets_403_or_the_fallback_role(client, site, driver):
    app = App(client, ROUTES)
    for audience, status, cause in ("web", 403, "no active user"), ("x", 401, "gateways.tokens"):
        token, start = site.token("new", aud=audience), len(driver.log())
        assert statuses(app, bearer(token), 1) == [status]
        assert cause in driver.log()[start:] and token not in driver.log()
    echo = app.send("/notes/1", bearer(site.token("new", aud="open"))).echo
    assert echo["principal"].endswith("assumed-role/guest/new")


@middlewares
def test_the_application_can_supply_the_subject(client, site):
    app = App(client, ROUTES, cookies=True, visitors=True)
    cookies = f"bearer_token={site.token()}", f"principal={site.ada.arn}"
    for headers in bearer(site.token()), *([("Cookie", cookie)] for cookie in cookies):
        assert app.send("/notes/1", headers).echo["principal"] == site.ada.arn
        assert statuses(app, headers, 3) == [403]
    for cookie, status in ("bearer_token=a", 401), ("bearer_token=", 401), (cookies[1] + "m", 403):
        assert statuses(app, [("Cookie", cookie)], 1) == [status], cookie


@pytest.mark.parametrize(
    ("driver", "accepted"), [("typescript", 101), ("rust", 200)], indirect=["driver"]
)
def test_a_websocket_handshake_is_guarded(client, site, accepted):
    app = App(client, ROUTES, cookies=True)
    upgrade = [("Connection", "Upgrade"), ("Upgrade", "websocket")]
    signed_in = [*upgrade, ("Cookie", f"bearer_token={site.token()}")]
    assert statuses(app, signed_in, 1, 3, "01", 6) == [accepted, 403, 400, 500]
    assert statuses(app, upgrade, 1) == [401]


@middlewares
def test_a_bad_declaration_fails_at_the_start(client, driver):
    arns = [NOTE, NOTE + "{id}/{other}", "arn:aws:docs::{id}:note"]
    bad = [declared("time"), declared(Tenant="text"), *(declared() | {"arn": it} for it in arns)]
    if driver.name == "typescript":
        # Only this library derives a field from its column's name.
        bad.append(declared() | {"attributes": {"a:b": {"type": "integer", "column": "orgs.id"}}})
    # Rust's compiler refuses an unknown type.
    for resource in bad + [declared(tenant="blob")] * (driver.name != "rust"):
        routes = [rule("/{id}", resource=resource)]
        reply = client.serve(origin=ORIGIN, routes=routes, body_bytes_max=1)
        assert reply.get("error") == "invalid", resource
