"""A site whose nodes read one provider's keys from a file, and the questions that tests ask it."""

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import requests

from support import clients
from support.check_clients import Http, signed
from support.clients import AwsClient, Json
from support.cluster import Credentials
from support.gateways import Site, allow, deny, document
from support.issuer import Issuer
from support.servers import ACCOUNT, Server, Servers

HOST = "login.example.test"
PROVIDER = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{HOST}"
ORDER = "arn:aws:shop:::order/1"
EXCHANGE, USE_TOKEN = "sts:AssumeRoleWithWebIdentity", "sts:UseBearerToken"

# A JWT, the credentials that sign a request, or a check's own field such as `principal`.
Subject = str | Credentials | Json


def token_rule(audience: str, settings: str, provider: str = PROVIDER) -> str:
    return (
        f'[[gateways.tokens]]\nprovider = "{provider}"\naudience = "{audience}"\n'
        f'services = ["shop"]\n{settings}\n'
    )


def route(path: str, settings: str = "", resource: str = "order/{id}") -> str:
    return (
        f'[[gateways.routes]]\nservice = "shop"\nmethods = ["GET"]\npath = "{path}"\n'
        f'action = "shop:GetOrder"\nresource = "arn:aws:shop:::{resource}"\n{settings}\n'
    )


def has(key: str, value: str = "contractors") -> Json:
    return {"ForAnyValue:StringEquals": {key: value}}


def probes(condition: Json) -> list[Json]:
    """Statements by which `TokenSite.truth` tells the value of a condition."""
    return [
        allow("shop:Refund", Condition=condition),
        allow("shop:GetOrder"),
        deny("shop:GetOrder", Condition=condition),
    ]


def trusts(action: str, provider: str = PROVIDER, **more: Any) -> Json:
    return {"Effect": "Allow", "Action": action, "Principal": {"Federated": provider}, **more}


class TokenSite(Site):
    def __init__(self, servers: Servers, issuer: Issuer):
        Site.__init__(self, servers, [])
        self.issuer = issuer
        self.permit_user("gateway", allow("writ:*"))
        self.http = Http(self.url, self.gateway.api_key)

    def token(self, sub: str = "ada", **claims: Any) -> str:
        return self.issuer.token(sub=sub, **claims)

    def add_role(self, name: str, trust: Json, *statements: Json) -> str:
        made = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=document(trust))
        if statements:
            self.permit_role(name, *statements)
        return made["Role"]["Arn"]

    def set_trust(self, name: str, *statements: Json) -> None:
        self.iam.update_assume_role_policy(RoleName=name, PolicyDocument=document(*statements))

    def permit_role(self, name: str, *statements: Json) -> None:
        text = document(*statements)
        self.iam.put_role_policy(RoleName=name, PolicyName="p", PolicyDocument=text)

    def permit_user(self, name: str, *statements: Json) -> None:
        text = document(*statements)
        self.iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=text)

    def sts(self, key: Credentials | None = None) -> AwsClient:
        """The calls that exchange a token or an assertion are unsigned, and need no key."""
        return clients.client(
            "sts",
            f"http://{self.writer.aws}/~all/",
            aws_access_key_id=key.access_key_id if key else "unused",
            aws_secret_access_key=key.secret_access_key if key else "unused",
            aws_session_token=key.session_token if key else None,
        )

    def exchange(self, token: str, role: str = "member", name: str = "work") -> Credentials:
        made = self.sts().assume_role_with_web_identity(
            RoleArn=f"arn:aws:iam::{ACCOUNT}:role/{role}",
            RoleSessionName=name,
            WebIdentityToken=token,
        )
        return Credentials.of(made["Credentials"])

    def check(self, subject: Subject, action: str = "shop:GetOrder", **fields: Any) -> Json:
        return self._ask("/v1/check", subject, {"action": action, "resource": ORDER, **fields})

    def cause(self, subject: Subject, **fields: Any) -> str:
        """Returns the reason for a subject's refusal."""
        reply = self.check(subject, **fields)
        assert not reply["allowed"], reply
        return reply["error"]["message"]

    def truth(self, subject: Subject, **fields: Any) -> bool | None:
        """Returns the value of the condition in the subject's `probes`, or None if it is unknown.

        The compiled policies and the interpreter, which `explain` selects, must agree.
        """
        verdicts = set()
        for explain in False, True:
            replies = [
                self.check(subject, action, explain=explain, **fields)
                for action in ("shop:Refund", "shop:GetOrder")
            ]
            assert not any("error" in reply for reply in replies), replies
            verdicts.add(tuple(reply["allowed"] for reply in replies))
        [(granted, spared)] = verdicts
        assert not (granted and spared)
        return granted if granted or spared else None

    def plan(self, subject: Subject, columns: Json | None = None, **fields: Any) -> Json:
        body = {
            "action": "shop:GetOrder",
            "resource": "arn:aws:shop:::order/{id}",
            "columns": {"id": "id", **(columns or {})},
            "dialect": "sqlite",
        }
        return self._ask("/v1/plan", subject, body | fields)

    def forward(
        self, token: str | None, uri: str = "/orders/1", headers: Json | None = None
    ) -> requests.Response:
        """Asks forward-auth, as a proxy does."""
        sent = {
            "X-Writ-Gateway-Key": self.gateway.api_key,
            "X-Forwarded-Method": "GET",
            "X-Forwarded-Host": "shop.example",
            "X-Forwarded-Proto": "https",
            "X-Forwarded-Uri": uri,
            "X-Forwarded-For": "192.0.2.1",
            **({} if token is None else {"Authorization": f"Bearer {token}"}),
            **(headers or {}),
        }
        return requests.get(f"{self.url}/v1/forward-auth/shop", headers=sent, timeout=60)

    def _ask(self, path: str, subject: Subject, body: Json) -> Json:
        if isinstance(subject, str):
            subject = {"bearer_token": subject}
        elif isinstance(subject, Credentials):
            subject = {"request": signed(subject)}
        reply = self.post(path, subject | body)
        assert reply.status_code == 200, reply.text
        return reply.json()


class _Configured(Servers):
    def add(self, *flags: Any) -> Server:
        return Servers.add(self, *flags, "--config", self.directory / "writ.toml")


@contextlib.contextmanager
def open_token_site(
    directory: Path, rules: dict[str, str], settings: str = "", key_sets: Json | None = None
) -> Iterator[TokenSite]:
    """`rules` has a token rule's settings for each audience, and `key_sets` more issuers' keys."""
    issuer, files = Issuer(f"https://{HOST}"), []
    for at, (url, keys) in enumerate({issuer.url: issuer.keys.set(), **(key_sets or {})}.items()):
        file = directory / f"keys-{at}.json"
        file.write_text(json.dumps(keys))
        files.append(f"{url}={file}")
    (directory / "writ.toml").write_text(
        f"web_identity.key_files = {json.dumps(files)}\n{settings}\n{route('/orders/{id}')}"
        + "".join(token_rule(*rule) for rule in rules.items())
    )
    with _Configured(directory) as servers:
        site = TokenSite(servers, issuer)
        site.iam.create_open_id_connect_provider(Url=issuer.url, ClientIDList=list(rules))
        yield site
