"""The condition keys that a client's request shows. A key that it leaves in doubt is unknown."""

import math
import re
from collections.abc import Mapping, Sequence

from ._requests import Context, Value
from ._resource import VALUE_BYTES_MAX

# The client sends a key with this value as unknown, which no entry in `absent` can undo.
UNKNOWN = math.nan
FORWARDING_HEADERS = ("x-forwarded-for", "x-real-ip", "forwarded")
Headers = Mapping[str, list[str]]


def connection_keys(origin: str, headers: Headers, client: tuple[str, int] | None) -> Context:
    """Takes the lines of each header, and the address and the port that the server reports."""
    forwarded_scheme = headers.get("x-forwarded-proto", [""])[0].partition(",")[0]
    is_plain = origin.startswith("http:") or forwarded_scheme.strip().lower() in ("http", "ws")
    return {
        "aws:SecureTransport": "false" if is_plain else "true",
        "aws:SourceIp": _address(headers, *client) if client else UNKNOWN,
        "aws:UserAgent": _header(headers.get("user-agent", [])),
        "aws:Referer": _header(headers.get("referer", [])),
    }


def _address(headers: Headers, host: str, port: int) -> Value:
    """The address is unknown if its sender forwards for another one.

    A server that took the address from a proxy's header reports the port 0. The entries after that
    address are then listed proxies, and only the header that the server read counts.
    """
    address = _host(host)
    lists = [
        [_host(entry) for entry in ",".join(headers[name]).split(",") if entry.strip()]
        for name in FORWARDING_HEADERS
        if name in headers
    ]
    if port == 0 and lists and address in (hops := lists[0]):
        lists = [hops[: len(hops) - hops[::-1].index(address)]]
    return address if address and all(set(hops) <= {address} for hops in lists) else UNKNOWN


def _host(entry: str) -> str:
    """Returns the address in a header's entry, without its port and the prefix of IPv4 in IPv6."""
    entry = entry.strip().lower()
    if found := re.search(r'(?:^|;)\s*for="?([^";]*)', entry):
        entry = found[1]
    if found := re.fullmatch(r"\[(.*)\](?::\d+)?|([\d.]+):\d+", entry):
        entry = found[1] or found[2] or ""
    return re.sub(r"^::ffff:(?=\d+\.)", "", entry)


def _header(lines: list[str]) -> Value | Sequence[Value]:
    is_exact = all(len(one.encode()) <= VALUE_BYTES_MAX and "\ufffd" not in one for one in lines)
    return lines if is_exact and len(lines) <= 1 else UNKNOWN
