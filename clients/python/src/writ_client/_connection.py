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
    """A server that took the address from a proxy's header reports the port 0, or the header's.

    Only a header's last entry counts, because the client can write the proxy's address before it.
    """
    plain = re.sub(r"^::ffff:(?=\d+\.)", "", host)
    last = {
        headers[it][-1].rpartition(",")[2].strip() for it in FORWARDING_HEADERS if it in headers
    }
    is_client = port == 0 or last <= {host, plain, f"{plain}:{port}", f"[{host}]:{port}"}
    return plain if plain and is_client else UNKNOWN


def _header(lines: list[str]) -> Value | Sequence[Value]:
    is_exact = all(len(one.encode()) <= VALUE_BYTES_MAX and "\ufffd" not in one for one in lines)
    return lines if is_exact and len(lines) <= 1 else UNKNOWN
