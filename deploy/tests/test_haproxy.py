"""Runs haproxy.cfg in front of stand-ins for the nodes, which can show each state at will."""

import contextlib
import http.client
import re
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from support import DEPLOY, eventually

NAMES = ["replica", "writer-1", "writer-2", "writer-3"]
STOPPING = "[-]process stopping\nnot ready\n"
DRAINED = "[-]rotation drained: `writ node drain --resume` puts the node back\nnot ready\n"
NO_LEASE = "[-]freshness no serving lease\nnot ready\n"


class Node(ThreadingHTTPServer):
    """Answers `/readyz` with `readiness`, `/name` with its name, and refuses all else."""

    def __init__(self, name: str):
        super().__init__(("127.0.0.1", 0), Handler)
        self.name, self.readiness, self.probes, self.refused = name, "ok\n", 0, 0

    def report(self, readiness: str) -> None:
        """Returns when HAProxy has acted on enough probes to mark the node down."""
        self.readiness, before = readiness, self.probes

        def check() -> None:
            assert self.probes >= before + 4

        eventually(check, 60)

    def handle_error(self, *_) -> None:
        """HAProxy resets the connection of each probe."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        node = self.server
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.path == "/readyz":
            node.probes += 1
            status, text = 200 if node.readiness == "ok\n" else 503, node.readiness
        elif self.path == "/name":
            status, text = 200, node.name
        else:
            node.refused += 1
            is_unfit = self.path == "/unfit"
            status, text = int(self.headers["x-writ-unfit-status"]) if is_unfit else 503, "refused"
        head = f"HTTP/1.1 {status} Reply\r\ncontent-length: {len(text)}\r\n\r\n"
        self.wfile.write(f"{head}{text}".encode())

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_) -> None:
        pass


class Balancer(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.nodes = {name: self.enter_context(Node(name)) for name in NAMES}
        self.listeners = {
            port: self.enter_context(socket.create_server(("127.0.0.1", 0)))
            for port in (7400, 7401)
        }
        text = (DEPLOY / "compose/haproxy.cfg").read_text()
        # The stand-ins have one port each, and no name to resolve.
        text = re.sub(r"resolvers docker\n.*\n| port 7402| resolvers docker.*", "", text)
        for port, listener in self.listeners.items():
            text = text.replace(f"bind :{port}", f"bind fd@{listener.fileno()}")
        for name, node in self.nodes.items():
            text = re.sub(rf"{name}:740\d", f"127.0.0.1:{node.server_port}", text)
            threading.Thread(target=node.serve_forever, args=(0.02,), daemon=True).start()
            self.callback(node.shutdown)
        (directory / "haproxy.cfg").write_text(text)
        descriptors = [each.fileno() for each in self.listeners.values()]
        command = ["haproxy", "-db", "-f", directory / "haproxy.cfg"]
        process = subprocess.Popen(command, pass_fds=descriptors)
        self.callback(process.wait, 30)
        self.callback(process.kill)

    def connect(self, port: int) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection(*self.listeners[port].getsockname(), timeout=30)
        return self.enter_context(contextlib.closing(connection))


@pytest.fixture
def balancer(tmp_path):
    with Balancer(tmp_path) as balancer:
        yield balancer


def test_a_node_that_is_down_loses_its_open_connections(balancer):
    connection = balancer.connect(7401)
    assert name_at(connection) == "replica"
    balancer.nodes["replica"].report(NO_LEASE)
    with pytest.raises(ConnectionError):
        name_at(connection)
    assert name_at(balancer.connect(7401)).startswith("writer")


@pytest.mark.parametrize("readiness", [STOPPING, DRAINED])
def test_a_node_that_drains_keeps_its_open_connections_and_gets_no_new_ones(balancer, readiness):
    connection = balancer.connect(7401)
    assert name_at(connection) == "replica"
    balancer.nodes["replica"].report(readiness)
    assert name_at(connection) == "replica"
    assert name_at(balancer.connect(7401)).startswith("writer")
    balancer.nodes["replica"].report("ok\n")
    assert name_at(balancer.connect(7401)) == "replica"


@pytest.mark.parametrize(("path", "is_repeated"), [("/unfit", True), ("/", False)])
def test_only_the_refusal_of_an_unfit_node_is_repeated(balancer, path, is_repeated):
    connection = balancer.connect(7400)
    connection.request("POST", path, "Action=CreateAccessKey")
    assert connection.getresponse().status == (502 if is_repeated else 503)
    attempts = [node.refused for node in balancer.nodes.values() if node.refused]
    assert len(attempts) > 1 if is_repeated else attempts == [1]


def name_at(connection: http.client.HTTPConnection) -> str:
    connection.request("GET", "/name")
    return connection.getresponse().read().decode()
