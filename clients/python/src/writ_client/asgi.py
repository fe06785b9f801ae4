"""ASGI middleware that lets a request through only if a rule matches it and Writ allows it."""

import functools
import hashlib
import inspect
import logging
import re
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

import anyio.to_thread

from ._client import AsyncClient
from ._errors import RefusedError, TokenRefusedError, WritError
from ._requests import Check, Context, Subject
from ._routes import RejectionError, Route, check_headers, find

__all__ = ["Access", "Route", "WritMiddleware"]

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Message, Receive, Send], Awaitable[None]]

LOG = logging.getLogger("writ_client")
ANONYMOUS = "anonymous"


@dataclass(frozen=True)
class Access:
    """An allowed request. The application finds it in `scope["writ"]`, except on public routes."""

    principal: str
    """The client's ARN, or `anonymous` for a visitor."""
    subject: Subject = field(repr=False)
    """The client's credential, for further checks and plans."""
    context: Context
    """The condition keys of the client's connection."""
    row: Any = field(default=None, repr=False)
    """The row that was checked, if the route has a `Resource`."""


class WritMiddleware:
    """Guards HTTP requests and WebSocket handshakes.

    Args:
        app: The application.
        client: Asks Writ.
        origin: The URL at which clients reach the service, such as `https://shop.example`.
        routes: The rules. The first match applies, and a request without one gets a 403.
        body_bytes_max: The largest body of a signed request, which is read to compute its hash.
        subject: Finds the subject in the ASGI scope, as for a cookie. With `None`, the request's
            own credential counts. It can be async, and otherwise runs in a thread.
        visitors: Checks a request without a credential as the principal `anonymous`.
    """

    def __init__(
        self,
        app: App,
        *,
        client: AsyncClient,
        origin: str,
        routes: Iterable[Route],
        body_bytes_max: int = 1 << 20,
        subject: Callable[[Message], Subject | Awaitable[Subject | None] | None] | None = None,
        visitors: bool = False,
    ) -> None:
        if not re.fullmatch(r"https?://[^/?#@\s]+/?", origin):
            raise ValueError("the origin must be an http or https URL without a path")
        self._app, self._client = app, client
        self._origin = origin.rstrip("/")
        self._routes = tuple(routes)
        self._body_bytes_max = body_bytes_max
        self._subject, self._visitors = subject, visitors

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] != "lifespan":
            try:
                scope, receive = await self._admit(scope, receive)
            except RejectionError as rejection:
                await _reject(scope, send, rejection)
                return
        await self._app(scope, receive, send)

    async def _admit(self, scope: Message, receive: Receive) -> tuple[Message, Receive]:
        method, target = scope.get("method", "GET"), _target(scope)
        check_headers(_headers(scope), target)
        route, values = find(self._routes, method, _without_root(scope, target))
        arguments = route.arguments(values)
        if route.is_public:
            return scope, receive

        subject = await _call(self._subject, scope) if self._subject else None
        if not subject:
            subject, receive = await self._credential(scope, receive)
        elif not all(subject.values()):
            raise RejectionError(401, "the credential is not valid")
        context = {"aws:SecureTransport": str(self._origin.startswith("https:")).lower()}
        if scope.get("client"):
            context["aws:SourceIp"] = re.sub(r"^::ffff:(?=\d+\.)", "", scope["client"][0])

        checks: list[Check] = [{**check, "context": context} for check in route.checks(values)]
        row, resource = None, route.declaration
        if resource and resource.load:
            row = await _call(resource.load, **arguments)
            if row is None:
                # A bad credential gets its 401 here too, so no status reveals which rows exist.
                await self._require(subject, checks[0])
                raise _denial(subject)
            checks = [resource.check(route.action, row, context=context, absent=route.absent)]
        for check in checks:
            principal = await self._require(subject, check)
        return {**scope, "writ": Access(principal, subject, context, row)}, receive

    async def _credential(self, scope: Message, receive: Receive) -> tuple[Subject, Receive]:
        method, target, headers = scope.get("method", "GET"), _target(scope), _headers(scope)
        scheme, _, token = headers.get("authorization", [""])[0].partition(" ")
        subject: Subject
        if scheme.lower() == "bearer" and token.strip():
            subject = {"bearer_token": token.strip()}
        elif scheme.startswith("AWS4-") or "X-Amz-Signature=" in target:
            body = b""
            if scope["type"] == "http":
                body = await self._read_body(receive)
                receive = _replay(body, receive)
            url, digest = self._origin + target, hashlib.sha256(body).hexdigest()
            subject = {
                "request": {"method": method, "url": url, "headers": headers, "body_sha256": digest}
            }
        elif self._visitors and "authorization" not in headers and "x-amz-" not in target.lower():
            subject = {"principal": ANONYMOUS}
        else:
            raise RejectionError(401, "the request has no credential")
        return subject, receive

    async def _read_body(self, receive: Receive) -> bytes:
        body = bytearray()
        while (message := await receive())["type"] == "http.request":
            body += message.get("body", b"")
            if len(body) > self._body_bytes_max:
                raise RejectionError(413, "the body is too large")
            if not message.get("more_body"):
                return bytes(body)
        raise RejectionError(400, "the body is incomplete")

    async def _require(self, subject: Subject, check: Check) -> str:
        """Returns the principal, if Writ allows the check."""
        ask = self._client.check if "principal" in subject else self._client.authorize
        check = {**subject, **check, "verdict_only": True}
        try:
            decision = await ask(**check)
        except WritError as error:
            LOG.error("%s", error)
            if _is_invalid_input(error):
                raise RejectionError(400, "the request cannot be authorized") from None
            raise RejectionError(503, "authorization is unavailable") from None
        if cause := decision.error:
            LOG.warning("Writ refused the subject with %s: %r", cause.code, cause.message)
            if cause.code != "NoSuchEntity" or "request" in subject:
                raise RejectionError(401, "the credential is not valid")
        if decision.error or not decision:
            raise _denial(subject)
        named = subject.get("principal", "")
        return named if named == ANONYMOUS else decision.principal or named


def _denial(subject: Subject) -> RejectionError:
    if subject.get("principal") == ANONYMOUS:
        return RejectionError(401, "the request has no credential")
    return RejectionError(403, "access denied")


async def _call(function: Callable[..., Any], /, *arguments: Any, **named: Any) -> Any:
    """Calls the application's function without blocking the event loop."""
    call = functools.partial(function, *arguments, **named)
    is_async = inspect.iscoroutinefunction(function)
    result = call() if is_async else await anyio.to_thread.run_sync(call)
    return await result if inspect.isawaitable(result) else result


def _headers(scope: Message) -> dict[str, list[str]]:
    headers: dict[str, list[str]] = {}
    for name, value in scope["headers"]:
        headers.setdefault(name.decode("latin-1").lower(), []).append(
            value.decode(errors="replace")
        )
    # Writ takes the host from the URL, so a signature for another host fails.
    headers.pop("host", None)
    return headers


def _target(scope: Message) -> str:
    if scope.get("raw_path") is None:
        raise RuntimeError("WritMiddleware needs an ASGI server that sets `raw_path`")
    # Some servers leave the query in `raw_path`.
    path, query = scope["raw_path"].partition(b"?")[0], scope.get("query_string", b"")
    return bytes(path + b"?" + query if query else path).decode("latin-1")


def _without_root(scope: Message, target: str) -> str:
    """Removes the prefix of a mount or of `--root-path`, as the application's router does."""
    root = scope.get("root_path", "")
    if not root or not f"{scope['path']}/".startswith(f"{root}/"):
        return target
    rest = target.removeprefix(quote(root))
    if rest == target or rest[:1] not in ("", "/", "?"):
        raise RejectionError(400, "the path is ambiguous")
    return rest if rest.startswith("/") else f"/{rest}"


def _replay(body: bytes, receive: Receive) -> Receive:
    unread: list[Message] = [{"type": "http.request", "body": body, "more_body": False}]

    async def replay() -> Message:
        return unread.pop() if unread else await receive()

    return replay


def _is_invalid_input(error: WritError) -> bool:
    if isinstance(error, TokenRefusedError):
        return False
    return isinstance(error, RefusedError) and error.status in (400, 413)


async def _reject(scope: Message, send: Send, rejection: RejectionError) -> None:
    if scope["type"] == "websocket":
        await send({"type": "websocket.close", "code": 1008})
        return
    body = f"{rejection}\n".encode()
    headers = [(b"content-type", b"text/plain"), (b"content-length", str(len(body)).encode())]
    if rejection.status == 401:
        headers.append((b"www-authenticate", b"Bearer"))
    await send({"type": "http.response.start", "status": rejection.status, "headers": headers})
    await send({"type": "http.response.body", "body": body})
