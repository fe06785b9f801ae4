"""The archive and the audit trail at MinIO, Garage, SeaweedFS and a strict mock."""

import json
import shutil

import pytest
from support import clients, stores
from support.archive import archive_user, archived, attempt, destroy, restore
from support.bucket import KEY, SECRET
from support.cluster import START_SECONDS, eventually
from support.history import exported_users, moment
from support.restored import fails, users
from support.runbooks import FENCED, SECTIONS
from support.seeds import join

# A new SeaweedFS stalls one early upload of any client for over ten seconds.
pytestmark = pytest.mark.expects_alarm("archive is behind: .*(s behind|no reply in time)")


@pytest.fixture(scope="module", params=stores.NAMES)
def store(request, tmp_path_factory):
    with stores.serving(request.param, tmp_path_factory.mktemp("store")) as store:
        yield store


def test_a_bucket_keeps_the_newest_bases_and_restores_the_cluster(servers, store):
    others = store.names()
    node = servers.writer(*store.flags("archive", "a/prefix"), "--backup-keep=1")
    archive_user(node.start("--init").ready().create_account(), "ada")
    assert all(key.startswith("a/prefix/") for key in store.names() - others)
    first = {key for key in store.names() - others if "/bases/" in key}
    assert first
    node.kill()
    archive_user(node.start("--backup-every-s=1").ready(), "bob")
    eventually(lambda: not first & store.names(), START_SECONDS, "the old base is deleted")
    archive_user(node, "last")
    destroy(node)
    new, report = restore(servers, *store.source("a/prefix"))
    assert users(new.iam()) == {"ada", "bob", "last"} and not report["gaps"]
    assert others <= store.names()


def test_a_bucket_shows_the_past_and_tells_the_other_writers_of_a_rollback(servers, store):
    flags = store.flags("archive", "rollback")
    first = servers.writer(*flags).start("--init").ready().create_account()
    archive_user(first, "ada")
    absent = join(first, "writer", *flags)
    absent.stop()
    assert not (absent.data_dir / "newcomer").exists()
    first.kill()
    copy = shutil.copytree(first.data_dir, servers.directory / "copy")
    before = moment()
    archive_user(first.start().ready(), "lost")
    assert exported_users(servers, "--at", before) == {"ada"}
    offline = (*store.source("rollback"), "--kek-file", servers.kek)
    assert exported_users(servers, *offline) == {"ada", "lost"}
    destroy(first)
    copy.rename(first.data_dir)
    assert users(absent.start().ready().iam()) == {"ada"}
    for node in first.start(), absent:
        assert node.process.wait(START_SECONDS) != 0
        assert "the archive is ahead" in node.log.read_text()


def test_audit_delivery_continues_after_a_restart(servers, store):
    node = servers.writer(*store.flags("audit-delivery", "audit"), "--audit-file-every-s=1")
    node.start("--init").ready().create_account()
    for _ in range(2):
        earlier = store.names()
        node.iam().list_users()
        eventually(
            lambda earlier=earlier: any("/CloudTrail/" in key for key in store.names() - earlier),
            START_SECONDS,
            "a new audit file",
        )
        node.kill()
        node.start().ready()
    assert any(key.startswith("audit/") and "/public-keys/" in key for key in store.names())


def test_the_manuals_policy_and_rules_suit_a_locked_bucket_with_encryption(servers, tmp_path):
    def documented(section):
        (text,) = [body for kind, body in FENCED.findall(SECTIONS[section].text) if kind == "json"]
        return json.loads(text)

    bucket = {"Bucket": "example-bucket"}
    with stores.minio(tmp_path / "minio") as s3:
        s3.create_bucket(**bucket, ObjectLockEnabledForBucket=True)
        retention = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
        lock = {"ObjectLockEnabled": "Enabled", "Rule": retention}
        s3.put_object_lock_configuration(**bucket, ObjectLockConfiguration=lock)
        rules = documented("buckets: Versioned and locked buckets")
        s3.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration=rules)
        root = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}
        session = clients.client("sts", s3.meta.endpoint_url, **root).assume_role(
            RoleArn="arn:aws:iam::123456789012:role/writer",
            RoleSessionName="writ",
            Policy=json.dumps(documented("buckets: Permissions")),
        )["Credentials"]
        keys = (session[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken"))
        url = f"{s3.meta.endpoint_url}/example-bucket"
        store = stores.Store(url, stores.save_keys(tmp_path / "credentials", *keys), set)
        encryption = ("--archive-server-side-encryption=aws:kms", "--archive-kms-key-id=writ")
        retention = ("--backup-every-s=1", "--backup-keep=1")
        node = servers.writer(*store.flags("archive", "writ"), *encryption, *retention)
        archive_user(node.start("--init").ready().create_account(), "ada")

        def markers():
            return s3.list_object_versions(**bucket).get("DeleteMarkers", [])

        eventually(markers, START_SECONDS, "the writer prunes")
        archived(node)
        destroy(node)
        assert "AccessDenied" not in node.log.read_text()

        for stored in s3.list_objects_v2(**bucket)["Contents"]:
            assert s3.head_object(**bucket, Key=stored["Key"])["ServerSideEncryption"] == "aws:kms"
            s3.delete_object(**bucket, Key=stored["Key"])
        fails(attempt(servers.writer(), *store.source("writ")), "holds no archive")
        for marker in markers():
            s3.delete_object(**bucket, Key=marker["Key"], VersionId=marker["VersionId"])
        assert users(restore(servers, *store.source("writ"))[0].iam()) == {"ada"}
