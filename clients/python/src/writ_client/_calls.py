"""The calls of the API, and the consistency tokens that they carry.

An answer covers every answer that the client returned before the call began. A reply's token
replaces the tokens of its request, so the client holds at most one token per concurrent call.
Likewise, a batch of changes replaces the token of the batch before it, so the client holds at most
one token per consumer.
"""

import json
import re
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TypeVar, cast

from . import _replies
from ._errors import RefusedError, TokenRefusedError
from ._log import LOG, warn_once
from ._nodes import Nodes, Steps
from ._replies import ChangeBatch, Decision, Json, Plan, WaitOutcome
from ._requests import (
    DATE_SUFFIX,
    MADE_UP,
    Authentication,
    Check,
    PlanRequest,
    ResourceOptions,
    Subject,
    WaitOptions,
)
from ._resource import Resource, Value
from ._values import encoded

T = TypeVar("T")
# A node's limit for the tokens of one request.
TOKENS_CHARS_MAX = 8192
# A node that is behind gets this part of its time to catch up, and the rest to report its lag.
WAIT_PART = 0.8
# The seconds that a request for changes waits for a first event.
WAIT = 20
BATCH_CHECKS_MAX = 1000
# A node takes a body of 1 MiB. The rest is for the subject and the consistency tokens.
BATCH_BYTES_MAX = 768 << 10


class Calls:
    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self._lock = threading.Lock()
        # Each token, with the cursor of the consumer that brought it.
        self._tokens: dict[str, str | None] = {}

    def decide(
        self, path: str, check: Check | Authentication, token: str | None
    ) -> Steps[Decision]:
        fields = encoded(check)
        # This request has no such list, and each key that it omits is unknown.
        body = {k: v for k, v in fields.items() if k != "unknown" or "service" not in fields}
        decision = yield from self._read(path, lambda wait: body | wait, _replies.decision, token)
        _warn_of_lacked(fields, decision)
        return _with_claims(decision, check)

    def batch(
        self, checks: Sequence[Check], subject: Subject, token: str | None
    ) -> Steps[list[Decision]]:
        # A node ignores the token of an empty batch, so its reply could be older.
        if not checks:
            return []
        first, *others = map(encoded, checks)
        decisions = yield from self._read(
            "/v1/check/batch",
            lambda wait: {**subject, "checks": [first | wait, *others]},
            lambda reply: _replies.decisions(reply, len(checks)),
            token,
        )
        for check, decision in zip([first, *others], decisions, strict=True):
            _warn_of_lacked(check, decision)
        return decisions

    def write(self, checks: Sequence[Check], token: str | None) -> Steps[Decision]:
        """Decides on each state of a row. Returns the first deny, or else the last allow."""
        decisions = yield from self.batch(checks, {}, token)
        at = next((at for at, one in enumerate(decisions) if not one), len(checks) - 1)
        return _with_claims(decisions[at], checks[at])

    def allowed_actions(
        self,
        resource: Resource,
        actions: Sequence[str],
        rows: Sequence[Mapping[str, Value]],
        options: ResourceOptions,
        token: str | None,
    ) -> Steps[list[set[str]]]:
        if isinstance(actions, str):
            raise TypeError("give a list of actions, not one string")
        facts: Json = {**options, "verdict_only": True}
        subject = {name: facts.pop(name) for name in Subject.__annotations__ if name in facts}
        of_rows = [resource._check("", row, cast(ResourceOptions, facts)) for row in rows]
        decisions: list[Decision] = []
        for checks in _batches({**one, "action": action} for one in of_rows for action in actions):
            decisions += yield from self.batch(checks, cast(Subject, subject), token)
        answers = iter(decisions)
        return [{action for action in actions if next(answers)} for _ in of_rows]

    def plan(self, request: PlanRequest, token: str | None) -> Steps[Plan]:
        fields = encoded(request)
        try:
            plan = yield from self._read(
                "/v1/plan", lambda wait: fields | wait, _replies.plan, token
            )
        except RefusedError as error:
            types = request.get("types", {})
            for key, name in request.get("columns", {}).items():
                if not name.startswith(MADE_UP) or f"`{name}`" not in error.message:
                    continue
                if name.endswith(DATE_SUFFIX) and types.get(name) == "time":
                    # String operators can test a date, whose text in SQL equals a check's.
                    as_text: PlanRequest = {**request, "types": {**types, name: "text"}}
                    return (yield from self.plan(as_text, token))
                message = error.message.replace(f"`{name}`", f"of `{key}`")
                raise RefusedError(error.status, error.code, message) from None
            raise
        _warn_of_lacked(fields, plan)
        return plan

    def wait(self, token: str, timeout: float, options: WaitOptions) -> Steps[WaitOutcome]:
        if not token:
            raise ValueError("a wait needs a consistency token")
        end, share = time.monotonic() + timeout, self.nodes.share

        def attempt() -> tuple[Json, float]:
            left = max(end - time.monotonic(), min(timeout, share / 2), 0)
            body = {**options, "consistency_token": token, "timeout_ms": _milliseconds(left)}
            return body, left + share

        deadline = end + self.nodes.timeout
        return self.nodes.ask("POST", "/v1/wait", attempt, _logged_wait_outcome, deadline)

    def operation(
        self, name: str, fields: Json | None, token: str | None, timeout: float | None
    ) -> Steps[Json]:
        if not re.fullmatch(r"[A-Z][A-Za-z]*", name):
            raise ValueError("an operation's name is a word such as ListGrants")
        if token and not re.fullmatch(r"[!-~]+", token):
            raise ValueError("the consistency token has an invalid character")
        seconds = self.nodes.timeout if timeout is None else timeout
        attempt = fields or {}, seconds / len(self.nodes.endpoints)
        headers = {"x-writ-consistency-token": token} if token else {}
        deadline = time.monotonic() + seconds
        return self.nodes.ask(
            "POST", f"/v1/{name}", lambda: attempt, lambda reply: {**reply}, deadline, headers
        )

    def changes(
        self, after: str | None, wait: float = WAIT, limit: int | None = None
    ) -> Steps[ChangeBatch]:
        end = time.monotonic() + (0 if after is None else max(wait, 0))

        def attempt() -> tuple[Json, float]:
            left = max(end - time.monotonic(), 0)
            query = {"after": after, "wait_ms": int(left * 1000), "limit": limit}
            return {} if after is None else query, left + self.nodes.share

        deadline = end + self.nodes.timeout
        batch = yield from self.nodes.ask(
            "GET", "/v1/changes", attempt, _replies.change_batch, deadline
        )
        if after is not None:
            self._follow(after, batch)
        return batch

    def _read(
        self, path: str, body: Callable[[Json], Json], parse: Callable[[Json], T], token: str | None
    ) -> Steps[T]:
        deadline, share = time.monotonic() + self.nodes.timeout, self.nodes.share

        def post(tokens: list[str]) -> Steps[tuple[T, str]]:
            wait = {
                "consistency_token": ",".join(tokens),
                "wait_ms": _milliseconds(share * WAIT_PART),
            }
            return self.nodes.ask(
                "POST",
                path,
                lambda: (body(wait), share),
                lambda reply: (parse(reply), reply["consistency_token"]),
                deadline,
            )

        with self._lock:
            held = list(self._tokens)
        try:
            answer, newest = yield from _covering([*held, token] if token else held, post)
        except TokenRefusedError:
            # A bad token from the caller must not make the client forget its own.
            if not token or (held and (yield from _is_refused(held, post))):
                self._replace(held, [])
            raise
        self._replace(held, [newest])
        return answer

    def _replace(self, old: list[str], new: list[str]) -> None:
        with self._lock:
            for token in old:
                self._tokens.pop(token, None)
            self._tokens.update(dict.fromkeys(new))

    def _follow(self, after: str, batch: ChangeBatch) -> None:
        """Adds the token of the last event, which covers all earlier events of its consumer."""
        with self._lock:
            earlier = [token for token, cursor in self._tokens.items() if cursor == after]
            for token in earlier:
                del self._tokens[token]
            tokens = [batch.events[-1].token] if batch.events else earlier
            self._tokens.update(dict.fromkeys(tokens, batch.cursor))


def _with_claims(decision: Decision, subject: Subject) -> Decision:
    """A node names the principal only of a credential that it has verified."""
    token = subject.get("bearer_token")
    if token and decision.principal and not decision.error:
        return replace(decision, claims=_replies.claims(token))
    return decision


def _warn_of_lacked(request: Json, answer: Decision | Plan) -> None:
    action = request.get("action") or f"authentication for {request.get('service')}"
    if keys := answer.undeclared_keys:
        warn_once(
            f"a policy for {action} tests keys that the request lacks: {list(keys)}. "
            "Give each a value, list it in `absent`, or correct the policy."
        )
    if not answer and not answer.error and (unknown := request.get("unknown")):
        warn_once(f"{action} was denied while these keys were unknown: {list(unknown)}")


def _batches(checks: Iterable[Check]) -> Iterator[list[Check]]:
    batch: list[Check] = []
    total = 0
    for check in checks:
        size = len(json.dumps(encoded(check)))
        if len(batch) == BATCH_CHECKS_MAX or total + size > BATCH_BYTES_MAX:
            yield batch
            batch, total = [], 0
        batch.append(check)
        total += size
    yield batch


def _logged_wait_outcome(reply: Json) -> WaitOutcome:
    """Warns of the nodes that a caller would miss if it tested only the outcome's truth value."""
    outcome = _replies.wait_outcome(reply)
    for one in outcome.may_still_serve:
        LOG.warning("node %s may still serve after the wait: %s", one["node"], one["why"])
    return outcome


def _covering(
    tokens: list[str], post: Callable[[list[str]], Steps[tuple[T, str]]]
) -> Steps[tuple[T, str]]:
    """Returns an answer that covers all tokens. If they need several requests, the last counts."""
    while True:
        count, size = 0, -1
        for token in tokens:
            size += 1 + len(token)
            if count >= 2 and size > TOKENS_CHARS_MAX:
                break
            count += 1
        answer, newest = yield from post(tokens[:count])
        if count == len(tokens):
            return answer, newest
        tokens = [newest, *tokens[count:]]


def _is_refused(
    tokens: list[str], post: Callable[[list[str]], Steps[tuple[T, str]]]
) -> Steps[bool]:
    try:
        yield from _covering(tokens, post)
    except TokenRefusedError:
        return True
    return False


def _milliseconds(seconds: float) -> int:
    """A node reads 0 as its default."""
    return max(1, round(seconds * 1000))
