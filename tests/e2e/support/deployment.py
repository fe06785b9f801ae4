"""Writers in network namespaces, started as an operator would start them."""

import json
import os
import re
import signal
import subprocess
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError

from support import clients, network, nodes
from support.clients import AwsClient
from support.cluster import (
    COMMAND_SECONDS,
    DIGEST_SECONDS,
    START_SECONDS,
    STOP_SECONDS,
    Credentials,
    all_equal,
    answers_200,
    binary,
    eventually,
)

HOSTS = 3
AWS_PORT, GRPC_PORT, OPS_PORT = 7400, 7401, 7402
ACCOUNT = "123456789012"
# Longer than an election and than it takes to notice that a peer is silent.
QUORUM_SECONDS = 60
# A variable, unlike a flag, also suits a release that lacks the setting.
NODE_ENVIRONMENT = {"WRIT_LOG": "info", "WRIT_TLS_ALLOW_PLAINTEXT": "true"}


class Deployment:
    """A writer on each host of a network. Numbers are those of the hosts, from 1."""

    def __init__(self, net: network.Network, directory: Path) -> None:
        self.network = net
        self.directory = directory
        self.processes: list[subprocess.Popen[bytes]] = []
        self.kek = directory / "kek"
        self.kek.write_text(os.urandom(32).hex())
        self.kek.chmod(0o600)
        self.key: Credentials | None = None
        self.gone: set[int] = set()

    def host(self, number: int) -> network.Host:
        return self.network.hosts[number - 1]

    def numbers(self) -> list[int]:
        """Those of the members."""
        everyone = range(1, len(self.network.hosts) + 1)
        return [number for number in everyone if number not in self.gone]

    def start(self) -> None:
        """The first initializes the cluster, the others join it with tokens."""
        self.start_node(1, "--init")
        as_node = ("--endpoint", self.grpc(1), "--as-node", self.data_dir(1))
        printed = self.expect_writ(1, "account", "create", *as_node, ACCOUNT)
        found = dict(re.findall(r"^(\w+)=(\S+)$", printed, re.MULTILINE))
        self.key = Credentials(found["AWS_ACCESS_KEY_ID"], found["AWS_SECRET_ACCESS_KEY"])
        self.write_context()
        for number in self.numbers()[1:]:
            token = self.expect_writ(1, "token", "create", "--role", "writer").strip()
            self.start_node(number, "--join", self.grpc(1), WRIT_JOIN_TOKEN=token)
        self.wait()

    def start_node(self, number: int, *flags: str, **environment: str) -> None:
        host = self.host(number)
        command = host.command(
            binary(), "server", "--data-dir", self.data_dir(number), "--kek-file", self.kek,
            "--listen-aws", self.aws(number), "--listen-grpc", self.grpc(number),
            "--listen-ops", f"127.0.0.1:{OPS_PORT}", *flags,
        )  # fmt: skip
        process = nodes.start(command, self.log(number), NODE_ENVIRONMENT | environment)
        self.processes.append(process)
        ready = f"http://127.0.0.1:{OPS_PORT}/readyz"
        eventually(
            lambda: process.poll() is not None or host.call(lambda: answers_200(ready)),
            START_SECONDS,
            f"node {number} ready",
        )
        assert process.poll() is None, f"node {number} ended:\n{self.output(number)}"

    def write_context(self) -> None:
        """What an operator keeps: where the nodes are and the CA's certificate."""
        ca_pem = (self.data_dir(1) / "ca.pem").read_text()
        lines = [f"ca_pem = {json.dumps(ca_pem)}"]
        for number in self.numbers():
            lines.append(
                f'[[nodes]]\nid = {number}\nrole = "writer"\nregion = "local"\n'
                f'grpc = "{self.grpc(number)}"'
            )
        text = "\n".join(lines)
        tomllib.loads(text)
        (self.directory / "context.toml").write_text(text)

    def data_dir(self, number: int) -> Path:
        return self.directory / f"node{number}"

    def log(self, number: int) -> Path:
        return self.directory / f"node{number}.log"

    def output(self, number: int) -> str:
        return self.log(number).read_text(errors="replace")

    def aws(self, number: int) -> str:
        return f"{self.host(number).address}:{AWS_PORT}"

    def grpc(self, number: int) -> str:
        return f"{self.host(number).address}:{GRPC_PORT}"

    def iam(
        self, number: int, call: Callable[[AwsClient], Any], key: Credentials | None = None
    ) -> Any:
        """Calls with a boto3 IAM client of the node, on the node's host; the root user's, unless
        another key is given.
        """
        return self.host(number).call(lambda: call(self.client(number, key=key)))

    def client(
        self, number: int, service: str = "iam", key: Credentials | None = None, prefix: str = ""
    ) -> AwsClient:
        key = key or self.key
        assert key, "the deployment has no account yet"
        return clients.client(
            service,
            f"http://{self.aws(number)}{prefix}",
            aws_access_key_id=key.access_key_id,
            aws_secret_access_key=key.secret_access_key,
        )

    def writ(self, number: int, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        """Runs `writ` on a host."""
        environment = {"WRIT_CONTEXT_FILE": str(self.directory / "context.toml")}
        if self.key is not None:
            environment |= self.key.environment()
        return subprocess.run(
            self.host(number).command(binary(), *arguments), env={**os.environ, **environment},
            stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=COMMAND_SECONDS, check=False,
        )  # fmt: skip

    def expect_writ(self, number: int, *arguments: str | Path) -> str:
        done = self.writ(number, *arguments)
        assert done.returncode == 0, f"writ {arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def wait(self) -> None:
        """Waits until every node has what any node has."""
        self.expect_writ(1, "wait", "--timeout", "60s")

    def assert_equal_digests(self) -> None:
        def equal(number: int) -> bool:
            at = ("--endpoint", self.grpc(number))
            return all_equal(json.loads(self.expect_writ(number, "status", "-o", "json", *at)))

        for number in self.numbers():
            eventually(lambda number=number: equal(number), DIGEST_SECONDS, f"digests at {number}")

    def stop(self) -> None:
        """Ends the nodes, by process id: `nsenter` has become the node."""
        for process in self.processes:
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
        for process in self.processes:
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def has_user(deployment: Deployment, number: int, name: str) -> bool:
    try:
        deployment.iam(number, lambda iam: iam.get_user(UserName=name))
    except ClientError as error:
        assert error.response["Error"]["Code"] == "NoSuchEntity", error
        return False
    return True
