"""Three writers and a read replica, in network namespaces."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests

from support import network, nodes
from support.check_clients import make_api_key, make_user
from support.cluster import START_SECONDS, answers_200, binary, eventually
from support.deployment import ACCOUNT, NODE_ENVIRONMENT, OPS_PORT, Deployment

REPLICA = 4
LEASE_SECONDS = 3
OPS = f"127.0.0.1:{OPS_PORT}"


class Regions(Deployment):
    """Writer 3 and the replica form a region that a test can cut off."""

    api_key = ""
    replica_flags: tuple[str, ...] = ()

    def numbers(self) -> list[int]:
        return [1, 2, 3]

    def start_replica(self, *flags: str, **environment: str) -> subprocess.Popen[bytes]:
        command = self.host(REPLICA).command(
            binary(), "server", "--role", "replica", "--data-dir", self.data_dir(REPLICA),
            "--listen-aws", self.aws(REPLICA), "--listen-grpc", self.grpc(REPLICA),
            "--listen-ops", OPS, *self.replica_flags, *flags,
        )  # fmt: skip
        self.log(REPLICA).unlink(missing_ok=True)
        process = nodes.start(command, self.log(REPLICA), NODE_ENVIRONMENT | environment)
        self.processes.append(process)
        return self.processes[-1]

    def kill(self, number: int) -> None:
        """Kills the first process of a node."""
        self.processes[number - 1].kill()
        self.processes[number - 1].wait()

    def cut_region(self) -> None:
        for inside in 3, REPLICA:
            for outside in 1, 2:
                self.network.cut(inside, outside)

    def is_ready(self, number: int = REPLICA) -> bool:
        return bool(self.host(number).call(lambda: answers_200(f"http://{OPS}/readyz")))

    def post(self, number: int, path: str, **body: Any) -> Any:
        url, key = f"http://{self.aws(number)}{path}", {"Authorization": f"Bearer {self.api_key}"}
        return self.host(number).call(
            lambda: requests.post(url, json=body, headers=key, timeout=60)
        )

    def verdict(self, number: int, user: str = "ada") -> str:
        """Returns `allows`, `denies`, `refuses` or `is down`."""
        check = {"principal": f"arn:aws:iam::{ACCOUNT}:user/{user}", "action": "s3:GetObject"}
        try:
            reply = self.post(number, "/v1/check", **check, resource="*")
        except requests.ConnectionError:
            return "is down"
        if reply.status_code == 503:
            return "refuses"
        return "allows" if reply.json()["allowed"] else "denies"

    def until_done(self, number: int, *arguments: str) -> None:
        """Repeats a command, which may have to outlast an election."""
        eventually(lambda: self.writ(number, *arguments).returncode == 0, START_SECONDS, arguments)


@contextlib.contextmanager
def regions(directory: Path, *terms: str, replica_flags: tuple[str, ...] = ()) -> Iterator[Regions]:
    """`terms` are options of `writ profile set`. The users `ada` and `eve` may call `s3:*`."""
    if why := network.why_unavailable():
        pytest.skip(why)
    site = Regions(network.Network(REPLICA), directory)
    site.replica_flags = replica_flags
    try:
        site.start()
        token = site.expect_writ(1, "token", "create", "--role", "replica").strip()
        site.start_replica("--join", site.grpc(1), WRIT_JOIN_TOKEN=token)
        site.iam(1, lambda iam: [make_user(iam, it, {"Action": "s3:*"}) for it in ("ada", "eve")])
        site.api_key = site.iam(1, lambda iam: make_api_key(iam, "app")[0])
        eventually(site.is_ready, START_SECONDS, "the replica is ready")
        site.wait()
        site.until_done(1, "profile", "set", "production", f"--lease={LEASE_SECONDS}s", *terms)
        site.wait()
        yield site
    finally:
        site.stop()
        site.network.remove()
