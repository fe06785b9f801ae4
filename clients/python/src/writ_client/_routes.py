"""Route rules, with the syntax and the refusals of Writ's gateways.

Nothing is normalized. A request that the application might read as another one is refused.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Self
from urllib.parse import unquote

TARGET_BYTES_MAX = 16 << 10
# Frameworks let these headers replace the method, the path or the principal.
RESERVED_HEADERS = {
    "x-http-method",
    "x-http-method-override",
    "x-method-override",
    "x-original-url",
    "x-rewrite-url",
    "x-writ-principal",
}
VARIABLE = re.compile(r"\{(\*?)([\w-]+)\}", re.ASCII)
AMBIGUOUS_ESCAPED = re.compile(r";|%(?![0-9a-f]{2})|%(2[d-f]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f)")
AMBIGUOUS_DECODED = re.compile(r"[\\\x00-\x1f\x7f-\x9f]|//|/\s*\.\.?\s*(/|;|$)|%(2[5ef]|5c)")


class RejectionError(Exception):
    """The middleware answers a request itself."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Route:
    """Maps requests to an action and a resource. `GET` includes `HEAD`.

    In `path`, `{name}` matches one segment and a final `{*name}` matches the rest. In `resource`,
    `{name}` stands for the decoded value.
    """

    def __init__(self, methods: str | Sequence[str], path: str, action: str, resource: str) -> None:
        self.methods = frozenset([methods] if isinstance(methods, str) else methods)
        self.path, self.action, self.resource = path, action, resource
        self.is_public = False
        self._names = [name for _, name in VARIABLE.findall(path)]
        if problem := self._problem():
            raise ValueError(f"route {path}: {problem}")
        self._pattern, self._folded = _pattern(path), _pattern(_fold(path))

    @classmethod
    def public(cls, methods: str | Sequence[str], path: str) -> Self:
        """Returns a rule for requests that need no credential."""
        route = cls(methods, path, "public:Access", "*")
        route.is_public = True
        return route

    def _problem(self) -> str | None:
        segments = self.path.split("/")
        literals = [one for one in segments if not VARIABLE.fullmatch(one)]
        start = self.resource.partition("{")[0]
        used = VARIABLE.findall(self.resource)
        if not self.methods or not all(re.fullmatch(r"[A-Z_-]+", one) for one in self.methods):
            return "list HTTP methods in upper case"
        if not self.path.startswith("/") or AMBIGUOUS_DECODED.search(self.path):
            return "the path must start with a slash and have no ambiguous segment"
        if re.search(r"[{}*?%]", "".join(literals)) or "{*" in "".join(segments[:-1]):
            return "a segment must be unescaped text, `{name}` or a final `{*name}`"
        if len(set(self._names)) < len(self._names):
            return "the path repeats a variable"
        if not re.fullmatch(r"[\w-]+:[\w-]+", self.action, re.ASCII):
            return "the action must be `service:Action`"
        if self.resource != "*" and not (start.startswith("arn:") and start.count(":") >= 5):
            return "the resource must be `*` or an ARN with variables only after the fifth colon"
        known = [name for star, name in used if not star and name in self._names]
        if len(known) != self.resource.count("{"):
            return "the resource has a variable that the path lacks"
        return None

    def _resources(self, path: str) -> list[str]:
        """Returns the resources that `path` needs, or none if the rule does not match."""
        if found := self._pattern.fullmatch(path):
            values = dict(zip(self._names, found.groups(), strict=True))
            exact = VARIABLE.sub(lambda name: values[name[2]], self.resource)
            # The application may ignore a slash at the end of `{*name}`.
            bare = VARIABLE.sub(lambda name: values[name[2]].rstrip("/"), self.resource)
            return [exact] if bare == exact else [exact, bare]
        bare = _fold(path).rstrip("/")
        if self._folded.fullmatch(bare) or self._folded.fullmatch(bare + "/"):
            raise RejectionError(400, "the path misses its rule by letter case or a final slash")
        return []


def find(routes: Iterable[Route], method: str, target: str) -> tuple[Route, list[str]]:
    """Returns the first rule that matches a raw path and query, and its resources."""
    path = _decoded_path(target)
    for route in routes:
        applies = method in route.methods or (method == "HEAD" and "GET" in route.methods)
        if applies and (resources := route._resources(path)):
            return route, resources
    raise RejectionError(403, "no rule matches the request")


def check_headers(names: Sequence[str]) -> None:
    """Takes the lower-case name of each header line."""
    if any(re.sub(r"[^a-z0-9]", "-", name) in RESERVED_HEADERS for name in names):
        raise RejectionError(400, "a header overrides the method, the path or the principal")
    if names.count("authorization") > 1:
        raise RejectionError(400, "the Authorization header is repeated")


def _decoded_path(target: str) -> str:
    ambiguous = RejectionError(400, "the path or the query is ambiguous")
    escaped, _, query = target.partition("?")
    names = (unquote(pair.partition("=")[0]).lower() for pair in re.split("[&;]", query))
    if len(target) > TARGET_BYTES_MAX or not re.fullmatch(r'/[!"$-~]*', target):
        raise ambiguous
    if AMBIGUOUS_ESCAPED.search(escaped.lower()) or "_method" in names:
        raise ambiguous
    try:
        path = unquote(escaped, errors="strict")
    except UnicodeDecodeError:
        raise ambiguous from None
    if AMBIGUOUS_DECODED.search(path.lower()):
        raise ambiguous
    return path


def _pattern(path: str) -> re.Pattern[str]:
    def part(segment: str) -> str:
        if segment.startswith("{"):
            return "(.*)" if segment.startswith("{*") else "([^/]+)"
        return re.escape(segment)

    return re.compile("/".join(map(part, path.split("/"))), re.DOTALL)


def _fold(text: str) -> str:
    return text.upper().lower()
