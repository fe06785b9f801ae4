"""A cluster that grows from the directory that `writ backup restore` or `rebuild` prepares."""

import json
import os
from unittest import mock

from support.cluster import START_SECONDS, Cluster, Node, binary, end, eventually, free_base_port


def kek_of(cluster) -> str:
    """The path of a cluster's key-encryption key."""
    command = cluster.node_command(1)
    return command[command.index("--kek-file") + 1]


def succeeds(done) -> str:
    """The standard output of a command that must succeed."""
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def fails(done, cause: str, code: int = 1):
    """Checks that a command failed and named the cause."""
    assert done.returncode == code and cause in done.stderr, done.stdout + done.stderr


def users(iam) -> set[str]:
    """The names of all users."""
    pages = iam.get_paginator("list_users").paginate()
    return {user["UserName"] for page in pages for user in page["Users"]}


class Restored(Cluster):
    """Starts without nodes. The test prepares `first`, then calls `start`."""

    def __init__(self, original: Cluster, directory):
        described = {"account_id": original.account_id, "nodes": [], **vars(original.administrator)}
        super().__init__(None, directory, described)
        directory.mkdir()
        self.kek, self.first, self.ports = kek_of(original), directory / "node1", free_base_port()
        self.target = ("--data-dir", self.first, "--kek-file", self.kek)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self.restarted.values():
            end(process)

    def start(self, grpc=None):
        """Starts the first node with plain `writ server`."""
        self._add(grpc)
        (self.directory / "context.toml").write_text(
            f"ca_pem = {json.dumps((self.first / 'ca.pem').read_text())}\n"
            f'nodes = [{{ id = 1, role = "writer", region = "local", grpc = "{self.grpc(1)}" }}]\n'
        )

    def join_writer(self):
        """Adds a writer with an empty directory."""
        token = succeeds(self.writ("token", "create", "--role", "writer"))
        with mock.patch.dict(os.environ, WRIT_JOIN_TOKEN=token):
            self._add(None, "--join", self.grpc(1))

    def assert_healthy(self):
        """Waits until all nodes vote and agree, names are confirmed and tombstones collected."""

        def is_healthy(number):
            members = [node for node in self.status(number)["nodes"] if node["state"] != "removed"]
            return (
                [node["grpc_address"] for node in members] == [*map(self.grpc, self.numbers())]
                and all(n == number or m["digest"] == "equal" for n, m in enumerate(members, 1))
                and self.metric(number, "writ_raft_voters") == len(self.nodes)
                and self.metric(number, "writ_names_provisional") == 0
                and self.metric(number, "writ_transactions_unstable") == 0
                and self.metric(number, "writ_alarms_total") == 0
            )

        eventually(lambda: all(map(is_healthy, self.numbers())), START_SECONDS, "a healthy cluster")

    def _add(self, grpc, *flags):
        number = len(self.nodes) + 1
        aws, own_grpc, ops = (f"127.0.0.1:{self.ports + 3 * number + n}" for n in range(3))
        grpc, data_dir = grpc or own_grpc, str(self.directory / f"node{number}")
        command = [
            str(binary()), "server", "--data-dir", data_dir, "--kek-file", self.kek,
            "--listen-aws", aws, "--listen-grpc", grpc, "--listen-ops", ops, *flags,
        ]  # fmt: skip
        (self.directory / f"command-{number}.json").write_text(json.dumps(command))
        endpoints = (f"http://{aws}", f"https://{grpc}")
        self.nodes.append(Node(number, "writer", "local", *endpoints, 0, data_dir))
        self.restart(number)
