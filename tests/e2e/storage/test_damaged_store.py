"""A killed node's files are damaged: it starts whole or says what is wrong, and never opens less.

WRIT_DAMAGES is the number of times, 4 unless given; in turn a bit is flipped and a file's end cut
off. WRIT_SEED repeats the choice of files and places:

    WRIT_DAMAGES=100 .venv/bin/pytest tests/e2e/storage/test_damaged_store.py
"""

import os
import random
import shutil
from pathlib import Path

import pytest
from support.cluster import START_SECONDS, WRITERS, answers_200, eventually
from support.writers import PROGRESS_SECONDS, Client, check, wait_for_writes

DAMAGES = int(os.environ.get("WRIT_DAMAGES", "4"))
SEED = int(os.environ.get("WRIT_SEED", random.randrange(2**32)))

# sled may panic on a damaged file. A panic in Writ fails the test.
pytestmark = pytest.mark.expects_alarm(r"\balarm\b|/sled-")


@pytest.fixture
def cluster(own_cluster):
    """A cluster of which alarms are expected."""
    return own_cluster


def test_a_damaged_store_opens_whole_or_not_at_all(cluster, tmp_path, monkeypatch):
    choice = random.Random(SEED)
    monkeypatch.setenv("WRIT_SNAPSHOT_EVERY_RECORDS", "200")
    clients = [Client(cluster, number) for number in range(1, WRITERS + 1)]
    for client in clients:
        client.start()
    refused = 0
    try:
        for damage in range(DAMAGES):
            victim = choice.choice(cluster.numbers())
            where = f"damage {damage} of node {victim} (seed {SEED})"
            wait_for_writes(clients, f"writes before {where}")
            cluster.kill(victim)
            directory, sound = data_dir(cluster, victim), tmp_path / "sound"
            shutil.copytree(directory, sound)
            what = harm(choice, directory, damage % 2 == 0)
            if not opens(cluster, victim, f"{where}: {what}"):
                refused += 1
                cluster.kill(victim)
                shutil.rmtree(directory)
                shutil.copytree(sound, directory)
                cluster.restart(victim)
            shutil.rmtree(sound)
    finally:
        for client in clients:
            client.stopped.set()
        for client in clients:
            client.join(PROGRESS_SECONDS)
    print(f"{refused} of {DAMAGES} damaged stores were refused")
    assert [client.refused for client in clients] == [[] for _ in clients]
    assert "comes in two versions" not in cluster.output()
    cluster.wait("--timeout", "60s")
    for number in cluster.numbers():
        for client in clients:
            check(cluster.iam(number), client, f"node {number}, seed {SEED}")
    cluster.assert_equal_digests()


def data_dir(cluster, number: int) -> Path:
    command = cluster.node_command(number)
    return Path(command[command.index("--data-dir") + 1])


def harm(choice: random.Random, directory: Path, flips: bool) -> str:
    """Damages one file of a node's store; says how."""
    files = [path for path in (directory / "store").rglob("*") if path.is_file()]
    path = choice.choice(sorted(path for path in files if path.stat().st_size > 0))
    size, name = path.stat().st_size, path.relative_to(directory)
    at = choice.randrange(size)
    if flips:
        with path.open("r+b") as file:
            file.seek(at)
            byte = file.read(1)[0] ^ 1 << choice.randrange(8)
            file.seek(at)
            file.write(bytes([byte]))
        return f"a bit of byte {at} of {size} of {name} is flipped"
    os.truncate(path, at)
    return f"{name} ends after {at} of {size} bytes"


def opens(cluster, number: int, where: str) -> bool:
    """Whether a node gets ready; if not, it has ended and said why."""
    before = len(cluster.output())
    cluster.start_again(number)
    command, process = cluster.node_command(number), cluster.restarted[number]
    ready = f"http://{command[command.index('--listen-ops') + 1]}/readyz"
    eventually(
        lambda: process.poll() is not None or answers_200(ready),
        START_SECONDS,
        f"ready or ended after {where}",
    )
    if process.poll() is None:
        return True
    assert process.returncode not in (0, -11), where
    assert cluster.output()[before:].strip(), f"it ended without a word after {where}"
    return False
