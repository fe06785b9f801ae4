"""Nodes are killed while clients write at all of them; nothing that was acknowledged is lost.

WRIT_KILLS is the number of kills: 8 unless given, and 200 for a long run by hand or by night. After
each third the node is killed once more while it opens:

    WRIT_KILLS=200 .venv/bin/pytest tests/e2e/storage/test_crash.py

WRIT_SEED repeats the choice of victims.
"""

import os
import random

from support.cluster import WRITERS
from support.writers import (
    PROGRESS_SECONDS,
    Client,
    check,
    wait_for_writes,
)

KILLS = int(os.environ.get("WRIT_KILLS", "8"))
SEED = int(os.environ.get("WRIT_SEED", random.randrange(2**32)))


def test_acknowledged_writes_survive_kills_of_any_node(cluster):
    choice = random.Random(SEED)
    clients = [Client(cluster, number) for number in range(1, WRITERS + 1)]
    for client in clients:
        client.start()
    try:
        for kill in range(KILLS):
            victim = choice.choice(cluster.numbers())
            wait_for_writes(clients, f"writes before kill {kill} of node {victim} (seed {SEED})")
            cluster.kill(victim)
            # The others go on meanwhile: no write needs another node.
            others = [client for number, client in enumerate(clients, 1) if number != victim]
            wait_for_writes(others, f"writes while node {victim} is down (seed {SEED})")
            if kill % 3 == 2:
                cluster.kill_while_it_opens(victim, choice.uniform(0, 0.5))
            cluster.restart(victim)
    finally:
        for client in clients:
            client.stopped.set()
        for client in clients:
            client.join(PROGRESS_SECONDS)

    assert not any(client.is_alive() for client in clients)
    assert [client.refused for client in clients] == [[], [], []]
    cluster.wait("--timeout", "60s")
    for number in cluster.numbers():
        for client in clients:
            check(cluster.iam(number), client, f"node {number}, seed {SEED}")
    cluster.assert_equal_digests()
