"""Sends requests to an application that a driver serves behind its library's middleware."""

import contextlib
import http.client
import json
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

from support.client_requests import sign
from support.libraries import Client, Json

ORIGIN = "https://shop.example"
BODY_BYTES_MAX = 200_000
Body = bytes | list[bytes] | None


def rule(
    path: str,
    action: str = "shop:Read",
    resource: str | Json = "*",
    methods: Sequence[str] = ("GET",),
) -> Json:
    return {"methods": methods, "path": path, "action": action, "resource": resource}


class App:
    def __init__(self, client: Client, routes: Sequence[Json], **options: object) -> None:
        settings = {"origin": ORIGIN, "routes": routes, "body_bytes_max": BODY_BYTES_MAX}
        self.port = client.serve(**settings | options)["port"]

    def send(
        self,
        target: str,
        headers: Sequence[tuple[str, str]] = (),
        method: str = "GET",
        body: Body = None,
    ) -> SimpleNamespace:
        """Sends the target unchanged. A list as the body goes out in chunks."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        with contextlib.closing(connection):
            connection.putrequest(method, target, skip_host="Host" in dict(headers))
            for name, value in headers:
                connection.putheader(name, value)
            if isinstance(body, list):
                connection.putheader("Transfer-Encoding", "chunked")
            elif body is not None:
                connection.putheader("Content-Length", str(len(body)))
            connection.endheaders(body, encode_chunked=isinstance(body, list))
            reply = connection.getresponse()
            text = reply.read().decode()
        echo = json.loads(text) if reply.status == 200 and text else None
        return SimpleNamespace(status=reply.status, headers=reply.headers, text=text, echo=echo)

    def signed(
        self,
        key: Any,
        target: str,
        method: str = "GET",
        body: Body = None,
        origin: str = ORIGIN,
        **options: Any,
    ) -> SimpleNamespace:
        data = b"".join(body) if isinstance(body, list) else body
        request = sign(key, origin + target, "shop", method=method, data=data, **options)
        headers = [*request["headers"].items(), ("Content-Type", "text/plain")]
        return self.send(request["url"].removeprefix(origin), headers, method, body)
