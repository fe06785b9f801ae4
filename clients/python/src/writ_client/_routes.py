"""Route rules, with the syntax and the refusals of Writ's gateways.

Nothing is normalized. A request that the application might read as another one is refused.
"""

import inspect
import itertools
import math
import re
import unicodedata
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal, Self
from urllib.parse import unquote
from uuid import UUID

from ._requests import Check
from ._resource import Resource, key_list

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
VARIABLE = re.compile(r"\{(\*?)([\w-]+)(?::(int|uuid|text))?\}", re.ASCII)
INTEGER = re.compile(r"0|-?[1-9][0-9]{0,18}")
LOWER_CASE_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# The most resources that one path can stand for.
READINGS_MAX = 32
AMBIGUOUS_ESCAPED = re.compile(r";|%(?![0-9a-f]{2})|%(2[d-f]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f)")
AMBIGUOUS_DECODED = re.compile(r"[\\\x00-\x1f\x7f-\x9f]|//|/\s*\.\.?\s*(/|;|$)|%(2[5ef]|5c)")
Reason = Literal[
    "invalid",
    "unauthenticated",
    "denied",
    "hidden",
    "missing",
    "no_rule",
    "too_large",
    "unavailable",
]
REASONS: dict[int, Reason] = {
    400: "invalid",
    401: "unauthenticated",
    403: "denied",
    413: "too_large",
    503: "unavailable",
}


@dataclass(frozen=True)
class Refusal:
    """A request that does not reach the application, with the default answer's status and text."""

    status: int
    message: str
    reason: Reason
    """`hidden` is a deny for a loaded row, and `missing` means that `load` found none."""
    action: str | None = None
    """The rule's action, if Writ has denied it."""


class RejectionError(Exception):
    """The middleware answers a request itself."""

    def __init__(
        self, status: int, message: str, reason: Reason | None = None, action: str | None = None
    ) -> None:
        super().__init__(message)
        self.status = status
        self.refusal = Refusal(status, message, reason or REASONS[status], action)


class Route:
    """Maps requests to an action and a resource. `GET` includes `HEAD`.

    In `path`, `{name}` matches one segment and a final `{*name}` matches the rest. In `resource`,
    `{name}` stands for the decoded value. `{name:int}` and `{name:uuid}` refuse other spellings.

    With a `Resource`, the middleware loads the row and checks its keys. With an ARN, every
    resource key is unknown unless `absent` covers it, and an untyped variable that spells an
    integer or a UUID also needs the permission on the plain spelling. `{name:text}` does not.
    """

    def __init__(
        self,
        methods: str | Sequence[str],
        path: str,
        action: str,
        resource: str | Resource,
        *,
        absent: Sequence[str] | None = None,
    ) -> None:
        self.methods = frozenset([methods] if isinstance(methods, str) else methods)
        self.path, self.action = path, action
        self.resource = resource if isinstance(resource, str) else resource.template
        self.declaration = None if isinstance(resource, str) else resource
        self.absent = key_list(absent or ())
        self.is_public = False
        self.service: str | None = None
        self._names = [name for _, name, _ in VARIABLE.findall(path)]
        self._types = {name: kind for _, name, kind in VARIABLE.findall(path) if kind}
        if self.declaration:
            for name, field in self.declaration.variables.items():
                if self._types.get(name, "text") == "text":
                    self._types[name] = field.type
        if problem := self._problem():
            raise ValueError(f"route {path}: {problem}")
        self._pattern, self._folded = _pattern(path), _pattern(_fold(path))

    @classmethod
    def public(cls, methods: str | Sequence[str], path: str) -> Self:
        """Returns a rule for requests that need no credential."""
        route = cls(methods, path, "public:Access", "*")
        route.is_public = True
        return route

    @classmethod
    def authenticated(cls, methods: str | Sequence[str], path: str, service: str) -> Self:
        """Returns a rule that needs only a valid caller. `service` is your actions' prefix."""
        route = cls(methods, path, f"{service}:Authenticate", "*")
        route.service = service
        return route

    def arguments(self, values: dict[str, str]) -> dict[str, str | int | UUID]:
        """Parses the path's variables. A typed value has only one spelling."""
        return {name: _parse(self._types.get(name), value) for name, value in values.items()}

    def checks(self, values: dict[str, str]) -> list[Check]:
        """Returns the checks of a request without a row."""
        names = list(dict.fromkeys(name for _, name, _ in VARIABLE.findall(self.resource)))
        readings = [
            [values.get(name, "")] if name in self._types else _readings(values.get(name, ""))
            for name in names
        ]
        if math.prod(map(len, readings)) > READINGS_MAX:
            raise RejectionError(400, "too many segments have a second spelling")
        check: Check = {
            "action": self.action,
            "resource": "",
            "strict": True,
            "absent": self.absent,
        }
        return [
            {**check, "resource": _filled(self.resource, dict(zip(names, one, strict=True)))}
            for one in itertools.product(*readings)
        ]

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
        if any(star and kind for star, _, kind in VARIABLE.findall(self.path)):
            return "`{*name}` takes no type"
        if len(set(self._names)) < len(self._names):
            return "the path repeats a variable"
        if not re.fullmatch(r"[\w-]+:[\w-]+", self.action, re.ASCII):
            return "the action must be `service:Action`"
        if self.declaration:
            return _load_problem(self.declaration, self._names)
        if self.resource != "*" and not (start.startswith("arn:") and start.count(":") >= 5):
            return "the resource must be `*` or an ARN with variables only after the fifth colon"
        known = [name for star, name, kind in used if not (star or kind) and name in self._names]
        if len(known) != self.resource.count("{"):
            return "the resource has a variable that the path lacks"
        return None

    def _nearly_matches(self, path: str) -> bool:
        bare = _fold(path).rstrip("/")
        return bool(self._folded.fullmatch(bare) or self._folded.fullmatch(bare + "/"))

    def _is_as_exact_as(self, other: "Route") -> bool:
        """A rule that spells out every name of `other` means its letter case and final slash."""

        def is_name(segment: str) -> bool:
            return segment[:1] not in ("", "{")

        pairs = zip(self.path.split("/"), other.path.split("/"), strict=False)
        return "{*" not in self.path and all(is_name(own) or not is_name(its) for own, its in pairs)


def find(routes: Iterable[Route], method: str, target: str) -> tuple[Route, dict[str, str]]:
    """Returns the first rule that matches a raw path and query, and its variables."""
    path = _decoded_path(target)
    missed: list[Route] = []
    for route in routes:
        if not (method in route.methods or (method == "HEAD" and "GET" in route.methods)):
            continue
        if found := route._pattern.fullmatch(path):
            if all(map(route._is_as_exact_as, missed)):
                return route, dict(zip(route._names, found.groups(), strict=True))
            break
        if route._nearly_matches(path):
            missed.append(route)
    if missed:
        raise RejectionError(400, "the path misses its rule by letter case or a final slash")
    raise RejectionError(403, "no rule matches the request", "no_rule")


def check_headers(headers: dict[str, list[str]], target: str) -> None:
    """Takes the lines of each header, by its lower-case name."""
    for name, values in headers.items():
        normal = re.sub(r"[^a-z0-9]", "-", name)
        # Azure Application Gateway adds this header to every request.
        is_echo = normal == "x-original-url" and set(values) <= {target, target.partition("?")[0]}
        if normal in RESERVED_HEADERS and not is_echo:
            raise RejectionError(400, "a header overrides the method, the path or the principal")
    if len(headers.get("authorization", ())) > 1:
        raise RejectionError(400, "the Authorization header is repeated")


def _filled(template: str, values: dict[str, str]) -> str:
    return VARIABLE.sub(lambda name: values[name[2]], template)


def _readings(value: str) -> list[str]:
    """Returns the value, and each other one as which the application may read it."""
    # The application may ignore a slash at the end of `{*name}`.
    readings = [value, bare := value.rstrip("/")]
    whole, _, fraction = bare.strip().partition(".")
    digits = re.sub(r"^[+-]|_", "", whole)
    if (
        digits
        and all(unicodedata.category(it)[0] == "N" for it in digits)
        and not fraction.strip("0")
    ):
        if not digits.isascii():
            raise RejectionError(400, "a number has digits outside ASCII")
        plain = digits.lstrip("0")
        readings.append("-" * whole.startswith("-") + plain if plain else "0")
    digits = re.sub("urn:|uuid:", "", bare.strip().lower()).strip("{}").replace("-", "")
    if re.fullmatch("[0-9a-f]{32}", digits):
        readings.append(str(UUID(digits)))
    return list(dict.fromkeys(readings))


def _parse(kind: str | None, value: str) -> str | int | UUID:
    if kind not in ("int", "integer", "uuid"):
        return value
    if kind == "uuid" and LOWER_CASE_UUID.fullmatch(value):
        return UUID(value)
    if kind != "uuid" and INTEGER.fullmatch(value) and -(2**63) <= int(value) < 2**63:
        return int(value)
    raise RejectionError(400, "a segment is no plain integer or lower-case UUID")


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


def _load_problem(resource: Resource, names: Sequence[str]) -> str | None:
    if not resource.load:
        return "the resource needs `load`"
    try:
        inspect.signature(resource.load).bind(**dict.fromkeys(names))
    except TypeError as error:
        return f"`load` must take the path's variables by name: {error}"
    except ValueError:
        pass  # A built-in function can lack a signature.
    return None
