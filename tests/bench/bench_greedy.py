"""Compares the p99 of one account's checks beside a greedy account with that at an idle node.

PYTHONPATH=tests/e2e python tests/bench/bench_greedy.py

The greedy account lists 1,000 roles on many connections, and reads none of the replies.
"""

import contextlib
import http.client
import json
import multiprocessing
import re
import resource
import socket
import statistics
import tempfile
import time
from pathlib import Path
from urllib.parse import urlsplit

from support.check_clients import make_api_key, signed
from support.cluster import Cluster, dev_cluster
from support.model_journey import trust

SECONDS = 15
OTHER = "210987654321"
SETTINGS = {"WRIT_TRUSTED_PROXIES": "127.0.0.1/32"}


def p99_ms(host: str, key: str) -> float:
    user = f"arn:aws:iam::{OTHER}:user/app"
    body = json.dumps({"principal": user, "action": "writ:Check", "resource": "*"}).encode()
    connection, times = http.client.HTTPConnection(host), []
    end = time.perf_counter() + SECONDS
    while (start := time.perf_counter()) < end:
        connection.request("POST", "/v1/check", body, {"Authorization": f"Bearer {key}"})
        if not json.load(connection.getresponse())["allowed"]:
            raise SystemExit("a check was denied")
        times.append((time.perf_counter() - start) * 1000)
        time.sleep(0.002)
    return statistics.quantiles(times, n=100)[98]


def be_greedy(cluster: Cluster, connections: int, hold_seconds: int) -> None:
    url, body = urlsplit(cluster.endpoint(1)), b"Action=ListRoles&MaxItems=1000&Version=2010-05-08"
    headers = signed(cluster.administrator, f"{url.geturl()}/", body, "iam")["headers"]
    headers |= {"Host": url.netloc, "Content-Length": len(body)}
    lines = ["POST / HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    while True:
        with contextlib.ExitStack() as stack:
            opened = []
            for _ in range(connections):
                opened.append(
                    stack.enter_context(socket.create_connection((url.hostname, url.port)))
                )
                opened[-1].sendall("\r\n".join(lines).encode() + body)
            if b"HTTP/1.1 200" not in {it.recv(12) for it in opened}:
                print("a wave got no listing")
            time.sleep(hold_seconds)


def measure(cluster: Cluster) -> None:
    iam, host = cluster.iam(1), urlsplit(cluster.endpoint(1)).netloc
    for number in range(1000):
        iam.create_role(RoleName=f"r{number}", AssumeRolePolicyDocument=trust(cluster.account_id))
    printed = cluster.writ("account", "create", OTHER).stdout
    found = dict(re.findall(r"^AWS_(\w+)=(\S+)$", printed, re.MULTILINE))
    key = make_api_key(cluster.iam(1, found["ACCESS_KEY_ID"], found["SECRET_ACCESS_KEY"]), "app")[0]
    cluster.wait("--stage", "stable")
    idle = p99_ms(host, key)
    print(f"idle: {idle:.2f} ms")
    for connections, hold_seconds in (4096, SECONDS), (150, 0), (4096, 0):
        greedy = multiprocessing.Process(
            target=be_greedy, args=(cluster, connections, hold_seconds)
        )
        greedy.start()
        beside = p99_ms(host, key)
        greedy.kill()
        manner = "held open" if hold_seconds else "again and again"
        print(f"{connections} connections, {manner}: {beside:.2f} ms, ratio {beside / idle:.1f}")


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    with tempfile.TemporaryDirectory() as name, dev_cluster(Path(name), SETTINGS) as started:
        measure(started)
