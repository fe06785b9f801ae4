"""A node delivers its audit files to a real S3 server, through outages and restarts."""

import gzip
import shutil
import subprocess
import sys

from support.aged_account import report
from support.bucket import SECRET, Bucket
from support.cluster import ROOT, START_SECONDS, eventually, metric_at
from support.issuer import certificate


def files(folder):
    return {at.relative_to(folder): at.read_bytes() for at in folder.glob("AWSLogs/**/*.json.gz")}


def wait_for(node, metric, holds=bool):
    eventually(lambda: holds(metric_at(node.ops, f"writ_audit_{metric}")), START_SECONDS, metric)


def verify(folder):
    command = [sys.executable, ROOT / "examples/audit/verify_trail.py", folder]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_the_trail_survives_an_outage_a_crash_and_the_loss_of_its_node(servers, tmp_path):
    bucket = Bucket(tmp_path)
    node = servers.writer("--init", *bucket.flags)
    iam = node.start("--audit-file-every-s=1").ready().create_account().iam()
    iam.create_user(UserName="during-outage")
    wait_for(node, "delivery_oldest_timestamp_seconds")
    assert "cannot reach the bucket" in str(report(servers.writ)["audit-delivery"])
    node.kill()
    bucket.set_secret("wrong")
    with bucket.serving():
        node.start().ready().logs("SignatureDoesNotMatch")
        bucket.set_secret(SECRET)
        wait_for(node, "delivery_pending_files", lambda count: count == 0)
        node.stop()
        assert SECRET not in node.log.read_text()
        folder = bucket.folder(node)
        written = {key: (folder / key).stat().st_mtime_ns for key in files(folder)}
        node.start().ready().iam().create_user(UserName="before-shutdown")
        node.stop()
    assert all((folder / key).stat().st_mtime_ns == at for key, at in written.items())
    assert files(folder) == files(node.data_dir / "audit")

    shutil.rmtree(node.data_dir)
    records = b"".join(map(gzip.decompress, files(folder).values()))
    assert b"during-outage" in records and b"before-shutdown" in records
    assert (done := verify(folder)).returncode == 0, done.stderr
    log = next(folder.glob("AWSLogs/*/CloudTrail/**/*.gz"))
    log.write_bytes(gzip.compress(b'{"Records":[]}'))
    assert f"missing or changed: {log}" in verify(folder).stderr
    digest = next(folder.glob("AWSLogs/*/CloudTrail-Digest/**/*.gz"))
    digest.write_bytes(digest.read_bytes() + gzip.compress(b" "))
    assert f"invalid digest: {digest}" in verify(folder).stderr


def test_a_file_lost_to_the_size_limit_is_reported_until_acknowledged(servers, tmp_path):
    node = servers.writer("--init", *Bucket(tmp_path).flags)
    node.start("--audit-file-every-s=1", "--audit-bytes-max=1").ready().create_account()
    node.iam().list_users()
    wait_for(node, "delivery_lost_files_total")
    node.logs("deleted before its delivery")
    node.stop()
    node.start().ready()
    assert "lost.log" in str(report(servers.writ)["audit-delivery"])
    (node.data_dir / "audit/lost.log").unlink()
    assert "lost.log" not in str(report(servers.writ)["audit-delivery"])


def test_uploads_verify_the_servers_certificate(servers, tmp_path):
    bucket, tls = Bucket(tmp_path, "https"), certificate(tmp_path / "tls")
    node = servers.writer("--init", *bucket.flags)
    with bucket.serving("--cert", tls / "chain.pem", "--key", tls / "key.pem"):
        node.start().ready().create_account().iam().list_users()
        node.logs("invalid peer certificate")
        node.stop()
        node.start("--audit-delivery-ca-file", tls / "ca.pem").ready()
        wait_for(node, "delivered_total")


def test_bad_settings_stop_the_node_before_it_creates_its_directory(servers, tmp_path):
    url, credentials = Bucket(tmp_path).flags
    for flags, cause in [
        ([url], "has no credentials"),
        ([credentials], "needs `audit_delivery.url`"),
        ([url.replace("//", "//user:hidden@"), credentials], "without a user"),
        ([url.replace("http", "s3"), credentials], "http or https"),
        ([url, f"{credentials}.missing"], "No such file"),
        ([url, credentials, "--audit-enabled=false"], "needs `audit.enabled`"),
        ([url, credentials, f"--audit-delivery-ca-file={servers.kek}"], "no PEM certificate"),
    ]:
        node = servers.writer("--init", *flags).start()
        assert node.process.wait(START_SECONDS) != 0
        assert cause in node.log.read_text() and "hidden" not in node.log.read_text()
        assert not node.data_dir.exists()
