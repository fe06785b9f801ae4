"""Measures the agent's memory and latency.

PYTHONPATH=tests/e2e python tests/bench/bench_agent.py [REQUESTS]
"""

import os
import re
import socket
import statistics
import sys
import tempfile
import time
from pathlib import Path

from support.agents import ROLES, TOKEN, Agent, create_profile, register
from support.cluster import dev_cluster


def fetch_ms(port: int, request: bytes) -> float:
    """Includes the time to connect."""
    start = time.perf_counter()
    with socket.socket() as connection:
        connection.connect(("127.0.0.1", port))
        connection.sendall(request)
        reply = connection.recv(65536, socket.MSG_WAITALL)
    assert b"SecretAccessKey" in reply
    return (time.perf_counter() - start) * 1000


def measure(agent: Agent, count: int) -> None:
    agent.credentials()
    port, token = int(agent.url.rpartition(":")[2]), agent.token()[TOKEN]
    request = f"GET {ROLES}web HTTP/1.1\r\nHost: localhost\r\n{TOKEN}: {token}\r\n\r\n".encode()
    cuts = statistics.quantiles([fetch_ms(port, request) for _ in range(count)], n=100)
    print(f"cached credentials: p50 {cuts[49]:.3f} ms, p99 {cuts[98]:.3f} ms (aim: under 1 ms)")
    status = Path(f"/proc/{agent.process.pid}/status").read_text()
    mib = {name: int(kib) / 1024 for name, kib in re.findall(r"(\w+):\s+(\d+) kB", status)}
    print(f"peak resident: {mib['VmHWM']:.1f} MiB (aim: under 20 MiB)")
    print(f"heap and stacks: {mib['RssAnon']:.1f} MiB")


def main(count: int) -> None:
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", NO_PROXY="*", no_proxy="*")
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        with dev_cluster(directory) as cluster:
            create_profile(cluster.iam(1), "web")
            flags = ["--token", register(cluster, "web-1"), "--refresh-every-s", "1"]
            with Agent(directory / "agent", [cluster.endpoint(1)], *flags) as agent:
                measure(agent, count)


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 10_000)
