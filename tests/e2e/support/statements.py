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


def exhausting_pairs() -> dict[str, tuple[str, str]]:
    """Old and new documents, each built to exhaust another part of the search."""
    bucket, nothing = "arn:aws:s3:::", policy(allow("none:None"))
    letters = [f"{bucket}*{letter}{'?' * 24}" for letter in "ab"]
    chain = {f"a:k{n}": f"${{a:k{n + 1}}}x" for n in range(60)} | {"a:k60": "${a:k0}x"}
    ranges = [f"10.{n // 250}.{n % 250}.0/24" for n in range(6000)]
    halves = [f"{one[:-4]}{start}/25" for one in ranges[:3000] for start in (0, 128)]
    accounts = [str(10**11 + n) for n in range(7000)]
    defaults = "".join(f"${{a:d{n},'x'}}" for n in range(8))
    long = [f"{bucket}{'*a' * 2000}{n}" for n in range(25)]

    def limited(operator: str, key: str, values: list[str]) -> str:
        return policy(allow("*", Condition={operator: {key: values}}))

    return {
        "branches": (nothing, pigeonholes()),
        "automata": (
            policy(allow("s3:*", [f"{one}*" for one in letters[:1]] + [f"{bucket}*b{'?' * 25}"])),
            policy(allow("s3:*", f"{bucket}*ab{'?' * 24}"), deny("s3:*", f"{bucket}*x*")),
        ),
        "variables": (nothing, policy(allow("*", Condition={"StringEquals": chain}))),
        "defaults": (
            policy(allow("s3:*", [f"{bucket}{defaults}{n}*" for n in range(900)])),
            policy(allow("s3:*", [f"{bucket}{defaults}{n}?" for n in range(900)])),
        ),
        "ranges": (limited("IpAddress", "a:ip", ranges), limited("IpAddress", "a:ip", halves)),
        "accounts": (policy(trusts({"AWS": accounts})), policy(trusts({"AWS": accounts[1:]}))),
        "long patterns": (
            policy(allow("s3:*", [one.replace("*a", "*?", 1999) for one in long])),
            policy(allow("s3:*", long)),
        ),
        "collections": (
            policy(allow("*"), deny("*", f"arn:aws:kubernetes:::{'?*' * 2000}")),
            policy(allow("*"), deny("*", f"arn:aws:kubernetes:::{'*?' * 1999}")),
        ),
    }
