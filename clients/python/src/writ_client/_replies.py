"""The answers of a node. A parser raises `LookupError`, `TypeError` or `ValueError` on bad JSON."""

import base64
import json
from dataclasses import dataclass, field
from typing import Any, Literal, TypeVar

Json = dict[str, Any]
T = TypeVar("T")


@dataclass(frozen=True)
class ErrorDetail:
    """The reason why Writ could not identify the subject."""

    code: str
    message: str


@dataclass(frozen=True)
class Statement:
    """A policy statement that decided a check."""

    policy: str
    sid: str
    index: int
    allows: bool


@dataclass(frozen=True)
class Decision:
    """The answer to a check. It is truthy only if it allows."""

    allowed: bool
    verdict: Literal["allow", "explicit_deny", "implicit_deny"]
    principal: str | None
    """The ARN behind a valid signature or bearer token."""
    error: ErrorDetail | None
    """Set for an unknown principal or a bad credential."""
    statements: tuple[Statement, ...]
    explanation: Json | None
    consistency_token: str
    staleness_ms: int
    claims: Json = field(default_factory=dict, repr=False, hash=False)
    """The payload of the `bearer_token`, if that is a JWT which Writ has verified."""
    undeclared_keys: tuple[str, ...] = ()
    """For a deny: the keys that the check omitted, and that could have changed the verdict."""

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(frozen=True)
class Plan:
    """A filter for the rows that a check would allow."""

    kind: Literal["all", "none", "conditional"]
    tree: Json
    sql: str | None
    """Set if the request had a `dialect`."""
    parameters: tuple[str, ...]
    principal: str | None
    error: ErrorDetail | None
    consistency_token: str
    staleness_ms: int
    undeclared_keys: tuple[str, ...] = ()
    """The keys that policies test, and that the request omitted."""


@dataclass(frozen=True)
class WaitOutcome:
    """The result of a wait. It is truthy only if the writes have propagated.

    `may_still_serve` has the missing nodes that were removed. The client logs a warning for each.
    """

    propagated: bool
    result: Literal["propagated", "timed_out", "unsatisfiable"]
    reason: str
    missing: tuple[Json, ...]
    fenced: tuple[Json, ...]
    """The nodes that answer nothing until they have the writes."""
    may_still_serve: tuple[Json, ...]
    """The removed writers and replicas that may still answer. The wait does not cover them."""
    not_in_effect: tuple[Json, ...] | None

    def __bool__(self) -> bool:
        return self.propagated


@dataclass(frozen=True)
class ChangeEvent:
    """Names an entity to read again."""

    id: str
    """The same at every node, so that a consumer can drop repeats."""
    cause: str
    """`call`, `doubt`, `name`, `expiry` or `reset`. After `reset`, anything may have changed."""
    arn: str
    action: str
    author: str
    token: str
    time_ms: int


@dataclass(frozen=True)
class ChangeBatch:
    """Events in an order that puts causes first."""

    events: tuple[ChangeEvent, ...]
    cursor: str
    """Resumes after these events, at any node. Save it once you have handled them."""


def decision(reply: Json) -> Decision:
    return _decision(reply, reply)


def decisions(reply: Json, count: int) -> list[Decision]:
    if len(reply["results"]) != count:
        raise ValueError("a batch needs one result for each check")
    return [_decision(result, reply) for result in reply["results"]]


def plan(reply: Json) -> Plan:
    return Plan(
        kind=reply["kind"],
        tree=reply["tree"],
        sql=reply.get("sql"),
        parameters=tuple(reply.get("parameters", ())),
        principal=reply.get("principal"),
        error=_error(reply),
        consistency_token=_field(reply, "consistency_token", str),
        staleness_ms=reply["staleness_ms"],
        undeclared_keys=tuple(reply.get("undeclared_keys", ())),
    )


def claims(token: str) -> Json:
    """Reads a JWT without verifying it. Any other token has no claims."""
    try:
        _, payload, _ = token.split(".")
        found = json.loads(base64.urlsafe_b64decode(payload + "=="))
    except ValueError:
        return {}
    return found if isinstance(found, dict) else {}


def wait_outcome(reply: Json) -> WaitOutcome:
    return WaitOutcome(
        propagated=_field(reply, "propagated", bool),
        result=reply["result"],
        reason=reply["reason"],
        missing=tuple(reply["missing"]),
        fenced=tuple(reply["fenced"]),
        may_still_serve=tuple(reply.get("may_still_serve", ())),
        not_in_effect=None if reply["not_in_effect"] is None else tuple(reply["not_in_effect"]),
    )


def change_batch(reply: Json) -> ChangeBatch:
    events = tuple(_change_event(one) for one in _field(reply, "events", list))
    return ChangeBatch(events, _field(reply, "cursor", str))


def _change_event(event: Json) -> ChangeEvent:
    names = ("id", "cause", "arn", "action", "author", "token")
    texts = {name: _field(event, name, str) for name in names}
    return ChangeEvent(**texts, time_ms=_field(event, "time_ms", int))


def _decision(result: Json, reply: Json) -> Decision:
    return Decision(
        allowed=_field(result, "allowed", bool),
        verdict=result["verdict"],
        principal=result.get("principal"),
        error=_error(result),
        statements=tuple(
            Statement(one["policy"], one["sid"], one["index"], one["allows"])
            for one in result["statements"]
        ),
        explanation=result.get("explanation"),
        consistency_token=_field(reply, "consistency_token", str),
        staleness_ms=reply["staleness_ms"],
        undeclared_keys=tuple(result.get("undeclared_keys", ())),
    )


def _error(reply: Json) -> ErrorDetail | None:
    error = reply.get("error")
    return None if error is None else ErrorDetail(error["code"], error["message"])


def _field(reply: Json, name: str, kind: type[T]) -> T:
    value = reply[name]
    if not isinstance(value, kind):
        raise TypeError(f"`{name}` must be a {kind.__name__}")
    return value
