"""The sync and the async client. They do the I/O for the steps of `Calls`."""

import asyncio
import functools
import inspect
import ssl
import time
from collections.abc import AsyncGenerator, Generator, Iterable, Sequence
from typing import Any, Self, TypeVar, Unpack

import anyio
import httpx

from ._calls import WAIT, Calls
from ._errors import WritError
from ._nodes import Attempt, Nodes, Response, Steps
from ._replies import ChangeBatch, Decision, Json, Plan, WaitOutcome
from ._requests import Authentication, Check, PlanRequest, ResourceOptions, Subject, WaitOptions
from ._resource import Resource, Snapshot
from ._signing import AccessKey
from ._watch import Watch

T = TypeVar("T")
TIMED_OUT = "timed out"


class Client:
    """A client for the threads of a service. Create one and share it.

    Each method raises a `WritError` if Writ gives no answer.

    Args:
        endpoints: The URLs of the nodes, nearest first, as a list or separated by commas.
            `unix:/PATH` names a node's Unix socket.
        api_key: The service's own API key, or an `AccessKey` that signs each call.
        timeout: The seconds that a call may take. Each node gets an equal share.
        failback: After a failover, the seconds between two tries of the first node.
        tls: The default trusts the system's CAs.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        api_key: str | AccessKey,
        *,
        timeout: float = 5,
        failback: float = 30,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._calls = Calls(Nodes(endpoints, api_key, timeout, failback))
        self._http = httpx.Client(**_http_options(self._calls.nodes, tls, httpx.HTTPTransport))

    def check(self, *, consistency_token: str | None = None, **check: Unpack[Check]) -> Decision:
        """Decides one check."""
        return self._run(self._calls.decide("/v1/check", check, consistency_token))

    def batch(
        self,
        checks: Sequence[Check],
        *,
        consistency_token: str | None = None,
        **subject: Unpack[Subject],
    ) -> list[Decision]:
        """Decides up to 1,000 checks, in order. The subject serves each check without one."""
        return self._run(self._calls.batch(checks, subject, consistency_token))

    def allowed_actions(
        self,
        resource: Resource,
        actions: Sequence[str],
        rows: Iterable[Any],
        *,
        consistency_token: str | None = None,
        **options: Unpack[ResourceOptions],
    ) -> list[set[str]]:
        """Returns the allowed actions of each row, in as few batches as the limits permit."""
        values = resource._read(rows)
        steps = self._calls.allowed_actions(resource, actions, values, options, consistency_token)
        return self._run(steps)

    def check_create(
        self,
        resource: Resource,
        action: str,
        row: Any,
        *,
        consistency_token: str | None = None,
        **options: Unpack[ResourceOptions],
    ) -> Decision:
        """Decides on a new row as the database stored it. Anything but an allow rolls back.

        `row` is a model's object, whose session the call flushes, or a `Stored`.
        """
        return self._write(resource, action, [], row, consistency_token, options)

    def check_update(
        self,
        resource: Resource,
        action: str,
        before: Snapshot,
        after: Any,
        *,
        consistency_token: str | None = None,
        **options: Unpack[ResourceOptions],
    ) -> Decision:
        """As `check_create`, but it also needs an allow for the `Resource.snapshot` in `before`."""
        return self._write(resource, action, [before], after, consistency_token, options)

    def authenticate(
        self, *, consistency_token: str | None = None, **request: Unpack[Authentication]
    ) -> Decision:
        """Allows any valid subject of your account, unless a policy denies it every action."""
        return self._run(self._calls.decide("/v1/authenticate", request, consistency_token))

    def authorize(
        self, *, consistency_token: str | None = None, **check: Unpack[Check]
    ) -> Decision:
        """Verifies a client's `request` or `bearer_token`, and decides for that client."""
        return self._run(self._calls.decide("/v1/authorize", check, consistency_token))

    def plan(self, *, consistency_token: str | None = None, **request: Unpack[PlanRequest]) -> Plan:
        """Returns a filter for the rows that a check would allow."""
        return self._run(self._calls.plan(request, consistency_token))

    def wait(
        self, consistency_token: str, *, timeout: float = 10, **options: Unpack[WaitOptions]
    ) -> WaitOutcome:
        """Waits up to `timeout` seconds for the token's writes to propagate."""
        return self._run(self._calls.wait(consistency_token, timeout, options))

    def call(
        self,
        name: str,
        fields: Json | None = None,
        *,
        consistency_token: str | None = None,
        timeout: float | None = None,
    ) -> Json:
        """Calls an operation, such as `CreateGrant`. A failover may repeat a change."""
        return self._run(self._calls.operation(name, fields, consistency_token, timeout))

    def cursor(self) -> str:
        """Returns the change feed's cursor for the current state."""
        return self._run(self._calls.changes(None)).cursor

    def changes(self, after: str, *, wait: float = WAIT, limit: int | None = None) -> ChangeBatch:
        """Waits up to `wait` seconds for changes after a cursor. Later checks see them."""
        return self._run(self._calls.changes(after, wait, limit))

    def watch(self, after: str | None = None) -> Generator[ChangeBatch, None, None]:
        """Yields each batch that has events or a new cursor, and tries again after an outage.

        Without `after`, the first batch has the current cursor.
        """
        watch = Watch(after)
        while True:
            try:
                batch = self._run(self._calls.changes(watch.cursor))
            except WritError as error:
                time.sleep(watch.pause_after(error))
                continue
            if watch.advance(batch):
                yield batch

    def close(self) -> None:
        """Closes the connections."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Client({self._calls.nodes.endpoints})"

    def _write(
        self,
        resource: Resource,
        action: str,
        before: list[Snapshot],
        row: Any,
        token: str | None,
        options: ResourceOptions,
    ) -> Decision:
        stored, decision = resource._stored(row, before), None
        try:
            checks = resource._write_checks(action, before, _ready(stored.read()), options)
            decision = self._run(self._calls.write(checks, token))
            return decision
        finally:
            if not decision:
                _ready(stored.rollback())

    def _run(self, steps: Steps[T]) -> T:
        try:
            attempt = next(steps)
            while True:
                attempt = steps.send(self._send(attempt))
        except StopIteration as stop:
            answer: T = stop.value
            return answer

    def _send(self, attempt: Attempt) -> Response:
        end, body = time.monotonic() + attempt.seconds, bytearray()
        try:
            with self._http.stream(
                attempt.method,
                attempt.url,
                headers=attempt.headers,
                content=attempt.body,
                timeout=attempt.seconds,
            ) as response:
                # The timeout of httpx applies to each read, so a slow body could outlast it.
                for chunk in response.iter_bytes():
                    body += chunk
                    if time.monotonic() > end:
                        return TIMED_OUT
                return response.status_code, bytes(body)
        except httpx.HTTPError as error:
            return _cause(error)


class AsyncClient:
    """`Client` for asyncio and Trio, with the same arguments. Event loops can share it."""

    def __init__(
        self,
        endpoints: str | Sequence[str],
        api_key: str | AccessKey,
        *,
        timeout: float = 5,
        failback: float = 30,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._calls = Calls(Nodes(endpoints, api_key, timeout, failback))
        tls = tls or ssl.create_default_context()
        self._options = functools.partial(
            _http_options, self._calls.nodes, tls, httpx.AsyncHTTPTransport
        )
        # A connection works only in the loop that opened it.
        self._pools: dict[asyncio.AbstractEventLoop | None, httpx.AsyncClient] = {}

    async def check(
        self, *, consistency_token: str | None = None, **check: Unpack[Check]
    ) -> Decision:
        """Decides one check."""
        return await self._run(self._calls.decide("/v1/check", check, consistency_token))

    async def batch(
        self,
        checks: Sequence[Check],
        *,
        consistency_token: str | None = None,
        **subject: Unpack[Subject],
    ) -> list[Decision]:
        """Decides up to 1,000 checks, in order. The subject serves each check without one."""
        return await self._run(self._calls.batch(checks, subject, consistency_token))

    async def allowed_actions(
        self,
        resource: Resource,
        actions: Sequence[str],
        rows: Iterable[Any],
        *,
        consistency_token: str | None = None,
        **options: Unpack[ResourceOptions],
    ) -> list[set[str]]:
        """Returns the allowed actions of each row, in as few batches as the limits permit."""
        values = await resource._read_async(rows)
        steps = self._calls.allowed_actions(resource, actions, values, options, consistency_token)
        return await self._run(steps)

    async def check_create(
        self,
        resource: Resource,
        action: str,
        row: Any,
        *,
        consistency_token: str | None = None,
        **options: Unpack[ResourceOptions],
    ) -> Decision:
        """Decides on a new row as the database stored it. Anything but an allow rolls back.

        `row` is a model's object, whose session the call flushes, or a `Stored`.
        """
        return await self._write(resource, action, [], row, consistency_token, options)

    async def check_update(
        self,
        resource: Resource,
        action: str,
        before: Snapshot,
        after: Any,
        *,
        consistency_token: str | None = None,
        **options: Unpack[ResourceOptions],
    ) -> Decision:
        """As `check_create`, but it also needs an allow for the `Resource.snapshot` in `before`."""
        return await self._write(resource, action, [before], after, consistency_token, options)

    async def authenticate(
        self, *, consistency_token: str | None = None, **request: Unpack[Authentication]
    ) -> Decision:
        """Allows any valid subject of your account, unless a policy denies it every action."""
        return await self._run(self._calls.decide("/v1/authenticate", request, consistency_token))

    async def authorize(
        self, *, consistency_token: str | None = None, **check: Unpack[Check]
    ) -> Decision:
        """Verifies a client's `request` or `bearer_token`, and decides for that client."""
        return await self._run(self._calls.decide("/v1/authorize", check, consistency_token))

    async def plan(
        self, *, consistency_token: str | None = None, **request: Unpack[PlanRequest]
    ) -> Plan:
        """Returns a filter for the rows that a check would allow."""
        return await self._run(self._calls.plan(request, consistency_token))

    async def wait(
        self, consistency_token: str, *, timeout: float = 10, **options: Unpack[WaitOptions]
    ) -> WaitOutcome:
        """Waits up to `timeout` seconds for the token's writes to propagate."""
        return await self._run(self._calls.wait(consistency_token, timeout, options))

    async def call(
        self,
        name: str,
        fields: Json | None = None,
        *,
        consistency_token: str | None = None,
        timeout: float | None = None,
    ) -> Json:
        """Calls an operation, such as `CreateGrant`. A failover may repeat a change."""
        return await self._run(self._calls.operation(name, fields, consistency_token, timeout))

    async def cursor(self) -> str:
        """Returns the change feed's cursor for the current state."""
        return (await self._run(self._calls.changes(None))).cursor

    async def changes(
        self, after: str, *, wait: float = WAIT, limit: int | None = None
    ) -> ChangeBatch:
        """Waits up to `wait` seconds for changes after a cursor. Later checks see them."""
        return await self._run(self._calls.changes(after, wait, limit))

    async def watch(self, after: str | None = None) -> AsyncGenerator[ChangeBatch, None]:
        """Yields each batch that has events or a new cursor, and tries again after an outage.

        Without `after`, the first batch has the current cursor.
        """
        watch = Watch(after)
        while True:
            try:
                batch = await self._run(self._calls.changes(watch.cursor))
            except WritError as error:
                await anyio.sleep(watch.pause_after(error))
                continue
            if watch.advance(batch):
                yield batch

    async def aclose(self) -> None:
        """Closes the connections of the current event loop."""
        if pool := self._pools.pop(_running_loop(), None):
            await pool.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __repr__(self) -> str:
        return f"AsyncClient({self._calls.nodes.endpoints})"

    async def _write(
        self,
        resource: Resource,
        action: str,
        before: list[Snapshot],
        row: Any,
        token: str | None,
        options: ResourceOptions,
    ) -> Decision:
        stored, decision = resource._stored(row, before), None
        try:
            checks = resource._write_checks(action, before, await _awaited(stored.read()), options)
            decision = await self._run(self._calls.write(checks, token))
            return decision
        finally:
            if not decision:
                with anyio.CancelScope(shield=True):
                    await _awaited(stored.rollback())

    async def _run(self, steps: Steps[T]) -> T:
        try:
            attempt = next(steps)
            while True:
                attempt = steps.send(await self._send(attempt))
        except StopIteration as stop:
            answer: T = stop.value
            return answer

    async def _send(self, attempt: Attempt) -> Response:
        pool = self._pool()
        with anyio.move_on_after(attempt.seconds):
            try:
                response = await pool.request(
                    attempt.method,
                    attempt.url,
                    headers=attempt.headers,
                    content=attempt.body,
                    timeout=None,
                )
            except httpx.HTTPError as error:
                return _cause(error)
            return response.status_code, response.content
        return TIMED_OUT

    def _pool(self) -> httpx.AsyncClient:
        loop = _running_loop()
        if loop not in self._pools:
            for other in list(self._pools):
                if other and other.is_closed():
                    self._pools.pop(other, None)
            self._pools[loop] = httpx.AsyncClient(**self._options())
        return self._pools[loop]


def _ready(result: Any) -> Any:
    if inspect.isawaitable(result):
        raise TypeError("an async transaction needs `AsyncClient`")
    return result


async def _awaited(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def _running_loop() -> asyncio.AbstractEventLoop | None:
    """Returns `None` under Trio."""
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _http_options(
    nodes: Nodes,
    tls: ssl.SSLContext | None,
    transport: type[httpx.HTTPTransport] | type[httpx.AsyncHTTPTransport],
) -> dict[str, Any]:
    """Neither a proxy from the environment nor the target of a redirect may see the API key."""
    return {
        "verify": tls or ssl.create_default_context(),
        "mounts": {url: transport(uds=path) for url, path in nodes.sockets().items()},
        "trust_env": False,
        "follow_redirects": False,
    }


def _cause(error: httpx.HTTPError) -> str:
    """Returns only text, because the exception holds the request with its credentials."""
    if isinstance(error, httpx.TimeoutException):
        return TIMED_OUT
    return str(error) or type(error).__name__
