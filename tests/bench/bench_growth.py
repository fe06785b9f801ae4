"""Measures each node's memory, disk and descriptors while entities come and go, without a restart.

WRIT_BIN=target/dist/writ PYTHONPATH=tests/e2e python tests/bench/bench_growth.py [ROUNDS]

Each round uses new names, a new policy and new credentials, and then deletes them. Small limits and
large policies fill the log, the caches and the kept deletions early, so later growth is a leak.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from botocore.credentials import Credentials
from support.cluster import Cluster, Node, dev_cluster

MIB = 1 << 20
SAMPLES = 12
LIMITS = {
    "WRIT_SNAPSHOT_EVERY_BYTES": str(16 * MIB),
    "WRIT_CHANGES_BYTES_MAX": str(MIB),
    "WRIT_CHECKS_PREPARED_BYTES_MAX": str(4 * MIB),
}


def policy(**statement: object) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", **statement}})


def signing_as(client: Any, key: dict[str, str]) -> Any:
    """Reuses a client, because a new one costs more than a round."""
    parts = key["AccessKeyId"], key["SecretAccessKey"], key.get("SessionToken")
    client._request_signer._credentials = Credentials(*parts)
    return client


class Workload:
    def __init__(self, cluster: Cluster, writer: int) -> None:
        self.iam, self.sts = cluster.iam(writer), cluster.sts(writer)
        self.everywhere = cluster.iam(writer, prefix="~all")
        self.replica = cluster.iam(len(cluster.nodes))

    def run_round(self, name: str) -> None:
        iam = self.iam
        user = iam.create_user(UserName=name)["User"]["Arn"]
        key = iam.create_access_key(UserName=name)["AccessKey"]
        trust = policy(Action="sts:AssumeRole", Principal={"AWS": user})
        role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        large = policy(Sid=name.ljust(10_000, "x"), Action="iam:GetUser", Resource=user)
        self.everywhere.put_role_policy(RoleName=name, PolicyName=name, PolicyDocument=large)
        session = signing_as(self.sts, key).assume_role(RoleArn=role, RoleSessionName=name)
        signing_as(self.replica, session["Credentials"]).get_user(UserName=name)
        iam.delete_role_policy(RoleName=name, PolicyName=name)
        iam.delete_role(RoleName=name)
        iam.delete_access_key(UserName=name, AccessKeyId=key["AccessKeyId"])
        iam.delete_user(UserName=name)


def usage(node: Node) -> tuple[int, int, int]:
    """Returns the resident MiB, the MiB on disk without the audit trail, and the descriptors."""
    process = Path(f"/proc/{node.pid}")
    resident_kib = (process / "status").read_text().split("VmRSS:")[1].split()[0]
    # `du` fails if the node deletes a file meanwhile, but still prints the sum.
    du = ["du", "-sm", "--exclude=audit", node.data_dir]
    disk = subprocess.run(du, capture_output=True, check=False).stdout.split()[0]
    return int(resident_kib) >> 10, int(disk), len(list((process / "fd").iterdir()))


def main(cluster: Cluster, rounds: int) -> None:
    workloads, step = [Workload(cluster, writer) for writer in (1, 2, 3)], max(rounds // SAMPLES, 1)
    samples = []
    print("rounds, then (memory in MiB, disk in MiB, descriptors) of each node")
    for number in range(1, step * SAMPLES + 1):
        workloads[number % len(workloads)].run_round(f"n{number}")
        if number % step == 0:
            nodes = [usage(node) for node in cluster.nodes]
            samples.append([sum(column) for column in zip(*nodes, strict=True)])
            print(number, *nodes, flush=True)
    quarter, columns = SAMPLES // 4, zip(*samples, strict=True)
    for name, column in zip(("memory", "disk", "descriptors"), columns, strict=True):
        ratio = sum(column[-quarter:]) / sum(column[-2 * quarter : -quarter])
        print(f"{name}: the last quarter has {ratio:.2f} times as much as the third")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch, dev_cluster(Path(scratch), LIMITS) as started:
        main(started, int(sys.argv[1]) if sys.argv[1:] else 7200)
