"""Times `writ access findings` and `who-can` beside `writ export`, which only reads the account.

PYTHONPATH=tests/e2e python tests/bench/bench_findings.py [PRINCIPALS]

Every principal has an inline policy, tags and two managed policies. Every user can manage its own
credentials, the roles trust each other in a ring, and some principals are administrators.
"""

import json
import sys
import tempfile
import time
from pathlib import Path

from support import dumps
from support.cluster import Cluster, dev_cluster

# `dumps.generate` makes this many users and roles for each hundred entities.
PRINCIPALS_PER_HUNDRED = 75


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


def main(principals: int = 10_000) -> None:
    with tempfile.TemporaryDirectory() as name:
        file = Path(name) / "dump.json"
        file.write_text(account(principals))
        with dev_cluster(Path(name)) as cluster:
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
