"""The settings `quotas` and `kek_command`."""

import json
import os
import re
import signal

from support.calls import allow, refusal
from support.cluster import ROOT


def test_both_server_commands_refuse_a_fixed_quota_and_list_the_others(servers):
    page = (ROOT / "docs/reference/aws-api.md").read_text()
    for command in [("server", "config"), ("server",)]:
        done = servers.writ(*command, "--quotas", "AccessKeysPerUser=3")
        assert done.returncode == 1 and "`AccessKeysPerUser` is not" in done.stderr
        names = re.findall(r"\w+", done.stderr.partition("; use ")[2])
        assert "GroupsPerUser" in names and all(f"`{name}`" in page for name in names)
    assert "PolicySize=NUMBER" in servers.writ("server", "--quotas", "PolicySize=9k").stderr
    done = servers.writ("server", "config", "--quotas", "GroupsPerUser=100")
    assert done.returncode == 0 and "would not start" in done.stderr and "kek_file" in done.stderr


def test_raised_quotas_apply_and_raise_no_conflict_after_a_restart(servers):
    quotas = "GroupsPerUser=100,PolicySize=9000,UserPolicySize=20000,VersionsPerPolicy=6"
    node = servers.writer("--init", "--quotas", quotas).start().ready().create_account()
    iam, long = node.iam(), {"PolicyDocument": allow(*(f"shop:Get{n}" for n in range(600)))}
    arn = iam.create_policy(PolicyName="long", **long)["Policy"]["Arn"]
    for _ in range(5):
        iam.create_policy_version(PolicyArn=arn, **long)
    assert refusal(iam.create_policy_version, PolicyArn=arn, **long)[0] == "LimitExceeded"
    iam.create_user(UserName="ada")
    for name in "ab":
        iam.put_user_policy(UserName="ada", PolicyName=name, **long)
    assert "20000" in refusal(iam.put_user_policy, UserName="ada", PolicyName="c", **long)[2]
    assert iam.get_account_summary()["SummaryMap"]["PolicySizeQuota"] == 9000
    # An export fails if the account has a conflict.
    copy = servers.directory / "copy.json"
    copy.write_text(node.writ("export"))
    node.stop()
    node.start().ready().writ("import", copy)
    assert json.loads(node.writ("export")) == json.loads(copy.read_text())


def test_a_kek_command_may_leave_a_background_process(servers, tmp_path):
    script, pids = tmp_path / "print-kek", tmp_path / "pids"
    script.write_text(f"sleep 300 &\necho $! >> {pids}\ncat {servers.kek}\n")
    try:
        servers.add("--init", "--kek-command", f"sh {script}").start().ready().create_account()
    finally:
        for pid in pids.read_text().split():
            os.kill(int(pid), signal.SIGKILL)
