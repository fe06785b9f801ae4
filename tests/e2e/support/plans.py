"""Generates the policies and rows on which plans must agree with checks."""

import json
from collections.abc import Callable
from random import Random
from typing import Any

from support.clients import Json
from support.databases import Database

ACTION = "shop:Get"
PREFIX = "arn:aws:shop:::"
TEMPLATES = ["o/{a}", "o/{a}", "{a}/{b}", "o/{a}.{b}/x", "{size}/{a}", "{a}{b}"]
# `count` is an integer column whose type the request does not declare.
KEYS = {
    "aws:ResourceTag/team": "team",
    "shop:Owner": "owner",
    "shop:Latin": "latin",
    "shop:Source": "source",
    "shop:Amount": "amount",
    "shop:Count": "count",
    "shop:Size": "size",
    "shop:Public": "public",
}
TEXT_KEYS = ["aws:ResourceTag/team", "shop:Owner", "shop:Latin"]
TYPES = {"t.size": "integer", "t.public": "boolean"}
CONTEXT = {"shop:Caller": "a%", "shop:Callers": ["A", "é"]}

LATIN = ["", "a", "A", "a ", "ab", "aB", "%", "a%", "_", "a_", "\\", "a\\", "'", '"', "!", "!%"]
LATIN += ["[", "[a]", "]", "^", "*", "?", "é", "É", "e", "ß", "ss", "a/b", "o/a", "a.b", "a\n"]
LATIN += ["k", "1", "01", "true", "TRUE", "false ", "-", "ch", "a\t", "i"]
# A dotted capital I and its lower case, the Kelvin sign, a decomposed é, sigmas and two emoji.
WIDE = ["\u0130", "i\u0307", "\u212a", "e\u0301", "\u03a3", "\u03c2", "\U0001f600", "a\U0001f601"]
WORDS = LATIN + WIDE
VARIABLES = ["shop:Owner", "shop:Caller", "aws:PrincipalTag/team", "shop:Gone", "shop:Latin, 'a'"]
ARNS = ["arn:aws:s:r:1:a", "arn:aws:s:r:1:a:b", "arn:aws:s:é:2:1:a", "arn:aws:S:r:1:%", "arn:a", ""]
ARN_PATTERNS = ["*", "arn:aws:s:r:1:a", "arn:aws:s:*:1:a", "arn:*:?:?:*:*a", "arn:aws:s:r:1:*"]
ARN_PATTERNS += ["arn:aws:*:*:*:${shop:Owner}", "arn:aws:*:r:1:%"]
NUMBERS = ["0", "1", "2", "-1", "1.5", "-0.5", "0.000000001", "999999999999999999.5"]
AMOUNTS = [*NUMBERS, "+1.0", "-0", "1.", ".5", "1 ", "1\n", "1e0", "a", "", "+", "--1", "1.2.3"]
AMOUNTS += ["1" + "0" * 18, "0.0000000001", "\u0661"]
INTEGERS = [0, 1, 2, -1, 11, 10**18 - 1, 10**18]
VALUES: dict[str, list[Any]] = {
    "a": WORDS,
    "b": WORDS,
    "team": WORDS,
    "owner": WORDS,
    "latin": LATIN,
    "source": ARNS,
    "amount": AMOUNTS,
    "count": INTEGERS,
    "size": INTEGERS,
    "public": [True, False],
}

# The text columns get collations that ignore case, accents or trailing spaces.
TEXT_TYPES = {
    "postgres": ["TEXT COLLATE loose", 'VARCHAR(40) COLLATE "und-x-icu"', "TEXT"],
    "mysql": [
        "VARCHAR(40) COLLATE utf8mb4_general_ci",
        "VARCHAR(40) COLLATE utf8mb4_unicode_ci",
        "VARCHAR(40) COLLATE utf8mb4_bin",
    ],
    "sqlite": ["TEXT COLLATE NOCASE", "TEXT COLLATE RTRIM", "TEXT"],
}


def create_table(database: Database, rows: list[Json]) -> None:
    """Creates the table `t`, with an index on each column. A row's `id` is its position."""
    texts = TEXT_TYPES[database.dialect]
    types = {name: texts[at % len(texts)] for at, name in enumerate(VALUES)}
    types |= {"count": "BIGINT", "size": "BIGINT", "public": "BOOLEAN"}
    if database.dialect == "mysql":
        types["latin"] = "VARCHAR(40) CHARACTER SET latin1"
    elif database.dialect == "sqlite":
        types["count"] = ""
    else:
        options = "provider = icu, locale = 'und-u-ks-level1', deterministic = false"
        database.query(f"CREATE COLLATION IF NOT EXISTS loose ({options})")
    columns = ", ".join(f"{name} {kind}" for name, kind in types.items())
    database.query("DROP TABLE IF EXISTS t")
    database.query(f"CREATE TABLE t (id INTEGER PRIMARY KEY, {columns})")
    database.insert("t", [(at, *row.values()) for at, row in enumerate(rows)])
    for name in VALUES:
        database.query(f"CREATE INDEX t_{name} ON t ({name})")


def plan_fields(template: str) -> Json:
    variables = {name: name for name in VALUES if f"{{{name}}}" in template}
    return {
        "action": ACTION,
        "resource": PREFIX + template,
        "columns": {key: f"t.{name}" for key, name in (variables | KEYS).items()},
        "types": TYPES,
        "absent": ["shop:Gone"],
        "context": CONTEXT,
    }


def check_fields(template: str, row: Json) -> Json:
    """The check that a row stands for."""
    parts = {name: "" if value is None else value for name, value in row.items()}
    keys: Json = {key: [] if row[name] is None else row[name] for key, name in KEYS.items()}
    resource = PREFIX + template.format(**parts)
    return {
        "action": ACTION,
        "resource": resource,
        "context": CONTEXT | keys | {"shop:Gone": []},
        "verdict_only": True,
    }


class Generator(Random):
    def row(self) -> Json:
        return {
            name: None if self.one_in(8) else self.choice(values) for name, values in VALUES.items()
        }

    def policy(self) -> str:
        statements = self.some(3, self.statement)
        if self.one_in(3):
            statements.append({"Effect": "Allow", "Action": "*", "Resource": "*"})
        elif all(statement["Effect"] == "Deny" for statement in statements):
            statements[0]["Effect"] = "Allow"
        return json.dumps({"Version": "2012-10-17", "Statement": statements})

    def statement(self) -> Json:
        statement: Json = {"Effect": self.choice(["Allow", "Allow", "Deny"]), "Action": "shop:*"}
        if self.one_in(2):
            return statement | {"Resource": "*", "Condition": self.condition()}
        if self.one_in(4):
            statement["Condition"] = self.condition()
        element = "NotResource" if self.one_in(4) else "Resource"
        return statement | {element: self.some(3, self.resource)}

    def resource(self) -> str:
        head = "arn:aws:shop:*:*:" if self.one_in(8) else PREFIX
        return head + self.choice(["o/", "o/", "", "*/", "1/"]) + self.pattern()

    def pattern(self) -> str:
        shape = self.choice(["w", "w*", "w*", "*w", "*w*", "w?", "?", "??*", "w/*", "w*w"])
        return "".join(self.word() if part == "w" else part for part in shape)

    def word(self) -> str:
        if self.one_in(6):
            return "${" + self.choice(VARIABLES) + "}"
        word = self.choice(WORDS)
        return "${" + word + "}" if word in ("*", "?") else word

    def condition(self) -> Json:
        key, negation = self.choice(list(KEYS)), self.choice(["", "Not"])
        text_key = self.choice([key, *TEXT_KEYS, *TEXT_KEYS, *CONTEXT, "aws:PrincipalTag/team"])
        values: list[str]
        match self.randrange(10):
            case 0:
                return {"Null": {key: self.choice(["true", "false"])}}
            case 1:
                operator, key = "Bool", self.choice(["shop:Public", text_key])
                values = [self.choice(["true", "false"])]
            case 2 | 3:
                orders = ["Equals", "NotEquals", "LessThan", "GreaterThanEquals", "GreaterThan"]
                operator, values = f"Numeric{self.choice(orders)}", self.sample(NUMBERS, 2)
                key = self.choice(["shop:Amount", "shop:Amount", "shop:Size", "shop:Count", key])
            case 4:
                operator, key = f"Arn{negation}Like", "shop:Source"
                values = self.some(2, lambda: self.choice(ARN_PATTERNS))
            case 5:
                operator, key = f"String{negation}EqualsIgnoreCase", text_key
                values = self.sample(WORDS, 5) + (["a${shop:Gone}"] if self.one_in(4) else [])
            case 6 | 7:
                operator, key, values = f"String{negation}Equals", text_key, self.some(6, self.word)
            case _:
                operator, key = f"String{negation}Like", text_key
                values = self.some(3, self.pattern)
        quantifier = self.choice(["", "", "", "ForAllValues:", "ForAnyValue:"])
        return {quantifier + operator + self.choice(["", "", "IfExists"]): {key: values}}

    def some(self, most: int, make: Callable[[], Any]) -> list[Any]:
        return [make() for _ in range(self.randint(1, most))]

    def one_in(self, count: int) -> bool:
        return self.randrange(count) == 0
