"""Turns Python's values into those of condition keys. An unreadable value is never absent."""

import math
import re
from collections.abc import Mapping
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

from ._replies import Json

Scalar = str | int | float | bool
LISTS = (list, tuple, set, frozenset)
UUID_TEXT = re.compile(r"[0-9a-fA-F]{8}(-?)(?:[0-9a-fA-F]{4}\1){3}[0-9a-fA-F]{12}")
# A text that may be a list, an object or a string in JSON. A plan's SQL has the same rule.
JSON_TEXT = re.compile(r'(?s)^[ \t\r\n]*(\[.*\]|\{.*\}|".*")[ \t\r\n]*$')
CLASSES: dict[str, tuple[type, ...]] = {
    "text": (str,),
    "enum": (str, Enum),
    "integer": (int,),
    "number": (int, float, Decimal),
    "boolean": (bool,),
    "uuid": (UUID,),
    "time": (date,),
}
# It covers every 64-bit floating-point number.
EXPONENT_MAX = 400


class UnreadableError(ValueError):
    """A value is missing, or does not have its declared type."""


def encoded(request: Mapping[str, Any]) -> Json:
    """Returns a check or a plan request as JSON. A key with NaN or an infinity becomes unknown."""
    if not isinstance(request.get("context"), Mapping):
        return {**request}
    fields: Json = {**request, "context": {}}
    for key, value in request["context"].items():
        try:
            if value is None or isinstance(value, LISTS):
                fields["context"][key] = [scalar(one) for one in value or () if one is not None]
            else:
                fields["context"][key] = scalar(value)
        except UnreadableError:
            fields["unknown"] = [*fields.get("unknown", ()), key]
    return fields


def scalar(value: Any) -> Any:
    """Leaves a value of any other type to JSON's encoder or to the node, which refuse it."""
    if isinstance(value, Enum):
        return scalar(value.value)
    if isinstance(value, float) and not math.isfinite(value):
        raise UnreadableError
    if isinstance(value, Decimal):
        if not value.is_finite() or abs(value.adjusted()) > EXPONENT_MAX:
            raise UnreadableError
        return format(value, "f")
    if isinstance(value, datetime):
        try:
            utc = value if value.utcoffset() is None else value.astimezone(UTC)
        except OverflowError:
            raise UnreadableError from None
        return utc.replace(tzinfo=None).isoformat() + "Z"
    return str(value) if isinstance(value, UUID | date) else value


def typed(kind: str, value: Any) -> Scalar | list[Scalar]:
    """Returns the value of a field that has the type `kind`."""
    if value is None:
        return []
    if kind == "json_scalars":
        if isinstance(value, str) and JSON_TEXT.match(value):
            # The application may have encoded its value twice.
            raise UnreadableError
        items = [one for one in (value if isinstance(value, LISTS) else [value]) if one is not None]
        if not all(isinstance(one, Scalar) for one in items):
            raise UnreadableError
        return [scalar(one) for one in items]
    if kind != "json" and not kind.endswith("[]"):
        return _item(kind, value)
    if not isinstance(value, LISTS):
        raise UnreadableError
    kind = "text" if kind == "json" else kind.removesuffix("[]")
    return [_item(kind, one) for one in value if one is not None]


def text(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _item(kind: str, value: Any) -> Scalar:
    if kind == "uuid" and isinstance(value, str) and UUID_TEXT.fullmatch(value):
        value = UUID(value)
    elif kind == "boolean" and isinstance(value, int) and value in (0, 1):
        value = bool(value)
    elif kind == "time" and isinstance(value, str) and re.match(r"\d{4}-\d\d-\d\d", value):
        try:
            value = datetime.fromisoformat(value)
        except ValueError:
            raise UnreadableError from None
    if not isinstance(value, CLASSES[kind]) or isinstance(value, bool) != (kind == "boolean"):
        raise UnreadableError
    item = scalar(value)
    if not isinstance(item, Scalar) or (kind == "integer" and not -(2**63) <= int(item) < 2**63):
        raise UnreadableError
    return item
