"""Times the failover from an idle leader that freezes, for this build and for another binary.

PYTHONPATH=tests/e2e python tests/bench/bench_failover.py BASELINE [ROUNDS]

SIGSTOP leaves the leader's connections open, so only timeouts can reveal the failure.
"""

import os
import random
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support.cluster import WRITER_NUMBERS, binary, dev_cluster, eventually

# Longer than a node needs to become quiet.
IDLE_SECONDS = 12
MEASURES = ("a new name is confirmed", "a peer closes the stream")


def timed(call: Callable[[], object]) -> float:
    began = time.monotonic()
    call()
    return time.monotonic() - began


def failover_seconds() -> tuple[float, float]:
    with tempfile.TemporaryDirectory() as name, dev_cluster(Path(name)) as cluster:
        leader = cluster.status(1)["leader"]
        peer = next(number for number in WRITER_NUMBERS if number != leader)
        iam = cluster.iam(peer, prefix="~confirmed")
        connected = f'writ_replication_connected{{peer="{leader}"}}'
        eventually(lambda: cluster.metric(peer, connected) == 1, 30)
        # The call above wrote its key's last use, so the idle time starts here.
        # The random part varies the time since the last heartbeat.
        time.sleep(IDLE_SECONDS + random.random())
        os.kill(cluster.node(leader).pid, signal.SIGSTOP)
        try:
            with ThreadPoolExecutor() as pool:
                confirmed = pool.submit(timed, lambda: iam.create_user(UserName="ada"))
                closed = timed(lambda: eventually(lambda: not cluster.metric(peer, connected), 30))
                return confirmed.result(), closed
        finally:
            cluster.kill(leader)


if __name__ == "__main__":
    programs = (str(binary()), sys.argv[1])
    rounds: tuple[list[tuple[float, float]], ...] = ([], [])
    for _ in range(int(sys.argv[2]) if len(sys.argv) > 2 else 5):
        for program, results in zip(programs, rounds, strict=True):
            os.environ["WRIT_BIN"] = program
            results.append(failover_seconds())
    for index, measure in enumerate(MEASURES):
        new, old = (statistics.median(it[index] for it in results) for results in rounds)
        print(f"{measure}: {new:.2f} s, baseline {old:.2f} s, ratio {new / old:.2f}")
