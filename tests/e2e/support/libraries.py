"""Calls a client library through its driver, a small HTTP server in the library's language.

| Command | Fields | Reply |
|---|---|---|
| `/new` | The client's settings | `client`, and `text`: its debug output |
| `/call` | `client`, `name`, `fields` | `truthy` and `answer` |
| `/serve` | `client` and the middleware's settings | The `port` of a guarded application |

A failure has `error`, `status` and `text`. The call `details` is a check that keeps a deny's
details. The call `watch` returns its batches once they hold `events` events. The application echoes
the body and the principal. It also checks `shop:Again` with the credential and the context that the
middleware hands over, and declares all other keys absent.

A `resource` can be a declaration in TypeScript's form, with `rows` by id in place of `load`. The
call `rows` returns the allowed `actions` of each row, and the first action's `plan`. The call
`write` checks a creation if it gets one of `rows`, and an update, which overwrites the first in
place, if it gets two. Its reply has `rolled_back`. The call `natives` is a check whose context has
the language's own types. Rust also has `typed_check` and `typed_plan`.

With `peer` as `proxy`, an application trusts the proxies 127.0.0.1 and 10.0.0.2, and with `none`
its server reports no address. With `cookies`, it takes the subject from a cookie named `principal`
or `bearer_token`. With `refusals`, it answers each refusal with the status 418 and the refusal's
fields.
"""

import contextlib
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests

from support import programs
from support.cluster import free_base_port

Json = dict[str, Any]
LIBRARIES = ["python-sync", "python-async", "typescript", "rust"]
MIDDLEWARES = LIBRARIES[1:]


@dataclass
class Driver:
    name: str
    port: int
    directory: Path

    def send(self, command: str, **fields: Any) -> Json:
        reply = requests.post(f"http://127.0.0.1:{self.port}/{command}", json=fields, timeout=120)
        assert reply.ok, reply.text
        return reply.json()

    def try_client(self, endpoints: Sequence[str], api_key: str | Json, **settings: object) -> Json:
        defaults = {"timeout_ms": 60_000, "failback_ms": 600_000}
        return self.send("new", endpoints=endpoints, api_key=api_key, **defaults | settings)

    def client(self, endpoints: Sequence[str], api_key: str | Json, **settings: object) -> "Client":
        return Client(self, self.try_client(endpoints, api_key, **settings)["client"])

    def log(self) -> str:
        return "".join(path.read_text() for path in self.directory.glob("*.log"))


@dataclass
class Client:
    driver: Driver
    number: int

    def call(self, name: str, /, **fields: object) -> Json:
        return self.driver.send("call", client=self.number, name=name, fields=fields)

    def outcome(self, name: str, /, **fields: object) -> object:
        """Returns the truth value of the answer, or the kind of the error."""
        reply = self.call(name, **fields)
        return reply["error"] if "error" in reply else reply["truthy"]

    def serve(self, **settings: object) -> Json:
        return self.driver.send("serve", client=self.number, **settings)


@contextlib.contextmanager
def running(name: str, installed: Path, directory: Path, ca: Path) -> Iterator[Driver]:
    """Runs a driver. Its proxy variables name a closed port, so a library must ignore them."""
    language, _, mode = name.partition("-")
    port = free_base_port()
    commands: dict[str, list[str | Path]] = {
        "python": [sys.executable, installed / "driver.py", mode],
        "typescript": ["node", installed / "driver.mjs"],
        "rust": [installed / "driver"],
    }
    env = dict.fromkeys(["http_proxy", "https_proxy"], f"http://127.0.0.1:{port + 1}")
    env["NODE_EXTRA_CA_CERTS"] = str(ca)
    with programs.running([*commands[language], str(port)], directory, port, env):
        yield Driver(name, port, directory)
