"""A table with each column type, and generators of its rows, of tokens' claims and of policies."""

import enum
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import Any
from uuid import UUID

import sqlalchemy as sql
from sqlalchemy.dialects import mysql
from sqlalchemy.orm import (
    DeclarativeBase,
    Mapped,
    Session,
    column_property,
    mapped_column,
    relationship,
)

from support.python_library import HOST, NOTE


class Level(enum.StrEnum):
    OPEN = "open"
    SECRET = "secret"


class Rank(enum.Enum):
    LOW = 1
    HIGH = 2


class UtcTime(sql.TypeDecorator[datetime]):
    impl, cache_ok = sql.DateTime, True

    def process_result_value(self, value: Any, dialect: Any) -> Any:
        return value and value.replace(tzinfo=UTC)


class LowerCase(sql.TypeDecorator[str]):
    impl, cache_ok = sql.String(40), True

    def process_bind_param(self, value: Any, dialect: Any) -> Any:
        return value and value.lower()


def array(item: Any) -> Any:
    return sql.JSON().with_variant(sql.ARRAY(item), "postgresql")


class Base(DeclarativeBase):
    pass


class Share(Base):
    __tablename__ = "note shares"
    id = mapped_column(sql.Integer, primary_key=True)
    note_id = mapped_column(sql.ForeignKey("notes.id"), index=True)
    grantee = mapped_column(sql.String(40))
    level = mapped_column(sql.Enum(Level))
    active = mapped_column(sql.Boolean)


class Member(Base):
    __tablename__ = "members"
    folder_id = mapped_column(sql.ForeignKey("folders.id"), primary_key=True)
    user = mapped_column(sql.String(40), primary_key=True)


class Folder(Base):
    __tablename__ = "folders"
    id = mapped_column(sql.Integer, primary_key=True)
    org = mapped_column(sql.String(40))
    members: Mapped[list[Member]] = relationship()
    # Without `back_populates`, only a flush gives an appended note its folder.
    notes: Mapped[list["Note"]] = relationship(overlaps="folder")


class Note(Base):
    __tablename__ = "notes"
    id = mapped_column(sql.Uuid, primary_key=True)
    team = mapped_column(sql.String(40))
    country = mapped_column(sql.CHAR(4))
    level = mapped_column(sql.Enum(Level))
    rank = mapped_column(sql.Enum(Rank))
    size = mapped_column(sql.Integer)
    price = mapped_column(sql.Numeric(10, 2))
    whole = mapped_column(sql.Numeric(10))
    single = mapped_column(sql.Float(24))
    double = mapped_column(sql.Double)
    locked = mapped_column(sql.Boolean)
    tenant = mapped_column(sql.Uuid)
    due = mapped_column(sql.DateTime(True).with_variant(mysql.DATETIME(fsp=6), "mysql", "mariadb"))
    seen = mapped_column(UtcTime)
    day = mapped_column(sql.Date)
    labels = mapped_column(array(sql.Text))
    levels = mapped_column(array(sql.Enum(Level)))
    loose = mapped_column(sql.JSON)
    amounts = mapped_column(sql.JSON)
    code = mapped_column(sql.String(3))
    slug = mapped_column(LowerCase)
    marks = mapped_column(sql.JSON, default=["red"])
    total = mapped_column(sql.Integer)
    zone = mapped_column(sql.String(40))
    large = column_property(size > 1)
    folder_id = mapped_column(sql.ForeignKey("folders.id"))
    folder: Mapped[Folder | None] = relationship()
    shares: Mapped[list[Share]] = relationship(lazy="selectin")


@sql.event.listens_for(Note, "before_insert")
@sql.event.listens_for(Note, "before_update")
def compute_total(mapper: Any, connection: Any, note: Note) -> None:
    note.total = note.size and 2 * note.size


def assign_zones(session: Session, *_: object) -> None:
    """A listener for `before_flush`."""
    for note in [*session.new, *session.dirty]:
        if isinstance(note, Note):
            note.zone = note.team


MIDNIGHT = datetime(2030, 1, 2)
TIMES = [MIDNIGHT + timedelta(seconds=one) for one in (-86400, -0.0004, 0, 0.0006, 0.001, 3600)]
IDS = [UUID(int=0xABCDEF12 << 96 | number, version=4) for number in range(24)]
TEAMS = ["red", "RED", "hr", "hr ", "é", "", "a%"]
GRANTEES = ["user/ada", "user/ADA", "group/red", "group/hr", None]
LISTS = [[], ["hr"], ["red", "hr"], ["RED", "é"], ["red", None], [None]]
VALUES: dict[str, list[Any]] = {
    "team": TEAMS,
    "country": ["de", "DE", "deut"],
    "level": list(Level),
    "rank": list(Rank),
    "size": [-1, 0, 1, 2, 100],
    "price": [Decimal(one) for one in ("0.10", "0.30", "-1", "100")],
    "whole": [Decimal(0), Decimal(2)],
    "single": [0.1, 0.3, 2.0, 1e-12],
    "double": [0.1, 0.1 + 0.2, 0.3, 1e-12, 1e20, -1.0],
    "locked": [True, False],
    "tenant": IDS[:3],
    "due": [one.replace(tzinfo=UTC) for one in TIMES],
    "seen": [*TIMES, datetime(1960, 1, 1)],
    "day": [date(2030, 1, day) for day in (1, 2, 3)],
    "labels": LISTS,
    "levels": [[], [Level.OPEN], list(Level)],
    "code": ["red", "hr"],
    "slug": ["red", "hr"],
    "marks": LISTS,
    "loose": [
        *LISTS,
        "hr",
        '["hr"]',
        ' {"hr": 1}\n',
        '"hr"',
        "[hr] red",
        {"hr": "hr"},
        ["red", 1],
        [["hr"]],
    ],
    "amounts": [[], [0], [2, 0.1], [0.3, None], 2, ["2"], [-1, "many"], [True], [[2]]],
}
# Values that SQLAlchemy or a database converts on their way.
CONVERTED: dict[str, list[Any]] = {
    "level": ["SECRET", "OPEN"],
    "rank": ["LOW", "HIGH"],
    "price": [Decimal(one) for one in ("0.099", "0.296", "1.999", "0.001")],
    "whole": [Decimal("1.6"), Decimal("0.3")],
    "single": [0.099999999, 1.99999999],
    "due": [
        (MIDNIGHT + timedelta(hours=it)).replace(tzinfo=timezone(timedelta(hours=2 * it)))
        for it in (-2, 2)
    ],
    "seen": [MIDNIGHT - timedelta(seconds=0.2)],
    "code": ["red  "],
    "slug": ["RED", "Hr"],
    "marks": [None],
}
# The column from which a listener or the database computes each of these.
SOURCES = {"large": "size", "total": "size", "zone": "team"}
# The organization and the members of each folder, by its id.
FOLDERS = {1: ("red", ["ada", "bob"]), 2: ("hr", ["bob"]), 3: (None, ["ada"]), 4: ("RED", [])}
COLUMNS = {f"docs:{name}": getattr(Note, name) for name in [*VALUES, *SOURCES]}

ORDERS = ["Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan", "GreaterThanEquals"]
STRING = [
    f"String{no}{how}" for no in ("", "Not") for how in ("Equals", "Like", "EqualsIgnoreCase")
]
QUANTIFIED = [f"{each}:{one}" for each in ("ForAnyValue", "ForAllValues") for one in STRING]
CLAIMS = ["groups", "cognito:groups", "https://app.example/roles", "orgs/role", "scope"]
GROUPS = ["${writ:PrincipalGroups}", f"${{{HOST}:groups}}", f"${{{HOST}:cognito:groups}}"]
# Keys, with the operators and the values that policies apply to them.
TESTS: list[tuple[str, list[str], list[str]]] = [
    ("team", STRING, [*TEAMS, "r*", *GROUPS]),
    ("code slug zone", STRING, ["red", "hr"]),
    ("country", STRING, ["de", "d?", "deut"]),
    ("level", STRING, ["secret", "SECRET", "o*"]),
    ("tenant", STRING, [str(IDS[0]), str(IDS[1]).upper(), IDS[2].hex, "*-0*1"]),
    (
        "rank size total price whole single double",
        [f"Numeric{one}" for one in ORDERS],
        ["0", "0.1", "0.3", "2"],
    ),
    ("locked large", ["Bool"], ["true", "false"]),
    (
        "due seen day",
        [f"Date{one}" for one in ORDERS],
        ["2030-01-02T00:00:00Z", "2030-01-02T02:00:00+01:00"],
    ),
    ("labels loose marks", QUANTIFIED, ["hr", "red", "r*", *GROUPS]),
    (
        "amounts",
        [f"{each}:Numeric{one}" for each in ("ForAnyValue", "ForAllValues") for one in ORDERS],
        ["0", "0.1", "2"],
    ),
    ("org", STRING, ["red", "hr", *GROUPS]),
    ("members", QUANTIFIED, ["${aws:username}", "bob"]),
    ("levels", QUANTIFIED, ["secret", "OPEN"]),
    (
        "readers editors",
        QUANTIFIED,
        ["user/${aws:username}", "group/hr", *(f"group/{one}" for one in GROUPS)],
    ),
    ("undeclared gone", STRING, ["red"]),
]
ROW_TESTS = {f"docs:{name}": test for names, *test in TESTS for name in names.split()}


def folders() -> list[Folder]:
    return [
        Folder(id=id, org=org, members=[Member(user=user) for user in users])
        for id, (org, users) in FOLDERS.items()
    ]


def shares(random: Random) -> list[Share]:
    return [
        Share(grantee=one, level=random.choice(list(Level)), active=random.random() < 0.8)
        for one in random.sample(GRANTEES, random.randrange(4))
    ]


def rows(random: Random) -> list[Note]:
    """Each column has each of its values, and NULL."""

    def column(values: list[Any]) -> list[Any]:
        return random.sample(([*values, None] * len(IDS))[: len(IDS)], len(IDS))

    table = {name: column(values) for name, values in VALUES.items()}
    table["folder_id"] = column(list(FOLDERS))
    return [
        Note(id=id, shares=shares(random), **{name: values[at] for name, values in table.items()})
        for at, id in enumerate(IDS)
    ]


def claims(random: Random) -> tuple[str, dict[str, Any]]:
    """Returns the key of a person's groups, and the claims in one provider's shape."""
    groups = random.sample(["red", "hr", "é"], random.randrange(4))
    shapes: list[tuple[str, dict[str, Any]]] = [
        *((name, {name: groups}) for name in CLAIMS[:3]),
        ("groups", {"groups": "red", "amr": [{"method": "password", "timestamp": 1}]}),
        ("groups", {"groups": groups + [f"group-{number}" for number in range(60)]}),
        ("groups", {"hasgroups": True}),
        ("groups", withheld("groups")),
        ("orgs/role", {"orgs": [{"role": one} for one in groups]}),
        ("scope", {"scope": " ".join(["openid", *groups])}),
    ]
    return random.choice(shapes)


def withheld(name: str) -> dict[str, Any]:
    """Claims that make one claim unknown."""
    return {
        name: None,
        "_claim_names": {name: "source"},
        "_claim_sources": {"source": {"JWT": "x"}},
    }


def policy(random: Random, key: str, claim: str) -> list[dict[str, Any]]:
    """Returns statements of which the first tests `key`."""

    def condition(key: str) -> dict[str, Any]:
        operators, values = ROW_TESTS.get(key, (QUANTIFIED, ["red", "hr"]))
        if random.random() < 0.1:
            return {"Null": {key: random.choice(["true", "false"])}}
        operator = random.choice(operators) + random.choice(["", "", "", "IfExists"])
        return {operator: {key: random.choice(values)}}

    def other() -> dict[str, Any]:
        return condition(random.choice(list(ROW_TESTS)))

    first, third, fourth = (random.choice(["Allow", "Deny"]) for _ in range(3))
    of_claim = condition(f"{HOST}:{random.choice([claim, claim, claim, random.choice(CLAIMS)])}")
    if random.random() < 0.15:
        operator = random.choice(["ForAnyValue:StringEquals", "ForAllValues:StringNotEquals"])
        of_claim = {operator: {f"{HOST}:{claim}": "${docs:org}"}}
    arns = [NOTE.format(id=one) for one in (random.choice(IDS), f"*-0*{random.randrange(10)}")]
    statements: list[dict[str, Any]] = [
        {"Effect": first, "Condition": condition(key)},
        {"Effect": "Allow"} if first == "Deny" else {"Effect": "Allow", "Condition": other()},
        {"Effect": third, "Condition": other() | of_claim},
        {"Effect": fourth, "Resource": arns},
    ]
    return [{"Action": "docs:*", "Resource": "*"} | one for one in statements]
