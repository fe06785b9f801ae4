"""Clients for an application's tests. They need no node, and evaluate no policy."""

import json
from collections.abc import Callable

from ._client import AsyncClient, Client
from ._nodes import Attempt, Response
from ._replies import Json

__all__ = ["FakeAsyncClient", "FakeClient"]

ENDPOINT = "http://fake.invalid"


def _reply(fields: Json) -> Response:
    return 200, json.dumps(fields | {"consistency_token": "fake", "staleness_ms": 0}).encode()


class _FakeNode:
    def __init__(self, allows: Callable[[Json], bool]) -> None:
        self.allows = allows
        self.requests: list[Json] = []

    def _answer(self, attempt: Attempt) -> Response:
        path = attempt.url.removeprefix(ENDPOINT)
        if path == "/v1/authenticate":
            request = json.loads(attempt.body)
            return _reply(self._decide(request | {"action": f"{request['service']}:Authenticate"}))
        if path not in ("/v1/check", "/v1/authorize", "/v1/check/batch", "/v1/plan"):
            raise NotImplementedError("a fake client answers only checks and plans")
        body = json.loads(attempt.body)
        if checks := body.pop("checks", None):
            subjects = {"principal", "bearer_token", "request"}
            whole = (one if subjects & set(one) else body | one for one in checks)
            reply: Json = {"results": [self._decide(one) for one in whole]}
        else:
            reply = self._decide(body)
        if path == "/v1/plan" and reply["allowed"]:
            reply |= {"kind": "all", "tree": {"op": "true"}, "sql": "(1 = 1)"}
        elif path == "/v1/plan":
            reply |= {"kind": "none", "tree": {"op": "false"}, "sql": "(1 = 0)"}
        return _reply(reply)

    def _decide(self, request: Json) -> Json:
        self.requests.append(request)
        allowed = bool(self.allows(request))
        return {
            "allowed": allowed,
            "verdict": "allow" if allowed else "implicit_deny",
            "principal": request.get("bearer_token"),
            "statements": [],
        }


class FakeClient(_FakeNode, Client):
    """Passes the fields of each check or plan to `allows`, and records them in `requests`.

    A plan has all rows or none. A bearer token is its own principal. `authenticate` asks
    `allows` about the action `SERVICE:Authenticate`.
    """

    def __init__(self, allows: Callable[[Json], bool]) -> None:
        _FakeNode.__init__(self, allows)
        Client.__init__(self, ENDPOINT, "fake")

    def _send(self, attempt: Attempt) -> Response:
        return self._answer(attempt)


class FakeAsyncClient(_FakeNode, AsyncClient):
    """`FakeClient` for the middleware and other async code."""

    def __init__(self, allows: Callable[[Json], bool]) -> None:
        _FakeNode.__init__(self, allows)
        AsyncClient.__init__(self, ENDPOINT, "fake")

    async def _send(self, attempt: Attempt) -> Response:
        return self._answer(attempt)
