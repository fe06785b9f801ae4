"""Counts the instructions of one cached decision, in this build and in a baseline.

PYTHONPATH=tests/e2e python tests/bench/bench_check_instructions.py BASELINE_BINARY

It needs valgrind. Callgrind counts only inside `Checker::decide`, so the load does not matter.
"""

import os
import re
import sys
import tempfile
from pathlib import Path

import requests
from support.check_clients import make_api_key, policy
from support.cluster import binary
from support.servers import Servers

BATCHES, BATCH = 200, 100
FUNCTION = "server::authz::checker::Checker::decide"


def instructions(program: str, batches: int, has_grant: bool) -> int:
    os.environ["WRIT_BIN"] = program
    with tempfile.TemporaryDirectory() as directory, Servers(Path(directory)) as servers:
        node = servers.writer("--init").start().ready().create_account()
        iam = node.iam()
        key, _ = make_api_key(iam, "application")
        arn = iam.create_user(UserName="ada")["User"]["Arn"]
        iam.create_group(GroupName="staff")
        document = policy({"Action": "shop:Get*"})
        iam.put_group_policy(GroupName="staff", PolicyName="p", PolicyDocument=document)
        if has_grant:
            node.writ("grant", "--user", "ada", "--group", "staff", "--for", "1h")
        else:
            iam.add_user_to_group(GroupName="staff", UserName="ada")
        node.stop()

        profile = Path(directory) / "profile"
        options = [f"--toggle-collect={FUNCTION}", f"--callgrind-out-file={profile}"]
        node.start(wrapper=["valgrind", "--tool=callgrind", *options]).ready()
        body = {"checks": [{"principal": arn, "action": "shop:GetOrder", "resource": "*"}] * BATCH}
        url, headers = f"http://{node.aws}/v1/check/batch", {"Authorization": f"Bearer {key}"}
        for _ in range(batches):
            reply = requests.post(url, json=body, headers=headers, timeout=60).json()
            assert all(result["allowed"] for result in reply["results"]), reply
        node.stop()
        return int(re.findall(r"^totals: (\d+)", profile.read_text(), re.MULTILINE)[0])


def per_check(program: str, has_grant: bool) -> float:
    """Subtracts a short run, which has the same cache miss."""
    short, long = (instructions(program, count, has_grant) for count in (1, 1 + BATCHES))
    assert short > 0, f"{program} has no function {FUNCTION}"
    return (long - short) / (BATCHES * BATCH)


def main() -> None:
    own = str(binary())
    baseline = per_check(sys.argv[1], has_grant=False)
    print(f"baseline: {baseline:.0f} instructions")
    for label, has_grant in ("without a grant", False), ("with a grant", True):
        count = per_check(own, has_grant)
        print(f"{label}: {count:.0f} instructions, {count / baseline:.3f} times the baseline")


if __name__ == "__main__":
    main()
