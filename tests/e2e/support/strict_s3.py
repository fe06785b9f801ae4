"""An S3 server in memory, with the documented rules of real services that the local servers lack.

It also stands in for the services that issue a workload's credentials. It verifies no signature:
the real servers in `stores.py` do.
"""

import base64
import contextlib
import datetime
import hashlib
import json
import re
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from support.bucket import KEY

Reply = tuple[int, bytes, dict[str, str]]
TOKEN = "session-token-5c1e"
PAGE = 3


@dataclass
class Request:
    method: str
    path: str
    query: dict[str, str]
    headers: Message
    body: bytes


def error(status: int, code: str, more: str = "") -> Reply:
    """As at AWS, the text repeats the request's session token."""
    return status, f"<Error><Code>{code}</Code>{more}<Token>{TOKEN}</Token></Error>".encode(), {}


@dataclass
class StrictS3:
    """Demands lengths and checksums, refuses overwrites, slows down, and repeats pages."""

    # The path up to the bucket. It is empty if the host names the bucket.
    root: str = "/archive"
    origin: str = ""
    objects: dict[str, bytes] = field(default_factory=dict)
    # Every such request gets `SlowDown`.
    slow_every: int = 11
    overwrite: Reply = field(default_factory=lambda: error(403, "RetentionPolicyNotMet"))
    # A test's own rule. Its reply replaces the usual one.
    rule: Callable[[Request], Reply | None] = lambda _: None
    # The same for STS and a container's agent.
    issue_rule: Callable[[], Reply | None] = lambda: None
    requests: list[Request] = field(default_factory=list)
    # The requests that got credentials.
    issued: list[Request] = field(default_factory=list)
    lifetime_s: int = 3600
    tokens: set[str] = field(default_factory=set)

    def answer(self, request: Request) -> Reply:
        if request.path in ("/sts", "/sts/", "/container") and (reply := self.issue_rule()):
            return reply
        if reply := self._issue(request):
            return reply
        self.requests.append(request)
        if reply := self.rule(request):
            return reply
        if not f"{request.path}/".startswith(f"{self.root}/"):
            return 404, b"no such route", {}
        key_id = re.search("Credential=([^/]*)", request.headers["Authorization"] or "")
        expected = "role" if request.headers["x-amz-security-token"] == TOKEN else KEY
        if not key_id or key_id[1] != expected:
            return error(403, "InvalidAccessKeyId")
        if self.slow_every and len(self.requests) % self.slow_every == 0:
            return error(503, "SlowDown")
        key = request.path.removeprefix(self.root).removeprefix("/")
        if not key:
            return self._list(request.query)
        if request.method == "PUT":
            return self._put(key, request)
        if request.method == "DELETE":
            self.objects.pop(key, None)
            return 204, b"", {}
        return (200, self.objects[key], {}) if key in self.objects else error(404, "NoSuchKey")

    def _put(self, key: str, request: Request) -> Reply:
        digest = hashlib.md5(request.body).digest()
        if request.headers["Content-Length"] is None:
            return error(411, "MissingContentLength")
        if request.headers["Content-MD5"] != base64.b64encode(digest).decode():
            return error(400, "InvalidRequest")
        if key in self.objects:
            return self.overwrite
        self.objects[key] = request.body
        return 200, b"", {"ETag": f'"{digest.hex()}"'}

    def _list(self, query: dict[str, str]) -> Reply:
        prefix, token = query.get("prefix", ""), query.get("continuation-token")
        after = token or query.get("start-after", "")
        below = [key.removeprefix(prefix) for key in self.objects if key.startswith(prefix)]
        names = sorted({prefix + "".join(key.partition("/")[:2]) for key in below})
        later = [name for name in names if name > after]
        page, following = later[:PAGE], later[PAGE - 1] if len(later) > PAGE else None
        if token and token not in self.tokens:
            # The first use of a token gets the previous page again.
            self.tokens.add(token)
            page, following = [name for name in names if name <= token][-PAGE:], token
        xml = f"<ListBucketResult><IsTruncated>{str(bool(following)).lower()}</IsTruncated>"
        xml += f"<NextContinuationToken>{following or ''}</NextContinuationToken>"
        for name in page:
            if name.endswith("/"):
                xml += f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"
            else:
                xml += f"<Contents><Key>{name}</Key><Size>{len(self.objects[name])}</Size>"
                xml += "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
        return 200, f"{xml}</ListBucketResult>".encode(), {}

    def _issue(self, request: Request) -> Reply | None:
        """Answers as STS, a container's agent or an instance's metadata service."""
        if request.path == "/latest/api/token":
            return 200, b"metadata-token", {}
        if request.path == "/latest/meta-data/iam/security-credentials/":
            return 200, b"writer", {}
        if not re.fullmatch("/sts|/container|/latest/.*/writer", request.path):
            return None
        self.issued.append(request)
        end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=self.lifetime_s)
        keys = {"AccessKeyId": "role", "SecretAccessKey": "role-secret"}
        keys["Expiration"] = end.isoformat()
        if request.path != "/sts":
            return 200, json.dumps(keys | {"Token": TOKEN}).encode(), {}
        xml = "".join(f"<{k}>{v}</{k}>" for k, v in (keys | {"SessionToken": TOKEN}).items())
        action = "AssumeRoleWithWebIdentity"
        xml = f"<{action}Result><Credentials>{xml}</Credentials></{action}Result>"
        return 200, f"<{action}Response>{xml}</{action}Response>".encode(), {}


@contextlib.contextmanager
def serving(store: StrictS3) -> Iterator[StrictS3]:
    lock = threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def respond(self) -> None:
            url = urlsplit(self.path)
            body = self.rfile.read(int(self.headers["Content-Length"] or 0))
            query = dict(parse_qsl(url.query))
            with lock:
                request = Request(self.command, unquote(url.path), query, self.headers, body)
                status, body, headers = store.answer(request)
            # A test may kill the node at any time.
            with contextlib.suppress(ConnectionError):
                self.send_response(status)
                for name, value in (headers | {"Content-Length": str(len(body))}).items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(b"" if self.command == "HEAD" else body)

        do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = respond

        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        store.origin = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield store
        finally:
            server.shutdown()
