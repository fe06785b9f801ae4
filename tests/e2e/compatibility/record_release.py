"""Records a release for test_compatibility.py. See tests/released/README.md."""

import argparse
import json
import os
import subprocess
import tarfile
import tempfile
import time
from pathlib import Path
from unittest import mock

import interface
import released
from support import totp
from support.cluster import ROOT, START_SECONDS, Cluster, eventually

ARN = "arn:aws:iam::123456789012"
ADA = {"UserName": "ada"}
POLICY = {"PolicyArn": f"{ARN}:policy/storage"}
PASSWORD = "Test-only-password-1"
TAGS = [{"Key": "team", "Value": "blå"}]
OIDC_PROVIDER = f"{ARN}:oidc-provider/login.example.com"

# No reply may depend on the date or on the last use of a credential.
READS = [
    (
        "get_account_authorization_details",
        {"Filter": ["User", "Group", "Role", "LocalManagedPolicy"]},
    ),
    ("get_account_password_policy", {}),
    ("get_login_profile", ADA),
    ("get_open_id_connect_provider", {"OpenIDConnectProviderArn": OIDC_PROVIDER}),
    ("list_access_keys", ADA),
    ("list_account_aliases", {}),
    ("list_mfa_devices", ADA),
    ("list_service_specific_credentials", ADA),
]
DECISIONS = [
    (f"{ARN}:user/eng/ada", "s3:PutObject", "allow"),
    (f"{ARN}:user/eng/ada", "s3:DeleteBucket", "deny"),
    (f"{ARN}:user/eng/ada", "ec2:RunInstances", "deny"),
    (f"{ARN}:user/in-log-tail", "s3:PutObject", "allow"),
    (f"{ARN}:user/contested", "s3:PutObject", "deny"),
]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the release's commit or tag; names the output directory")
    parser.add_argument("binary", help="the `writ` built from that commit")
    arguments = parser.parse_args()
    environment = {
        "PATH": os.environ["PATH"],
        "WRIT_BIN": arguments.binary,
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    output = released.DIRECTORY / arguments.commit
    output.mkdir(exist_ok=True)
    with (
        tempfile.TemporaryDirectory() as data,
        tempfile.TemporaryDirectory() as scratch,
        mock.patch.dict(os.environ, environment, clear=True),
    ):
        record_data(Path(data), output)
        record_interface(arguments.commit, Path(scratch), output)


def record_data(directory: Path, output: Path):
    with released.running(directory) as cluster:
        with mock.patch.dict(os.environ, WRIT_SNAPSHOT_EVERY_RECORDS="5"):
            restart(cluster)
        expected = create_entities(cluster)
        # A trimmed log forces the next start to read the snapshot.
        eventually(lambda: write_and_check_trimmed(cluster), START_SECONDS, "trimmed logs")
        # With the default settings the nodes take no further snapshot.
        restart(cluster)
        iam = cluster.iam(2, prefix="~all/~confirmed")
        iam.create_user(UserName="in-log-tail")
        iam.add_user_to_group(GroupName="engineers", UserName="in-log-tail")
        iam.delete_user(UserName="deleted-in-log-tail")
        create_conflict(cluster)
        cluster.assert_equal_digests()
        for number in cluster.numbers():
            snapshot = cluster.metric(number, "writ_snapshot_lsn")
            assert 0 < snapshot < cluster.metric(number, "writ_log_last")
        for principal, action, decision in DECISIONS:
            assert released.decision(cluster, 1, principal, action) == decision, (principal, action)
        expected["decisions"] = DECISIONS
        expected["reads"] = [(*read, released.answer(cluster.iam(1), *read)) for read in READS]
        (expected["conflict"],) = released.conflicts(cluster, 1)
    (output / "expected.json").write_text(json.dumps(expected, indent=1) + "\n")
    with tarfile.open(output / "data.tar.xz", "w:xz") as archive:
        for path in sorted(directory.iterdir()):
            # These files name the temporary directory, and no node reads them.
            if not any(map(path.match, ("env", "output.log", "command-*.json"))):
                archive.add(path, path.name)


def record_interface(commit: str, directory: Path, output: Path):
    paths = interface.PROTOS, interface.CHART_SCHEMA
    sources = subprocess.check_output(["git", "archive", commit, *paths], cwd=ROOT)
    with released.running(directory) as cluster:
        subprocess.run(["tar", "-xf", "-"], input=sources, cwd=directory, check=True)
        entries = interface.entries(cluster, directory)
    for superseded in released.DIRECTORY.glob("*/interface.txt"):
        superseded.unlink()
    (output / "interface.txt").write_text("\n".join(sorted(entries)) + "\n")


def create_entities(cluster: Cluster) -> dict:
    """Fills the account and returns the credentials of the user `ada`."""
    iam = cluster.iam(1, prefix="~all/~confirmed")
    iam.create_account_alias(AccountAlias="released")
    iam.update_account_password_policy(MinimumPasswordLength=12, AllowUsersToChangePassword=True)
    iam.create_policy(PolicyName="storage", PolicyDocument=policy("Allow", "s3:Get*"), Tags=TAGS)
    iam.create_policy_version(**POLICY, PolicyDocument=policy("Allow", "s3:*"), SetAsDefault=True)
    iam.create_group(GroupName="engineers")
    iam.attach_group_policy(GroupName="engineers", **POLICY)
    iam.create_user(**ADA, Path="/eng/", Tags=TAGS)
    iam.add_user_to_group(GroupName="engineers", **ADA)
    iam.put_user_policy(**ADA, PolicyName="keep", PolicyDocument=policy("Deny", "s3:DeleteBucket"))
    iam.create_user(UserName="deleted-in-log-tail")
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": f"{ARN}:root"}}
    iam.create_role(
        RoleName="deployer",
        AssumeRolePolicyDocument=document(trust),
        PermissionsBoundary=POLICY["PolicyArn"],
    )
    iam.attach_role_policy(
        RoleName="deployer", PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess"
    )
    iam.create_instance_profile(InstanceProfileName="hosts")
    iam.add_role_to_instance_profile(InstanceProfileName="hosts", RoleName="deployer")
    iam.create_open_id_connect_provider(
        Url="https://login.example.com", ClientIDList=["app"], ThumbprintList=["a" * 40]
    )

    iam.create_login_profile(**ADA, Password=PASSWORD)
    iam.create_service_specific_credential(**ADA, ServiceName="codecommit.amazonaws.com")
    active, inactive = (iam.create_access_key(**ADA)["AccessKey"] for _ in range(2))
    iam.update_access_key(**ADA, AccessKeyId=inactive["AccessKeyId"], Status="Inactive")
    made = iam.create_virtual_mfa_device(VirtualMFADeviceName="phone")
    device = totp.Device(made["VirtualMFADevice"])
    # The node remembers a device's clock drift. This device has none.
    device.next = int(time.time()) // totp.STEP_SECONDS - 1
    iam.enable_mfa_device(**ADA, SerialNumber=device.serial, **device.two_codes())
    return {
        "active_key": [active["AccessKeyId"], active["SecretAccessKey"]],
        "inactive_key": [inactive["AccessKeyId"], inactive["SecretAccessKey"]],
        "password": PASSWORD,
        "mfa": {"serial": device.serial, "seed": device.seed.decode()},
    }


def write_and_check_trimmed(cluster: Cluster) -> bool:
    """Adds a record to each node's log, and returns whether every node has trimmed its log."""
    cluster.iam(1, prefix="~all").tag_user(**ADA, Tags=TAGS)
    return all(cluster.metric(number, "writ_log_first") > 1 for number in cluster.numbers())


def create_conflict(cluster: Cluster):
    """Detaches a policy at node 3 and attaches it at node 1, each while the other is down."""
    attachment = {"UserName": "contested", **POLICY}
    iam = cluster.iam(1, prefix="~all/~confirmed")
    iam.create_user(UserName="contested")
    iam.attach_user_policy(**attachment)
    for number in (1, 2, 4):
        cluster.kill(number)
    cluster.iam(3).detach_user_policy(**attachment)
    cluster.kill(3)
    cluster.restart_together(1, 2)
    cluster.iam(1).attach_user_policy(**attachment)
    cluster.restart_together(3, 4)
    cluster.wait("--timeout", "60s")


def restart(cluster: Cluster):
    for number in cluster.numbers():
        cluster.kill(number)
    cluster.restart_together(*cluster.numbers())
    cluster.wait("--timeout", "60s")


def policy(effect: str, action: str) -> str:
    return document({"Effect": effect, "Action": action, "Resource": "*"})


def document(statement: dict) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


if __name__ == "__main__":
    main()
