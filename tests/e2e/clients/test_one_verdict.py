"""One person and one row get one verdict, for each token shape, column type and database."""

import itertools
import json
import os
import re
from collections import Counter
from datetime import datetime
from decimal import Decimal
from random import Random
from uuid import UUID

import boto3
import pytest
import sqlalchemy as sql
from botocore.credentials import Credentials
from sqlalchemy import and_, event, false, select
from sqlalchemy.orm import Session, aliased, joinedload, with_loader_criteria
from starlette.responses import Response
from starlette.routing import Router
from starlette.testclient import TestClient
from support import typed_notes
from support.gateways import allow, deny, send, sign
from support.python_library import DATABASES, NOTE, ROLE, notes_node, open_engine
from support.typed_notes import COLUMNS, IDS, ROW_TESTS, Folder, Level, Member, Note, Share

SEED = os.environ.get("WRIT_VERDICT_SEED", "1")
POLICIES = int(os.environ.get("WRIT_VERDICT_POLICIES", "50"))
READ = "docs:Read"
NOON_IN_KIRIBATI = datetime.fromisoformat("2030-01-02T12:00:00+14:00")
ZONELESS = ["sqlite", "mariadb", "mysql"]
MYSQL = pytest.param("mysql", marks=pytest.mark.soak("WRIT_PROGRAMS"))
PARENT_KEYS = ["docs:org", "docs:members"]


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        node.ada = node.add_user("ada", ["red", "blue"])["Arn"]
        node.sts = boto3.client("sts", "us-east-1", endpoint_url=node.url)
        yield node


@pytest.fixture(
    scope="module",
    # MariaDB stands for MySQL in `./test all`.
    params=[MYSQL if name == "mysql" else name for name in DATABASES],
)
def db(request):
    with open_engine(request.param) as engine, Session(engine) as db:
        event.listen(db, "before_flush", typed_notes.assign_zones)
        typed_notes.Base.metadata.create_all(engine)
        db.add_all([*typed_notes.folders(), Share(grantee="group/hr")])
        db.add_all(typed_notes.rows(Random(SEED)))
        db.commit()
        yield db


def plain(db, where):
    return set(db.scalars(select(Note.id).where(where)))


def alias(db, where):
    """The other criteria hide every related row from the query, but not from the filter."""
    hidden = [with_loader_criteria(it, false()) for it in (Share, Folder, Member)]
    criteria = with_loader_criteria(Note, where, include_aliases=True)
    return set(db.scalars(select(aliased(Note).id).options(criteria, *hidden)))


def eager_load(db, where):
    """SQLAlchemy makes this alias itself. It reaches only the notes in a folder."""
    options = joinedload(Folder.notes).lazyload("*"), with_loader_criteria(Note, where)
    with Session(db.connection()) as other:
        folders = other.scalars(select(Folder).options(*options)).unique()
        found = {note.id for folder in folders for note in folder.notes}
    return found | plain(db, and_(where, Note.folder_id.is_(None)))


QUERIES = [plain, alias, eager_load]


class Application:
    """Asks about the notes in each way that the library has."""

    def __init__(self, node, db):
        self.node, self.writ, self.db = node, node.writ, db
        self.rows = {row.id: row for row in db.scalars(select(Note))}
        related, asgi = node.library.sqlalchemy.Related, node.library.asgi
        where = {Share.level: Level.SECRET, Share.active: True}
        self.fields = COLUMNS | {
            "id": Note.id,
            "docs:readers": related(Note.shares, Share.grantee),
            "docs:editors": related(Note.shares, Share.grantee, where),
            "docs:org": related(Note.folder, Folder.org),
            "docs:members": related(Note.folder, related(Folder.members, Member.user)),
        }
        self.notes, self.random, self.queries = self.declare(self.fields), Random(SEED), Counter()
        routes = [asgi.Route("GET", "/notes/{id}", READ, self.notes)]
        self.http = TestClient(
            asgi.WritMiddleware(
                Router(default=Response()), client=node.async_writ, origin=node.url, routes=routes
            )
        )

    def declare(self, fields):
        return self.node.library.sqlalchemy.ModelResource(
            self.db.bind.dialect, NOTE, fields, absent=["docs:gone*"], load=lambda id: self.rows[id]
        )

    def allowed(self, notes, **subject):
        """Returns the rows on which a batch and a plan agree."""
        buttons = self.writ.allowed_actions(notes, [READ], self.rows.values(), **subject)
        allowed = {id for id, actions in zip(self.rows, buttons, strict=True) if actions}
        plan = self.writ.plan(**notes.plan(READ, **subject))
        assert plan.error is None
        self.queries[query := self.random.choice(QUERIES)] += 1
        assert query(self.db, notes.filter(plan)) == allowed, query.__name__
        return allowed

    def exchange(self, token):
        """Returns a request that the token's STS session signed."""
        key = self.node.sts.assume_role_with_web_identity(
            RoleArn=ROLE + "member", RoleSessionName="other", WebIdentityToken=token
        )["Credentials"]
        credentials = Credentials(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])
        headers = sign(credentials, self.node.port, "GET", "/", "docs")
        return {"method": "GET", "url": self.node.url + "/", "headers": headers}

    def assert_row(self, token, id, is_allowed):
        """Returns the gateway's status."""
        check = self.notes.check(READ, self.rows[id], bearer_token=token)
        assert self.writ.check(**check).allowed == is_allowed
        path, headers = f"/notes/{id}", {"Authorization": f"Bearer {token}"}
        assert self.http.get(path, headers=headers).status_code == (200 if is_allowed else 403)
        forwarded = {"Method": "GET", "Proto": "http", "Host": "docs.example", "Uri": path}
        headers |= {f"X-Forwarded-{name}": value for name, value in forwarded.items()}
        headers |= {"X-Writ-Gateway-Key": self.node.key, "X-Forwarded-For": "127.0.0.1"}
        status = send(self.node.port, "GET", "/v1/forward-auth/docs", headers).status
        assert status in ((200, 403) if is_allowed else (403,))
        return status


def test_every_way_agrees_and_an_unknown_fact_never_allows_more(node, db):
    application, counts, keys = Application(node, db), Counter(), list(ROW_TESTS)
    with application.http:
        for number in range(POLICIES):
            random = Random(f"{SEED} {db.bind.name} {number}")
            claim, claims = typed_notes.claims(random)
            statements = typed_notes.policy(random, keys[number % len(keys)], claim)
            try:
                counts += compare(application, random, statements, claim, claims)
            except Exception as error:
                error.add_note(f"seed {SEED}, policy {number}: {json.dumps([statements, claims])}")
                raise
    pairs = POLICIES * len(IDS)
    counts.update({query.__name__: count for query, count in application.queries.items()})
    assert len(application.queries) == len(QUERIES)
    print(f"{pairs} verdicts agree on {db.bind.name}: {dict(counts)}")
    assert pairs / 4 < counts["allowed"] < pairs * 3 / 4
    assert min(counts["mixed"], counts["narrowed by a key"]) > POLICIES / 2
    assert counts["sessions"] > POLICIES / 4
    assert counts["gateway 200"] and counts["narrowed by a claim"]


def compare(application, random, statements, claim, claims):
    node, notes = application.node, application.notes
    kind, name, audience = random.choice([("user", "ada", "web"), ("role", "member", "member")])
    node.set_policy(kind, name, *statements)
    claims = {"sub": "ada", "aud": audience, **claims}
    token = node.issuer.token(**claims)
    allowed = application.allowed(notes, bearer_token=token)
    counts = Counter(allowed=len(allowed), mixed=int(0 < len(allowed) < len(IDS)))
    named = [id for id in IDS if str(id) in str(statements)]
    for id in named + random.sample(IDS, 3):
        counts[f"gateway {application.assert_row(token, id, id in allowed)}"] += 1
    if kind == "role":
        assert application.allowed(notes, request=application.exchange(token)) == allowed
        counts["sessions"] += 1
    else:
        assert application.allowed(notes, principal=node.ada) <= allowed

    for key in (key for key in ROW_TESTS if repr(key) in str(statements)):
        fields = {name: one for name, one in application.fields.items() if name != key}
        unknown = random.choice([[], [key]])
        fewer = application.allowed(
            application.declare(fields), bearer_token=token, unknown=unknown
        )
        assert fewer <= allowed, key
        counts["narrowed by a key"] += fewer < allowed
    token = node.issuer.token(**claims | typed_notes.withheld(claim.removesuffix("/role")))
    fewer = application.allowed(notes, bearer_token=token)
    assert fewer <= allowed
    counts["narrowed by a claim"] += fewer < allowed
    return counts


@pytest.mark.parametrize("db", [MYSQL], indirect=True)
def test_every_way_of_mysql_to_run_a_subquery_keeps_the_filter(node, db):
    notes = Application(node, db).notes
    readers = {"ForAllValues:StringEquals": {"docs:readers": ["group/red", "group/blue"]}}
    node.set_policy("user", "ada", allow("*"), deny("*", Condition=readers))
    where = notes.filter(node.writ.plan(**notes.plan(READ, principal=node.ada)))
    wanted, connection = plain(db, where), db.connection()
    # This makes MySQL choose the strategy that it otherwise picks only for some statistics.
    connection.exec_driver_sql("SET optimizer_switch = 'firstmatch=off'")
    found = [query(db, where) for query in QUERIES]
    connection.exec_driver_sql("SET optimizer_switch = 'default'")
    assert found == [wanted] * len(QUERIES) and 0 < len(wanted) < len(IDS)


def test_the_check_of_a_write_agrees_with_a_check_of_the_stored_row(node, db):
    notes, counts = Application(node, db).notes, Counter()
    # Each third policy tests a converted value, and each third the parent.
    changed = [f"docs:{name}" for name in [*typed_notes.CONVERTED, *typed_notes.SOURCES]]
    for number in range(POLICIES):
        seed = f"{SEED} {db.bind.name} write {number}"
        random, keys = Random(seed), [changed, list(ROW_TESTS), PARENT_KEYS][number % 3]
        key = keys[number // 3 % len(keys)]
        claim, claims = typed_notes.claims(random)
        statements = typed_notes.policy(random, key, claim)
        node.set_policy("user", "ada", *statements)
        subject = {"bearer_token": node.issuer.token(sub="ada", **claims)}
        listed = select(Note.id).where(notes.filter(node.writ.plan(**notes.plan(READ, **subject))))
        earlier = set(db.scalars(listed))
        for kind in "unsaved", "edited", "moved":
            case = f"{seed}, {kind}: {json.dumps([statements, claims])}"
            # The first of two equal writes shows the row that the database stores.
            id = write(db, Random(seed + kind), notes, kind, key, Counter())[0].id
            db.flush()
            db.expunge_all()
            is_allowed = node.writ.check(**notes.check(READ, db.get(Note, id), **subject)).allowed
            assert is_allowed == (id in set(db.scalars(listed))), case
            db.rollback()

            note, before = write(db, Random(seed + kind), notes, kind, key, counts)
            if random.random() < 0.25:
                db.flush()
            if before:
                verdict = node.writ.check_update(notes, READ, before, note, **subject).allowed
            else:
                verdict = node.writ.check_create(notes, READ, note, **subject).allowed
            assert verdict == (is_allowed and (not before or id in earlier)), case
            assert db.in_transaction() == verdict, case
            counts[f"{kind} {'allowed' if verdict else 'denied'}"] += 1
            counts["left"] += id in earlier and not is_allowed
            db.rollback()
    print(f"{POLICIES * 3} writes agree on {db.bind.name}: {dict(sorted(counts.items()))}")
    assert len(counts) == 10 and counts.pop("left") and counts.pop("listeners")
    assert min(counts.values()) > POLICIES / 8


@pytest.mark.parametrize(
    ("fields", "operator", "key", "value", "databases"),
    [
        ({"level": "SECRET"}, "StringEquals", "level", "secret", DATABASES),
        ({"slug": "RED"}, "StringEquals", "slug", "red", DATABASES),
        ({"code": "red "}, "StringEquals", "code", "red", DATABASES[1:]),
        ({"price": Decimal("99.999")}, "NumericGreaterThanEquals", "price", "100", DATABASES),
        ({"whole": Decimal("999.6")}, "NumericGreaterThanEquals", "whole", "1000", DATABASES[1:]),
        ({"single": 999.99999}, "NumericGreaterThanEquals", "single", "1000", DATABASES[1:]),
        ({"due": NOON_IN_KIRIBATI}, "DateGreaterThan", "due", "2030-01-02T00:00:00Z", ZONELESS),
        ({"marks": None}, "Null", "marks", "true", DATABASES),
        ({"size": 50}, "NumericGreaterThanEquals", "total", "100", DATABASES),
        ({"team": "hr"}, "StringEquals", "zone", "hr", DATABASES),
        ({"appended": 2}, "StringEquals", "org", "hr", DATABASES),
        ({"loose": '["hr"]'}, "ForAnyValue:StringEquals", "loose", "hr", DATABASES),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_a_write_cannot_pass_a_deny_by_a_value_that_changes_on_its_way(
    node, db, fields, operator, key, value, databases
):
    notes, ask = Application(node, db).notes, {"principal": node.ada}
    node.set_policy(
        "user", "ada", allow("*"), deny("*", Condition={operator: {f"docs:{key}": value}})
    )
    # The other databases store the value as it is.
    wanted = db.bind.name.replace("postgresql", "postgres") not in databases

    folders = {id: db.get(Folder, id) for id in typed_notes.FOLDERS}

    def change(note):
        for name, it in fields.items():
            folders[it].notes.append(note) if name == "appended" else setattr(note, name, it)
        return note

    try:
        db.add(note := Note(id=UUID(int=1)))
        db.flush()
        db.refresh(note)
        assert node.writ.check(**notes.check(READ, note, **ask))
        before = notes.snapshot(note)
        assert node.writ.check_update(notes, READ, before, change(note), **ask).allowed is wanted
        assert (db.get(Note, UUID(int=1)) is not None) is wanted
        db.rollback()
        db.add(note := Note(id=UUID(int=1)))
        assert node.writ.check_create(notes, READ, change(note), **ask).allowed is wanted
    finally:
        db.rollback()


def write(db, random, notes, kind, key, counts):
    """Returns a row with unsaved changes, and for an update the snapshot before them."""
    tested = key.removeprefix("docs:")
    counts["listeners"] += kind != "moved" and tested in ("total", "zone")
    folder = db.get(Folder, random.choice([*typed_notes.FOLDERS, 0]))
    if kind == "unsaved":
        note, before, names = Note(id=UUID(int=1)), None, list(typed_notes.VALUES)
        db.add(note)
    else:
        note = db.get(Note, random.choice(IDS))
        before, names = notes.snapshot(note), random.sample(list(typed_notes.VALUES), 3)
    with db.no_autoflush:
        for name in [*names, typed_notes.SOURCES.get(tested, tested)] * (kind != "moved"):
            if name in typed_notes.CONVERTED and random.random() < 0.6:
                setattr(note, name, random.choice(typed_notes.CONVERTED[name]))
                counts["conversions"] += 1
            elif name in typed_notes.VALUES and random.random() < 0.9:
                setattr(note, name, random.choice([*typed_notes.VALUES[name], None]))
        if kind != "moved" and random.random() < 0.7:
            note.shares = typed_notes.shares(random)
        link = kind != "edited" and random.choice(["key", "parent", "one-to-many"])
        if link == "one-to-many" and folder:
            folder.notes.append(note)
            counts["one-to-many"] += 1
        elif link == "parent":
            note.folder = folder
        elif link:
            note.folder_id = folder and folder.id
    return note, before


@pytest.mark.parametrize(
    ("name", "operator", "value", "is_denied"),
    [
        ("labels", "ForAnyValue:StringEquals", "hr", lambda it: "hr" in it),
        ("levels", "ForAnyValue:StringEquals", "secret", lambda it: Level.SECRET in it),
        ("level", "StringEquals", "secret", lambda it: it is Level.SECRET),
        ("tenant", "StringEquals", str(IDS[1]), lambda it: it == IDS[1]),
        ("country", "StringEquals", ["de", "deut"], lambda it: it in ("de", "deut")),
        ("due", "DateLessThan", "2030-01-02T00:00:00Z", lambda it: it.utctimetuple()[2] < 2),
        ("day", "DateEquals", "2030-01-02T00:00:00Z", lambda it: it.day == 2),
        ("day", "StringLike", "*-01-02", lambda it: it.day == 2),
        ("price", "StringEquals", "0.10", lambda it: str(it) == "0.10"),
        ("price", "NumericLessThan", "1", lambda it: it < 1),
        ("single", "NumericEquals", "0.1", lambda it: it == 0.1),
        ("double", "NumericGreaterThan", "0.3", lambda it: it > 0.3),
    ],
)
def test_columns_agrees_with_checks_of_the_attribute(node, db, name, operator, value, is_denied):
    key, ask = f"docs:{name}", {"principal": node.ada, "action": READ}
    denies = deny("*", Condition={operator: {key: value}}), deny("*", NOTE.format(id=IDS[0]))
    node.set_policy("user", "ada", allow("docs:*"), *denies)
    values = dict(db.execute(select(Note.id, COLUMNS[key])).all())
    expected = {id for id in IDS[1:] if values[id] is None or not is_denied(values[id])}
    assert 0 < len(expected) < len(IDS) - 1

    columns = node.library.sqlalchemy.Columns(db.bind.dialect, {"id": Note.id, **COLUMNS})
    where = columns.filter(node.writ.plan(**ask, resource=NOTE, **columns.fields))
    assert set(db.scalars(select(Note.id).where(where))) == expected
    assert set(db.scalars(select(Note.id).where(~where))) == set(IDS) - expected
    checks = [ask | {"resource": NOTE.format(id=id), "context": {key: values[id]}} for id in IDS]
    assert [one.allowed for one in node.writ.batch(checks)] == [id in expected for id in IDS]


@pytest.mark.parametrize(
    ("operator", "value"),
    [("StringEquals", "SECRET"), ("StringLike", "SEC*"), ("StringNotEquals", "OPEN")],
)
def test_columns_refuses_a_policy_that_names_the_stored_name_of_an_enum(node, db, operator, value):
    """The library of 5e397654 showed policies that name."""
    node.set_policy(
        "user", "ada", allow("*"), deny("*", Condition={operator: {"docs:level": value}})
    )
    columns = node.library.sqlalchemy.Columns(db.bind.dialect, {"id": Note.id, **COLUMNS})
    plan = node.writ.plan(principal=node.ada, action=READ, resource=NOTE, **columns.fields)
    with pytest.raises(ValueError, match="`docs:level` for the stored name"):
        columns.filter(plan)


@pytest.mark.parametrize(
    ("column", "operator", "value"),
    [
        (Note.loose["hr"], "StringEquals", "hr"),
        (Note.loose[0], "StringEquals", "red"),
        (Note.amounts, "ForAnyValue:NumericGreaterThan", "1"),
        (Note.amounts, "ForAnyValue:StringEquals", "2"),
        (Note.amounts[0], "Bool", "true"),
    ],
)
def test_columns_agrees_with_checks_of_json_members_and_numbers(node, db, column, operator, value):
    node.set_policy("user", "ada", allow("*"), deny("*", Condition={operator: {"docs:Key": value}}))
    columns = node.library.sqlalchemy.Columns(db.bind.dialect, {"id": Note.id, "docs:Key": column})
    ask = {"principal": node.ada, "action": READ}
    where = columns.filter(node.writ.plan(**ask, resource=NOTE, **columns.fields))
    row = {
        "id": node.library.Field("id", "uuid"),
        "docs:Key": node.library.Field("it", "json_scalars"),
    }
    rows = db.execute(select(Note.id, column.label("it"))).mappings().all()
    buttons = node.writ.allowed_actions(
        node.library.Resource(NOTE, row), [READ], rows, principal=node.ada
    )
    allowed = {row["id"] for row, actions in zip(rows, buttons, strict=True) if actions}
    assert set(db.scalars(select(Note.id).where(where))) == allowed
    assert 0 < len(allowed) < len(IDS)


def test_the_nodes_own_filter_takes_json_that_is_encoded_twice_as_unknown(node, db):
    secret = {"ForAnyValue:StringEquals": {"docs:Key": "secret"}}
    node.set_policy("user", "ada", allow("*"), deny("*", Condition=secret))
    values = [["open"], "open", "[draft] plan", '"', ["[]"], 7]
    values += [["secret"], '["secret"]', '"secret"', " {\n}\n"]
    column = sql.Column("it", sql.JSON)
    table = sql.Table("twice", sql.MetaData(), sql.Column("id", sql.Integer), column)
    table.create(db.connection())
    db.execute(table.insert(), [{"id": id, "it": one} for id, one in enumerate(values)])
    fields = {
        "id": node.library.Field("id", "integer", "id"),
        "docs:Key": node.library.Field("it", "json_scalars", "it"),
    }
    plain, rows = node.library.Resource(NOTE, fields), db.execute(select(table)).mappings().all()
    buttons = node.writ.allowed_actions(plain, [READ], rows, principal=node.ada)
    dialect = {"postgresql": "postgres", "mariadb": "mysql"}.get(name := db.bind.dialect.name, name)
    plan = node.writ.plan(**plain.plan(READ, principal=node.ada), dialect=dialect)
    places = itertools.count()
    where = sql.text(re.sub(r"\?|\$\d+", lambda _: f":p{next(places)}", plan.sql))
    bound = {f"p{at}": value for at, value in enumerate(plan.parameters)}
    listed = db.scalars(select(table.c.id).where(where), bound).all()
    table.drop(db.connection())
    assert sorted(listed) == [row.id for row, it in zip(rows, buttons, strict=True) if it]
    assert sorted(listed) == list(range(6))
