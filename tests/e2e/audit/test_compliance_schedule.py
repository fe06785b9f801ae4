"""The Raft leader applies the compliance preset on a schedule, and no run widens access."""

import gzip
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support import programs
from support.aged_account import AgedAccount
from support.cluster import eventually, metric_at
from support.seeds import one_cluster, seeded
from support.servers import ACCOUNT

SCHEDULE = (f"--compliance-accounts={ACCOUNT}", "--compliance-every-s=1")
CHANGES, FAILING = "writ_compliance_changes_total", "writ_compliance_failing"


def test_the_schedule_disables_unused_credentials_and_records_each_change(servers):
    account = AgedAccount(servers)
    node = account.node
    assert metric_at(node.ops, CHANGES) == 0
    node.stop()
    node.start(*SCHEDULE, f"--compliance-exempt-users=arn:aws:iam::{ACCOUNT}:user/Admin").ready()
    eventually(lambda: metric_at(node.ops, CHANGES) == 5, 30, "the changes")
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        account.iam("idle").get_user()
    assert not policy(node.iam())["AllowUsersToChangePassword"]
    node.stop()
    files = node.data_dir.glob("audit/AWSLogs/*/CloudTrail/**/*.gz")
    records = [it for at in files for it in json.loads(gzip.decompress(at.read_bytes()))["Records"]]
    records = [it for it in records if it.get("userAgent") == "writ-compliance-schedule"]
    assert {it["userIdentity"]["type"] for it in records} == {"AWSService"}
    assert {(it["eventName"], it["requestParameters"].get("userName")) for it in records} == {
        ("ApplyCompliancePreset", None),
        ("UpdateAccountPasswordPolicy", None),
        ("DeleteLoginProfile", "idle"),
        ("UpdateAccessKey", "idle"),
        ("UpdateAccessKey", "robot"),
        ("UpdateServiceSpecificCredential", "robot"),
    }


def test_the_schedule_waits_until_the_writers_agree_on_the_time(servers):
    writers, _ = seeded(servers, 2)
    first, second = writers
    ahead = {"LD_PRELOAD": programs.libfaketime(), "FAKETIME": "+60"}
    second.start(*SCHEDULE, env=ahead | {"FAKETIME_DONT_FAKE_MONOTONIC": "1"})
    one_cluster([first.start(*SCHEDULE), second])
    first.create_account()

    def totals():
        return [sum(metric_at(it.ops, name) for it in writers) for name in (CHANGES, FAILING)]

    eventually(lambda: any("confirm the time" in it.log.read_text() for it in writers), 30)
    eventually(lambda: totals() == [0, 1], 30, "a failed run")
    second.kill()
    second.start(*SCHEDULE).ready()
    eventually(lambda: totals() == [1, 0], 30, "a run")


def test_the_preset_does_not_replace_a_policy_that_changed_after_its_plan(servers):
    node = servers.writer("--init").start().ready().create_account()
    iam = node.iam()
    iam.update_account_password_policy(AllowUsersToChangePassword=True)
    node.kill()
    # Each sync of the audit journal takes long. The administrator's call queues behind the start
    # of the preset, so it runs after the plan and before the plan's change.
    programs.from_system("strace", "strace")
    segment = node.data_dir / "audit/journal" / f"{2:016}"
    slow = ["strace", "-Df", "--seccomp-bpf", "-P", segment, "--trace=fdatasync"]
    iam = node.start(wrapper=[*slow, "--inject=fdatasync:delay_exit=500ms"]).ready().iam()
    with ThreadPoolExecutor() as pool:
        pool.submit(servers.writ, "compliance", "apply")
        eventually(lambda: b"ApplyCompliancePreset" in segment.read_bytes(), 30)
        iam.update_account_password_policy(MinimumPasswordLength=30)
    kept = policy(iam)
    assert (kept["MinimumPasswordLength"], kept["AllowUsersToChangePassword"]) == (30, False)


@pytest.mark.parametrize("flag", ["accounts=12", "every-s=0", "exempt-users=ada"])
def test_a_bad_setting_stops_the_node(servers, flag):
    node = servers.writer("--init", f"--compliance-{flag}").start()
    assert node.process.wait(30) != 0
    assert "`compliance." in node.log.read_text()


def policy(iam):
    return iam.get_account_password_policy()["PasswordPolicy"]
