"""Measures the state that read replicas leave behind when they come and go.

PYTHONPATH=tests/e2e python tests/bench/bench_churn.py [REPLICAS]

A backup of an otherwise empty cluster stands for the control state. The leader prunes every five
minutes, so the run takes up to ten minutes longer than the replicas do.
"""

import shutil
import sys
import tempfile
import time
from pathlib import Path

from support.cluster import eventually
from support.seeds import seeded
from support.servers import Server, Servers

PRUNE_SECONDS = 660
POLL_SECONDS = 5


def backup_bytes(writer: Server, path: Path) -> int:
    path.unlink(missing_ok=True)
    writer.writ("backup", "create", path, "--as-node", writer.data_dir)
    return path.stat().st_size


def is_pruned(writer: Server) -> bool:
    time.sleep(POLL_SECONDS)
    return len(writer.status()["nodes"]) == 1


def main(directory: Path, count: int) -> None:
    with Servers(directory) as servers:
        (writer,), flags = seeded(servers, 1)
        writer.start().ready().create_account()
        first = backup_bytes(writer, directory / "backup")
        replica = servers.add("--role=replica", "--cluster-leave-on-stop", *flags)
        for _ in range(count):
            replica.start().ready().stop()
            shutil.rmtree(replica.data_dir)
        peak = backup_bytes(writer, directory / "backup")
        eventually(lambda: is_pruned(writer), PRUNE_SECONDS, "the pruning")
        last = backup_bytes(writer, directory / "backup")
    print(f"first: {first} bytes; after {count} replicas: {peak}; pruned: {last}")
    print(f"ratio: {last / first:.2f}")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch), int(sys.argv[1]) if sys.argv[1:] else 1000)
