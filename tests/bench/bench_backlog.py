"""Times a backlog on a link of 256 kbit/s, as a multiple of its bytes' own time. It needs root.

PYTHONPATH=tests/e2e python tests/bench/bench_backlog.py
"""

import os
import re
import tempfile
import time
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from support.check_clients import policy
from support.cluster import START_SECONDS, eventually
from support.regions import OPS, Regions, regions

KBIT_PER_S = 256


def committed_bytes(site: Regions) -> float:
    metrics = site.host(1).call(lambda: urlopen(f"http://{OPS}/metrics").read())
    return float(re.findall(rb"^writ_commit_bytes_sum (\S+)", metrics, re.MULTILINE)[0])


def measure(site: Regions, count: int, length: int) -> None:
    def write(iam: Any) -> None:
        for number in range(count):
            document = policy({"Action": f"s3:Get{os.urandom(length // 2).hex()}"})
            iam.create_policy(PolicyName=f"p{number}", PolicyDocument=document)

    site.network.cut_off(3)
    before = committed_bytes(site)
    site.iam(1, write)
    backlog = committed_bytes(site) - before
    site.network.narrow(3, KBIT_PER_S)
    site.network.heal()
    # The time until a node dials again is not the link's.
    eventually(lambda: site.network.narrowed_bytes(3) > 4000, START_SECONDS, "the first bytes")
    start = time.monotonic()
    site.expect_writ(1, "user", "disable", "eve", "--timeout=5m")
    ratio = (time.monotonic() - start) / (backlog * 8 / KBIT_PER_S / 1000)
    carried = site.network.narrowed_bytes(3) / backlog
    print(f"{count} policies, {backlog:.0f} bytes: {ratio:.2f} in time, {carried:.2f} in bytes")


if __name__ == "__main__":
    for shape in (150, 4000), (1000, 300):
        with tempfile.TemporaryDirectory() as name, regions(Path(name)) as started:
            measure(started, *shape)
