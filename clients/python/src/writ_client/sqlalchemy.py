"""Declares a resource from a SQLAlchemy model, and turns a plan into a condition of a query.

Writ writes the SQL for made-up column names. The filter puts the real columns and bound parameters
in their places, so that aliases, schemas and expressions work.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypedDict, Unpack, cast

import anyio.to_thread
from sqlalchemy import ColumnElement, Select, SQLColumnExpression, TableClause, inspect, select
from sqlalchemy.engine import Dialect as EngineDialect
from sqlalchemy.orm import QueryableAttribute, RelationshipProperty, Session
from sqlalchemy.sql import visitors
from sqlalchemy.util.concurrency import in_greenlet

from . import _orm_log
from ._orm_log import State, Tables, committed_at, is_unsaved, log_of, now, watch
from ._orm_rows import (
    Link,
    attribute,
    batched,
    computed,
    is_stored,
    read_back,
    session_of,
    state_of,
)
from ._replies import Plan
from ._requests import (
    DATE_SUFFIX,
    ColumnType,
    Dialect,
    ItemType,
    PlanRequest,
    ResourceOptions,
)
from ._resource import Field, Relation, Resource, Snapshot, Stored, Value
from ._spellings import stored_name
from ._sql_names import DIALECTS as DIALECTS
from ._sql_names import OWN_TABLE, Names, anchored
from ._sql_types import ColumnsTypes, Expression, ModelTypes, Reading
from ._values import UnreadableError, text, typed

__all__ = ["Columns", "ModelResource", "PlanFields", "Related", "Typed"]
COMMITTED = (
    "the write was committed before its check, so a rollback cannot undo it. "
    "In SQLite, the end of `begin_nested` commits, unless `BEGIN` or a write came before it"
)


@dataclass(frozen=True, eq=False)
class Typed:
    """States that a column and its attribute have the same value, of this type."""

    column: SQLColumnExpression[Any]
    type: ColumnType


@dataclass(frozen=True, eq=False)
class Related:
    """The values of `column` in a relationship's rows, if their columns equal those of `where`.

    `column` can be a further `Related`, as for the members of a row's project.
    """

    relationship: QueryableAttribute[Any]
    column: SQLColumnExpression[Any] | Typed | "Related"
    where: Mapping[Any, object] = field(default_factory=dict)


@dataclass(frozen=True)
class _Table:
    """The values of a `Related`, in SQL and from a loaded row."""

    link: Link
    query: Select[Any]
    """It has `writ_parent`, `writ_value`, and the columns of `where`."""
    where: dict[str, str]
    type: ColumnType
    values: Callable[[Any], list[Any]]


@dataclass(frozen=True)
class _ModelSnapshot(Snapshot):
    """It knows its row by the object or by the primary key, because an update can change either."""

    _state: State = field(repr=False, compare=False)
    _key: object = field(repr=False, compare=False)
    _time: int = field(repr=False, compare=False)

    def _is_of_same_row(self, before: Snapshot) -> bool:
        if not isinstance(before, _ModelSnapshot) or before._key is None:
            return False
        return before._state is self._state or before._key == self._key


class ModelResource(Resource):
    """A `Resource` whose fields are a model's attributes, with the types of their columns.

        notes = ModelResource(engine.dialect, "arn:aws:docs:::note/{id}", {"id": Note.id})
        plan = writ.plan(**notes.plan("docs:Read", principal=arn))
        rows = session.scalars(select(Note).where(notes.filter(plan)))

    Raises `ValueError` for a column whose value SQL cannot compute.
    """

    def __init__(
        self,
        dialect: EngineDialect,
        arn: str,
        fields: Mapping[str, SQLColumnExpression[Any] | Typed | Related],
        *,
        absent: Sequence[str] = (),
        load: Callable[..., Any] | None = None,
    ) -> None:
        self._names, self._types = Names(dialect), ModelTypes(dialect)
        self._tables: set[str] = set()
        declared: dict[str, Field | Relation] = {}
        owners: set[object] = set()
        for key, column in fields.items():
            # A check would read the row's own attribute of the same name.
            if len(owners := owners | ({_owner(column)} - {None})) > 1:
                raise ValueError(f"`{key}` is of another model: declare it with `Related`")
            if isinstance(column, Related):
                declared[key] = self._relation(key, column)
            else:
                reading, source = self._attribute(key, column)
                name = self._names.add(_part(column, reading))
                declared[key] = Field(source, reading.type, name)
        super().__init__(arn, declared, absent=absent, load=load)

    def plan(self, action: str, **options: Unpack[ResourceOptions]) -> PlanRequest:
        """Returns the arguments of `Client.plan`."""
        return {**super().plan(action, **options), "dialect": self._names.dialect}

    def filter(self, plan: Plan) -> ColumnElement[bool]:
        """Returns the condition for `where`. The plan's request must have come from `plan`."""
        return self._names.filter(plan)

    def snapshot(self, row: Any) -> Snapshot:
        """Keeps a row's facts for `Client.check_update`. Take it before you change the row."""
        if (state := state_of(row)) is None:
            return super().snapshot(row)
        _refuse_unsaved(state)
        if (session := state.session) and state.key in log_of(session).unchecked:
            raise ValueError(
                "this transaction has already changed the row: take the `snapshot` before that"
            )
        with session.no_autoflush if session else nullcontext():
            return self._snapshot(batched([row])[0], state, state.key)

    def _snapshot(self, row: Any, state: State, key: object) -> Snapshot:
        facts = super().snapshot(row)
        return _ModelSnapshot(self, facts.arn, facts.values, state, key, now())

    def _read(self, rows: Iterable[Any]) -> list[dict[str, Value]]:
        states = list(filter(None, map(state_of, rows := list(rows))))
        for state in states:
            _refuse_unsaved(state)
        if any(isinstance(it, Relation) for it in self._fields.values()):
            # A list's query would flush too.
            for session in filter(None, set(map(session_of, states))):
                session._autoflush()
        return super()._read(batched(rows))

    async def _read_async(
        self, rows: Iterable[Any], in_thread: bool = False
    ) -> list[dict[str, Value]]:
        states = list(filter(None, map(state_of, rows := list(rows))))
        if proxy := next(filter(None, (it.async_session for it in states)), None):
            return await proxy.run_sync(lambda _: self._read(rows))
        if in_thread and any(map(session_of, states)):
            return await anyio.to_thread.run_sync(self._read, rows)
        return self._read(rows)

    def _stored(self, row: Any, before: Sequence[Any]) -> Stored:
        if (state := state_of(row)) is None:
            return super()._stored(row, before)
        if (session := state.session) is None:
            raise ValueError("the check of a write stores the row: add it to a session first")
        log, key = log_of(session), state.key
        since = max((it._time for it in before if isinstance(it, _ModelSnapshot)), default=0)
        # If no flush inserted the row, only the rollback shows whether this transaction did.
        identity = None if before or key in log.written else state.identity
        is_in_doubt = since and any(log.committed.get(it, 0) > since for it in self._tables)

        def read(session: Session) -> Snapshot:
            after = self._snapshot(read_back(session, state), state, key)
            if (since or not before) and committed_at(state) > since:
                raise ValueError(COMMITTED)
            log.unchecked.pop(state.key, None)
            return after

        def rollback(session: Session) -> None:
            session.rollback()
            if is_in_doubt or (identity and is_stored(session, state.mapper, identity)):
                raise ValueError(COMMITTED)

        # Inside `run_sync`, an async session's own session can do I/O.
        if (proxy := state.async_session) and not in_greenlet():
            run = proxy.run_sync
            return Stored(read=partial(run, read), rollback=partial(run, rollback))
        return Stored(read=partial(read, session), rollback=partial(rollback, session))

    def _attribute(
        self, key: str, column: SQLColumnExpression[Any] | Typed
    ) -> tuple[Reading, Callable[[Any], Any]]:
        own = column.column if isinstance(column, Typed) else column
        if not _name(column) or isinstance(getattr(own, "property", None), RelationshipProperty):
            raise ValueError(f"`{key}` needs a column, a `column_property` or `Related`")
        if (reading := _reading(self._types, column)) is None:
            raise ValueError(_unreadable(key))
        tables = _subquery_tables(_expression(column))
        if isinstance(own, QueryableAttribute):
            self._tables |= watch(own.parent.mapper, tables)
        return reading, partial(_value, _name(column), reading, tables)

    def _relation(self, key: str, related: Related) -> Relation:
        table = self._table(key, related)
        name = self._names.add_table(table.query)
        # SQLAlchemy adapts a model's attribute to an alias, but not a table's column.
        own = getattr(related.relationship.parent.entity, table.link.local_name)
        references = self._names.add(_expression(own))
        return Relation(
            table.values,
            cast(ItemType, table.type),
            table=name,
            column="writ_value",
            key="writ_parent",
            references=f"{OWN_TABLE}.{references}",
            where=table.where,
        )

    def _table(self, key: str, related: Related) -> _Table:
        own = related.relationship.property
        if not isinstance(own, RelationshipProperty) or not _is_plain(own):
            raise ValueError(
                f"`{key}` needs a relationship that loads all rows of one foreign key: "
                "put its other conditions into `where`"
            )
        link, sources = Link(own), {own.target, own.secondary}
        self._tables |= link.tables
        query: Select[Any] = select(link.remote.label("writ_parent"))
        if own.secondaryjoin is not None:
            query = query.where(own.secondaryjoin)
        if isinstance(related.column, Related):
            inner = self._table(key, related.column)
            rows = inner.query.subquery()
            query = query.add_columns(*list(rows.c)[1:]).where(
                rows.c.writ_parent == inner.link.local
            )
            sources.add(cast(Any, rows))
            kind, where, values = inner.type, dict(inner.where), inner.values
            name = inner.link.local_name
        else:
            reading, value = self._attribute(key, related.column)
            query = query.add_columns(reading.expression.label("writ_value"))
            kind, where, values = reading.type, {}, lambda row: [value(row)]
            name = _name(related.column)
        query, passes = self._restrict(key, related.where, query, where)
        if not set(query.get_final_froms()) <= sources:
            raise ValueError(
                f"`{key}` has a column of another table than its relationship's: "
                "reach it with a further `Related`"
            )

        names = [name, *map(_name, related.where)]

        def read(row: Any) -> list[Any]:
            return [value for one in link.rows(row, names) if passes(one) for value in values(one)]

        return _Table(link, query.correlate(None), where, kind, read)

    def _restrict(
        self, key: str, wanted: Mapping[Any, object], query: Select[Any], where: dict[str, str]
    ) -> tuple[Select[Any], Callable[[Any], bool]]:
        """Adds the tests of texts to `where`, and the others to the query."""
        if not isinstance(wanted, Mapping):
            raise ValueError(
                f"`where` of `{key}` maps columns to values: for another condition, "
                "define a `column_property` and map that to `True`"
            )
        tests = []
        for column, value in wanted.items():
            own, source = self._attribute(key, column)
            try:
                expected = typed(own.type, value)
            except UnreadableError:
                raise ValueError(f"`where` of `{key}` has a value of another type") from None
            tests.append((own.type, source, expected))
            if own.type in ("text", "enum") and value is not None:
                # Writ's SQL compares text exactly under every collation.
                name = f"writ_test_{len(where)}"
                query, where[name] = query.add_columns(own.expression.label(name)), text(expected)
            elif own.type in ("integer", "boolean", "uuid", "text", "enum") or (
                own.type == "time" and value is None
            ):
                query = query.where(own.expression == value)
            else:
                raise ValueError(f"`where` of `{key}` cannot compare the type {own.type}")
        return query, lambda row: all(typed(kind, read(row)) == it for kind, read, it in tests)


class PlanFields(TypedDict):
    """The fields of a plan request that describe the columns."""

    columns: Mapping[str, str]
    types: Mapping[str, ColumnType]
    dialect: Dialect


class Columns:
    """The column of each template variable and condition key.

        columns = Columns(engine.dialect, {"id": Order.id, "aws:ResourceTag/team": Order.team})
        plan = writ.plan(principal=arn, action=action, resource=template, **columns.fields)
        orders = session.scalars(select(Order).where(columns.filter(plan)))

    Policies see each attribute's value. `filter` refuses a plan that needs a value which SQL cannot
    compute, or that tests an enum's stored name. Prefer `ModelResource`, which builds checks too.
    """

    def __init__(
        self,
        dialect: EngineDialect,
        columns: Mapping[str, SQLColumnExpression[Any]]
        | Mapping[str, SQLColumnExpression[Any] | Typed],
    ) -> None:
        self._names = Names(dialect)
        readings = ColumnsTypes(dialect)
        # The key for each pattern of SQL that `filter` refuses.
        self._unreadable: dict[str, str] = {}
        # The key and the stored names of each column with an enum.
        self._enums: dict[str, tuple[str, Mapping[str, str]]] = {}
        names: dict[str, str] = {}
        types: dict[str, ColumnType] = {}
        for key, column in columns.items():
            found = _reading(readings, column)
            presence = None if found else readings.presence(_expression(column))
            reading = found or presence or Reading("text", _expression(column))
            name = self._names.add(_part(column, reading), DATE_SUFFIX if reading.is_date else "")
            names[key] = name
            types[name] = "text" if reading.is_date and ":" not in key else reading.type
            if reading.renamed:
                self._enums[name] = key, reading.renamed
            if found is None:
                self._unreadable[name + ('["`](?! IS (NOT )?NULL)' if presence else '["`]')] = key
        self.fields: PlanFields = {"columns": names, "types": types, "dialect": self._names.dialect}

    def filter(self, plan: Plan) -> ColumnElement[bool]:
        """Returns the condition for `where`. The plan's request must have had `fields`."""
        for pattern, key in self._unreadable.items():
            if re.search(pattern, plan.sql or ""):
                raise ValueError(_unreadable(key))
        for column, (key, values) in self._enums.items():
            if name := stored_name(plan.tree, column, values):
                raise ValueError(
                    f"a policy tests `{key}` for the stored name {name!r}, but policies see the "
                    f'value {values[name]!r}: correct it, or map the key to Typed(COLUMN, "text")'
                )
        return self._names.filter(plan)


def _owner(column: SQLColumnExpression[Any] | Typed | Related) -> object:
    """Returns the table or the alias of a field. A model's subclasses have its table."""
    if isinstance(column, Typed | Related):
        return _owner(column.column if isinstance(column, Typed) else column.relationship)
    if not isinstance(column, QueryableAttribute):
        return getattr(column, "table", None)
    parent = column.parent
    return parent if parent.is_aliased_class else parent.mapper.base_mapper.local_table


def _reading(types: ModelTypes, column: SQLColumnExpression[Any] | Typed) -> Reading | None:
    expression = _expression(column)
    if isinstance(column, Typed):
        return Reading(column.type, expression)
    return types.read(expression, expression.type)


def _part(column: SQLColumnExpression[Any] | Typed, reading: Reading) -> Expression:
    own = column.column if isinstance(column, Typed) else column
    if not isinstance(own, QueryableAttribute):
        return reading.expression
    mapper = own.parent.mapper
    others = _subquery_tables(reading.expression) - _orm_log.names(mapper.tables)
    if reading.expression._from_objects and not others:
        return reading.expression
    key = getattr(own.parent.entity, mapper.get_property_by_column(mapper.primary_key[0]).key)
    return anchored(reading.expression, _expression(key), others)


def _name(column: SQLColumnExpression[Any] | Typed) -> str:
    return getattr(column.column if isinstance(column, Typed) else column, "key", None) or ""


def _expression(column: SQLColumnExpression[Any] | Typed) -> Expression:
    inspected: Any = inspect(column.column if isinstance(column, Typed) else column, raiseerr=True)
    return cast(Expression, inspected.expression)


def _unreadable(key: str) -> str:
    return (
        f"a filter cannot read the column type of `{key}`: "
        "if the database holds the attribute's value, state its type with `Typed`"
    )


def _refuse_unsaved(state: State) -> None:
    if is_unsaved(state):
        raise ValueError(
            "the row has unsaved changes: make a check or take a `snapshot` before them, "
            "and decide on them with `check_create` or `check_update`"
        )


def _subquery_tables(expression: Expression) -> Tables:
    queries = (it for it in visitors.iterate(expression) if isinstance(it, Select))
    parts = (part for query in queries for part in visitors.iterate(query))
    return _orm_log.names(it for it in parts if isinstance(it, TableClause))


def _value(name: str, reading: Reading, tables: Tables, row: Any) -> Any:
    value = computed(row, name, tables) if tables else attribute(row, name)
    return _without_padding(value) if reading.is_padded else value


def _without_padding(value: Any) -> Any:
    if isinstance(value, list | tuple):
        return [_without_padding(one) for one in value]
    return value.rstrip(" ") if isinstance(value, str) else value


def _is_plain(link: RelationshipProperty[Any]) -> bool:
    """Any other relationship can hold other rows than the filter's subquery finds."""
    pairs = link.local_remote_pairs or ()
    return (
        any(link.primaryjoin.compare(local == remote) for local, remote in pairs)
        and link.lazy not in ("noload", "write_only", None)
        and link.entity is link.mapper
        and link.mapper.inherits is None
    )
