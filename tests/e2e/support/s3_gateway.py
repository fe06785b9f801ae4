"""Starts examples/s3/run: a real store behind nginx, for which a read replica signs."""

import contextlib
import http.client
import json
import os
import re
import shlex
import ssl
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
from xml.etree import ElementTree

from botocore import UNSIGNED
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials

from support import clients, nodes, programs
from support.clients import AwsClient, Json
from support.cluster import (
    COMMAND_SECONDS,
    ROOT,
    STOP_SECONDS,
    binary,
    end,
    eventually,
    free_base_port,
)
from support.gateways import allow, document
from support.servers import ACCOUNT

STORES = ["minio", "garage", "seaweedfs"]
INSTALL_SECONDS = 600
CONFIG = Config(
    signature_version="s3v4",
    retries={"total_max_attempts": 1},
    response_checksum_validation="when_required",
)


class Reply(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def error(self, part: str = "Code") -> str:
        """Returns a part of an S3 error, or nothing."""
        is_error = self.status >= 400 and b"<Error" in self.body
        return ElementTree.fromstring(self.body).findtext(part, "") if is_error else ""


class _Signer(S3SigV4Auth):  # type: ignore[misc]
    """Signs the hash that the test gives, and not that of the body."""

    declared = "UNSIGNED-PAYLOAD"

    def payload(self, request: AWSRequest) -> str:
        return self.declared


def sign_headers(
    key: Credentials | None, method: str, url: str, headers: Mapping[str, str]
) -> dict[str, str]:
    """Returns the headers with a signature, if there is a key."""
    request = AWSRequest(method, url, headers=dict(headers))
    if key:
        signer = _Signer(key, "s3", "us-east-1")
        signer.declared = request.headers.get("X-Amz-Content-SHA256", signer.declared)
        signer.add_auth(request)
    return dict(request.headers)


def exports(file: Path) -> dict[str, str]:
    return dict(word.split("=", 1) for word in shlex.split(file.read_text()) if "=" in word)


def key_in(variables: Mapping[str, str]) -> Credentials:
    return Credentials(variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])


def session_key(reply: Json) -> Credentials:
    key = reply["Credentials"]
    return Credentials(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])


@dataclass
class Gateway:
    store: str
    directory: Path
    port: int
    process: subprocess.Popen[bytes]

    def __post_init__(self) -> None:
        self.env, self.admin = (
            exports(self.directory / "env"),
            exports(self.directory / "admin.env"),
        )
        self.url, self.ca = self.env["AWS_ENDPOINT_URL_S3"], self.env["AWS_CA_BUNDLE"]
        self.key, self.tls = key_in(self.env), ssl.create_default_context(cafile=self.ca)
        self.iam = self.iam_as(key_in(self.admin))
        self.s3 = self.client(self.key)
        state = json.loads((self.directory / "state.json").read_text())
        self.replica_port, self.store_port = state["ports"] + 10, state["ports"] + 20
        self.store_key = Credentials(*state["key"])
        self.direct = self.client(self.store_key, url=f"http://127.0.0.1:{self.store_port}")

    def client(self, key: Credentials | None, service: str = "s3", url: str = "") -> AwsClient:
        """Without a key, the client signs nothing."""
        options: dict[str, Any] = {"config": CONFIG.merge(Config(signature_version=UNSIGNED))}
        if key:
            options = {"aws_access_key_id": key.access_key, "aws_secret_access_key": key.secret_key}
            options |= {"aws_session_token": key.token}
            options |= {"config": CONFIG} if service == "s3" else {}
        return clients.client(service, url or self.url, verify=self.ca, **options)

    def iam_as(self, key: Credentials) -> AwsClient:
        """A write returns when the replica has it."""
        return self.client(key, "iam", self.env["AWS_ENDPOINT_URL_IAM"])

    def user(self, name: str, *statements: Json, iam: AwsClient = None) -> Credentials:
        iam = iam or self.iam
        iam.create_user(UserName=name)
        if statements:
            iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=document(*statements))
        key = iam.create_access_key(UserName=name)["AccessKey"]
        return Credentials(key["AccessKeyId"], key["SecretAccessKey"])

    def role(self, name: str, *statements: Json) -> tuple[str, AwsClient]:
        """Returns the role's ARN, and a client of STS at the S3 endpoint that may assume it."""
        trust = document({"Effect": "Allow", "Action": "sts:*", "Principal": {"AWS": ACCOUNT}})
        arn = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        self.iam.put_role_policy(
            RoleName=name, PolicyName="p", PolicyDocument=document(*statements)
        )
        return arn, self.client(self.user(f"{name}-user", allow("sts:AssumeRole")), "sts")

    def send(
        self,
        key: Credentials | None,
        method: str,
        uri: str,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> Reply:
        """Sends the URI unchanged. A given `X-Amz-Content-SHA256` is signed as it is."""
        headers = sign_headers(key, method, self.url + uri, headers or {})
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls)
        with contextlib.closing(connection):
            connection.request(method, uri, body, headers)
            reply = connection.getresponse()
            return Reply(reply.status, reply.headers, reply.read())

    def run(self, *command: str | Path, ends: int = 0, **env: str) -> str:
        """Runs a client in the environment of `env`, and returns its output."""
        path = [str(Path(sys.executable).parent), str(binary().parent), os.environ["PATH"]]
        home = {"PATH": os.pathsep.join(path), "HOME": str(self.directory)}
        done = subprocess.run(
            command,
            env=home | self.env | {"AWS_EC2_METADATA_DISABLED": "true"} | env,
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
        )
        assert done.returncode == ends, done.stdout + done.stderr
        return done.stdout

    def writ(self, *arguments: str) -> str:
        return self.run(binary(), *arguments, ends=0, **self.admin)

    def add_account(self, account: str) -> AwsClient:
        """Returns a client of IAM for the root user of a new account."""
        writer = f"--as-node={self.directory}/writ/node1", f"--endpoint=127.0.0.1:{self.port + 2}"
        printed = self.writ("account", "create", account, *writer)
        self.writ("wait")
        return self.iam_as(key_in(dict(re.findall(r"(\w+)=(\S+)", printed))))

    @contextlib.contextmanager
    def changed(self, file: str, old: str, new: str, shows: Callable[[], bool]) -> Iterator[None]:
        """Replaces a text in the nodes' settings or in the store's key, for as long as it shows."""
        path = self.directory / file
        before = path.read_text()
        path.write_text(before.replace(old, new))
        try:
            eventually(shows, STOP_SECONDS, "the replica loads the change")
            yield
        finally:
            path.write_text(before)
            eventually(lambda: not shows(), STOP_SECONDS, "the replica loads the earlier file")


@contextlib.contextmanager
def open_gateway(store: str, directory: Path, port: int = 0) -> Iterator[Gateway]:
    programs.require_user_installers()
    port, log, data = port or free_base_port(), directory / "run.log", directory / "s3-demo"
    log.unlink(missing_ok=True)
    options = f"--store={store}", f"--dir={data}", f"--port={port}", f"--other-ports={port + 1}"
    process = nodes.start([ROOT / "examples/s3/run", *options], log, {"WRIT_BIN": str(binary())})

    def is_ready() -> bool:
        assert process.poll() is None, log.read_text()
        return " is ready at " in log.read_text()

    try:
        eventually(is_ready, INSTALL_SECONDS, "the example starts")
        nodes.watch(data / "writ.log").writers.append(process)
        yield Gateway(store, data, port, process)
    finally:
        end(process)
