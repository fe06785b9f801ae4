"""The fields of requests. Their names are those of the HTTP API."""

from collections.abc import Mapping, Sequence, Set
from datetime import date
from decimal import Decimal
from enum import Enum
from typing import Any, Literal, NotRequired, Required, TypedDict
from uuid import UUID

Value = str | int | float | bool | Decimal | UUID | date | Enum | None
Context = Mapping[str, Value | Sequence[Value] | Set[Value]]
Dialect = Literal["postgres", "sqlite", "mysql"]
ItemType = Literal["text", "enum", "integer", "number", "boolean", "uuid", "time"]
ColumnType = Literal[
    ItemType,
    "json",
    "json_scalars",
    "text[]",
    "enum[]",
    "integer[]",
    "number[]",
    "boolean[]",
    "uuid[]",
    "time[]",
]
# `writ_client.sqlalchemy` makes up column names with this prefix. A date's name has the suffix.
MADE_UP, DATE_SUFFIX = "writ_column_", "_date"


class SignedRequest(TypedDict):
    """A client's HTTP request, as the service received it."""

    method: str
    url: str
    headers: Mapping[str, str | Sequence[str]]
    body_sha256: NotRequired[str]


class Subject(TypedDict, total=False):
    """Exactly one of: an ARN or unique id, a client's request, and a client's JWT or API key."""

    principal: str
    request: SignedRequest
    bearer_token: str


class Authentication(Subject, total=False):
    """Asks whether the subject is valid. `service` is the prefix of the application's actions."""

    service: Required[str]
    context: Context


class ResourceOptions(Subject, total=False):
    """The subject, and the facts that are equal for all rows."""

    context: Context
    absent: Sequence[str]
    unknown: Sequence[str]
    resource_account: str


class Check(ResourceOptions, total=False):
    """Asks whether the subject may perform an action on a resource."""

    action: Required[str]
    resource: Required[str]
    strict: bool
    resource_policy: str | dict[str, Any]
    explain: bool
    verdict_only: bool


class RelationFields(TypedDict):
    """The table that holds the values of a condition key."""

    table: str
    column: str
    key: str
    references: str
    type: NotRequired[ItemType]
    where: NotRequired[Mapping[str, str]]


class PlanRequest(ResourceOptions, total=False):
    """Asks for the rows on which the subject may perform an action."""

    action: Required[str]
    resource: Required[str]
    strict: bool
    columns: Mapping[str, str]
    types: Mapping[str, ColumnType]
    relations: Mapping[str, RelationFields]
    dialect: Dialect
    first_parameter: int


class WaitOptions(TypedDict, total=False):
    """The nodes that must have the writes, and the stage that they must reach."""

    scope: str
    stage: Literal["received", "durable", "visible", "confirmed", "stable"]
