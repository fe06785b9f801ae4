"""A stand-in for a node, for the replies that a real one cannot be made to give."""

import contextlib
import json
import ssl
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]
# A status and a body. The pieces of an iterator go out one by one.
Reply = tuple[int, Json | bytes | Iterator[bytes]]


def allow(token: str = "token") -> Reply:
    decision = {"allowed": True, "verdict": "allow", "statements": []}
    return 200, {**decision, "consistency_token": token, "staleness_ms": 0}


def refusal(status: int, message: str = "scripted") -> Reply:
    return status, {"error": {"code": "Scripted", "message": message}}


class ScriptedNode(ThreadingHTTPServer):
    """Answers each request with `script(body)`, and keeps the bodies. A GET's body is its query."""

    request_queue_size = 64

    def __init__(self, script: Callable[[Json], Reply], tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.script = script
        self.requests: list[Json] = []
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: ScriptedNode

    def do_GET(self) -> None:
        self._answer(dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query)))

    def do_POST(self) -> None:
        self._answer(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    def _answer(self, request: Json) -> None:
        self.server.requests.append(request)
        status, body = self.server.script(request)
        body = json.dumps(body).encode() if isinstance(body, dict) else body
        with contextlib.suppress(OSError):
            self.send_response(status)
            self.send_header("Location", "/redirected")
            self.send_header("Connection", "close")
            if isinstance(body, bytes):
                self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            for piece in [body] if isinstance(body, bytes) else body:
                self.wfile.write(piece)

    def log_message(self, *_: object) -> None:
        """Keeps the output of a failed test short."""
