"""Writers fill the archive: waits, buckets, outages, retention and signals."""

import re
import time

import pytest
import requests
from support.archive import Archive, archive_user, archived, attempt, destroy, finding, restore
from support.bucket import SECRET, Bucket
from support.cluster import NOT_PROPAGATED, START_SECONDS, eventually, token_of
from support.issuer import certificate
from support.restored import fails, succeeds, users
from support.seeds import join

SHORT_LOG = ("--snapshot-every-records=10", "--snapshot-log-bytes-max=0")


def test_a_cluster_without_a_backup_gets_a_warning_and_no_archived_wait(servers):
    node = servers.writer().start("--init").ready().create_account()
    finding(node, "backups", "warning")
    node.writ("doctor")
    # A wait that ran into this timeout would outlast the test's limit for a command.
    done = servers.writ("wait", "--stage=archived", "--timeout=5m")
    assert done.returncode != 0 and "archive" in done.stdout + done.stderr
    node.iam().create_user(UserName="ada")
    done = servers.writ("user", "disable", "ada")
    assert done.returncode == 0 and "archive" not in done.stderr

    node.stop()
    archive = Archive(servers)
    archived(node.start(archive.setting).ready())
    finding(node, "backups", "ok")
    destroy(node)
    assert users(restore(servers, archive.source)[0].iam()) == {"ada"}


def test_a_replica_can_wait_for_the_archive_but_uploads_nothing(servers):
    archive, unused = Archive(servers), Archive(servers, "unused")
    writer = archive.found()
    replica = join(writer, "replica", unused.setting)
    archived(replica, "--token", token_of(writer.iam().create_user(UserName="ada")))
    destroy(writer, replica)
    assert users(restore(servers, archive.source)[0].iam()) == {"ada"}
    assert not list(unused.directory.iterdir())


def test_a_write_is_archived_without_a_wait_and_at_a_clean_stop(servers):
    archive = Archive(servers)
    node = archive.found()
    node.iam().create_user(UserName="ada")
    count = len(archive.segments())
    node.iam().create_user(UserName="bob")
    # An idle writer uploads only once a minute.
    eventually(lambda: len(archive.segments()) > count, 30, "a segment")
    node.iam().create_user(UserName="last")
    node.stop()
    new, report = restore(servers, archive.source)
    assert users(new.iam()) == {"ada", "bob", "last"}
    assert [(it["node"], it["stopped"]) for it in report["writers"]] == [(1, True)]


@pytest.mark.expects_alarm("archive")
def test_an_outage_of_the_bucket_blocks_no_write_and_raises_an_alarm(servers, tmp_path):
    bucket, tls = Bucket(tmp_path), certificate(tmp_path / "tls")
    https = ("--cert", tls / "chain.pem", "--key", tls / "key.pem")
    url = f"https://127.0.0.1:{bucket.port}/{bucket.root.name}/writ"
    access = (f"--archive-credentials-file={bucket.credentials}", "--archive-region=eu-west-1")
    trust = f"--archive-ca-file={tls / 'ca.pem'}"
    node = servers.writer(f"--archive-url={url}", *access, trust)
    with bucket.serving(*https):
        archive_user(node.start("--init").ready().create_account(), "eve")

    node.iam().create_user(UserName="during")
    done = servers.writ("user", "disable", "eve")
    assert done.returncode == 0 and "archive" in done.stderr
    eventually(lambda: re.search("alarm.*archive", node.log.read_text()), START_SECONDS, "an alarm")
    done = servers.writ("wait", "--stage=archived", "--timeout=1s")
    assert done.returncode == NOT_PROPAGATED and "refused" in done.stdout + done.stderr
    assert metric(node, "archive_failures_total") > 0 and metric(node, "archive_lag_seconds") > 0
    finding(node, "backups", "warning", "archive")

    repaired = int(time.time())
    with bucket.serving(*https):
        archived(node)
        eventually(lambda: metric(node, "archive_lag_seconds") == 0, START_SECONDS, "no lag")
        assert metric(node, "archive_last_success_timestamp_seconds") >= repaired
        finding(node, "backups", "ok")
        destroy(node)
        source = (f"--archive={url}", *access)
        assert users(restore(servers, *source, trust)[0].iam()) == {"eve", "during"}
        fails(attempt(node, *source), "certificate")
        bucket.set_secret("wrong")
        fails(attempt(node, *source, trust), "403")
    assert SECRET not in node.log.read_text()


@pytest.mark.expects_alarm("archive")
def test_a_log_that_is_trimmed_past_the_archive_causes_a_new_base(servers):
    archive = Archive(servers)
    node = archive.found(*SHORT_LOG)
    iam, bases, names = node.iam(), archive.bases(), set()
    with archive.outage():
        end = metric(node, "log_last") + 20
        while metric(node, "log_first") <= end:
            names.add(iam.create_user(UserName=f"user{len(names)}")["User"]["UserName"])
        node.kill()
    archived(node.start().ready())
    assert archive.bases()[-1] not in bases
    destroy(node)
    new, report = restore(servers, archive.source)
    assert users(new.iam()) == names and not report["gaps"]


@pytest.mark.expects_alarm("archive")
def test_an_upload_that_lands_after_its_repetition_does_no_harm(servers):
    archive = Archive(servers)
    node = archive.found()
    archive_user(node, "ada")
    node.kill()
    late = archive.segments()[-1]
    in_flight = late.rename(servers.directory / "in-flight")
    with archive.outage():
        node.start().ready().iam().create_user(UserName="bob")
    archived(node)
    in_flight.rename(late)
    node.kill()
    archive_user(node.start().ready(), "last")
    destroy(node)
    assert users(restore(servers, archive.source)[0].iam()) == {"ada", "bob", "last"}


def test_retention_deletes_old_bases_with_their_segments(servers):
    archive = Archive(servers)
    node = archive.found("--backup-every-s=1", "--backup-keep=2")
    archive_user(node, "ada")
    old = archive.bases() + archive.segments()[:1]
    archive_user(node, "bob")
    eventually(lambda: not any(file.exists() for file in old), START_SECONDS, "retention")
    eventually(lambda: len(archive.bases()) == 2, START_SECONDS, "two bases")
    archive_user(node, "last")
    destroy(node)
    # The oldest base that is kept must still reach the end.
    for base in archive.bases()[1:]:
        base.unlink()
    assert users(restore(servers, archive.source)[0].iam()) == {"ada", "bob", "last"}


def test_a_restart_keeps_the_time_of_the_base_backup(servers):
    archive, started = Archive(servers), int(time.time())
    node = archive.found()
    bases = archive.bases()
    for end in (node.stop, node.kill):
        end()
        archive_user(node.start().ready(), end.__name__)
        assert metric(node, "backup_last_success_timestamp_seconds") >= started
    assert archive.bases() == bases


def test_after_a_kek_rotation_the_new_kek_alone_restores(servers):
    archive = Archive(servers)
    node = archive.found()
    archive_user(node, "before")
    succeeds(servers.writ("secret", "--append", servers.kek))
    node.writ("keys", "rotate", "kek")
    archive_user(node, "after")
    destroy(node)
    old, new = servers.kek.read_text().split()
    servers.kek.write_text(old)
    fails(attempt(node, archive.source), "key-encryption key")
    servers.kek.write_text(new)
    assert users(restore(servers, archive.source)[0].iam()) == {"before", "after"}


@pytest.mark.parametrize(
    ("url", "cause"),
    [("relative", "absolute"), ("s3://bucket", "http"), ("http://{own}/bucket", "credentials")],
)
def test_a_bad_url_stops_the_node_before_it_creates_its_directory(servers, url, cause):
    node = servers.writer("--init")
    node.start("--archive-url", url.format(own=node.ops))
    assert node.process.wait(START_SECONDS) != 0
    assert cause in node.log.read_text() and not node.data_dir.exists()


def test_only_a_bucket_needs_readable_credentials(servers):
    """deploy/compose always names a credentials file, which is empty by default."""
    node = servers.writer("--init", "--archive-credentials-file=/dev/null")
    node.start().ready().create_account().stop()
    archived(node.start(Archive(servers).setting).ready())


def metric(node, name):
    text = requests.get(f"http://{node.ops}/metrics", timeout=60).text
    return float(re.search(rf"(?m)^writ_{name} (.+)", text)[1])
