"""One declaration of a resource, from which its checks and plans come. All of them are strict."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass
from types import MappingProxyType
from typing import Any, Unpack, cast, get_args

from ._requests import (
    Check,
    ColumnType,
    ItemType,
    PlanRequest,
    RelationFields,
    ResourceOptions,
)
from ._values import JSON_TEXT, LISTS, Scalar, UnreadableError, scalar, text, typed

TEMPLATE_PART = re.compile(r"\{\{|\}\}|\{([\w-]+)\}", re.ASCII)
VARIABLE_TYPES = ("text", "enum", "integer", "boolean", "uuid")
# A node takes 5,000 values in a check. The rest is for the caller's own context.
ROW_VALUES_MAX = 4800
VALUE_BYTES_MAX = 2048
Source = str | Callable[[Any], object]
Value = Scalar | tuple[Scalar, ...]


@dataclass(frozen=True)
class Field:
    """A variable or an attribute of a resource."""

    source: str | Callable[[Any], object]
    """The row's attribute or item, or a function of the row."""
    type: ColumnType = "text"
    column: str | None = None
    """The column in plans, such as `notes.owner`. The default is `source`."""


@dataclass(frozen=True)
class Relation:
    """A list in another table. `source` gives a row's values that pass `where`."""

    source: str | Callable[[Any], object]
    type: ItemType = "text"
    _: KW_ONLY
    table: str
    column: str
    key: str
    references: str
    where: Mapping[str, str] | None = None
    keys: tuple[Source, Source] | None = None
    """For a parent: the row's foreign key, and the key of the loaded parent, such as `project.id`.

    The values are unknown if the two differ. With them, `source` can also give a single value.
    """


@dataclass(frozen=True)
class Snapshot:
    """The facts of a row at one moment. It shares no data with the row, and cannot be changed."""

    resource: "Resource"
    arn: str
    values: Mapping[str, Value]
    """The variables and the keys that are not unknown."""

    def _is_of_same_row(self, before: "Snapshot") -> bool:
        return before.arn == self.arn


@dataclass(frozen=True, kw_only=True)
class Stored:
    """A row that an open transaction has written. `AsyncClient` also takes async functions."""

    read: Callable[[], Any]
    """Selects the row in that transaction, with the values of its relations."""
    rollback: Callable[[], object]
    """Rolls that transaction back."""


class Resource:
    """A kind of row.

    Args:
        arn: A row's ARN, with `{name}` for each variable.
        fields: The field of each variable and condition key.
        absent: The resource keys that no row has. Every other undeclared key is unknown.
        load: For the middleware. It takes the path's variables by name, and returns the row or
            `None`. It can be async, and otherwise runs in a thread.
    """

    def __init__(
        self,
        arn: str,
        fields: Mapping[str, Field | Relation],
        *,
        absent: Sequence[str] = (),
        load: Callable[..., Any] | None = None,
    ) -> None:
        self.template, self.load = arn, load
        self.variables = {name: one for name, one in fields.items() if ":" not in name}
        self._fields, self._absent = dict(fields), key_list(absent)
        if problem := self._problem():
            raise ValueError(f"resource {arn}: {problem}")
        self._lists = [key for key, one in fields.items() if re.search(r"\[|json", _type(one))]
        self._items_max = ROW_VALUES_MAX - (len(fields) - len(self.variables) - len(self._lists))

    def arn(self, row: Any) -> str:
        """Returns the row's ARN. Raises `ValueError` if it cannot read a variable."""
        return self._arn(_values(self.variables, row))

    def check(self, action: str, row: Any, **options: Unpack[ResourceOptions]) -> Check:
        """Returns the arguments of `Client.check` for a row."""
        return self._check(action, self._read([row])[0], options)

    def snapshot(self, row: Any) -> Snapshot:
        """Keeps a row's facts for `Client.check_update`. Take it before you change the row."""
        values = _values(self._fields, row)
        return Snapshot(self, self._arn(values), MappingProxyType(values))

    def plan(self, action: str, **options: Unpack[ResourceOptions]) -> PlanRequest:
        """Returns the arguments of `Client.plan`, except `dialect`."""
        self._refuse_overrides(options)
        columns: dict[str, str] = {}
        types: dict[str, ColumnType] = {}
        relations: dict[str, RelationFields] = {}
        for key, field in self._fields.items():
            if isinstance(field, Relation):
                relations[key] = {
                    "table": field.table,
                    "column": field.column,
                    "key": field.key,
                    "references": field.references,
                    "type": field.type,
                    "where": dict(field.where or {}),
                }
            elif not isinstance(column := field.column or field.source, str):
                raise ValueError(f"a plan needs a column for `{key}`")
            elif types.setdefault(column, field.type) != field.type:
                raise ValueError(f"the column of `{key}` has two types")
            else:
                columns[key] = column
        return {
            **cast(PlanRequest, options),
            "action": action,
            "resource": self.template,
            "columns": columns,
            "types": types,
            "relations": relations,
            "strict": True,
            "absent": self._absent + key_list(options.get("absent", ())),
        }

    def _read(self, rows: Iterable[Any]) -> list[dict[str, Value]]:
        return [_values(self._fields, row) for row in rows]

    async def _read_async(
        self, rows: Iterable[Any], in_thread: bool = False
    ) -> list[dict[str, Value]]:
        """With `in_thread`, a query that blocks runs in a thread."""
        return self._read(rows)

    def _stored(self, row: Any, before: Sequence[Any]) -> Stored:
        if not isinstance(row, Stored):
            raise TypeError(
                "the check of a write needs the row as the database stored it: "
                "write it in a transaction, and pass `Stored(read=…, rollback=…)`"
            )
        return row

    def _write_checks(
        self, action: str, before: Sequence[Any], row: Any, options: ResourceOptions
    ) -> list[Check]:
        """Returns the checks of the snapshots in `before`, and that of the stored row."""
        if not all(isinstance(one, Snapshot) and one.resource is self for one in before):
            raise TypeError("`before` must be this resource's `snapshot`, taken before the change")
        if row is None:
            raise ValueError("`read` found no row: it must use the transaction of the write")
        after = row if isinstance(row, Snapshot) else self.snapshot(row)
        if not all(after._is_of_same_row(one) for one in before):
            raise ValueError(
                "`before` is the snapshot of another row: to change an ARN without a model, "
                "check the old row, and decide on the new one with `check_create`"
            )
        return [self._check(action, one.values, options) for one in [*before, after]]

    def _arn(self, values: Mapping[str, Value]) -> str:
        def fill(part: re.Match[str]) -> str:
            if part[1] is None:
                return part[0][0]
            if (value := values.get(part[1])) is None:
                raise ValueError(f"the row's `{part[1]}` is missing or of another type")
            if _is_long(value):
                limit = f"its limit of {VALUE_BYTES_MAX} bytes"
                raise ValueError(f"the row's `{part[1]}` is over {limit}")
            return "" if value == () else text(value)

        return TEMPLATE_PART.sub(fill, self.template)

    def _check(self, action: str, values: Mapping[str, Value], options: ResourceOptions) -> Check:
        self._refuse_overrides(options)
        counts = {key: len(_items(values.get(key, ()))) for key in self._lists}
        while counts and sum(counts.values()) > self._items_max:
            del counts[max(counts, key=counts.__getitem__)]
        known: dict[str, Scalar | list[Scalar]] = {}
        unknown = key_list(options.get("unknown", ()))
        for key in (key for key in self._fields if key not in self.variables):
            is_dropped = key in self._lists and key not in counts
            if key not in values or is_dropped or _is_long(values[key]):
                unknown.append(key)
            else:
                known[key] = list(it) if isinstance(it := values[key], tuple) else it
        return {
            **cast(Check, options),
            "action": action,
            "resource": self._arn(values),
            "context": {**options.get("context", {}), **known},
            "strict": True,
            "absent": self._absent + key_list(options.get("absent", ())),
            "unknown": unknown,
        }

    def _refuse_overrides(self, options: ResourceOptions) -> None:
        declared = {key.lower() for key in self._fields}
        for key in options.get("context", {}):
            if key.lower() in declared:
                raise ValueError(f"`context` has `{key}`, which comes from the row")

    def _problem(self) -> str | None:
        start = self.template.partition("{")[0]
        if not start.startswith("arn:") or start.count(":") < 5:
            return "it must be an ARN with variables only after the fifth colon"
        if re.search("[{}]", TEMPLATE_PART.sub("", self.template)):
            return "write a literal brace twice"
        if odd := (set(TEMPLATE_PART.findall(self.template)) - {""}) ^ set(self.variables):
            return f"the variable `{min(odd)}` must be in both the ARN and the fields"
        keys = [key.lower() for key in [*self._fields, *self._absent]]
        for key, field in self._fields.items():
            types = VARIABLE_TYPES if key in self.variables else get_args(ColumnType)
            if _type(field) not in types:
                return f"the type of `{key}` must be one of {', '.join(types)}"
            if keys.count(key.lower()) > 1:
                return f"`{key}` is declared twice"
        return None


def key_list(keys: Sequence[str]) -> list[str]:
    """As a list, the string `s3:*` would have the entry `*`, which covers every key."""
    if isinstance(keys, str):
        raise TypeError("give a list of condition keys, not one string")
    return list(keys)


def member(row: Any, name: str) -> Any:
    """Reads an object, a mapping or a `sqlite3.Row`."""
    try:
        is_mapping = hasattr(type(row), "keys") and hasattr(row, "__getitem__")
        return row[name] if is_mapping else getattr(row, name)
    except (AttributeError, LookupError):
        raise UnreadableError from None


def _values(fields: Mapping[str, Field | Relation], row: Any) -> dict[str, Value]:
    """Omits each field that is unreadable."""
    values: dict[str, Value] = {}
    for key, field in fields.items():
        with suppress(UnreadableError):
            value = _read(field, row)
            values[key] = tuple(value) if isinstance(value, list) else value
    return values


def _read(field: Field | Relation, row: Any) -> Scalar | list[Scalar]:
    if isinstance(field, Field) or not field.keys:
        value = member(row, field.source) if isinstance(field.source, str) else field.source(row)
        return typed(_type(field), value)
    own, loaded = (_follow(source, row) for source in field.keys)
    if (own is None) != (loaded is None) or text(scalar(own)) != text(scalar(loaded)):
        raise UnreadableError
    value = None if own is None else _follow(field.source, row)
    if isinstance(value, str) and JSON_TEXT.match(value):
        # The text could be one value or several.
        raise UnreadableError
    return typed(_type(field), value if isinstance(value, LISTS) else [value])


def _follow(source: Source, row: Any) -> object:
    """Reads a path such as `project.id`, which is `None` without the parent."""
    if not isinstance(source, str):
        return source(row)
    for name in source.split("."):
        row = None if row is None else member(row, name)
    return row


def _is_long(value: Value) -> bool:
    return any(len(str(one).encode(errors="replace")) > VALUE_BYTES_MAX for one in _items(value))


def _type(field: Field | Relation) -> str:
    return f"{field.type}[]" if isinstance(field, Relation) else field.type


def _items(value: Value) -> tuple[Scalar, ...]:
    return value if isinstance(value, tuple) else (value,)
