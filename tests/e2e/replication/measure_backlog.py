"""Prints the time of a backlog on a link of 256 kbit/s, as a multiple of its bytes' own time.

`WRIT_BACKLOG` is the number of policies and the length of each, such as `1000x300`.
"""

import os
import re
import time
from urllib.request import urlopen

from support.check_clients import policy
from support.cluster import eventually
from support.deployment import OPS_PORT

KBIT_PER_S = 256


def test_backlog(deployment):
    count, length = map(int, os.getenv("WRIT_BACKLOG", "150x4000").split("x"))

    def committed():
        metrics = deployment.host(1).call(
            lambda: urlopen(f"http://127.0.0.1:{OPS_PORT}/metrics").read()
        )
        return float(re.search(rb"^writ_commit_bytes_sum (\S+)", metrics, re.MULTILINE)[1])

    def write(iam):
        for number in range(count):
            document = policy({"Action": f"s3:Get{os.urandom(length // 2).hex()}"})
            iam.create_policy(PolicyName=f"p{number}", PolicyDocument=document)

    deployment.iam(1, lambda iam: iam.create_user(UserName="eve"))
    deployment.wait()
    deployment.network.cut_off(3)
    before = committed()
    deployment.iam(1, write)
    backlog = committed() - before
    deployment.network.narrow(3, KBIT_PER_S)
    deployment.network.heal()
    # The time until a node dials again is not the link's.
    eventually(lambda: deployment.network.narrowed_bytes(3) > 4000, 60, "the first bytes")
    start = time.monotonic()
    deployment.expect_writ(1, "user", "disable", "eve", "--timeout=5m")
    ratio = (time.monotonic() - start) / (backlog * 8 / KBIT_PER_S / 1000)
    carried = deployment.network.narrowed_bytes(3) / backlog
    print(f"\n{count} transactions, {backlog:.0f} bytes: time {ratio:.2f}, bytes {carried:.2f}")
