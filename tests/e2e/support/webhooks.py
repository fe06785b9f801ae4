"""A receiver of webhooks. The package `standardwebhooks` verifies their signatures."""

import contextlib
import ssl
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from standardwebhooks import Webhook

# A status and headers. `None` closes the connection without a reply.
Answer = tuple[int, dict[str, str]] | None


@dataclass(frozen=True)
class Post:
    path: str
    headers: dict[str, str]
    body: bytes
    time: float

    def verified(self, secret: str) -> Any:
        """Returns the payload, or raises if no signature matches."""
        return Webhook(secret).verify(self.body, self.headers)


class Receiver(ThreadingHTTPServer):
    """Answers each post with `script(post)`, and keeps the posts."""

    def __init__(self, script: Callable[[Post], Answer], tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.script = script
        self.posts: list[Post] = []
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        post = Post(self.path, dict(self.headers.items()), body, time.monotonic())
        self.server.posts.append(post)
        if answer := self.server.script(post):
            with contextlib.suppress(OSError):
                self.send_response(answer[0])
                for name, value in answer[1].items():
                    self.send_header(name, value)
                self.end_headers()

    def log_message(self, *_: object) -> None:
        """Keeps the output of a failed test short."""
