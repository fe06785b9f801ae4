"""Real clients upload, copy, list, presign and delete through examples/s3/run, on each store.

Each client works as a user of one bucket, and the store's own key reads back what it stored.
"""

import os
import shlex
import sys

import pytest
import requests
from support import programs
from support.gateways import allow
from support.s3_example import S3
from support.s3_gateway import STORES, open_gateway
from support.terraform import NO_CHANGES, Terraform

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")

# Every client's threshold for a multipart upload is set below the size of `large`.
FILES = {"small a+b é.txt": b"small", "empty": b"", "large": os.urandom(17 << 20)}
PYTHON = shlex.quote(sys.executable)
BOTO3 = """
import boto3, os, sys
s3, bucket, names = boto3.client("s3"), os.environ["B"], os.listdir("files")
for name in names:
    match sys.argv[1]:
        case "upload": s3.upload_file(f"files/{name}", bucket, f"up/{name}")
        case "copy": s3.copy({"Bucket": bucket, "Key": f"up/{name}"}, bucket, f"copy/{name}")
        case "delete": s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": f"up/{name}"}]})
if sys.argv[1] == "list":
    pages = s3.get_paginator("list_objects_v2")
    pages = pages.paginate(Bucket=bucket, Prefix="copy/", PaginationConfig={"PageSize": 1})
    print(*pages.search("Contents[].Key"))
if sys.argv[1] == "presign":
    print(s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "copy/large"}))
"""
# Without `allow_delayed_open`, pyarrow sends an empty part, which Garage refuses.
PYARROW = """
import os, sys, pyarrow.fs
endpoint, ca, bucket = (os.environ[it] for it in ("AWS_ENDPOINT_URL_S3", "AWS_CA_BUNDLE", "B"))
options = {"endpoint_override": endpoint, "tls_ca_file_path": ca, "allow_delayed_open": True}
s3, copies = pyarrow.fs.S3FileSystem(**options), pyarrow.fs.FileSelector(f"{bucket}/copy")
for name in os.listdir("files"):
    match sys.argv[1]:
        case "upload":
            with s3.open_output_stream(f"{bucket}/up/{name}") as stream:
                stream.write(open(f"files/{name}", "rb").read())
        case "copy": s3.copy_file(f"{bucket}/up/{name}", f"{bucket}/copy/{name}")
match sys.argv[1]:
    case "list": print(*(it.path for it in s3.get_file_info(copies)))
    case "delete": s3.delete_dir(f"{bucket}/up")
"""
RCLONE = "rclone --s3-provider=Other --s3-env-auth --s3-endpoint=$AWS_ENDPOINT_URL_S3 --retries=1"
RCLONE += " --ca-cert=$AWS_CA_BUNDLE --s3-upload-cutoff=8M --s3-copy-cutoff=8M"
S5CMD = "s5cmd --endpoint-url=$AWS_ENDPOINT_URL_S3 --retry-count=0"
S3CMD = "s3cmd --host=$HOST --host-bucket=$HOST --ca-certs=$AWS_CA_BUNDLE --region=us-east-1"
S3CMD += " --multipart-chunk-size-mb=$PART_MB"
STEPS = ["upload", "copy", "list", "presign", "delete"]
# The commands of STEPS. pyarrow cannot presign, and s3cmd only with Signature Version 2.
CLIENTS = {
    "aws": [
        "aws s3 sync files s3://$B/up",
        "aws s3 cp --recursive s3://$B/up s3://$B/copy",
        "aws s3 ls s3://$B/copy/",
        "aws s3 presign s3://$B/copy/large",
        "aws s3 rm --recursive s3://$B/up",
    ],
    "boto3": [f"{PYTHON} -c {shlex.quote(BOTO3)} {step}" for step in STEPS],
    "rclone": [
        f"{RCLONE} copy files :s3:$B/up",
        f"{RCLONE} copy :s3:$B/up :s3:$B/copy",
        f"{RCLONE} lsf :s3:$B/copy",
        f"{RCLONE} link --expire=1h :s3:$B/copy/large",
        f"{RCLONE} purge :s3:$B/up",
    ],
    "mc": [
        "mc cp --recursive files/ writ/$B/up/",
        "mc cp --recursive writ/$B/up/ writ/$B/copy/",
        "mc ls writ/$B/copy/",
        "mc share download writ/$B/copy/large | sed -n 's/^Share: //p'",
        "mc rm --recursive --force writ/$B/up/",
    ],
    "s5cmd": [
        f"{S5CMD} cp --part-size=8 'files/*' s3://$B/up/",
        f'{S5CMD} cp "s3://$B/up/*" s3://$B/copy/',
        f"{S5CMD} ls s3://$B/copy/",
        f"{S5CMD} presign s3://$B/copy/large",
        f'{S5CMD} rm "s3://$B/up/*"',
    ],
    "s3cmd": [
        f"{S3CMD} put --recursive files/ s3://$B/up/",
        f"{S3CMD} cp --recursive s3://$B/up/ s3://$B/copy/",
        f"{S3CMD} info s3://$B s3://$B/copy/large && {S3CMD} ls s3://$B/copy/",
        None,
        f"{S3CMD} del --recursive s3://$B/up/",
    ],
    "pyarrow": [
        None if step == "presign" else f"{PYTHON} -c {shlex.quote(PYARROW)} {step}"
        for step in STEPS
    ],
}
PACKAGES = {
    "rclone": "rclone=1",
    "mc": "minio-client=2025",
    "s5cmd": "s5cmd=2",
    "restic": "restic=0.18",
}


@pytest.fixture(scope="module", params=STORES)
def gateway(request, tmp_path_factory, nothing_from_this_machine):
    with open_gateway(request.param, tmp_path_factory.mktemp(request.param)) as gateway:
        (gateway.directory / "files").mkdir()
        for name, content in FILES.items():
            (gateway.directory / "files" / name).write_bytes(content)
        yield gateway


def shell_of(gateway, client):
    """Returns a function that runs commands as the user of the client's bucket."""
    bucket, host = f"{client}-files", f"127.0.0.1:{gateway.port}"
    gateway.s3.create_bucket(Bucket=bucket)
    key = gateway.user(client, allow("s3:*", [S3 + bucket, f"{S3}{bucket}/*"]))
    env = {"AWS_ACCESS_KEY_ID": key.access_key, "AWS_SECRET_ACCESS_KEY": key.secret_key}
    env |= {"B": bucket, "HOST": host, "SSL_CERT_FILE": gateway.ca, "LANG": "C.UTF-8"}
    env |= {"MC_HOST_writ": f"https://{key.access_key}:{key.secret_key}@{host}"}
    # The guide names this setting for SeaweedFS. s3cmd's default is 15.
    env |= {"PART_MB": "10" if gateway.store == "seaweedfs" else "15"}
    start = ""
    if client in PACKAGES:
        start = f"PATH={os.path.dirname(programs.from_conda(PACKAGES[client], client))}:$PATH;"
    return lambda command: gateway.run("bash", "-eo", "pipefail", "-c", start + command, **env)


def stored(gateway, bucket, prefix):
    listed = gateway.direct.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])
    keys = [one["Key"] for one in listed if not one["Key"].endswith("/")]
    objects = {key: gateway.direct.get_object(Bucket=bucket, Key=key) for key in keys}
    return {key.removeprefix(prefix): one["Body"].read() for key, one in objects.items()}


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_uploads_copies_lists_presigns_and_deletes(gateway, client):
    shell, bucket = shell_of(gateway, client), f"{client}-files"
    upload, copy, listing, presign, delete = CLIENTS[client]
    shell(upload)
    assert "-" in gateway.direct.head_object(Bucket=bucket, Key="up/large")["ETag"], "not multipart"
    shell(copy)
    for prefix in "up/", "copy/":
        found = stored(gateway, bucket, prefix)
        assert found.keys() == FILES.keys() and [it for it in FILES if found[it] != FILES[it]] == []
    printed = shell(listing)
    assert [name for name in FILES if name not in printed] == []
    if presign:
        reply = requests.get(shell(presign).strip(), verify=gateway.ca, timeout=60)
        assert (reply.status_code, reply.content == FILES["large"]) == (200, True)
    shell(delete)
    assert stored(gateway, bucket, "up/") == {}


def test_restic_backs_up_copies_restores_and_prunes(gateway):
    shell = shell_of(gateway, "restic")
    shell("""
        export RESTIC_PASSWORD=secret RESTIC_FROM_PASSWORD=secret
        first=s3:$AWS_ENDPOINT_URL_S3/$B/first second=s3:$AWS_ENDPOINT_URL_S3/$B/second
        restic -r $first init; restic -r $second init
        restic -r $first backup files
        restic -r $second copy --from-repo $first
        restic -r $second check --read-data
        restic -r $second restore latest --target restored
        diff -r files restored/files
        restic -r $first forget latest --prune
    """)
    assert stored(gateway, "restic-files", "first/data/") == {}


def test_opentofu_creates_and_destroys_a_bucket_with_versioning_and_a_lifecycle(gateway, tmp_path):
    has_versions = gateway.store != "garage"
    tofu = Terraform(tmp_path, {"versioning": has_versions}, dict(gateway.env), "bucket.tf")
    tofu.run("apply", "-auto-approve")
    [rule] = gateway.direct.get_bucket_lifecycle_configuration(Bucket="tofu")["Rules"]
    assert rule["Expiration"]["Days"] == 7
    status = gateway.direct.get_bucket_versioning(Bucket="tofu").get("Status")
    assert status == ("Enabled" if has_versions else None)
    tofu.run("plan", "-detailed-exitcode", ends=NO_CHANGES)
    # `force_destroy` lists versions, which Garage cannot.
    for body in [b"old", b"new"] if has_versions else []:
        gateway.s3.put_object(Bucket="tofu", Key="report", Body=body)
    tofu.run("destroy", "-auto-approve")
    assert "tofu" not in [bucket["Name"] for bucket in gateway.direct.list_buckets()["Buckets"]]
