"""Times findings, `who-can`, and comparisons that are built to exhaust the search.

PYTHONPATH=tests/e2e python tests/bench/bench_analysis.py [PRINCIPALS]

In the account, every principal has an inline policy, tags and two managed policies. Every user can
manage its own credentials, the roles trust each other in a ring, and 1 in 200 is an administrator.
The baselines are `writ export`, which only reads the account, and a comparison of equal files.
"""

import json
import sys
import tempfile
import time
from pathlib import Path

from support import dumps
from support.cluster import Cluster, dev_cluster
from support.statements import exhausting_pairs

# `dumps.generate` makes this many users and roles for each hundred entities.
PRINCIPALS_PER_HUNDRED = 75
QUOTAS = {"WRIT_QUOTAS": "UsersPerAccount=200000"}


def account(principals: int) -> str:
    dump = dumps.generate(-(-principals // PRINCIPALS_PER_HUNDRED))
    actions = ["iam:CreateAccessKey", "iam:UpdateLoginProfile"]
    myself = dumps.document(actions, Resource=dumps.arn("user/hq/${aws:username}"))
    own = dumps.policy("self-service", v1=myself)
    everything = dumps.policy("everything", v1=dumps.document("*"))
    dump["Policies"] += [own, everything]
    for group in dump["GroupDetailList"]:
        group["AttachedManagedPolicies"].append({"PolicyArn": own["Arn"]})
    for administrator in dump["UserDetailList"][::200] + dump["RoleDetailList"][::200]:
        administrator["AttachedManagedPolicies"].append({"PolicyArn": everything["Arn"]})
    return json.dumps(dump)


def seconds(cluster: Cluster, *command: str) -> tuple[float, str]:
    started = time.perf_counter()
    done = cluster.writ(*command)
    # The ring is longer than the search follows, which the commands report with 5.
    assert done.returncode in (0, 5), done.stderr
    assert "limit of steps" not in done.stderr, done.stderr
    return time.perf_counter() - started, done.stderr.partition("\n")[0]


def exhaust(cluster: Cluster, directory: Path) -> None:
    old, new = directory / "old.json", directory / "new.json"
    for name, (before, after) in exhausting_pairs().items():
        old.write_text(before)
        new.write_text(after)
        times = []
        for other in (old, new):
            started = time.perf_counter()
            done = cluster.writ("policy", "diff", "--alone", old, other)
            times.append(time.perf_counter() - started)
            assert done.returncode in (0, 4, 5), done.stderr
        result = done.stdout.splitlines()[-1].partition(": ")[2]
        print(f"{name:<14}{times[1]:>6.2f} s  {times[1] / times[0]:>5.1f} of equal files  {result}")


def main(principals: int = 10_000) -> None:
    with tempfile.TemporaryDirectory() as name:
        file = Path(name) / "dump.json"
        file.write_text(account(principals))
        with dev_cluster(Path(name), QUOTAS) as cluster:
            exhaust(cluster, Path(name))
            seconds(cluster, "import", str(file))
            cluster.wait("--timeout", "60s")
            export, _ = seconds(cluster, "export")
            print(f"{'export':<10}{export:>7.2f} s")
            request = ("--action", "s3:GetObject", "--resource", "*")
            for command in [("findings",), ("who-can", *request)]:
                taken, note = seconds(cluster, "access", *command)
                print(f"{command[0]:<10}{taken:>7.2f} s  {taken / export:.2f} of export  {note}")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
