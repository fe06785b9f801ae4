"""examples/s3: the unmodified AWS CLI uses rclone's S3 server through nginx."""

import base64
import hashlib
import os
import re
import subprocess
import sys
from pathlib import Path

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import ClientError
from support import programs
from support.cluster import COMMAND_SECONDS, binary
from support.gateways import allow, bearer, deny, open_site, send, sign

S3 = "arn:aws:s3:::"


class Example:
    def __init__(self, site, directory, port):
        self.site, self.directory, self.port = site, directory, port

    def shell(self, script):
        path = [str(Path(sys.executable).parent), str(binary().parent), os.environ["PATH"]]
        env = {
            **os.environ,
            **self.site.servers.env,
            "PATH": os.pathsep.join(path),
            "AWS_ENDPOINT_URL": f"http://{self.site.writer.aws}/~all/",
            "AWS_MAX_ATTEMPTS": "1",
        }
        return subprocess.run(
            ["bash", "-ec", script],
            cwd=self.directory,
            env=env,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
        )

    def analyst(self, command):
        return self.shell(f". ./analyst.env; {command}")

    def client(self, user):
        session = boto3.Session(user.credentials.access_key, user.credentials.secret_key)
        config = Config(signature_version="s3v4", retries={"total_max_attempts": 1})
        return session.client("s3", endpoint_url=f"http://127.0.0.1:{self.port}", config=config)


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    directory = tmp_path_factory.mktemp("s3")
    with open_site(tmp_path_factory.mktemp("site"), "--gateways-s3-hosts", "127.0.0.1") as site:
        port, store = next(site.ports), next(site.ports)
        site.copy_example("s3", directory, port, store)
        example = Example(site, directory, port)
        done = example.shell("bash setup.sh")
        assert done.returncode == 0, done.stderr
        arguments = re.search(r"^rclone (.*) &$", (directory / "README.md").read_text(), re.M)[1]
        rclone = [programs.from_conda("rclone=1", "rclone"), *arguments.split()]
        with (
            programs.running(rclone, directory, store),
            programs.running(programs.nginx(directory), directory, port),
        ):
            yield example


@pytest.fixture(scope="module")
def editor(example):
    reports = allow("s3:*", [f"{S3}reports", f"{S3}reports/*"])
    return example.site.user("editor", reports, deny("s3:DeleteObject", f"{S3}reports/q1.txt"))


def error_code(call, **parameters):
    with pytest.raises(ClientError) as error:
        call(**parameters)
    return error.value.response["Error"]["Code"]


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
    many = {"Objects": [{"Key": "q1.txt"}]}
    assert error_code(s3.delete_objects, Bucket="reports", Delete=many) == "UnsupportedOperation"
    hosted = {**bearer(editor), "Host": "payroll.s3.test"}
    assert send(example.port, "GET", "/reports/q1.txt", hosted).status == 403
    assert error_code(s3.delete_object, Bucket="reports", Key="q1.txt/") == "AccessDenied"
    # rclone uses full-width dots as its own escape for a dot segment.
    assert error_code(s3.get_object, Bucket="reports", Key=f"\uff0e\uff0e/{secret}") == "NoSuchKey"
    assert s3.get_object(**kept)["Body"].read() == b"sales are up\n"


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
    assert "InvalidClientTokenId" in example.analyst("aws s3 ls s3://reports").stderr


def test_an_unreachable_writ_denies(example, editor):
    example.site.replica.kill()
    assert error_code(example.client(editor).get_object, Bucket="reports", Key="q1.txt") == "500"
