"""Turns a plan into a condition of a SQLAlchemy query.

Writ writes the SQL for made-up column names. The filter puts the real columns and bound parameters
in their places, so that aliases, schemas and expressions work.
"""

import re
import secrets
from collections.abc import Mapping
from typing import Any, TypedDict

from sqlalchemy import (
    Boolean,
    ColumnElement,
    Integer,
    SQLColumnExpression,
    TypeDecorator,
    bindparam,
    inspect,
    literal_column,
)
from sqlalchemy.engine import Dialect as EngineDialect
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.functions import FunctionElement
from sqlalchemy.types import NullType, TypeEngine

from ._replies import Plan
from ._requests import ColumnType, Dialect

__all__ = ["Columns", "PlanFields"]

DIALECTS: dict[str, Dialect] = {
    "mariadb": "mysql",
    "mysql": "mysql",
    "postgresql": "postgres",
    "sqlite": "sqlite",
}
PLACEHOLDER = re.compile(r"""(["`]writ_column_\w+["`]|\?|\$\d+)""")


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

    Policies see each value as the database stores it.
    """

    def __init__(
        self, dialect: EngineDialect, columns: Mapping[str, SQLColumnExpression[Any]]
    ) -> None:
        if dialect.name not in DIALECTS:
            raise ValueError(f"Writ has no plans for the dialect `{dialect.name}`")
        # The random part keeps `filter` from accepting a plan for other columns.
        prefix = f"writ_column_{secrets.token_hex(4)}"
        names = {key: f"{prefix}_{index}" for index, key in enumerate(columns)}
        self._columns: dict[str, ColumnElement[Any]] = {
            names[key]: inspect(column, raiseerr=True).expression for key, column in columns.items()
        }
        self.fields: PlanFields = {
            "columns": names,
            "types": {name: _type(one.type, dialect) for name, one in self._columns.items()},
            "dialect": DIALECTS[dialect.name],
        }

    def filter(self, plan: Plan) -> ColumnElement[bool]:
        """Returns the condition for `where`. The plan's request must have had `fields`."""
        if plan.sql is None:
            raise ValueError("the plan has no SQL: request it with `**columns.fields`")
        parts: list[ColumnElement[Any]] = []
        values = iter(plan.parameters)
        for index, piece in enumerate(PLACEHOLDER.split(plan.sql)):
            if index % 2 == 0:
                parts.append(literal_column(piece))
            elif piece[0] in "?$":
                parts.append(bindparam("writ", next(values), type_=NullType(), unique=True))
            elif (column := self._columns.get(piece[1:-1])) is not None:
                parts += [literal_column("("), column, literal_column(")")]
            else:
                raise ValueError("the plan was requested for other columns")
        return _Filter(*parts)


class _Filter(FunctionElement[bool]):
    """Its parts, joined. For a Boolean type, SQLAlchemy would add `= 1`, which defeats indexes."""

    inherit_cache = True


@compiles(_Filter)
def _compile(element: _Filter, compiler: SQLCompiler, **options: Any) -> str:
    return "".join(compiler.process(part, **options) for part in element.clauses)


def _type(kind: TypeEngine[Any], dialect: EngineDialect) -> ColumnType:
    while isinstance(kind, TypeDecorator):
        kind = kind.load_dialect_impl(dialect)
    if isinstance(kind, Boolean):
        return "boolean"
    return "integer" if isinstance(kind, Integer) else "text"
