"""Runs the Python library in the test's own process, with one node and SQLAlchemy engines."""

import contextlib
import importlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import Engine, StaticPool, create_engine

from support import databases
from support.check_clients import make_api_key
from support.cluster import free_base_port
from support.gateways import document
from support.issuer import Issuer
from support.servers import ACCOUNT, Servers

HOST = "login.example.com"
PROVIDER = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{HOST}"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/"
NOTE = "arn:aws:docs:::note/{id}"
DATABASES = ["sqlite", "postgres", "mariadb", "mysql"]
SETTINGS = f"""
[gateways]
tokens = [
  {{ provider = "{PROVIDER}", services = ["docs"], audience = "web", name_claim = "sub" }},
  {{ provider = "{PROVIDER}", services = ["docs"], audience = "member", role = "member" }},
]
visitors = [{{ role = "{ROLE}visitor", services = ["docs"] }}]

[[gateways.routes]]
service = "docs"
methods = ["GET"]
path = "/notes/{{id:uuid}}"
action = "docs:Read"
resource = "{NOTE}"
"""


def load_library(directory: Path) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(directory)
        for module in (directory / "writ_client").glob("[a-z]*.py"):
            importlib.import_module(f"writ_client.{module.stem}")
        return importlib.import_module("writ_client")


class NotesNode:
    """A writer. A token for `web` is a user's, and one for `member` is a session of that role."""

    def __init__(self, servers: Servers, library: Any) -> None:
        self.library, self.issuer = library, Issuer(f"https://{HOST}")
        keys, config = servers.directory / "keys.json", servers.directory / "writ.toml"
        keys.write_text(json.dumps(self.issuer.keys.set()))
        config.write_text(SETTINGS)
        flags = ["--config", str(config), "--web-identity-key-files", f"https://{HOST}={keys}"]
        writer = servers.writer("--init", *flags).start().ready().create_account()
        self.writer = writer
        self.port, self.url, self.iam = writer.port, f"http://{writer.aws}", writer.iam()
        self.key, _ = make_api_key(self.iam, "application")
        self.writ = library.Client(self.url, self.key, timeout=60)
        self.async_writ = library.AsyncClient(self.url, self.key, timeout=60)
        self.iam.create_open_id_connect_provider(
            Url=self.issuer.url, ClientIDList=["web", "member"]
        )
        trust = {"Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": PROVIDER}}
        for role, effect in ("member", "Allow"), ("visitor", "Deny"):
            policy = document({"Effect": effect, **trust})
            self.iam.create_role(RoleName=role, AssumeRolePolicyDocument=policy)

    def set_policy(self, kind: str, name: str, *statements: Any) -> None:
        """Replaces the policy of a `user` or a `role`."""
        put = getattr(self.iam, f"put_{kind}_policy")
        put(**{f"{kind.title()}Name": name}, PolicyName="own", PolicyDocument=document(*statements))

    def add_user(self, name: str, groups: list[str], **tags: str) -> Any:
        pairs = [{"Key": key, "Value": value} for key, value in tags.items()]
        user = self.iam.create_user(UserName=name, Tags=pairs)["User"]
        for group in groups:
            self.iam.create_group(GroupName=group)
            self.iam.add_user_to_group(GroupName=group, UserName=name)
        return user


@contextlib.contextmanager
def notes_node(directory: Path, package: Path) -> Iterator[NotesNode]:
    with Servers(directory) as servers:
        node = NotesNode(servers, load_library(package))
        with node.writ:
            yield node


@contextlib.contextmanager
def open_engine(name: str) -> Iterator[Engine]:
    """Starts one of `DATABASES`."""
    with contextlib.ExitStack() as stack:
        if name == "sqlite":
            options = {"check_same_thread": False}
            engine = create_engine("sqlite://", poolclass=StaticPool, connect_args=options)
        else:
            port = free_base_port()
            connection = stack.enter_context(getattr(databases, name)(port)).connection
            url = f"{name}+pymysql://writ@127.0.0.1:{port}/writ"
            if name == "postgres":
                password = connection.info.password
                url = f"postgresql+psycopg://writ:{password}@127.0.0.1:{port}/postgres"
            engine = create_engine(url)
        stack.callback(engine.dispose)
        yield engine
