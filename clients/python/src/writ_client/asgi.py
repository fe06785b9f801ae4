"""ASGI middleware that lets a request through only if a rule matches it and Writ allows it."""

import hashlib
import logging
import re
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from ._client import AsyncClient
from ._errors import RefusedError, TokenRefusedError, WritError
from ._replies import Decision
from ._requests import Context, Subject
from ._routes import RejectionError, Route, check_headers, find

__all__ = ["Access", "Route", "WritMiddleware"]

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Message, Receive, Send], Awaitable[None]]

LOG = logging.getLogger("writ_client")


@dataclass(frozen=True)
class Access:
    """An allowed request. The application finds it in `scope["writ"]`, except on public routes."""

    principal: str
    """The client's ARN."""
    subject: Subject = field(repr=False)
    """The client's credential, for further checks and plans."""
    context: Context
    """The condition keys of the client's connection."""


class WritMiddleware:
    """Guards HTTP requests and WebSocket handshakes.

    Args:
        app: The application.
        client: Asks Writ.
        origin: The URL at which clients reach the service, such as `https://shop.example`.
        routes: The rules. The first match applies, and a request without one gets a 403.
        body_bytes_max: The largest body of a signed request, which is read to compute its hash.
    """

    def __init__(
        self,
        app: App,
        *,
        client: AsyncClient,
        origin: str,
        routes: Iterable[Route],
        body_bytes_max: int = 1 << 20,
    ) -> None:
        if not re.fullmatch(r"https?://[^/?#@\s]+/?", origin):
            raise ValueError("the origin must be an http or https URL without a path")
        self._app, self._client = app, client
        self._origin = origin.rstrip("/")
        self._routes = tuple(routes)
        self._body_bytes_max = body_bytes_max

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
        lines = [(name.decode("latin-1").lower(), value) for name, value in scope["headers"]]
        check_headers([name for name, _ in lines])
        route, resources = find(self._routes, method, _without_root(scope, target))
        if route.is_public:
            return scope, receive

        headers: dict[str, list[str]] = {}
        for name, value in lines:
            # Writ takes the host from the URL, so a signature for another host fails.
            if name != "host":
                headers.setdefault(name, []).append(value.decode(errors="replace"))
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
        else:
            raise RejectionError(401, "the request has no credential")

        context = {"aws:SecureTransport": str(self._origin.startswith("https:")).lower()}
        if scope.get("client"):
            context["aws:SourceIp"] = re.sub(r"^::ffff:(?=\d+\.)", "", scope["client"][0])
        for resource in resources:
            decision = await self._require(subject, route.action, resource, context)
        return {**scope, "writ": Access(decision.principal or "", subject, context)}, receive

    async def _read_body(self, receive: Receive) -> bytes:
        body = bytearray()
        while (message := await receive())["type"] == "http.request":
            body += message.get("body", b"")
            if len(body) > self._body_bytes_max:
                raise RejectionError(413, "the body is too large")
            if not message.get("more_body"):
                return bytes(body)
        raise RejectionError(400, "the body is incomplete")

    async def _require(
        self, subject: Subject, action: str, resource: str, context: Context
    ) -> Decision:
        try:
            decision = await self._client.authorize(
                action=action, resource=resource, context=context, verdict_only=True, **subject
            )
        except WritError as error:
            LOG.error("%s", error)
            if _is_invalid_input(error):
                raise RejectionError(400, "the request cannot be authorized") from None
            raise RejectionError(503, "authorization is unavailable") from None
        if decision.error:
            raise RejectionError(401, "the credential is not valid")
        if not decision:
            raise RejectionError(403, "access denied")
        return decision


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
