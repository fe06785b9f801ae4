"""examples/s3: the unmodified AWS CLI uses rclone's S3 server through nginx."""

import base64
import contextlib
import hashlib
import os
import shutil
from urllib.parse import urlsplit

import pytest
import requests
from botocore.exceptions import ClientError
from support import programs, seaweedfs
from support.gateways import allow, bearer, deny, send, sign
from support.s3_example import S3, Example, error_code, open_example


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    with open_example(tmp_path_factory.mktemp("s3"), tmp_path_factory.mktemp("site")) as example:
        yield example


@pytest.fixture(scope="module")
def editor(example):
    reports = allow("s3:*", [f"{S3}reports", f"{S3}reports/*"])
    return example.site.user("editor", reports, deny("s3:DeleteObject", f"{S3}reports/q1.txt"))


def test_the_analyst_reads_one_bucket(example):
    done = example.analyst("aws s3 ls s3://reports; aws s3 cp s3://reports/q1.txt -")
    assert done.stdout.endswith("q1.txt\nsales are up\n"), done.stderr


@pytest.mark.parametrize(
    "command", ["ls s3://payroll", "cp README.md s3://reports/", "rm s3://reports/q1.txt"]
)
def test_the_analyst_can_do_nothing_else(example, command):
    assert "AccessDenied" in example.analyst(f"aws s3 {command}").stderr


def test_an_editor_uploads_copies_presigns_and_deletes(example, editor, tmp_path):
    s3, content = example.client(editor), os.urandom(9 << 20)
    source = {"Bucket": "reports", "Key": "a b/ü+1,(2);~.bin"}
    (tmp_path / "two-parts").write_bytes(content)
    s3.upload_file(tmp_path / "two-parts", **source)
    s3.copy_object(Bucket="reports", Key="copy", CopySource=source)
    s3.delete_object(**source)
    url = s3.generate_presigned_url("get_object", {"Bucket": "reports", "Key": "copy"})
    assert requests.get(url, timeout=60).content == content
    assert requests.get(url.replace("/copy", "/q1.txt"), timeout=60).status_code == 403


def test_no_detour_reaches_a_forbidden_object(example, editor):
    s3, kept = example.client(editor), {"Bucket": "reports", "Key": "q1.txt"}
    secret = "payroll/salaries.txt"
    assert error_code(s3.copy_object, **kept, CopySource=secret) == "AccessDenied"
    assert error_code(s3.copy_object, **kept, CopySource=f"reports/../{secret}") == "InvalidURI"
    assert error_code(s3.get_object, Bucket="reports", Key=f"../{secret}") == "InvalidURI"
    assert error_code(s3.list_objects_v2, Bucket="reports", Prefix="../payroll/") == "InvalidURI"
    assert error_code(s3.delete_bucket_policy, Bucket="reports") == "UnsupportedOperation"
    assert error_code(s3.delete_object_tagging, **kept) == "NotImplemented"
    for key, code in ("q1.txt", "AccessDenied"), (f"../{secret}", "InvalidURI"):
        many = {"Objects": [{"Key": "harmless"}, {"Key": key}]}
        assert error_code(s3.delete_objects, Bucket="reports", Delete=many) == code
    # rclone ignores a version id, and would act on the current object.
    guarded = deny(["s3:GetObject", "s3:DeleteObject"], f"{S3}reports/q1.txt")
    other, version = (
        example.client(example.site.user("other", allow("s3:*"), guarded)),
        {"VersionId": "1"},
    )
    many = {"Objects": [{"Key": "q1.txt", **version}]}
    assert error_code(other.delete_objects, Bucket="reports", Delete=many) == "AccessDenied"
    copy = {"Bucket": "reports", "Key": "stolen", "CopySource": kept | version}
    assert error_code(other.copy_object, **copy) == "AccessDenied"
    hosted = {**bearer(editor), "Host": "payroll.s3.test"}
    assert send(example.port, "GET", "/reports/q1.txt", hosted).status == 403
    assert error_code(s3.delete_object, Bucket="reports", Key="q1.txt/") == "AccessDenied"
    # rclone uses full-width dots as its own escape for a dot segment.
    assert error_code(s3.get_object, Bucket="reports", Key=f"\uff0e\uff0e/{secret}") == "NoSuchKey"
    assert s3.get_object(**kept)["Body"].read() == b"sales are up\n"


def test_deleting_a_bucket_needs_the_permission_to_delete_all_its_objects(example):
    """Some stores delete the objects too, and without a key the node cannot look for any."""
    bucket, objects = f"{S3}scratch", f"{S3}scratch/*"
    own = allow(["s3:CreateBucket", "s3:DeleteBucket"], bucket)
    owner = example.client(example.site.user("owner", own, allow("s3:DeleteObject*", objects)))
    owner.create_bucket(Bucket="scratch")
    for name, statements in {
        "no-objects": [own],
        "no-versions": [own, allow("s3:DeleteObject", objects)],
        "short-names": [own, allow("s3:DeleteObject*", f"{bucket}/?")],
        "one-denied": [allow("s3:*"), deny("s3:DeleteObject", f"{bucket}/kept/*")],
    }.items():
        s3 = example.client(example.site.user(name, *statements))
        assert error_code(s3.delete_bucket, Bucket="scratch") == "AccessDenied", name
    owner.delete_bucket(Bucket="scratch")
    assert not (example.directory / "data/scratch").exists()


def test_an_upload_creates_no_bucket_at_a_store_that_would_create_it(example, tmp_path):
    uploader = example.site.user("uploader", allow(["s3:GetObject", "s3:PutObject"]))
    with seaweedfs.serving(tmp_path / "store", has_key=False) as store:
        proxy = Example(example.site, tmp_path / "proxy", next(example.site.ports))
        port = urlsplit(store.meta.endpoint_url).port
        example.site.copy_example("s3", proxy.directory, proxy.port, port)
        shutil.copy(example.directory / "gateway-key.conf", proxy.directory)
        with programs.running(programs.nginx(proxy.directory), proxy.directory, proxy.port):
            s3 = proxy.client(uploader)
            s3.put_object(Bucket=seaweedfs.BUCKET, Key="folder/")
            copy = {"CopySource": f"{seaweedfs.BUCKET}/other"}
            for upload, key, more in [
                (s3.put_object, "folder/", {}),
                (s3.put_object, "file", {}),
                (s3.create_multipart_upload, "file", {}),
                (s3.copy_object, "file", copy),
            ]:
                with contextlib.suppress(ClientError):
                    upload(Bucket="absent", Key=key, **more)
                assert error_code(store.head_bucket, Bucket="absent") == "404", (upload, key)
            assert error_code(s3.put_object, Bucket="absent", Key="folder/") == "NoSuchBucket"


def test_only_a_signed_md5_binds_the_body_as_the_readme_says(example, editor):
    def put_another_body(headers):
        request = example.port, "PUT", "/reports/order"
        headers["X-Amz-Content-SHA256"] = hashlib.sha256(b"pay 10").hexdigest()
        headers = sign(editor.credentials, *request, "s3", data=b"pay 10", headers=headers)
        return send(*request, headers, b"pay 99").status

    md5 = base64.b64encode(hashlib.md5(b"pay 10").digest()).decode()
    assert (put_another_body({"Content-MD5": md5}), put_another_body({})) == (400, 200)
    assert (
        "**This example does not verify bodies.**" in (example.directory / "README.md").read_text()
    )


def test_a_revoked_key_is_refused(example):
    [key] = example.site.iam.list_access_keys(UserName="analyst")["AccessKeyMetadata"]
    example.site.iam.delete_access_key(UserName="analyst", AccessKeyId=key["AccessKeyId"])
    assert "InvalidAccessKeyId" in example.analyst("aws s3 ls s3://reports").stderr


def test_an_unreachable_writ_denies(example, editor):
    example.site.replica.kill()
    assert error_code(example.client(editor).get_object, Bucket="reports", Key="q1.txt") == "500"
