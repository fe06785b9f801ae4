"""The Python library's reading of values, column types and relationships."""

import asyncio
import json
import re
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pytest
import sqlalchemy as sql
from sqlalchemy.dialects import mysql, postgresql
from sqlalchemy.orm import (
    DeclarativeBase,
    Session,
    aliased,
    column_property,
    joinedload,
    mapped_column,
    relationship,
    with_loader_criteria,
)
from support.gateways import allow, deny
from support.python_library import NOTE, notes_node, open_engine
from support.typed_notes import IDS, Level

POSTGRES = postgresql.dialect()


class Base(DeclarativeBase):
    pass


LINKS = sql.Table(
    "links",
    Base.metadata,
    *(sql.Column(one, sql.ForeignKey(f"{one}.id")) for one in ("page", "team")),
)


class Team(Base):
    __tablename__ = "team"
    id = mapped_column(sql.Integer, primary_key=True)
    name = mapped_column(sql.Text)


class Page(Base):
    __tablename__ = "page"
    id = mapped_column(sql.Integer, primary_key=True)
    name = mapped_column(sql.Text, default="blue")
    labels = mapped_column(sql.JSON)
    parent_id = mapped_column(sql.ForeignKey("page.id"))
    team_id = mapped_column(sql.ForeignKey("team.id"))
    parent = relationship("Page", remote_side=id)
    title = column_property(name + "")
    label = column_property(sql.select(Team.name).where(Team.id == team_id).scalar_subquery())
    team = relationship(Team)
    teams = relationship(Team, secondary=LINKS)
    named = relationship(Team, primaryjoin=(team_id == Team.id) & (Team.name != ""), viewonly=True)


def converting(inner, convert, if_null=None):
    class Converting(sql.TypeDecorator):
        impl, cache_ok = inner, True

        def process_result_value(self, value, dialect):
            return if_null if value is None else convert(value)

    return Converting()


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        node.ada = node.add_user("ada", [])["Arn"]
        yield node


def deny_if(node, operator, value):
    node.set_policy("user", "ada", allow("*"), deny("*", Condition={operator: {"docs:Key": value}}))


def columns_filter(node, kind):
    columns = node.library.sqlalchemy.Columns(POSTGRES, {"docs:Key": sql.column("key", kind)})
    ask = {"principal": node.ada, "action": "docs:Read", "resource": NOTE.format(id=1)}
    return columns.filter(node.writ.plan(**ask, **columns.fields))


def declare(node, field, dialect=POSTGRES, page=Page):
    return node.library.sqlalchemy.ModelResource(dialect, NOTE, {"id": page.id, "docs:Key": field})


def test_an_async_client_serves_one_event_loop_after_another(node):
    for _ in range(3):
        check = node.async_writ.check(principal=node.ada, action="docs:Read", resource="*")
        assert asyncio.run(check).error is None


def test_context_takes_the_values_of_rows(node):
    fake = node.library.testing.FakeClient(lambda check: True)
    time = datetime(2030, 1, 1, 2, tzinfo=timezone(timedelta(hours=2)))
    context = {"a:a": [IDS[0], time, Decimal("1E+3"), Level.OPEN], "a:b": None, "a:c": float("nan")}
    assert fake.check(principal="ada", action="a:A", resource="*", context=context)
    values = [str(IDS[0]), "2030-01-01T00:00:00Z", "1000", "open"]
    assert fake.requests[0]["context"] == {"a:a": values, "a:b": []}
    assert fake.requests[0]["unknown"] == ["a:c"]


@pytest.mark.parametrize(
    ("kind", "good", "bad"),
    [
        ("text", "x" * 2048, [1, b"x", ["x"], "x" * 2049]),
        ("integer", 2**63 - 1, [True, "1", 1.5, 2**63]),
        ("number", Decimal(1), [True, float("inf"), Decimal("NaN")]),
        ("boolean", 0, ["false", 2]),
        ("uuid", IDS[0].hex, ["x", 1]),
        ("time", "2030-01-01 00:00:00", ["2030-13-01", 1]),
        ("text[]", ["x"] * 4800, ["x", {}, [1], [["x"]], ["x"] * 4801]),
    ],
    ids=lambda value: str(value)[:8],
)
def test_an_unreadable_field_satisfies_a_deny(node, kind, good, bad):
    deny_if(node, "ForAnyValue:StringEquals", "other")
    fields = {"docs:Key": node.library.Field("key", kind)}
    notes = node.library.Resource(NOTE.format(id=1), fields, absent=["*"])
    rows = [*({"key": value} for value in [good, None, *bad]), {}]
    buttons = node.writ.allowed_actions(notes, ["docs:Read"], rows, principal=node.ada)
    assert buttons == [{"docs:Read"}] * 2 + [set()] * (len(bad) + 1)


def test_buttons_for_large_rows_fit_the_limit_of_a_body(node):
    deny_if(node, "StringLike", "a*")
    notes = node.library.Resource(NOTE.format(id=1), {"docs:Key": node.library.Field("key")})
    rows = [{"key": letter * 2000} for letter in "ab" * 300]
    token = node.issuer.token(sub="ada", padding="x" * 2400)
    call = node.async_writ.allowed_actions(notes, ["docs:Read"], rows, bearer_token=token)
    assert asyncio.run(call) == [set(), {"docs:Read"}] * 300


@pytest.mark.parametrize(
    "kind",
    [
        sql.LargeBinary,
        sql.Interval,
        sql.PickleType,
        postgresql.HSTORE,
        mysql.SET("a"),
        converting(sql.Text, str.split),
        converting(sql.Text, str.lower),
        converting(sql.Integer, lambda cents: cents / 100),
    ],
)
def test_a_type_that_sql_cannot_read_is_refused_by_its_key(node, kind):
    deny_if(node, "Null", "true")
    columns_filter(node, kind)
    deny_if(node, "StringEquals", "1")
    with pytest.raises(ValueError, match="`docs:Key`"):
        columns_filter(node, kind)
    with pytest.raises(ValueError, match="`docs:Key`"):
        declare(node, sql.column("key", kind))
    declare(node, node.library.sqlalchemy.Typed(sql.column("key", kind), "text"))


def test_a_decorator_may_keep_its_value_or_parse_a_uuid(node):
    deny_if(node, "StringEquals", str(IDS[0]))
    assert "AS UUID" not in str(columns_filter(node, converting(sql.Text, str)))
    assert "AS UUID" in str(columns_filter(node, converting(sql.CHAR(32), UUID)))


@pytest.mark.parametrize(
    ("operator", "kind"),
    [
        ("StringEquals", converting(sql.Text, lambda it: {"S": "secret"}.get(it, it))),
        ("StringEquals", converting(sql.Text, lambda it: str(it).removeprefix("old-"))),
        ("StringEquals", converting(sql.Text, lambda it: re.sub("^old-", "", str(it)))),
        ("StringEquals", converting(sql.Text, lambda it: it[:20] if isinstance(it, str) else it)),
        ("NumericEquals", converting(sql.Integer, lambda it: min(it, 100))),
        ("NumericEquals", converting(sql.Double, lambda it: it or 1)),
        ("DateEquals", converting(sql.DateTime, lambda it: None if it.year == 9999 else it)),
        ("Null", converting(sql.Text, str, if_null="secret")),
        ("Null", converting(sql.Text, lambda it: None if it == "n/a" else it)),
        ("Null", converting(sql.Text, json.loads)),
        ("Null", converting(sql.Integer, lambda it: it or None)),
    ],
)
def test_a_decorator_that_converts_only_some_values_is_refused(node, operator, kind):
    node.set_policy("user", "ada", allow("*"))
    columns_filter(node, kind)
    deny_if(node, operator, "true" if operator == "Null" else "1")
    refusal = node.library.RefusedError if operator == "DateEquals" else ValueError
    with pytest.raises(refusal, match="`docs:Key`"):
        columns_filter(node, kind)


def test_a_blank_text_that_loads_as_no_value_is_absent(node):
    deny_if(node, "Null", "true")
    ask = {"principal": node.ada, "action": "docs:Read", "resource": NOTE.format(id=1)}
    with open_engine("sqlite") as engine, Session(engine) as db:
        for convert in str.split, str.lower, lambda it: it or None:
            for stored in "", "  ", "a":
                column = sql.literal(stored, converting(sql.Text, convert))
                columns = node.library.sqlalchemy.Columns(engine.dialect, {"docs:Key": column})
                where = columns.filter(node.writ.plan(**ask, **columns.fields))
                value, is_listed = db.execute(sql.select(column, where)).one()
                assert node.writ.check(**ask, context={"docs:Key": value}).allowed == is_listed


def test_a_long_variable_is_refused_by_its_limit(node):
    notes = node.library.Resource(NOTE, {"id": node.library.Field("id")})
    with pytest.raises(ValueError, match="`id` is over its limit of 2048 bytes"):
        notes.check("docs:Read", {"id": "x" * 2049})


def test_a_refused_plan_names_the_key(node):
    deny_if(node, "IpAddress", "10.0.0.0/8")
    for kind in sql.Text, sql.Date:
        with pytest.raises(node.library.RefusedError, match="column of `docs:Key`"):
            columns_filter(node, kind)


def test_a_column_that_awaits_its_default_is_unknown(node):
    pages = declare(node, Page.name)
    assert pages.check("docs:Read", Page(id=1))["unknown"] == ["docs:Key"]
    with pytest.raises(ValueError, match="`id`"):
        pages.check("docs:Read", Page())
    with pytest.raises(ValueError, match="comes from the row"):
        pages.check("docs:Read", Page(id=1), context={"docs:key": "x"})


def test_a_column_of_another_model_is_refused(node):
    for column in Team.id, aliased(Page).name, Team.__table__.c.name:
        with pytest.raises(ValueError, match="`docs:Key` is of another model"):
            declare(node, column)


def test_each_kind_of_relationship_agrees_or_is_refused(node):
    deny_if(node, "ForAnyValue:StringEquals", "red")
    related, red = node.library.sqlalchemy.Related, Team(name="red")
    with open_engine("sqlite") as engine, Session(engine) as db:
        Base.metadata.create_all(engine)
        first = Page(id=1, name="red", team=red, teams=[Team(name="blue")])
        db.add_all(rows := [first, Page(id=2, teams=[red]), Page(id=3, parent=first)])
        db.commit()
        for page in Page, aliased(Page):
            links = (page.team, Team.name), (page.teams, Team.name), (page.parent, Page.name)
            for denied, link in enumerate(links, 1):
                pages = declare(node, related(*link), engine.dialect, page)
                where = pages.filter(node.writ.plan(**pages.plan("docs:Read", principal=node.ada)))
                assert set(db.scalars(sql.select(page.id).where(where))) == {1, 2, 3} - {denied}
                buttons = node.writ.allowed_actions(pages, ["docs:Read"], rows, principal=node.ada)
                assert [not one for one in buttons] == [row.id == denied for row in rows]
    for field in related(Page.named, Team.name), related(Page.team, Page.name), Page.team:
        with pytest.raises(ValueError, match="`docs:Key`"):
            declare(node, field)


@pytest.mark.parametrize("link", ["team", "teams", "parent", "title", "label"])
def test_a_filter_follows_an_alias_or_raises_an_error(node, link):
    deny_if(node, "ForAnyValue:StringEquals", "red")
    field, target = getattr(Page, link), Page if link == "parent" else Team
    if link in sql.inspect(Page).relationships:
        field = node.library.sqlalchemy.Related(field, target.name)
    with open_engine("sqlite") as engine, Session(engine) as db:
        Base.metadata.create_all(engine)
        red = Team(name="red")
        first = Page(id=1, name="red", team=red, teams=[red], parent_id=1)
        db.add_all([first, Page(id=2, parent_id=3), Page(id=3)])
        pages, other = declare(node, field, engine.dialect), aliased(Page)
        where = pages.filter(node.writ.plan(**pages.plan("docs:Read", principal=node.ada)))
        # The first use of a filter must leave nothing in it that an alias could not replace.
        assert db.scalars(sql.select(Page.id).where(where)).all() == [2, 3]
        criteria = with_loader_criteria(Page, where, include_aliases=True)
        for page in Page, other, aliased(Page, sql.select(Page).subquery()):
            assert [it.id for it in db.scalars(sql.select(page).options(criteria))] == [2, 3]
        twins = sql.select(other.id).where(where)
        for query in twins.join(Page, Page.id == other.id), twins.where(Page.id == other.id):
            assert db.scalars(query).all() == [2, 3]
        for query in [
            twins,
            twins.where(Page.id > 0),
            sql.select(other, where),
            sql.update(LINKS).values(team=None).where(where),
        ]:
            with pytest.raises(sql.exc.CompileError, match="include_aliases"):
                db.execute(query)
        db.add(Page(id=4, parent_id=1))
        db.commit()
        db.expunge_all()
        loaded = db.scalars(sql.select(Page).options(joinedload(Page.parent), criteria))
        # The filter hides page 1 as a parent too.
        assert {it.id: it.parent.id for it in loaded if it.parent} == {2: 3}


def test_json_that_is_encoded_twice_is_unknown_in_checks_and_lists(node):
    deny_if(node, "ForAnyValue:StringEquals", "secret")
    labels = [["open"], "open", "[draft] plan", ["secret"], '["secret"]', '"secret"', " {}\n"]
    with open_engine("sqlite") as engine, Session(engine) as db:
        Base.metadata.create_all(engine)
        db.add_all(rows := [Page(id=id, labels=one) for id, one in enumerate(labels)])
        db.commit()
        pages = declare(node, Page.labels, engine.dialect)
        buttons = node.writ.allowed_actions(pages, ["docs:Read"], rows, principal=node.ada)
        assert [id for id, actions in enumerate(buttons) if actions] == [0, 1, 2]
        where = pages.filter(node.writ.plan(**pages.plan("docs:Read", principal=node.ada)))
        assert db.scalars(sql.select(Page.id).where(where)).all() == [0, 1, 2]
