"""Signs a request with AWS Signature Version 4, for the service `writ`."""

import hashlib
import hmac
import re
import time
from dataclasses import dataclass, field
from urllib.parse import quote

import httpx


@dataclass(frozen=True)
class AccessKey:
    """An access key, or a session's credentials. Operations that return a credential need one."""

    access_key_id: str
    secret_access_key: str = field(repr=False)
    session_token: str | None = field(default=None, repr=False)
    region: str = "us-east-1"

    def __post_init__(self) -> None:
        # An HTTP library would quote an invalid header value in its error.
        parts = [self.access_key_id, self.secret_access_key, self.session_token or "-", self.region]
        if not all(re.fullmatch(r"[!-~]+", part) for part in parts):
            raise ValueError("a part of the access key is empty or has an invalid character")


def signed_headers(key: AccessKey, method: str, url: str, body: bytes) -> dict[str, str]:
    """The URL's query must be sorted and percent-encoded."""
    target, now = httpx.URL(url), time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    path, _, query = target.raw_path.decode().partition("?")
    headers = {"host": target.netloc.decode(), "x-amz-date": now}
    if key.session_token:
        headers["x-amz-security-token"] = key.session_token
    names, lines = ";".join(headers), "".join(f"{name}:{text}\n" for name, text in headers.items())
    request = "\n".join([method, quote(path), query, lines, names, _sha256(body)])
    scope = [now[:8], key.region, "writ", "aws4_request"]
    text = "\n".join(["AWS4-HMAC-SHA256", now, "/".join(scope), _sha256(request.encode())])
    signature = f"AWS4{key.secret_access_key}".encode()
    for step in [*scope, text]:
        signature = hmac.digest(signature, step.encode(), "sha256")
    proof = f"SignedHeaders={names}, Signature={signature.hex()}"
    credential = "/".join([key.access_key_id, *scope])
    return {**headers, "authorization": f"AWS4-HMAC-SHA256 Credential={credential}, {proof}"}


def _sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
