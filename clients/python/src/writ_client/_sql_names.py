"""Puts real columns and bound parameters in the places of a plan's made-up names.

INVARIANT: SQLAlchemy can replace a filter's own columns with those of an alias. Neither an alias
nor loader criteria reach the tables of its relations.
"""

import re
import secrets
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

import sqlalchemy as sql
from sqlalchemy.exc import CompileError
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.visitors import InternalTraversal, iterate
from sqlalchemy.types import NullType

from ._replies import Plan
from ._requests import MADE_UP, Dialect
from ._sql_types import Expression, Joined

DIALECTS: dict[str, Dialect] = {
    "mariadb": "mysql",
    "mysql": "mysql",
    "postgresql": "postgres",
    "sqlite": "sqlite",
}
# A relation's `references` must name a table, which the real column replaces too.
OWN_TABLE = "writ_own"
PLACEHOLDER = re.compile(rf"""(?:["`]{OWN_TABLE}["`]\.)?["`]({MADE_UP}\w+)["`]|\?|\$\d+""")
CACHED_MAX = 128
# An expression with more parameters would hold too much memory.
CACHED_PARAMETERS_MAX = 200


class Names:
    """The made-up names of columns and tables, with the SQL that each stands for.

    INVARIANT: `parts` does not change after the first filter, which is cached.
    """

    def __init__(self, dialect: sql.Dialect) -> None:
        if dialect.name not in DIALECTS:
            raise ValueError(f"Writ has no plans for the dialect `{dialect.name}`")
        self.dialect = DIALECTS[dialect.name]
        # The random part keeps `filter` from accepting a plan for other columns.
        self._prefix = MADE_UP + secrets.token_hex(4)
        self.parts: dict[str, Expression] = {}

    def add(self, part: Expression, suffix: str = "") -> str:
        name = f"{self._prefix}_{len(self.parts)}{suffix}"
        self.parts[name] = part
        return name

    def add_table(self, query: sql.Select[Any]) -> str:
        return self.add(_Sealed(f"{self._prefix}_{len(self.parts)}", query))

    def filter(self, plan: Plan) -> sql.ColumnElement[bool]:
        if plan.sql is None:
            raise ValueError("the plan has no SQL: request it with `**columns.fields`")
        build = _filter if len(plan.parameters) <= CACHED_PARAMETERS_MAX else _filter.__wrapped__
        return build(self, plan.sql, tuple(plan.parameters))


def parameter(value: str) -> Expression:
    return sql.bindparam("writ", value, type_=NullType(), unique=True)


def anchored(part: Expression, key: Expression, tables: frozenset[str]) -> Expression:
    """Ties a correlated subquery of `tables` to the table of `key`, or it would read any row."""
    element = _Anchored(sql.literal_column("?0"), part, key)
    element.tables = tables
    return element


class _Sealed(sql.ColumnElement[Any]):
    """A subquery into which SQLAlchemy's visitors do not descend. Its name is its cache key."""

    inherit_cache = True
    _traverse_internals = [("name", InternalTraversal.dp_string)]  # noqa: RUF012

    def __init__(self, name: str, query: sql.Select[Any]) -> None:
        self.name, self.query = name, query.correlate(None).scalar_subquery()


@compiles(_Sealed)
def _compile_sealed(element: _Sealed, compiler: SQLCompiler, **options: Any) -> str:
    return compiler.process(element.query, **options)


class _Filled(Joined):
    """A text, and the parts for its `?0`, `?1` and so on.

    SQLAlchemy visits each part for each query, so a column is one part however often it occurs.
    """

    inherit_cache = True

    def _copy_internals(self, **options: Any) -> None:
        # An eager load would annotate a `column_property`'s columns to keep them from its alias.
        if not options.get("_annotations_traversal"):
            super()._copy_internals(**options)


class _Anchored(_Filled):
    inherit_cache = True
    tables: frozenset[str]

    def _copy_internals(self, **options: Any) -> None:
        count = _count_columns(self, self.tables)
        super()._copy_internals(**options)
        if _count_columns(self, self.tables) < count:
            raise CompileError(
                "SQLAlchemy would replace a table in the subquery of a `column_property`, and so "
                "change Writ's filter: use `selectinload`, or declare the key with `Related`"
            )


def _count_columns(clause: Any, tables: frozenset[str]) -> int:
    """Counts the uses of the columns of `tables`, except inside aliases."""
    if isinstance(clause, sql.Column):
        return isinstance(clause.table, sql.Table) and clause.table.name.lower() in tables
    if isinstance(clause, sql.Alias | sql.Subquery | sql.Table):
        return 0
    return sum(_count_columns(child, tables) for child in clause.get_children())


@compiles(_Filled)
def _compile(element: _Filled, compiler: SQLCompiler, **options: Any) -> str:
    if compiler.stack and _is_unjoined(element, compiler.stack[-1]):
        raise CompileError(
            "the query does not join the table of Writ's filter, which would let every row pass: "
            "for an alias, use `with_loader_criteria(MODEL, FILTER, include_aliases=True)`"
        )
    text, *parts = element.parts
    # This holds the query's loader criteria, which would hide related rows from a `Deny`.
    criteria, compiler._global_attributes = compiler._global_attributes, {}
    try:
        filled = re.sub(
            r"\?(\d+)",
            lambda place: compiler.process(parts[int(place[1])], **options),
            compiler.process(text, **options),
        )
    finally:
        compiler._global_attributes = criteria
    # In an outer join's `ON`, MySQL can drop a subquery that it turns into a semijoin.
    is_at_risk = compiler.dialect.name == "mysql" and any(isinstance(it, _Sealed) for it in parts)
    if is_at_risk and compiler.stack and _is_outer(element, compiler.stack[-1]):
        return f"COALESCE({filled}, 0)"
    return filled


def _is_outer(element: _Filled, level: Any) -> bool:
    """Returns true if the filter's table is on the optional side of an outer join."""
    joins = (one for one in level["asfrom_froms"] if isinstance(one, sql.Join) and one.isouter)
    return any(set(one.right._from_objects) & set(element._from_objects) for one in joins)


def _is_unjoined(element: _Filled, level: Any) -> bool:
    """Returns true if nothing but a filter joins its table to the rows that the query is about."""
    statement, tables = level["selectable"], level["asfrom_froms"]
    own: set[Any] = tables & set(element._from_objects)
    if not own or own == tables:
        return False
    links = [set(one._from_objects) for one in tables if isinstance(one, sql.Join)]
    links += map(_tables, _operands(getattr(statement, "whereclause", None)))
    joined = set(own)
    while more := [it for it in links if it & joined and it - joined]:
        joined.update(*more)
    if not (others := tables - joined):
        return False
    selected = [*getattr(statement, "selected_columns", ()), getattr(statement, "table", None)]
    has_twin = any(isinstance(it, sql.Alias) and it.element in own for it in others)
    return has_twin or all(joined.isdisjoint(_tables(one)) for one in selected)


def _operands(clause: Any) -> Iterator[Any]:
    """Yields each operand of `AND` and `OR`."""
    if isinstance(clause, sql.BooleanClauseList | sql.Grouping | sql.UnaryExpression):
        for child in clause.get_children():
            yield from _operands(child)
    else:
        yield clause


def _tables(clause: Any) -> set[Any]:
    """Returns the tables that an expression brings into a query, except through a filter."""
    if clause is None or isinstance(clause, _Filled) or not (own := set(clause._from_objects)):
        return set()
    if not any(isinstance(it, _Filled) for it in iterate(clause)):
        return own
    return own & set().union(*map(_tables, clause.get_children()))


@lru_cache(CACHED_MAX)
def _filter(names: Names, text: str, values: tuple[str, ...]) -> Expression:
    template, parts = _template(names, text)
    rest = iter(values)
    return _Filled(template, *[parameter(next(rest)) if one is None else one for one in parts])


@lru_cache(CACHED_MAX)
def _template(names: Names, text: str) -> tuple[Expression, list[Expression | None]]:
    """Returns the arguments of `_Filled`, with `None` for each parameter."""
    parts: list[Expression | None] = []
    places: dict[str, str] = {}

    def place(found: re.Match[str]) -> str:
        name, own = found[1], f"?{len(parts)}"
        if not name:
            parts.append(None)
            return own
        if name not in names.parts:
            raise ValueError("the plan was requested for other columns")
        if name not in places:
            parts.append(names.parts[name])
            places[name] = own if isinstance(parts[-1], _Sealed) else f"({own})"
        return places[name]

    return sql.literal_column(PLACEHOLDER.sub(place, text)), parts
