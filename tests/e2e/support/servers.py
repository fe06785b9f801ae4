"""Single `writ server` processes on loopback, for tests that choose their flags and start order."""

import json
import os
import secrets
import subprocess
import tomllib
import urllib.request

import botocore.config

from support import clients, nodes
from support.cluster import (
    COMMAND_SECONDS,
    START_SECONDS,
    STOP_SECONDS,
    answers_200,
    binary,
    eventually,
    free_base_port,
)

ACCOUNT = "123456789012"
# The founding writer's flag for a cluster with replicas that no lease stops.
PERMIT_STATIC = "--profile-static-for=unlimited"


class Server:
    """One node. Its ports are `port` (AWS), then gRPC, operations and a spare one."""

    def __init__(self, group, number, flags):
        self.group, self.flags, self.process = group, list(flags), None
        self.port = group.base_port + 4 * number
        self.aws, self.grpc, self.ops = (f"127.0.0.1:{self.port + at}" for at in range(3))
        self.data_dir = group.directory / f"node{number}"
        self.log = group.directory / f"node{number}.log"

    def start(self, *flags, wrapper=(), env=None):
        listen = ["--listen-aws", self.aws, "--listen-grpc", self.grpc, "--listen-ops", self.ops]
        command = [*wrapper, binary(), "server", "--data-dir", self.data_dir, *listen]
        self.log.unlink(missing_ok=True)
        self.process = nodes.start([*command, *self.flags, *flags], self.log, env)
        return self

    def ready(self):
        def is_ready():
            assert self.process.poll() is None, self.log.read_text()
            return answers_200(f"http://{self.ops}/readyz")

        eventually(is_ready, START_SECONDS, f"{self.data_dir} is ready")
        return self

    def start_static(self, *flags, **options):
        """Starts a replica, and waits until it has ended its lease. It needs `PERMIT_STATIC`."""
        self.flags += {"--checks-static"} - set(self.flags)
        self.start(*flags, **options).ready().logs("this replica is static")
        return self

    def logs(self, text):
        eventually(lambda: text in self.log.read_text(), START_SECONDS, f"{text!r} in {self.log}")

    def stop(self):
        self.process.terminate()
        assert self.process.wait(STOP_SECONDS) == 0, self.log.read_text()

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def metrics(self):
        with urllib.request.urlopen(f"http://{self.ops}/metrics") as reply:
            return reply.read().decode()

    def identity(self):
        return tomllib.loads((self.data_dir / "node.toml").read_text())

    def iam(self, prefix=""):
        return self.group.client(f"http://{self.aws}/{prefix}")

    def writ(self, *arguments):
        done = self.group.writ(*arguments, "--endpoint", self.grpc)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def status(self):
        return json.loads(self.writ("status", "-o", "json"))

    def create_account(self):
        printed = self.writ("account", "create", ACCOUNT, "--as-node", self.data_dir)
        self.group.env = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line)
        return self.write_context()

    def write_context(self):
        """Makes `writ` commands use this node and trust its CA."""
        context = self.group.directory / "context.toml"
        context.write_text(
            f'ca_pem = """{(self.data_dir / "ca.pem").read_text()}"""\n'
            f'nodes = [{{ id = 1, role = "writer", region = "local", grpc = "{self.grpc}" }}]\n'
        )
        self.group.env["WRIT_CONTEXT_FILE"] = str(context)
        return self


class Servers:
    """A context manager that kills its nodes on exit."""

    def __init__(self, directory):
        self.directory, self.base_port = directory, free_base_port()
        self.nodes, self.env = [], {}
        self.kek = directory / "kek"
        self.kek.write_text(secrets.token_hex(32))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()

    def add(self, *flags):
        self.nodes.append(Server(self, len(self.nodes), flags))
        return self.nodes[-1]

    def writer(self, *flags):
        return self.add("--kek-file", self.kek, *flags)

    def writ(self, *arguments, env=None):
        return subprocess.run(
            [binary(), *arguments],
            env={**os.environ, **self.env, **(env or {})},
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
        )

    def client(self, url, attempts=1, service="iam", **options):
        root = {
            name.lower(): self.env[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
        }
        config = botocore.config.Config(retries={"total_max_attempts": attempts})
        return clients.client(service, endpoint_url=url, config=config, **{**root, **options})
