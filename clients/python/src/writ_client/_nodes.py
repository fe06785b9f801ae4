"""Failover between nodes, without I/O. The sync and async clients run the same generators."""

import json
import re
import threading
import time
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass, field
from typing import Literal, TypeVar
from urllib.parse import quote, urlencode

import httpx

from ._errors import CursorExpiredError, RefusedError, TokenRefusedError, UnavailableError
from ._replies import Json
from ._signing import AccessKey, signed_headers

T = TypeVar("T")
Method = Literal["GET", "POST"]
# The second round covers a pooled connection that the node had closed.
ROUNDS = 2
# An endpoint with this prefix is the path of a Unix socket.
SOCKET = "unix:"
# With these codes, a read replica, a Unix socket or an earlier release refuses an operation.
ELSEWHERE = ("NotAWriter", "NotFound")


@dataclass(frozen=True)
class Attempt:
    """One HTTP request to one node."""

    method: Method
    url: str
    headers: dict[str, str] = field(repr=False)
    body: bytes = field(repr=False)
    seconds: float


# The status and the body of a response, or the reason why there is none.
Response = tuple[int, bytes] | str
Steps = Generator[Attempt, Response, T]


class Nodes:
    """The nodes of a cluster, and the one that gets the next call."""

    def __init__(
        self, endpoints: str | Sequence[str], key: str | AccessKey, timeout: float, failback: float
    ) -> None:
        listed = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        self.endpoints = [_endpoint(one) for one in listed]
        # httpx picks a transport by URL, so each socket gets a host name that never resolves.
        self._urls = [
            f"http://socket-{index}.invalid" if one.startswith(SOCKET) else one
            for index, one in enumerate(self.endpoints)
        ]
        self._key = key if isinstance(key, AccessKey) else key.strip()
        if not self.endpoints:
            raise ValueError("give at least one endpoint")
        # An HTTP library would quote an invalid header value in its error.
        if isinstance(self._key, str) and not re.fullmatch(r"[!-~]+", self._key):
            raise ValueError("the API key is empty or has an invalid character")
        if not timeout > 0:
            raise ValueError("the timeout must be positive")
        self.timeout = timeout
        self.share = timeout / len(self.endpoints)
        self._failback = failback
        self._lock = threading.Lock()
        self._current = 0
        self._failback_at = 0.0

    def sockets(self) -> dict[str, str]:
        """Returns the path of each Unix socket, by its URL."""
        pairs = zip(self._urls, self.endpoints, strict=True)
        return {url: one.removeprefix(SOCKET) for url, one in pairs if one.startswith(SOCKET)}

    def ask(
        self,
        method: Method,
        path: str,
        attempt: Callable[[], tuple[Json, float]],
        parse: Callable[[Json], T],
        deadline: float,
        operation_headers: dict[str, str] | None = None,
    ) -> Steps[T]:
        """Asks each node in turn. `attempt` returns the fields and the seconds that a node gets.

        A call with `operation_headers` also passes over the nodes that do not serve it.
        """
        failures: dict[str, str] = {}
        passed: dict[int, RefusedError] = {}
        has_expired = False
        first, count = self._first(), len(self.endpoints)
        for turn in range(ROUNDS * count):
            left = deadline - time.monotonic()
            if left <= 0:
                break
            index = (first + turn) % count
            endpoint, (fields, seconds) = self.endpoints[index], attempt()
            if index in passed:
                continue
            url, headers = self._urls[index] + path, operation_headers or {}
            response = yield self._attempt(method, url, headers, fields, min(seconds, left))
            try:
                answer = self._read(response, parse)
            except UnavailableError as failure:
                failures.setdefault(endpoint, str(failure))
            except CursorExpiredError as failure:
                # Another node may have kept more changes.
                failures[endpoint], has_expired = str(failure), True
            except RefusedError as refusal:
                if operation_headers is None or refusal.code not in ELSEWHERE:
                    raise
                failures[endpoint], passed[index] = refusal.message, refusal
            else:
                # A late answer of a later node must not undo a failback, and an operation must not
                # take checks away from a read replica.
                if not passed and (index != first or index == 0):
                    self._current = index
                return answer
        if len(passed) == count:
            raise passed[first]
        causes = "; ".join(f"{endpoint}: {cause}" for endpoint, cause in failures.items())
        if has_expired:
            raise CursorExpiredError(f"the cursor has expired: {causes}")
        raise UnavailableError(f"no Writ node answered: {causes or 'the deadline passed'}")

    def _attempt(
        self, method: Method, url: str, headers: dict[str, str], fields: Json, seconds: float
    ) -> Attempt:
        body = json.dumps(fields).encode() if method == "POST" else b""
        if method == "GET":
            given = sorted((name, value) for name, value in fields.items() if value is not None)
            url = f"{url}?{urlencode(given, quote_via=quote)}"
        if isinstance(self._key, str):
            proof = {"authorization": f"Bearer {self._key}"}
        else:
            proof = signed_headers(self._key, method, url, body)
        headers = {**headers, **proof, "content-type": "application/json"}
        return Attempt(method, url, headers, body, seconds)

    def _read(self, response: Response, parse: Callable[[Json], T]) -> T:
        if isinstance(response, str):
            raise UnavailableError(self._redact(response))
        status, body = response
        try:
            reply = json.loads(body)
            if status == 200:
                return parse(reply)
            code, message = (self._redact(reply["error"][name]) for name in ("code", "message"))
        except (AttributeError, LookupError, TypeError, ValueError):
            raise UnavailableError(f"status {status} without a valid reply") from None
        if status == 400 and message.startswith("`consistency_token`"):
            raise TokenRefusedError(status, code, message)
        if status == 410 and code == "CursorExpired":
            raise CursorExpiredError(message)
        if 400 <= status < 500:
            raise RefusedError(status, code, message)
        raise UnavailableError(f"{status} {code}: {message}")

    def _redact(self, text: str) -> str:
        if isinstance(self._key, str):
            return text.replace(self._key, "[API key]")
        token = self._key.session_token
        return text.replace(token, "[session token]") if token else text

    def _first(self) -> int:
        """Returns the node that answered last. One call per period starts at the first node."""
        with self._lock:
            if time.monotonic() < self._failback_at:
                return self._current
            self._failback_at = time.monotonic() + self._failback
            return 0


def _endpoint(text: str) -> str:
    if text.strip().startswith(f"{SOCKET}/"):
        return text.strip()
    try:
        url = httpx.URL(text.strip())
    except httpx.InvalidURL:
        url = httpx.URL()
    if url.scheme not in ("http", "https") or not url.host or url.userinfo or url.query:
        raise ValueError(
            "an endpoint must be an http or https URL without a user or a query, or unix:/PATH"
        )
    return str(url).rstrip("/")
