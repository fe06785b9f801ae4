"""Builds policy documents from statements."""

import json
from typing import Any

from support.clients import Json

MFA = {"Bool": {"aws:MultiFactorAuthPresent": "true"}}


def allow(action: str | list[str], resource: str | list[str] = "*", **more: Any) -> Json:
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


def deny(action: str | list[str], resource: str | list[str] = "*", **more: Any) -> Json:
    return allow(action, resource, Effect="Deny", **more)


def trusts(principal: Json, action: str = "sts:AssumeRole", **more: Any) -> Json:
    return {"Effect": "Allow", "Principal": principal, "Action": action, **more}


def policy(*statements: Json, indent: int | None = None) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, indent=indent)


def widening_edits() -> dict[str, tuple[str, str]]:
    """Old and new documents that a comparison by sample requests takes for equal."""
    read, secure = allow("s3:GetObject"), {"Bool": {"aws:SecureTransport": "true"}}
    narrow, wide = (
        {**read, "Condition": {"IpAddress": {"aws:SourceIp": network}}}
        for network in ("192.0.2.0/24", "0.0.0.0/0")
    )
    assume = allow("sts:AssumeRole", "arn:aws:iam::123456789012:role/admin")
    return {
        "another service": (policy(read), policy(read, assume)),
        "a wildcard over TLS": (
            policy({**read, "Condition": secure}),
            policy(allow("*", Condition=secure)),
        ),
        "a wider network": (policy(narrow), policy(wide)),
        "a wildcard with MFA": (policy(read), policy(read, allow("*", Condition=MFA))),
    }


def pigeonholes(holes: int = 12) -> str:
    """No request is allowed, because the keys cannot all differ. A search must try every order."""
    keys, values = [f"a:k{n}" for n in range(holes + 1)], [str(n) for n in range(holes)]
    denies = [
        deny("*", Condition={"StringEquals": {one: value, other: value}})
        for index, one in enumerate(keys)
        for other in keys[:index]
        for value in values
    ]
    return policy(allow("*", Condition={"StringEquals": dict.fromkeys(keys, values)}), *denies)
