"""Times the events of the change feed, and measures the memory of idle consumers.

PYTHONPATH=tests/e2e python tests/bench/bench_changes.py [WRITES [CONSUMERS]]

Each write goes to node 1. It is visible there when its reply arrives. It is visible at the replica
when a check with its consistency token returns there. One thread takes the arrival times of these
replies and of the event at both nodes. A negative delay means that the event came first.
"""

import contextlib
import json
import re
import resource
import selectors
import socket
import statistics
import sys
import tempfile
import time
import urllib.parse
from pathlib import Path

from support.change_feed import Consumer
from support.check_clients import Grpc, make_api_key
from support.cluster import TOKEN_HEADER, Cluster, dev_cluster, eventually
from support.peer import path

WRITER, REPLICA = 1, 4
STREAM = "Accept: text/event-stream"
STREAMS_PER_CHANNEL = 50


def connect(cluster: Cluster, node: int) -> socket.socket:
    address = urllib.parse.urlsplit(cluster.endpoint(node))
    connection = socket.create_connection((address.hostname, address.port), timeout=60)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def send(connection: socket.socket, key: str, line: str, *headers: str, body: str = "") -> None:
    head = [f"{line} HTTP/1.1", "Host: writ", f"Authorization: Bearer {key}", *headers]
    connection.sendall("\r\n".join([*head, f"Content-Length: {len(body)}", "", body]).encode())


def delays(cluster: Cluster, key: str, writes: int) -> None:
    names = ["write", "check", "writer's event", "replica's event"]
    nodes = [WRITER, REPLICA, WRITER, REPLICA]
    sockets = {name: connect(cluster, node) for name, node in zip(names, nodes, strict=True)}
    selector = selectors.DefaultSelector()
    for name, connection in sockets.items():
        selector.register(connection, selectors.EVENT_READ, name)
        if name.endswith("event"):
            send(connection, key, "GET /v1/changes", STREAM)
            connection.recv(65536)
    check = {"principal": f"arn:aws:iam::{cluster.account_id}:root", "action": "a:B"}
    rows = []
    for number in range(writes):
        user, arrived = f"user{number}x", {"start": time.perf_counter()}
        body = json.dumps({"userName": user})
        send(sockets["write"], key, "POST /scim/v2/Users", body=body)
        while len(arrived) <= len(names):
            ready, now = selector.select(60), time.perf_counter()
            assert ready, f"only these arrived: {arrived}"
            for selected, _ in ready:
                name, text = selected.data, sockets[selected.data].recv(65536).decode()
                if user in text or name == "check":
                    arrived.setdefault(name, now)
                if name == "write" and (token := re.search(rf"{TOKEN_HEADER}: (\S+)", text)):
                    body = json.dumps({**check, "resource": "*", "consistency_token": token[1]})
                    send(sockets["check"], key, "POST /v1/check", body=body)
        rows.append(arrived)
    for title, first, last in [
        ("visible at the writer to its event", "write", "writer's event"),
        ("visible at the replica to its event", "check", "replica's event"),
        ("write's reply to the replica's event", "write", "replica's event"),
        ("baseline: the write itself", "start", "write"),
    ]:
        times = [(row[last] - row[first]) * 1000 for row in rows]
        median, p99 = statistics.median(times), statistics.quantiles(times, n=100)[-1]
        print(f"{title:<40}median {median:>6.2f} ms   p99 {p99:>6.2f} ms")
    for connection in sockets.values():
        connection.close()


def resident_mb(cluster: Cluster, node: int) -> float:
    pages = Path(f"/proc/{cluster.node(node).pid}/statm").read_text().split()[1]
    return int(pages) * resource.getpagesize() / 1e6


def memory(cluster: Cluster, key: str, consumers: int, transport: str, node: int) -> None:
    """Each transport needs a node of its own, because a process keeps memory that it has freed."""
    cursor, before = Consumer(cluster, key).cursor(node), resident_mb(cluster, node)
    with contextlib.ExitStack() as stack:
        streams = []
        for number in range(consumers):
            if transport == "gRPC":
                if number % STREAMS_PER_CHANNEL == 0:
                    channel = stack.enter_context(Grpc(cluster, node).channel)
                watch = channel.unary_stream(path("ChangeFeed/WatchChanges"))
                streams.append(watch(b"", metadata=[("authorization", f"Bearer {key}")]))
                next(streams[-1])
            else:
                headers = [STREAM] if transport == "SSE" else []
                line = f"GET /v1/changes?after={cursor}&wait_ms=55000"
                send(stack.enter_context(connect(cluster, node)), key, line, *headers)
        eventually(lambda: cluster.metric(node, "writ_change_consumers") == consumers, 50)
        grown = resident_mb(cluster, node) - before
        print(f"{consumers} idle consumers, {transport:<10}{grown:>6.1f} MB")


def main(writes: int = 1000, consumers: int = 1000) -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 65536), most))
    with tempfile.TemporaryDirectory() as name, dev_cluster(Path(name)) as cluster:
        key, _ = make_api_key(cluster.iam(WRITER), "consumer", "*")
        cluster.wait()
        for transport, node in ("long poll", 2), ("SSE", REPLICA), ("gRPC", 3):
            memory(cluster, key, consumers, transport, node)
        delays(cluster, key, writes)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
