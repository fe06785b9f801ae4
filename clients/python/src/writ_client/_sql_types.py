"""Finds a SQLAlchemy column's type for plans, and SQL that has the value of its attribute."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from decimal import Decimal
from typing import Any, cast
from uuid import UUID

import sqlalchemy as sql
from sqlalchemy.dialects import mysql, postgresql
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql import operators
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.visitors import InternalTraversal
from sqlalchemy.types import NullType, TypeEngine, UserDefinedType

from ._probe import COMPARISONS, Probe, probe
from ._requests import ColumnType
from ._values import LISTS, text, typed

Expression = sql.ColumnElement[Any]
PLAIN_TYPES: list[tuple[tuple[type, ...], ColumnType]] = [
    ((sql.Boolean,), "boolean"),
    ((sql.Integer, mysql.YEAR, postgresql.OID), "integer"),
    ((sql.Uuid,), "uuid"),
    ((sql.DateTime, sql.Date), "time"),
    ((sql.JSON,), "json_scalars"),
    ((sql.String, postgresql.MACADDR), "text"),
]
SAMPLE_UUID = UUID("0a1b2c3d-0000-4000-8000-00000000000f")
# Stored values that show whether a `TypeDecorator` converts them.
SAMPLES: dict[str, list[Any]] = {
    "text": [" Ab,c ", "1", ""],
    "integer": [0, 1, -12345],
    "number": [Decimal("-123.45"), Decimal(0)],
    "boolean": [True, False],
    "uuid": [SAMPLE_UUID],
    "time": [datetime(2030, month, 2, 3, 4, 5, 6000) for month in (1, 7)],
}
# Stored values that applications use for "no value".
EMPTY_SAMPLES: dict[str, list[Any]] = {
    "text": ["[]", "{}", "null", ","],
    "time": [datetime.min, datetime(1970, 1, 1), datetime.max],
    "json_scalars": [[]],
}
ZONE_ATTRIBUTES = {"tzinfo", "utcoffset", "replace", "astimezone"}


class Joined(sql.ColumnElement[Any]):
    """Its parts, joined. For a Boolean type, SQLAlchemy would add `= 1`, which defeats indexes."""

    inherit_cache = True
    _traverse_internals = [("parts", InternalTraversal.dp_clauseelement_tuple)]  # noqa: RUF012

    def __init__(self, *parts: Expression) -> None:
        self.parts = parts

    @property
    def _from_objects(self) -> list[sql.FromClause]:
        return [table for part in self.parts for table in part._from_objects]


@compiles(Joined)
def _compile(element: Joined, compiler: SQLCompiler, **options: Any) -> str:
    return "".join(compiler.process(part, **options) for part in element.parts)


def joined(*parts: str | Expression) -> Expression:
    return Joined(*(sql.literal_column(one) if isinstance(one, str) else one for one in parts))


@dataclass(frozen=True)
class Reading:
    """The way that plans read a column."""

    type: ColumnType
    expression: Expression
    is_padded: bool = False
    """The attribute can end in spaces that the expression lacks."""
    is_date: bool = False
    """The expression's text equals a check's, so string operators can test it too."""
    is_decimal: bool = False
    """The attribute is a `Decimal`, whatever the type."""
    renamed: Mapping[str, str] = field(default_factory=dict)
    """For an enum: the value of each stored name that is no member's value."""


class ModelTypes:
    """The readings of a `ModelResource`, which also builds the checks."""

    def __init__(self, dialect: sql.Dialect) -> None:
        self.dialect = dialect

    def read(self, column: Expression, kind: TypeEngine[Any]) -> Reading | None:
        """Returns `None` if SQL cannot compute the attribute's value."""
        kind = kind._variant_mapping.get(self.dialect.name, kind)
        if isinstance(kind, sql.Interval | mysql.SET):
            return None
        if isinstance(kind, sql.TypeDecorator):
            return self._decorated(column, kind)
        if isinstance(kind, postgresql.DOMAIN):
            return self.read(column, kind.data_type)
        if isinstance(kind, sql.ARRAY):
            return self._array(column, kind)
        if isinstance(kind, sql.Enum):
            return self._enum(column, kind)
        if isinstance(kind, sql.Float):
            return self._float(column, kind)
        if isinstance(kind, sql.Numeric):
            return replace(self._decimal(column, kind), is_decimal=kind.asdecimal)
        if isinstance(kind, sql.CHAR | sql.NCHAR) and self.dialect.name == "postgresql":
            return self._padded(column, kind.length or 1)
        for classes, name in PLAIN_TYPES:
            if isinstance(kind, classes):
                return Reading(name, column, is_date=isinstance(kind, sql.Date))
        return None

    def _decorated(self, column: Expression, kind: sql.TypeDecorator[Any]) -> Reading | None:
        def keeps(name: str, samples: list[Any]) -> bool:
            try:
                pairs = [(one, kind.process_result_value(one, self.dialect)) for one in samples]
                return all(typed(name, one) == typed(name, other) for one, other in pairs)
            except Exception:
                # The application's code can refuse a sample with any error.
                return False

        inner = self.read(column, kind.load_dialect_impl(self.dialect))
        if inner is None or _overrides(kind, "result_processor", "column_expression"):
            return None
        if not _overrides(kind, "process_result_value"):
            return inner
        # Only a parser of UUIDs turns this text into a UUID.
        if inner.type == "text" and keeps("uuid", [SAMPLE_UUID.hex]):
            parsed = kind.process_result_value(SAMPLE_UUID.hex, self.dialect)
            if isinstance(parsed, UUID):
                return Reading("uuid", column)
        samples = [date(2030, 1, 2)] if inner.is_date else self._samples(inner.type)
        if not samples or not keeps(inner.type, [*samples, None]):
            return None
        found = self._probe(kind, Decimal(1) if inner.is_decimal else samples[0])
        is_kept = {
            "boolean": True,
            "uuid": not found.uses & COMPARISONS,
            "time": found.uses <= ZONE_ATTRIBUTES,
        }
        return inner if is_kept.get(inner.type, found.is_unchanged) else None

    def _probe(self, kind: sql.TypeDecorator[Any], sample: object) -> Probe:
        return probe(lambda value: kind.process_result_value(value, self.dialect), type(sample))

    def _samples(self, name: ColumnType) -> list[Any]:
        """Samples would miss a decorator that maps only some texts or numbers."""
        return SAMPLES[name] if name in ("boolean", "uuid", "time") else []

    def _array(self, column: Expression, kind: sql.ARRAY[Any]) -> Reading | None:
        element: Expression = sql.literal_column("writ_element")
        item = self.read(element, kind.item_type)
        if item is None or item.type == "json_scalars" or (kind.dimensions or 1) > 1:
            return None
        if item.expression is not element:
            column = joined(
                "ARRAY(SELECT ", item.expression, " FROM UNNEST(", column, ") AS writ_element)"
            )
        name = cast(ColumnType, f"{item.type}[]")
        return replace(item, type=name, expression=column, is_date=False)

    def _enum(self, column: Expression, kind: sql.Enum) -> Reading | None:
        """By default, SQLAlchemy stores a member's name."""
        load = cast(TypeEngine[Any], kind).result_processor(self.dialect, None) or str
        try:
            values = {label: text(typed("enum", load(label))) for label in kind.enums}
        except ValueError:
            return None
        if all(label == value for label, value in values.items()):
            return Reading("enum", column)
        label = sql.cast(column, sql.Text)
        renamed = {name: value for name, value in values.items() if name not in values.values()}
        return Reading("enum", sql.case(values, value=label, else_=label), renamed=renamed)

    def _float(self, column: Expression, kind: sql.Float[Any]) -> Reading:
        """A driver reads a single-precision 0.1 from its text, but SQL widens it to 0.100000001."""
        if self.dialect.name == "postgresql":
            is_single = isinstance(kind, sql.REAL) or (kind.precision or 53) <= 24
            # asyncpg reads the bits, and so widens them as SQL does.
            if is_single and self.dialect.driver != "asyncpg":
                column = sql.cast(sql.cast(column, sql.Text), sql.Double)
            if kind.asdecimal:
                column = sql.cast(column, sql.Numeric)
        elif self.dialect.name != "sqlite" and not isinstance(kind, sql.Double):
            column = joined("(CAST(", column, " AS CHAR) + 0e0)")
        return Reading("number", _rounded(column, kind))

    def _decimal(self, column: Expression, kind: sql.Numeric[Any]) -> Reading:
        is_float = self.dialect.name == "sqlite"
        return Reading("number", _rounded(column, kind) if is_float else column)

    def _padded(self, column: Expression, length: int) -> Reading:
        return Reading("text", column, is_padded=True)


class ColumnsTypes(ModelTypes):
    """The readings of `Columns`, whose caller gives each check the attribute's value unchanged."""

    def read(self, column: Expression, kind: TypeEngine[Any]) -> Reading | None:
        if isinstance(kind, NullType | postgresql.CIDR) or (
            isinstance(kind, UserDefinedType) and not kind.result_processor(self.dialect, None)
        ):
            return Reading("text", column)
        if isinstance(kind, sql.JSON) and self.dialect.name == "sqlite":
            column = _sqlite_member(column)
        reading = super().read(column, kind)
        # A node of an earlier release knows `text`, but not `enum`.
        return replace(reading, type="text") if reading and reading.type == "enum" else reading

    def presence(self, column: Expression) -> Reading | None:
        """For a column without a reading, returns SQL that is NULL if the attribute is absent."""
        kind = column.type._variant_mapping.get(self.dialect.name, column.type)
        if not isinstance(kind, sql.TypeDecorator) or type(kind) in (sql.Interval, sql.PickleType):
            return Reading("text", column)
        stored = kind.load_dialect_impl(self.dialect)
        inner = self.read(column, stored)
        is_nested = inner is None and isinstance(stored, sql.TypeDecorator)
        if is_nested or _overrides(kind, "result_processor", "column_expression"):
            return None
        if not _overrides(kind, "process_result_value"):
            return Reading("text", column)

        def is_absent(sample: object) -> bool:
            with suppress(Exception):
                value = kind.process_result_value(sample, self.dialect)
                return value is None or (isinstance(value, LISTS) and not value)
            return sample is None

        name = "" if inner is None else "json_scalars" if inner.type.endswith("[]") else inner.type
        samples = SAMPLES.get(name, []) + EMPTY_SAMPLES.get(name, []) or [b""]
        if (
            not is_absent(None)
            or any(is_absent(one) for one in samples if one != "")
            or self._probe(kind, samples[0]).uses & COMPARISONS
        ):
            return None
        if name != "text" or not is_absent(""):
            return Reading("text", column)
        rest = sql.cast(column, sql.Text)
        length = sql.func.length(sql.func.trim(rest) if is_absent(" ") else rest)
        return Reading("text", sql.func.nullif(length, 0))

    def _samples(self, name: ColumnType) -> list[Any]:
        return SAMPLES.get(name, [])

    def _decimal(self, column: Expression, kind: sql.Numeric[Any]) -> Reading:
        """As text, a decimal serves string operators and ARNs too."""
        if not kind.asdecimal:
            return super()._decimal(column, kind)
        if self.dialect.name == "sqlite":
            digits = sql.func.printf(f"%.{kind._effective_decimal_return_scale}f", column)
            column = sql.case((column.is_not(None), digits))
        return Reading("text", column)

    def _padded(self, column: Expression, length: int) -> Reading:
        return Reading("text", sql.func.rpad(column, length))


def _sqlite_member(column: Expression) -> Expression:
    """SQLAlchemy's own SQL for `details["state"]` would turn `true` into 1."""
    getters = (operators.json_getitem_op, operators.json_path_getitem_op)
    if isinstance(column, sql.BinaryExpression) and column.operator in getters:
        return joined("(", _sqlite_member(column.left), " -> ", column.right, ")")
    return column


def _overrides(kind: sql.TypeDecorator[Any], *methods: str) -> bool:
    return any(getattr(type(kind), one) is not getattr(sql.TypeDecorator, one) for one in methods)


def _rounded(column: Expression, kind: sql.Numeric[Any] | sql.Float[Any]) -> Expression:
    """SQLAlchemy rounds a float that it loads as a `Decimal`."""
    scale = kind._effective_decimal_return_scale
    return sql.func.round(column, scale) if kind.asdecimal else column
