"""The Python library's SQLAlchemy filter, on SQLite."""

import itertools

import pytest
from sqlalchemy import Integer, TypeDecorator, create_engine, event, func, select
from sqlalchemy.dialects import mssql, mysql, postgresql
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, aliased, mapped_column
from support.check_clients import make_user
from support.client_requests import REPLICA
from support.python_library import load_library

TEAMS = ["red", "RED", "blue", "o'b:x?$1%", "a_b", "axb", None]
ROWS = list(enumerate(itertools.product(TEAMS, [True, False, None]), 1))
ASK = {"action": "shop:Read", "resource": "arn:aws:shop:::order/{id}"}


def team(operator, value):
    return {"Action": "shop:Read", "Condition": {operator: {"aws:ResourceTag/team": value}}}


POLICIES = {
    "nobody": [],
    "everybody": [{"Action": "*"}],
    "red": [team("StringEquals", "red")],
    "blue": [team("StringEquals", "blue")],
    "quoted": [team("StringEquals", TEAMS[3]), team("StringLike", "a_*")],
    "other": [team("StringNotEquals", "red")],
    "numbered": [
        {"Action": "*", "Resource": [f"arn:aws:shop:::order/{n}" for n in ("1?", "03", 4)]}
    ],
    "unlocked": [
        {"Action": "*"},
        {"Effect": "Deny", "Action": "*", "Condition": {"Bool": {"shop:Locked": "true"}}},
    ],
}


class Number(TypeDecorator):
    impl, cache_ok = Integer, True


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "shop orders"
    id: Mapped[int] = mapped_column(Number, primary_key=True)
    team: Mapped[str | None] = mapped_column("group", index=True)
    locked: Mapped[bool | None]


@pytest.fixture(scope="module")
def library(installed):
    return load_library(installed("python"))


@pytest.fixture(scope="module")
def writ(library, cluster, api_key):
    with library.Client(cluster.endpoint(REPLICA), api_key, timeout=60) as client:
        yield client


@pytest.fixture(scope="module")
def users(cluster):
    iam = cluster.iam(1, prefix="~all")
    return {name: make_user(iam, name, *statements)[0] for name, statements in POLICIES.items()}


@pytest.fixture
def session():
    engine = create_engine("sqlite://")
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add_all(Order(id=id, team=team, locked=locked) for id, (team, locked) in ROWS)
        yield session


@pytest.fixture
def permitted(library, writ, users, session):
    """Returns the filter of a user, for a table or an alias."""

    def permitted(name, order=Order, dialect=session.bind.dialect, team=None):
        team = order.team if team is None else team
        keys = {"id": order.id, "aws:ResourceTag/team": team, "shop:Locked": order.locked}
        columns = library.sqlalchemy.Columns(dialect, keys)
        return columns.filter(writ.plan(principal=users[name], **ASK, **columns.fields))

    return permitted


def test_a_row_passes_exactly_when_a_check_allows_it(writ, users, session, permitted):
    def check(arn, id, team, locked):
        keys = {"aws:ResourceTag/team": team, "shop:Locked": locked}
        return {
            **ASK,
            "principal": arn,
            "resource": ASK["resource"].format(id=id),
            "context": keys,
        }

    counts = []
    for name, arn in users.items():
        decisions = writ.batch([check(arn, id, *row) for id, row in ROWS])
        allowed = [id for (id, _), decision in zip(ROWS, decisions, strict=True) if decision]
        counts.append(len(allowed))
        for order in Order, aliased(Order), Order.__table__.alias().c:
            team = order.group if hasattr(order, "group") else None
            where, ids = permitted(name, order, team=team), select(order.id).order_by(order.id)
            assert session.scalars(ids.where(where)).all() == allowed, name
            assert len(session.scalars(ids.where(~where)).all()) == len(ROWS) - len(allowed)
    assert counts == [0, 21, 3, 3, 6, 18, 11, 14]


def test_filters_combine_with_other_conditions_and_paging(session, permitted):
    either = permitted("red") | permitted("blue")
    page = select(Order.id).where(Order.id > 1, either).order_by(Order.id).limit(3).offset(1)
    assert session.scalars(page).all() == [3, 7, 8]
    assert session.scalar(select(func.count()).where(permitted("red"))) == 3
    lower = permitted("red", team=func.lower(Order.team) + "")
    assert session.scalar(select(func.count(Order.id)).where(lower)) == 6


def test_values_are_bound_and_an_index_serves_the_filter(session, permitted):
    sent = []
    session.flush()
    event.listen(session.bind, "before_cursor_execute", lambda *call: sent.append(call[2:4]))
    connection = session.connection().engine.connect()
    connection.execute(select(Order).where(permitted("blue")))
    sql, parameters = sent[-1]
    assert "blue" not in sql and "blue" in parameters
    steps = connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {sql}", parameters).all()
    assert "SEARCH shop orders USING INDEX" in str(steps)


def test_the_other_dialects_compile_with_bound_values(permitted):
    for dialect, column in [
        (postgresql.dialect(), '"shop orders"."group"'),
        (mysql.dialect(), "`shop orders`.`group`"),
    ]:
        compiled = permitted("blue", dialect=dialect).compile(dialect=dialect)
        assert column in str(compiled) and "blue" in compiled.params.values()
        assert not any(text in str(compiled) for text in ("writ_column", "$", "?", "blue"))
    with pytest.raises(ValueError, match="mssql"):
        permitted("blue", dialect=mssql.dialect())


def test_a_plan_for_other_columns_is_refused(library, writ, users, session):
    keys = {"id": Order.id, "aws:ResourceTag/team": Order.team}
    one, other = (library.sqlalchemy.Columns(session.bind.dialect, keys) for _ in range(2))
    with pytest.raises(ValueError, match="other columns"):
        other.filter(writ.plan(principal=users["red"], **ASK, **one.fields))
    with pytest.raises(ValueError, match="no SQL"):
        one.filter(writ.plan(principal=users["red"], **ASK, columns=one.fields["columns"]))


def test_only_equal_plans_share_an_expression(library, writ, users, session):
    keys = {"id": Order.id, "aws:ResourceTag/team": Order.team}
    columns = library.sqlalchemy.Columns(session.bind.dialect, keys)
    red, blue, again = (
        columns.filter(writ.plan(principal=users[name], **ASK, **columns.fields))
        for name in ("red", "blue", "red")
    )
    assert red is again
    for one, other, ids in (red, again, {1, 2, 3}), (red, blue, set()), (blue, blue, {7, 8, 9}):
        assert set(session.scalars(select(Order.id).where(one, other))) == ids
