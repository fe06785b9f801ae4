"""Measures the archive's delay, its cost for writes, and the speed of a restore and an export.

PYTHONPATH=tests/e2e python tests/bench/bench_archive.py [TRANSACTIONS [SECONDS [ROUNDS]]]

Two clusters take `TagUser` from 16 connections in alternating rounds. One archives to a directory
in TMPDIR. The baselines are the other cluster, and `bench catch-up` from the directory of `writ`.
"""

import contextlib
import itertools
import json
import os
import selectors
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from botocore.credentials import Credentials
from support.cluster import Cluster, binary, dev_cluster, eventually
from support.gateways import sign
from support.history import moment
from support.raw_requests import FORM
from support.restored import kek_of, succeeds

CLIENTS = 16
DELAYS = 10


def tag_request(cluster: Cluster, user: int, value: int) -> bytes:
    body = f"Action=TagUser&Version=2010-05-08&UserName=user{user}"
    body += f"&Tags.member.1.Key=n&Tags.member.1.Value={value}"
    key, port = Credentials(*vars(cluster.administrator).values()), cluster.base_port
    headers = sign(key, port, "POST", "/", "iam", data=body, headers={"Content-Type": FORM})
    headers |= {"Host": f"127.0.0.1:{port}", "Content-Length": len(body)}
    lines = [f"{name}: {text}" for name, text in headers.items()]
    return "\r\n".join(["POST / HTTP/1.1", *lines, "", body]).encode()


def write(cluster: Cluster, seconds: float) -> tuple[int, float]:
    """Returns the writes and their time. Signing in advance keeps the client cheap."""
    with selectors.DefaultSelector() as selector:
        for user in range(CLIENTS):
            requests = itertools.cycle([tag_request(cluster, user, value) for value in range(2)])
            connection = socket.create_connection(("127.0.0.1", cluster.base_port), 60)
            selector.register(connection, selectors.EVENT_READ, requests)
        count, started = 0, time.perf_counter()
        for key in selector.get_map().values():
            key.fileobj.sendall(next(key.data))
        while selector.get_map():
            for key, _ in selector.select():
                reply = b""
                while b"</TagUserResponse>" not in reply:
                    reply += (part := key.fileobj.recv(4096))
                    assert part and reply.startswith(b"HTTP/1.1 200"), reply
                count += 1
                if time.perf_counter() < started + seconds:
                    key.fileobj.sendall(next(key.data))
                else:
                    selector.unregister(key.fileobj).fileobj.close()
    return count, time.perf_counter() - started


def cpu_seconds(cluster: Cluster) -> float:
    stats = (Path(f"/proc/{node.pid}/stat").read_text() for node in cluster.nodes)
    ticks = sum(int(field) for it in stats for field in it.rpartition(")")[2].split()[11:13])
    return ticks / os.sysconf("SC_CLK_TCK")


def compare(plain: Cluster, archiving: Cluster, seconds: int, rounds: int) -> int:
    """Returns the number of writes that the archive received."""
    samples = {plain: [], archiving: []}
    for number in range(rounds):
        for cluster in (plain, archiving) if number % 2 else (archiving, plain):
            before = cpu_seconds(cluster)
            count, taken = write(cluster, seconds)
            # The other nodes' work and the last uploads belong to this round.
            cluster.wait("--timeout=60s")
            time.sleep(1.5)
            samples[cluster].append((count, taken, cpu_seconds(cluster) - before))
    results = []
    for name, rows in zip(("without", "with"), samples.values(), strict=True):
        count, taken, cpu = map(sum, zip(*rows, strict=True))
        rates = [row[0] / row[1] for row in rows]
        results.append((count / taken, cpu / count))
        print(
            f"{name + ' the archive':<21}{count / taken:,.0f} writes/s"
            f" (rounds {min(rates):,.0f} to {max(rates):,.0f}), {cpu / count * 1e6:.0f} µs of CPU"
        )
    rate, cpu = (new / old for old, new in zip(*results, strict=True))
    print(f"{'ratio':<21}{rate:.3f} of the rate, {cpu:.3f} of the CPU")
    return count


def delay(cluster: Cluster, archive: Path) -> float:
    """The time from a call to its segment. A call right after an upload waits longest."""
    (segments,) = archive.glob("*/node1/segments")
    iam, last, started = cluster.iam(1), max(segments.glob("*.segment")), time.perf_counter()
    iam.tag_user(UserName="user0", Tags=[{"Key": "n", "Value": str(started)}])
    eventually(lambda: max(segments.glob("*.segment")) > last, 120, "a segment")
    return time.perf_counter() - started


def restore(cluster: Cluster, archive: Path, kek: str, at: str) -> None:
    target = ("--data-dir", archive.with_name("restored"), "--kek-file", kek)
    started = time.perf_counter()
    done = cluster.writ("backup", "restore", "--archive", archive, *target, "--output=json")
    taken, report = time.perf_counter() - started, json.loads(succeeds(done))["archive"]
    count = report["transactions"]
    started = time.perf_counter()
    succeeds(cluster.writ("export", "--at", at, "--archive", archive, "--kek-file", kek))
    export = time.perf_counter() - started
    print(f"{'export at a time':<21}{export:.1f} s, {export / taken:.2f} of a restore of {count:,}")
    command = [binary().with_name("bench"), "catch-up", "--json", f"--transactions={count}"]
    printed = subprocess.check_output([*command, "--directory", archive.parent])
    baseline = json.loads(printed)["rows"][-1]["per_second"]
    rates = {"replay": count * 1000 / report["replay_ms"], "whole restore": count / taken}
    print(f"{'bench catch-up':<21}{baseline:,.0f} transactions/s, for {count:,}")
    for name, rate in rates.items():
        print(f"{name:<21}{rate:,.0f} transactions/s, {rate / baseline:.2f} of catch-up")


def main(transactions: int = 200_000, seconds: int = 4, rounds: int = 6) -> None:
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as running:
        archive = Path(name) / "archive"
        archive.mkdir()
        plain, archiving = (
            running.enter_context(dev_cluster(Path(tempfile.mkdtemp(dir=name)), env))
            for env in ({}, {"WRIT_ARCHIVE_URL": str(archive)})
        )
        for cluster, user in itertools.product((plain, archiving), range(CLIENTS)):
            cluster.iam(1).create_user(UserName=f"user{user}")
        eventually(lambda: len(list(archive.rglob("*.last"))) >= 3, 120, "the base backups")
        count = compare(plain, archiving, seconds, rounds)
        delays = [delay(archiving, archive) for _ in range(DELAYS)]
        median = statistics.median(delays)
        print(f"{'until archived':<21}median {median:.2f} s, longest {max(delays):.2f} s")
        while count < transactions:
            count += write(archiving, 1)[0]
        archiving.wait("--stage=archived", "--timeout=60s")
        kek, at = kek_of(archiving), moment()
        running.close()
        restore(archiving, archive, kek, at)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
