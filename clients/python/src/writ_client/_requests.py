"""The fields of requests. Their names are those of the HTTP API."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, NotRequired, Required, TypedDict

Value = str | int | float | bool
Context = Mapping[str, Value | Sequence[Value]]
Dialect = Literal["postgres", "sqlite", "mysql"]
ColumnType = Literal["text", "integer", "boolean"]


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


class Check(Subject, total=False):
    """Asks whether the subject may perform an action on a resource."""

    action: Required[str]
    resource: Required[str]
    context: Context
    resource_policy: str | dict[str, Any]
    resource_account: str
    explain: bool
    verdict_only: bool


class PlanRequest(Subject, total=False):
    """Asks for the rows on which the subject may perform an action."""

    action: Required[str]
    resource: Required[str]
    columns: Mapping[str, str]
    types: Mapping[str, ColumnType]
    absent: Sequence[str]
    context: Context
    resource_account: str
    dialect: Dialect
    first_parameter: int


class WaitOptions(TypedDict, total=False):
    """The nodes that must have the writes, and the stage that they must reach."""

    scope: str
    stage: Literal["received", "durable", "visible", "confirmed", "stable"]
