"""The SQL for typed columns, lists and relations selects the rows that checks allow."""

import json
from itertools import product

import pytest
from support import databases
from support.cluster import free_base_port
from support.gateways import allow, deny, document, open_site

UNKNOWN = object()
A, B = "0a1b2c3d-0000-4000-8000-00000000000f", "ffffffff-1111-4000-8000-000000000001"
NUMBERS = ["0.30000000000000004", "0.3", "0.29999999999999", "-0.00000000001", "0", "100", "-7.5"]
TIMES = ["2026-01-01 00:00:01" + rest for rest in ("", ".000999", ".001", ".0015", ".999999")]
LISTS = [[], ["hr"], ["HR ", "g/red"], ["hr", None], [None], ["null", "é", "g/blue"]]
BOUNDS = ["Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan"]
NUMERIC = [(f"Numeric{name}", value) for name, value in product(BOUNDS, ["0.3", "0"])]
ON_LISTS = [
    (f"{quantifier}:{name}", value)
    for quantifier in ("ForAnyValue", "ForAllValues")
    for name, value in [
        ("StringEquals", ["null", "g/${writ:PrincipalGroups}"]),
        ("StringNotEquals", "hr"),
        ("StringLikeIfExists", "h*"),
        ("StringEqualsIgnoreCase", "É"),
    ]
] + [("StringEquals", ["hr", "null"]), ("StringNotEquals", "hr")]


def items(values):
    return [one for one in values if one is not None]


# The type, its SQL by dialect, pairs of a stored value and a check's value, and the conditions.
COLUMNS = {
    "text": ("text", ["TEXT"] * 3, [(it, it) for it in [*NUMBERS, "0.3" + "0" * 40, "x"]], NUMERIC),
    "decimal": ("number", ["DECIMAL(40, 20)"] * 3, [(it, it) for it in NUMBERS], NUMERIC),
    "float": (
        "number",
        ["DOUBLE PRECISION"] * 3,
        [(float(it), float(it)) for it in [*NUMBERS, "1e30"]],
        NUMERIC,
    ),
    "time": (
        "time",
        ["TIMESTAMP", "DATETIME(6)", "DATETIME"],
        [(it, it.replace(" ", "T") + "Z") for it in [*TIMES, "1969-12-31 23:59:59"]],
        [(f"Date{name}", "2026-01-01T01:00:01.001+01:00") for name in BOUNDS],
    ),
    "uuid": (
        "uuid",
        ["UUID", "CHAR(36)", "TEXT"],
        [(A, A), (A.upper(), A), (A.replace("-", ""), A), (B, B)],
        [
            ("StringEquals", [A, B.upper(), "x"]),
            ("StringLike", "0a1b2c3d-0*"),
            ("StringNotEqualsIgnoreCase", A.upper()),
        ],
    ),
    "array": ("text[]", ["TEXT[]", None, None], [(it, items(it)) for it in LISTS], ON_LISTS),
    "json": (
        "json",
        ["JSONB", "JSON", "TEXT"],
        [(json.dumps(it), items(it or [])) for it in [*LISTS, None]]
        + [(json.dumps(it), UNKNOWN) for it in ["hr", {"a": "hr"}, ["x", 1], [["hr"]]]],
        ON_LISTS,
    ),
}


@pytest.fixture(scope="module")
def engines():
    with databases.all_three() as three, databases.mysql(free_base_port()) as fourth:
        three[0].query("SET TIME ZONE 'Asia/Tokyo'")
        yield [*three, fourth]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_site(tmp_path_factory.mktemp("site")) as site:
        site.gateway, site.ada = site.user("planner", allow("writ:*")), site.user("ada")
        for group in "red", "green":
            site.iam.create_group(GroupName=group)
            site.iam.add_user_to_group(GroupName=group, UserName="ada")
        yield site


def set_policy(site, operator, value):
    """The condition allows `t:Allow`, and denies `t:Deny`."""
    test = {"Condition": {operator: {"t:v": value}}}
    text = document(allow("t:Allow", **test), allow("t:Deny"), deny("t:Deny", **test))
    site.iam.put_user_policy(UserName="ada", PolicyName="p", PolicyDocument=text)


def plan(site, action="t:Allow", **fields):
    body = {"principal": site.ada.arn, "action": action, "resource": "*", "strict": True}
    return site.post("/v1/plan", body | fields).json()


def compare(site, engines, table, values, conditions, **fields):
    contexts = [{} if value is UNKNOWN else {"t:v": value} for value in values]
    for condition in [*conditions, ("Null", "true")]:
        set_policy(site, *condition)
        for action in "t:Allow", "t:Deny":
            check = {"action": action, "resource": "*", "strict": True}
            checks = [check | {"context": context} for context in contexts]
            reply = site.post("/v1/check/batch", {"principal": site.ada.arn, "checks": checks})
            allowed = [int(result["allowed"]) for result in reply.json()["results"]]
            assert set(allowed) == {0, 1}, (condition, action)
            for engine in engines:
                made = plan(site, action, dialect=engine.dialect, **fields)
                for prefix, wanted in ("", 1), ("NOT", 0):
                    sql = f"SELECT id FROM {table} WHERE {prefix} {made['sql']} ORDER BY id"
                    expected = [(at,) for at, it in enumerate(allowed) if it == wanted]
                    assert engine.query(sql, made["parameters"]) == expected, (condition, sql)


@pytest.mark.parametrize("name", COLUMNS)
def test_a_typed_column_gives_the_rows_that_checks_allow(site, engines, name):
    kind, declarations, pairs, conditions = COLUMNS[name]
    declared = dict(zip(["postgres", "mysql", "sqlite"], declarations, strict=True))
    stored, values = zip(*pairs, (None, []), strict=True)
    engines = [engine for engine in engines if declared[engine.dialect]]
    for engine in engines:
        engine.query(f"CREATE TABLE t_{name} (id INTEGER, value {declared[engine.dialect]})")
        engine.insert(f"t_{name}", list(enumerate(stored)))
    fields = {"columns": {"t:v": "value"}, "types": {"value": kind}}
    compare(site, engines, f"t_{name}", values, conditions, **fields)


def test_a_relation_gives_the_rows_that_checks_allow(site, engines):
    shares = [(at, item, "edit") for at, values in enumerate(LISTS) for item in values]
    for engine in engines:
        engine.query("CREATE TABLE docs (id INTEGER)")
        engine.insert("docs", [(at,) for at in range(len(LISTS))])
        engine.query("CREATE TABLE shares (id INTEGER, grantee TEXT, level TEXT)")
        engine.insert("shares", [*shares, (0, "hr", "Edit"), (None, "hr", "edit")])
    relation = {"table": "shares", "column": "grantee", "key": "id", "references": "docs.id"}
    relations = {"t:v": relation | {"where": {"level": "edit"}}}
    compare(site, engines, "docs", map(items, LISTS), ON_LISTS, relations=relations)
    for field, value in ("table", "a b"), ("references", "id"), ("type", "json"), ("key", "a.b"):
        refusal = plan(site, relations={"t:v": relation | {field: value}})
        assert refusal["error"]["message"].startswith("`relations`")


def test_a_plan_refuses_a_test_that_the_type_cannot_have(site):
    for kind, operator, value, words in [
        ("blob", "Null", "true", "whose type must be"),
        ("text[]", "Null", "true", "only PostgreSQL"),
        ("time", "StringLike", "2026*", "not for dates"),
        ("number", "StringEquals", "1", "not for numbers"),
        ("number", "NumericEquals", "1234567890.1234567", "15 significant digits"),
        ("json", "ForAnyValue:StringEquals", "${t:v}", "the condition's key"),
    ]:
        set_policy(site, operator, value)
        refusal = plan(site, columns={"t:v": "v"}, types={"v": kind}, dialect="sqlite")
        assert words in refusal["error"]["message"]
