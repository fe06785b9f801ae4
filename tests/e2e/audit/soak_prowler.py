"""Runs all of Prowler's IAM checks, and compares them with `writ compliance report`.

`tests/soak prowler` runs this file in a network namespace that has only loopback.
"""

import json
import os
import re
import socket
import subprocess
from collections import defaultdict

from support.aged_account import AgedAccount, enable_mfa, report
from support.check_clients import policy
from support.servers import ACCOUNT

# These checks must name the same principals.
BY_PRINCIPAL = {
    "user-mfa": "iam_user_mfa_enabled_console_access",
    "root-mfa": "iam_root_mfa_enabled",
    "root-keys": "iam_no_root_access_key",
    "root-use": "iam_avoid_root_usage",
    "unused-passwords": "iam_user_console_access_unused",
    "unused-keys": "iam_user_accesskey_unused",
    "old-keys": "iam_rotate_access_key_90_days",
}
# Prowler passes an old credential that was never used. Writ counts from its creation.
NEVER_USED = {"unused-passwords": "user/admin", "unused-keys": "user/robot"}
# These checks must give the same verdict.
BY_VERDICT = {
    "password-length": "iam_password_policy_minimum_length_14",
    "password-characters": "iam_password_policy_number",
    "password-reuse": "iam_password_policy_reuse_24",
    "password-expiry": "iam_password_policy_expires_passwords_within_90_days_or_less",
}
# Writ has no EC2, no organization policies but SCPs, and few built-in AWS managed policies.
EXPECTED_ERRORS = re.compile(
    "calling the DescribeRegions operation"
    "|calling the ListPolicies operation.*SERVICE_CONTROL_POLICY"
    "|policy/(AWSSupportAccess|SecurityAudit|AWSCloudShellFullAccess) was not found"
)


def scan(account, directory):
    """Returns the resources that fail each check with a result."""
    directory.mkdir()
    env = {
        **os.environ,
        **account.keys["fresh"].environment(),
        "AWS_ENDPOINT_URL": account.endpoint(),
        "HOME": str(directory),
    }
    flags = "aws --service iam --region us-east-1 --no-banner --no-color --ignore-exit-code-3"
    flags += " -M json-ocsf -o . -F scan --log-level ERROR --log-file errors.json"
    command = [os.environ["PROWLER"], *flags.split()]
    subprocess.run(command, cwd=directory, env=env, check=True, timeout=1200)
    errors = (directory / "errors.json").read_text().splitlines()
    assert [error for error in errors if not EXPECTED_ERRORS.search(error)] == []
    failed = defaultdict(set)
    for result in json.loads((directory / "scan.ocsf.json").read_text()):
        resources = failed[result["metadata"]["event_code"]]
        if result["status_code"] == "FAIL":
            resources.add(result["resources"][0]["uid"])
    return dict(failed)


def compare(account, directory, only_ours):
    theirs, ours = scan(account, directory), report(account.servers.writ)
    for check, other in BY_PRINCIPAL.items():
        extra = [f"arn:aws:iam::{ACCOUNT}:{only_ours[check]}"] if check in only_ours else []
        named = {finding["resource"] for finding in ours[check]["findings"]}
        assert sorted(named) == sorted([*theirs[other], *extra]), check
    for check, other in BY_VERDICT.items():
        assert bool(ours[check]["findings"]) == bool(theirs[other]), check
    assert len(theirs) >= 48
    failing = [check for check in BY_PRINCIPAL | BY_VERDICT if ours[check]["findings"]]
    print(f"agreement {directory.name}: {len(theirs)} checks gave results; both fail {failing}")
    return failing


def test_prowler_agrees_before_and_after_hardening(servers, tmp_path):
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run `tests/soak prowler`"
    account = AgedAccount(servers)
    iam = account.node.iam()
    add_other_entities(iam)
    iam.update_account_password_policy(MinimumPasswordLength=8, MaxPasswordAge=365)
    assert compare(account, tmp_path / "before", NEVER_USED) == list(BY_PRINCIPAL | BY_VERDICT)

    # Prowler's limits are stricter than those of PCI DSS.
    iam.update_account_password_policy(MinimumPasswordLength=14, PasswordReusePrevention=24)
    account.node.writ("compliance", "apply")
    for user in ("fresh", ACCOUNT):
        enable_mfa(iam, user)
    # A restart drops the cached credential report.
    account.node.stop()
    account.node.start().ready()
    assert compare(account, tmp_path / "after", {}) == ["root-keys", "root-use", "old-keys"]


def add_other_entities(iam):
    """Gives Prowler's checks of groups, roles and policies something to read."""
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole"}
    for name, principal in [("web", {"Service": "ec2.amazonaws.com"}), ("ops", {"AWS": ACCOUNT})]:
        document = {"Version": "2012-10-17", "Statement": [{**trust, "Principal": principal}]}
        iam.create_role(RoleName=name, AssumeRolePolicyDocument=json.dumps(document))
    for name in ("spare", "attached"):
        made = iam.create_policy(PolicyName=name, PolicyDocument=policy({"Action": "*"}))
    iam.attach_role_policy(RoleName="web", PolicyArn=made["Policy"]["Arn"])
    iam.create_group(GroupName="ops")
    iam.add_user_to_group(GroupName="ops", UserName="admin")
    iam.attach_group_policy(
        GroupName="ops", PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess"
    )
