"""Ordinary calls of real S3 clients, through examples/s3."""

import datetime
import json
import os
import subprocess
import sys
from pathlib import Path
from unittest import mock

import pytest
import requests
from botocore.credentials import Credentials
from support import programs
from support.cluster import COMMAND_SECONDS
from support.gateways import User, allow, deny, send, sign
from support.s3_example import S3, error_code, open_example
from support.servers import ACCOUNT

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")

SSE = "s3:x-amz-server-side-encryption"
PRESIGN = """
const { S3Client, PutObjectCommand } = require("@aws-sdk/client-s3");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");
const options = { endpoint: process.env.URL, forcePathStyle: true };
const client = new S3Client({ ...options, requestChecksumCalculation: "WHEN_REQUIRED" });
getSignedUrl(client, new PutObjectCommand(JSON.parse(process.argv[1]))).then(console.log);
"""
# pyarrow and grpcio each bundle native libraries, so they do not share a process.
PYARROW = """
import os, pyarrow.fs
files = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["URL"])
assert files.open_input_file("data/h/year=2026/p.parquet").read() == b"rows"
files.delete_dir("data/h")
"""
S3FS = """
import os, s3fs
files = s3fs.S3FileSystem(endpoint_url=os.environ["URL"])
for name in "one", "two":
    files.pipe(f"data/s3fs/{name}", b"x")
files.rm("data/s3fs/one")
files.mv("data/s3fs/two", "data/s3fs/three")
"""


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    with open_example(tmp_path_factory.mktemp("s3"), tmp_path_factory.mktemp("site")) as example:
        yield example


@pytest.fixture(scope="module")
def owner(example):
    return example.site.user("owner", allow("s3:*"))


@pytest.fixture(scope="module", autouse=True)
def s3(example, owner):
    client = example.client(owner)
    client.create_bucket(Bucket="data")
    return client


def keys(s3, prefix):
    return [
        one["Key"] for one in s3.list_objects_v2(Bucket="data", Prefix=prefix).get("Contents", [])
    ]


def run(example, user, *command, **env):
    env |= {
        "PATH": os.environ["PATH"],
        "HOME": str(example.directory),
        "URL": example.url,
        "AWS_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ACCESS_KEY_ID": user.credentials.access_key,
        "AWS_SECRET_ACCESS_KEY": user.credentials.secret_key,
    }
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=COMMAND_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_pyarrow_reads_a_partitioned_path_and_deletes_a_directory(example, owner, s3):
    s3.put_object(Bucket="data", Key="h/year=2026/p.parquet", Body=b"rows")
    run(example, owner, sys.executable, "-c", PYARROW)
    assert keys(s3, "h/") == []


def test_a_path_may_leave_bare_the_characters_that_its_signature_escapes(example, owner, s3):
    s3.put_object(Bucket="data", Key="a=1", Body=b"one")
    headers = {"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    request = example.port, "GET"
    with mock.patch("botocore.auth.SigV4Auth._normalize_url_path", lambda _, path: path):
        headers = sign(owner.credentials, *request, "/data/a%3D1", "s3", headers=headers)
    assert send(*request, "/data/a=1", headers).text == "one"
    assert "SignatureDoesNotMatch" in send(*request, "/data/a=2", headers).text


def test_s3fs_deletes_and_moves_for_a_user_of_one_prefix(example, s3):
    user = example.site.user(
        "s3fs", allow("s3:ListBucket"), allow("s3:*Object", f"{S3}data/s3fs/*")
    )
    run(example, user, sys.executable, "-c", S3FS, PYTHONPATH=programs.from_pypi("s3fs==2025.9.0"))
    assert keys(s3, "s3fs/") == ["s3fs/three"]


def test_s3cmd_deletes_a_prefix(example, owner, s3):
    for name in "a&b", "c d":
        s3.put_object(Bucket="data", Key=f"s3cmd/{name}", Body=b"x")
    host = example.url.removeprefix("http://")
    options = ["--no-ssl", f"--host={host}", f"--host-bucket={host}", "--region=us-east-1"]
    s3cmd = Path(sys.executable).with_name("s3cmd")
    run(example, owner, s3cmd, *options, "del", "-r", "s3://data/s3cmd/")
    assert keys(s3, "s3cmd/") == []


def test_a_deletion_of_a_thousand_keys_needs_the_permission_on_each(example, s3):
    statements = allow("s3:DeleteObject", f"{S3}data/*"), deny("s3:*", f"{S3}data/kept")
    client = example.client(example.site.user("cleaner", *statements))
    for key in "kept", "gone":
        s3.put_object(Bucket="data", Key=key, Body=b"x")
    many = [{"Key": f"absent/{number}/"} for number in range(999)]
    for last in {"Key": "kept"}, {"Key": "gone", "VersionId": "1"}:
        refused = error_code(
            client.delete_objects, Bucket="data", Delete={"Objects": [*many, last]}
        )
        assert refused == "AccessDenied"
    client.delete_objects(Bucket="data", Delete={"Objects": [*many, {"Key": "gone"}]})
    assert (keys(s3, "kept"), keys(s3, "gone")) == (["kept"], [])


def test_the_javascript_sdk_presigns_an_upload_with_metadata_and_an_acl(example, s3):
    public = {"StringEquals": {"s3:x-amz-acl": "public-read"}}
    user = example.site.user("browser", allow("s3:*"), deny("s3:PutObject", Condition=public))
    packages = "@aws-sdk/client-s3@3.1203.0", "@aws-sdk/s3-request-presigner@3.1202.0"
    modules = os.pathsep.join(str(programs.from_npm(package)) for package in packages)
    for acl, status in ("private", 200), ("public-read", 403):
        upload = {"Bucket": "data", "Key": f"js-{acl}", "ACL": acl, "Metadata": {"user_id": "7"}}
        url = run(example, user, "node", "-e", PRESIGN, json.dumps(upload), NODE_PATH=modules)
        assert requests.put(url.strip(), b"x", timeout=60).status_code == status
    assert keys(s3, "js-") == ["js-private"]


def test_rclone_copies_keys_with_a_comma_and_a_semicolon(example, owner, s3):
    for name in "a,b", "c;d":
        s3.put_object(Bucket="data", Key=f"from/{name}", Body=b"x")
    options = [
        "--s3-provider=Other",
        "--s3-env-auth",
        f"--s3-endpoint={example.url}",
        "--retries=1",
    ]
    rclone = programs.from_conda("rclone=1", "rclone")
    run(example, owner, rclone, *options, "copy", ":s3:data/from", ":s3:data/to")
    assert keys(s3, "to/") == ["to/a,b", "to/c;d"]


def test_keys_and_copy_sources_may_have_escaped_slashes(example, owner, s3):
    s3.put_object(Bucket="data", Key="tz=Europe%2FParis/p", Body=b"x")
    assert keys(s3, "tz=") == ["tz=Europe%2FParis/p"]
    s3.put_object(Bucket="data", Key="js/a (1).txt", Body=b"copied")
    request = example.port, "PUT", "/data/copied"
    source = {"X-Amz-Copy-Source": "data/js%2Fa%20(1).txt"}
    assert send(*request, sign(owner.credentials, *request, "s3", headers=source)).status == 200
    assert s3.get_object(Bucket="data", Key="copied")["Body"].read() == b"copied"


def test_dot_files_are_listed_and_metadata_may_have_an_underscore(s3):
    s3.put_object(Bucket="data", Key="t/.hidden", Body=b"x", Metadata={"user_id": "7"})
    assert keys(s3, "t/.") == ["t/.hidden"]
    [(name, value)] = s3.head_object(Bucket="data", Key="t/.hidden")["Metadata"].items()
    assert (name.lower(), value) == ("user_id", "7")


@pytest.mark.parametrize(
    ("wanted", "arguments"),
    [
        ({SSE: "AES256"}, {"ServerSideEncryption": "AES256"}),
        (
            {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "key-1"},
            {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "key-1"},
        ),
    ],
)
def test_no_upload_meets_a_demand_for_encryption_that_the_store_may_ignore(
    example, wanted, arguments
):
    denials = [
        deny("s3:PutObject", Condition={"StringNotEquals": {k: v}}) for k, v in wanted.items()
    ]
    name = f"encrypted-{len(wanted)}"
    client = example.client(example.site.user(name, allow("s3:*"), *denials))
    for call in client.create_multipart_upload, client.put_object:
        for given in {}, arguments:
            assert error_code(call, Bucket="data", Key=name, **given) == "AccessDenied"


def test_a_later_part_still_needs_the_other_conditions(example, s3):
    secure = {"Bool": {"aws:SecureTransport": "true"}, "StringEquals": {SSE: "AES256"}}
    client = example.client(example.site.user("tls", allow("s3:PutObject", Condition=secure)))
    target = {"Bucket": "data", "Key": "part"}
    upload = s3.create_multipart_upload(**target)["UploadId"]
    assert error_code(client.upload_part, **target, UploadId=upload, PartNumber=1) == "AccessDenied"


def test_a_private_bucket_needs_no_permission_for_its_acl(example):
    client = example.client(example.site.user("creator", allow("s3:CreateBucket")))
    assert error_code(client.create_bucket, Bucket="open", ACL="public-read") == "AccessDenied"
    client.create_bucket(Bucket="closed", ACL="private")


def test_policies_see_the_buckets_account_and_the_signatures_age(example, s3):
    foreign = {"StringNotEquals": {"s3:ResourceAccount": ACCOUNT}}
    old = {"NumericGreaterThan": {"s3:signatureAge": "600000"}}
    statements = allow("s3:*"), deny("s3:*", Condition=foreign), deny("s3:*", Condition=old)
    client = example.client(example.site.user("careful", *statements))
    target = {"Bucket": "data", "Key": "aged"}
    s3.put_object(**target, Body=b"x")
    assert client.get_object(**target)["Body"].read() == b"x"
    with clock_behind(minutes=11):
        url = client.generate_presigned_url("get_object", target)
    assert "AccessDenied" in requests.get(url, timeout=60).text


def test_object_attributes_need_two_actions(example):
    def status(name, *actions):
        user = example.site.user(name, allow(list(actions)))
        headers = {
            "Authorization": f"Bearer {user.api_key}",
            "X-Writ-Gateway-Key": example.site.gateway.api_key,
            "X-Forwarded-Method": "GET",
            "X-Forwarded-Uri": "/data/k?attributes",
            "X-Forwarded-Host": "127.0.0.1",
            "X-Forwarded-Proto": "http",
            "X-Forwarded-For": "127.0.0.1",
        }
        return send(example.site.replica.port, "GET", "/v1/forward-auth/s3", headers).status

    both = "s3:GetObject", "s3:GetObjectAttributes"
    assert [status("a", *both), status("b", both[0]), status("c", both[1])] == [200, 403, 403]


def test_a_failed_authentication_has_the_code_of_s3(example, s3):
    stranger = User("", "", "", Credentials("AKIA" + "A" * 16, "secret"), "", "")
    assert error_code(example.client(stranger).list_buckets) == "InvalidAccessKeyId"
    with clock_behind(minutes=20):
        assert error_code(s3.list_buckets) == "RequestTimeTooSkewed"
    assert "AccessDenied" in requests.get(f"{example.url}/data", timeout=60).text


def clock_behind(**difference):
    then = datetime.datetime.now(datetime.UTC).replace(tzinfo=None) - datetime.timedelta(
        **difference
    )
    return mock.patch("botocore.auth.get_current_datetime", lambda: then)
