"""`writ backup create`, `verify` and `restore`, and scheduled backups."""

import json
import shutil
import stat
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.cluster import START_SECONDS, Credentials, eventually, token_of
from support.restored import Restored, fails, kek_of, succeeds, users

LAST_SUCCESS = "writ_backup_last_success_timestamp_seconds"
FAILURES = "writ_backup_failures_total"
PASSWORD = "Before-the-backup-1"


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module")
def backup(cluster):
    path = cluster.directory / "good.backup"
    as_node = ("--as-node", cluster.node(1).data_dir, "--endpoint", cluster.grpc(1))
    succeeds(cluster.writ("backup", "create", path, *as_node))
    return path


def test_a_backup_under_load_survives_the_loss_of_every_node(own_cluster, tmp_path):
    old, path = own_cluster, tmp_path / "writ.backup"
    iam = old.iam(1, prefix="~all")
    token = token_of(iam.create_user(UserName="alice-in-the-clear"))
    alice = {"UserName": "alice-in-the-clear"}
    iam.create_login_profile(Password=PASSWORD, **alice)
    iam.attach_user_policy(PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess", **alice)
    key = Credentials.of(iam.create_access_key(**alice)["AccessKey"])
    organization = old.organizations(1).describe_organization()["Organization"]["Id"]
    waited, stop = [], threading.Event()

    def write(number):
        client = old.iam(number, prefix="~quorum")
        while not stop.is_set():
            name = f"load-{number}-{len(waited)}"
            client.create_user(UserName=name)
            waited.append(name)

    shop = {"Name": "shop", "Actions": [{"Name": "Refund"}]}
    (tmp_path / "shop.json").write_text(json.dumps(shop))
    succeeds(old.writ("service", "put", tmp_path / "shop.json"))
    # The quorum excludes the node that makes the backup.
    old.kill(3)
    iam = old.iam(1)
    iam.create_account_alias(AccountAlias="before-the-backup")
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, number) for number in (1, 2)]
        try:
            eventually(lambda: len(waited) > 40, START_SECONDS, "write load")
            old.restart(3)
            expected = set(waited)
            succeeds(old.writ("backup", "create", path, "--endpoint", old.grpc(3)))
        finally:
            stop.set()
    for writer in writers:
        writer.result()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    for text in (key.access_key_id, key.secret_access_key, "before-the-backup", *alice.values()):
        assert text.encode() not in path.read_bytes()

    with Restored(old, tmp_path / "new") as new:
        old.stop()
        for node in old.nodes:
            shutil.rmtree(node.data_dir)
        succeeds(new.writ("backup", "restore", path, *new.target))
        assert list(new.directory.iterdir()) == [new.first]
        assert stat.S_IMODE(new.first.stat().st_mode) == 0o700
        new.start()
        assert new.status(1)["node"] == 1001
        iam = new.iam(1, key.access_key_id, key.secret_access_key)
        assert expected <= users(iam)
        iam.change_password(OldPassword=PASSWORD, NewPassword="After-the-restore-2")
        assert iam.list_account_aliases()["AccountAliases"] == ["before-the-backup"]
        assert new.organizations(1).describe_organization()["Organization"]["Id"] == organization
        assert json.loads(succeeds(new.writ("service", "get", "shop"))) == shop
        fails(new.writ("token", "compare", token, token), "token")
        iam.create_user(UserName="after")
        new.kill(1)
        new.restart(1)
        assert expected | {"after"} <= users(new.iam(1))
        new.assert_healthy()


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (lambda good: good[: len(good) // 2], "truncated"),
        (lambda good: good[:-1], "truncated"),
        (lambda good: good[:300] + bytes([good[300] ^ 1]) + good[301:], "damaged"),
        (lambda good: good[:12] + b"\x02" + good[13:], "format version 2"),
        (lambda good: good[1:], "not a Writ backup"),
    ],
)
def test_a_bad_file_is_refused_with_the_cause(cluster, backup, tmp_path, change, cause):
    bad = tmp_path / "bad"
    bad.write_bytes(change(backup.read_bytes()))
    fails(cluster.writ("backup", "verify", bad), cause)
    target = ("--data-dir", tmp_path / "node", "--kek-file", kek_of(cluster))
    fails(cluster.writ("backup", "restore", bad, *target), cause)
    assert list(tmp_path.iterdir()) == [bad]


def test_the_wrong_key_is_refused(cluster, backup, tmp_path):
    succeeds(cluster.writ("backup", "verify", backup))
    succeeds(cluster.writ("backup", "verify", backup, "--kek-file", kek_of(cluster)))
    kek = tmp_path / "kek"
    kek.write_text("ab" * 32)
    fails(cluster.writ("backup", "verify", backup, "--kek-file", kek), "wrong key")
    target = ("--data-dir", tmp_path / "node", "--kek-file", kek)
    fails(cluster.writ("backup", "restore", backup, *target), "wrong key")
    assert list(tmp_path.iterdir()) == [kek]


def test_existing_files_are_not_overwritten(cluster, backup, tmp_path):
    existing = tmp_path / "node.key"
    existing.write_text("keep")
    fails(cluster.writ("backup", "create", existing), "already exists")
    for data_dir, cause in ((tmp_path, "not empty"), (existing, "Not a directory")):
        target = ("--data-dir", data_dir, "--kek-file", kek_of(cluster))
        fails(cluster.writ("backup", "restore", backup, *target), cause)
    assert list(tmp_path.iterdir()) == [existing] and existing.read_text() == "keep"


def test_backups_are_authorized_and_audited(cluster, backup, tmp_path):
    create = ("backup", "create", tmp_path / "file")
    cluster.iam(1).create_user(UserName="plain")
    key = Credentials.of(cluster.iam(1).create_access_key(UserName="plain")["AccessKey"])
    fails(cluster.writ(*create, env=key.environment()), "writ:CreateBackup")
    lines = succeeds(cluster.writ("account", "create", "210987654321")).split()
    other_root = dict(line.split("=", 1) for line in lines if line.startswith("AWS_"))
    fails(cluster.writ(*create, env=other_root), "first account")
    fails(cluster.writ(*create, "--endpoint", cluster.grpc(4)), "ask a writer")
    assert not list(tmp_path.iterdir())
    trail = cluster._client("cloudtrail", 1, None, None, None, "")

    def outcomes():
        by_name = [{"AttributeKey": "EventName", "AttributeValue": "CreateBackup"}]
        events = trail.lookup_events(LookupAttributes=by_name)["Events"]
        return {json.loads(event["CloudTrailEvent"]).get("errorCode") for event in events}

    expected = {None, "permission_denied", "failed_precondition"}
    eventually(lambda: outcomes() == expected, START_SECONDS, "audit records")


def test_the_schedule_keeps_the_newest_files_and_reports_failures(cluster, tmp_path, monkeypatch):
    directory = tmp_path / "backups"

    def restart(every_s):
        monkeypatch.setenv("WRIT_BACKUP_EVERY_S", str(every_s))
        cluster.kill(2)
        cluster.restart(2)

    monkeypatch.setenv("WRIT_BACKUP_DIR", str(directory))
    monkeypatch.setenv("WRIT_BACKUP_KEEP", "2")
    directory.write_text("a file blocks the directory")
    restart(every_s=1)
    eventually(lambda: cluster.metric(2, FAILURES), START_SECONDS, "a failure")
    assert cluster.metric(2, LAST_SUCCESS) == 0

    directory.unlink()
    directory.mkdir(exist_ok=True)
    foreign = directory / f"writ-{cluster.status(1)['cluster_id']}-node21-20200101T000000Z.backup"
    foreign.touch()
    seen = set()

    def only_the_newest_remain():
        files = sorted(directory.glob("*-node2-*.backup"))
        seen.update(files)
        return len(seen) > 3 and files == sorted(seen)[-2:]

    eventually(only_the_newest_remain, START_SECONDS, "retention")
    last = cluster.metric(2, LAST_SUCCESS)
    restart(every_s=3600)
    files = sorted(directory.glob("*-node2-*.backup"))
    eventually(lambda: cluster.metric(2, LAST_SUCCESS) >= last > 0, START_SECONDS, "the gauge")
    succeeds(cluster.writ("backup", "verify", files[-1], "--kek-file", kek_of(cluster)))
    assert set(directory.glob("*.backup")) == {foreign, *files}


def test_a_state_of_many_chunks_is_restored_whole(cluster, tmp_path):
    path, iam = tmp_path / "large.backup", cluster.iam(1)
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
    # White space counts towards the stored size, but not towards the quota.
    document = json.dumps({"Version": "2012-10-17", "Statement": statement}) + " " * 100_000
    for number in range(12):
        iam.create_policy(PolicyName=f"large-{number}", PolicyDocument=document)
    succeeds(cluster.writ("backup", "create", path))
    assert path.stat().st_size > 1 << 20
    with Restored(cluster, tmp_path / "new") as new:
        succeeds(new.writ("backup", "restore", path, *new.target))
        new.start()
        assert len(new.iam(1).list_policies(Scope="Local")["Policies"]) == 12
