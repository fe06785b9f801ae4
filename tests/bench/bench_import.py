"""Times `writ import` in `writ dev`.

PYTHONPATH=tests/e2e python tests/bench/bench_import.py [ENTITIES]
"""

import json
import sys
import tempfile
import time
from pathlib import Path

from support import dumps
from support.cluster import Cluster, dev_cluster


def measure(cluster: Cluster, label: str, *commands: list[str]) -> None:
    started = time.perf_counter()
    for command in commands:
        done = cluster.writ(*command)
        assert done.returncode == 0, done.stdout[-2000:] + done.stderr
    print(f"{label:<36}{time.perf_counter() - started:>7.2f} s")


def main(entities: int = 10_000) -> None:
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        file = directory / "dump.json"
        file.write_text(json.dumps(dumps.generate(entities // 100), indent=4))
        print(f"{entities} entities, {file.stat().st_size >> 20} MiB, 3 writers and 1 replica")
        with dev_cluster(directory) as cluster:
            measure(cluster, "dry run", ["import", "--dry-run", str(file)])
            measure(cluster, "import, until visible at all nodes", ["import", str(file)], ["wait"])
            measure(cluster, "import again", ["import", str(file)])
            measure(cluster, "export", ["export"])


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
