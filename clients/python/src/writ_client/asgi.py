"""ASGI middleware that lets a request through only if a rule matches it and Writ allows it."""

import functools
import hashlib
import inspect
import re
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

import anyio.to_thread

from ._client import AsyncClient
from ._connection import connection_keys
from ._errors import RefusedError, TokenRefusedError, WritError
from ._log import LOG
from ._replies import Decision, Json
from ._requests import Check, Context, Subject
from ._routes import Reason, Refusal, RejectionError, Route, check_headers, find

__all__ = ["Access", "Refusal", "Route", "WritMiddleware"]

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Message, Receive, Send], Awaitable[None]]

ANONYMOUS = "anonymous"


@dataclass(frozen=True)
class Access:
    """An allowed request. The application finds it in `scope["writ"]`, except on public routes."""

    principal: str
    """The client's ARN, or `anonymous` for a visitor."""
    subject: Subject = field(repr=False)
    """The client's credential, for further checks and plans."""
    context: Context
    """The condition keys that the request shows. NaN stands for an unknown value."""
    row: Any = field(default=None, repr=False)
    """The row that was checked, if the route has a `Resource`."""
    claims: Json = field(default_factory=dict, repr=False)
    """The payload of the client's JWT, which Writ has verified."""


class WritMiddleware:
    """Guards HTTP requests and WebSocket handshakes.

    Args:
        app: The application.
        client: Asks Writ.
        origin: The URL at which clients reach the service, such as `https://shop.example`. Its
            path is the prefix that a proxy strips, and defaults to the scope's `root_path`.
        routes: The rules. The first match applies, and a request without one gets a 403.
        body_bytes_max: The largest body of a signed request, which is read to compute its hash.
        subject: Finds the subject in the ASGI scope, as for a cookie. With `None`, the request's
            own credential counts. It can be async, and otherwise runs in a thread.
        visitors: Checks a request without a credential as the principal `anonymous`.
        refuse: Takes a `Refusal` and the scope of an HTTP request. It returns an ASGI application
            that answers, such as a Starlette `Response`, or `None` for the default answer.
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
        refuse: Callable[[Refusal, Message], App | Awaitable[App | None] | None] | None = None,
    ) -> None:
        if not (parts := re.fullmatch(r"(https?://[^/?#@\s]+)((?:/[^/?#\s]+)*)/?", origin)):
            raise ValueError("the origin must be an http or https URL without a query")
        self._app, self._client = app, client
        self._origin, self._prefix = parts.groups()
        self._routes = tuple(routes)
        self._body_bytes_max = body_bytes_max
        self._subject, self._visitors, self._refuse = subject, visitors, refuse

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] != "lifespan":
            try:
                scope, receive = await self._admit(scope, receive)
            except RejectionError as rejection:
                refuse = self._refuse if scope["type"] == "http" else None
                answer = await _call(refuse, rejection.refusal, scope) if refuse else None
                await (answer(scope, receive, send) if answer else _reject(scope, send, rejection))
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
        context = connection_keys(self._origin, _headers(scope), scope.get("client"))

        caller: Any = {**subject, "context": context}
        row, resource = None, route.declaration
        if route.service:
            authenticate = self._client.authenticate(service=route.service, **caller)
            decision = await _required(authenticate, subject)
        elif resource and resource.load:
            row = await _call(resource.load, **arguments)
            if row is None:
                # A bad credential gets its 401 here too, so no status reveals which rows exist.
                check = {"action": route.action, "resource": route.checks(values)[0]["resource"]}
                await self._require(caller | check, subject, "missing")
                raise _denial(subject, "missing", route.action)
            (facts,) = await resource._read_async([row], in_thread=True)
            strict = resource._check(route.action, facts, caller | {"absent": route.absent})
            decision = await self._require(strict, subject, "hidden")
        else:
            for one in route.checks(values):
                decision = await self._require(caller | one, subject, "denied")
        named = subject.get("principal", "")
        principal = named if named == ANONYMOUS else decision.principal or named
        access = Access(principal, subject, context, row, decision.claims)
        return {**scope, "writ": access}, receive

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
            url = self._origin + self._stripped_prefix(scope) + target
            digest = hashlib.sha256(body).hexdigest()
            subject = {
                "request": {"method": method, "url": url, "headers": headers, "body_sha256": digest}
            }
        elif self._visitors and "authorization" not in headers and "x-amz-" not in target.lower():
            subject = {"principal": ANONYMOUS}
        else:
            raise RejectionError(401, "the request has no credential")
        return subject, receive

    def _stripped_prefix(self, scope: Message) -> str:
        """Returns the start of the client's path that the scope's path lacks."""
        root = quote(scope.get("root_path", ""))
        if not _has_root(scope):
            return self._prefix or root
        # `uvicorn --root-path` puts the prefix back.
        return "" if f"{root}/".startswith(f"{self._prefix}/") else self._prefix

    async def _read_body(self, receive: Receive) -> bytes:
        body = bytearray()
        while (message := await receive())["type"] == "http.request":
            body += message.get("body", b"")
            if len(body) > self._body_bytes_max:
                raise RejectionError(413, "the body is too large")
            if not message.get("more_body"):
                return bytes(body)
        raise RejectionError(400, "the body is incomplete")

    async def _require(self, check: Check, subject: Subject, reason: Reason) -> Decision:
        ask = self._client.check if "principal" in subject else self._client.authorize
        check = {**check, "verdict_only": True}
        return await _required(ask(**check), subject, reason, check["action"])


async def _required(
    call: Awaitable[Decision],
    subject: Subject,
    reason: Reason = "denied",
    action: str | None = None,
) -> Decision:
    """Returns the call's decision, if that allows."""
    try:
        decision = await call
    except WritError as error:
        LOG.error("%s", error)
        if _is_invalid_input(error):
            raise RejectionError(400, "the request cannot be authorized") from None
        raise RejectionError(503, "authorization is unavailable") from None
    if cause := decision.error:
        LOG.warning("Writ refused the subject with %s: %r", cause.code, cause.message)
        if cause.code != "NoSuchEntity" or "request" in subject:
            raise RejectionError(401, "the credential is not valid")
        raise _denial(subject, "denied", action)
    if not decision:
        raise _denial(subject, reason, action)
    return decision


def _denial(subject: Subject, reason: Reason, action: str | None) -> RejectionError:
    if subject.get("principal") == ANONYMOUS:
        return RejectionError(401, "the request has no credential")
    return RejectionError(403, "access denied", reason, action)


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


def _has_root(scope: Message) -> bool:
    root = scope.get("root_path")
    return bool(root) and f"{scope['path']}/".startswith(f"{root}/")


def _without_root(scope: Message, target: str) -> str:
    """Removes the prefix of a mount or of `--root-path`, as the application's router does."""
    if not _has_root(scope):
        return target
    rest = target.removeprefix(quote(scope["root_path"]))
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
