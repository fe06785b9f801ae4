"""Requests as SDKs, proxies and other tools send them, and refusals that name their limit."""

import contextlib
import datetime
import http.client
import json
import socket
import urllib.parse
import urllib.request

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support.cluster import eventually
from support.federation import provider, role
from support.issuer import Host

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
JSON = {"Accept": "application/json"}


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    host = Host(tmp_path_factory.mktemp("issuer"))
    yield host
    host.stop()


@pytest.fixture(scope="module")
def dev_environment(host):
    # The node must read the file as a Windows editor saves it.
    host.ca_file.write_text(host.ca_file.read_text(), encoding="utf-16", newline="\r\n")
    return {
        "WRIT_WEB_IDENTITY_CA_FILE": str(host.ca_file),
        "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true",
        "WRIT_AUDIT_FILE_EVERY_S": "1",
        "WRIT_AUDIT_DIGEST_EVERY_S": "2",
    }


@pytest.fixture(scope="module")
def sign_in(cluster, host):
    """The body of an AssumeRoleWithWebIdentity call."""
    call = {
        "Action": "AssumeRoleWithWebIdentity",
        "Version": "2011-06-15",
        "RoleSessionName": "job",
        "RoleArn": role(cluster, "ci", provider(cluster, host.issuer)),
        "WebIdentityToken": host.issuer.token(),
    }
    return urllib.parse.urlencode(call).encode()


def connect(cluster):
    return contextlib.closing(
        http.client.HTTPConnection("127.0.0.1", cluster.base_port, timeout=60)
    )


def post(cluster, body, headers, service=None):
    request = AWSRequest("POST", cluster.endpoint(1) + "/", {**FORM, **headers}, body)
    if service:
        root = cluster.administrator
        key = Credentials(root.access_key_id, root.secret_access_key)
        SigV4Auth(key, service, "us-east-1").add_auth(request)
    with connect(cluster) as connection:
        connection.request("POST", "/", body, dict(request.headers))
        reply = connection.getresponse()
        return reply.status, reply.read().decode()


def test_presigned_get_caller_identity_answers_in_json(cluster):
    url = cluster.sts(1).generate_presigned_url("get_caller_identity", HttpMethod="GET")
    with urllib.request.urlopen(urllib.request.Request(url, headers=JSON)) as reply:
        assert reply.headers["Content-Type"] == "application/json"
        body = json.load(reply)["GetCallerIdentityResponse"]
    assert body["GetCallerIdentityResult"]["Account"] == cluster.account_id
    assert body["ResponseMetadata"] == {"RequestId": reply.headers["x-amzn-requestid"]}


def test_json_replies_have_the_types_that_boto3_reads_from_xml(cluster):
    iam = cluster.iam(1)
    iam.create_user(UserName="123", Tags=[{"Key": "true", "Value": "1"}])
    iam.create_account_alias(AccountAlias="example")
    iam.update_account_password_policy(MaxPasswordAge=90, RequireSymbols=True)
    for method in (
        "list_users",
        "list_groups",
        "list_policies",
        "list_account_aliases",
        "get_account_summary",
        "get_account_password_policy",
    ):
        action, expected = iam.meta.method_to_api_mapping[method], getattr(iam, method)()
        del expected["ResponseMetadata"]
        expected = json.loads(json.dumps(expected, default=datetime.datetime.timestamp))
        _, body = post(cluster, f"Action={action}&Version=2010-05-08", JSON, "iam")
        assert json.loads(body)[f"{action}Response"][f"{action}Result"] == expected
    for service, code in ("iam", "NoSuchEntity"), (None, "MissingAuthenticationToken"):
        _, body = post(cluster, "Action=GetUser&UserName=x&Version=2010-05-08", JSON, service)
        assert json.loads(body)["Error"]["Code"] == code


def test_thirty_sign_ins_at_once_from_one_address_succeed(cluster, sign_in):
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(cluster)) for _ in range(30)]
        for connection in connections:
            connection.request("POST", "/", sign_in[:-1], {**FORM, "Content-Length": len(sign_in)})
        for connection in connections:
            connection.send(sign_in[-1:])
        assert [connection.getresponse().status for connection in connections] == [200] * 30


def test_unsigned_call_may_be_chunked(cluster, sign_in):
    status, body = post(cluster, iter([sign_in[:50], sign_in[50:]]), {})
    assert status == 200 and "<SessionToken>" in body


def test_idle_connection_outlives_one_that_never_sent_a_request(cluster, sign_in):
    with connect(cluster) as used:
        used.request("POST", "/", sign_in, FORM)
        used.getresponse().read()
        # The node closes each of these after 10 seconds.
        for _ in range(2):
            with socket.create_connection(("127.0.0.1", cluster.base_port), 60) as silent:
                assert silent.recv(1) == b""
        used.request("POST", "/", sign_in, FORM)
        assert used.getresponse().status == 200


DEEP = "[" * 200 + "]" * 200
PAST_A_LIMIT = {
    "body": ("a" * (2 << 20), {}, "iam", 413, "1048576 bytes"),
    "token": ("WebIdentityToken=" + "a" * 300_000, {}, None, 413, "20000 characters"),
    "chunks": ([b"a" * 100_000] * 3, {}, None, 413, "163840 bytes"),
    "header": ("", {"X-Amz-Security-Token": "a" * 300_000}, None, 431, "32768 bytes"),
    "headers": ("", {f"x-{number}": "a" for number in range(101)}, None, 431, "100 headers"),
    "organizations": (
        DEEP,
        {"X-Amz-Target": "AWSOrganizationsV20161128.ListRoots"},
        "organizations",
        400,
        "127 levels",
    ),
    "cloudtrail": (
        DEEP,
        {"X-Amz-Target": "CloudTrail_20131101.LookupEvents"},
        "cloudtrail",
        400,
        "127 levels",
    ),
}


@pytest.mark.parametrize("case", PAST_A_LIMIT)
def test_refusal_names_the_limit(cluster, case):
    *request, expected, limit = PAST_A_LIMIT[case]
    status, body = post(cluster, *request)
    assert status == expected and limit in body, body


def test_cloudtrail_accepts_the_target_of_the_javascript_sdk(cluster):
    target = {"X-Amz-Target": "CloudTrail_20131101.DescribeTrails"}
    status, body = post(cluster, "{}", target, "cloudtrail")
    assert status == 200 and len(json.loads(body)["trailList"]) == 1


def test_s3_ls_shows_the_folders_of_the_trail(cluster):
    trails, s3 = (cluster._client(name, 1, None, None, None, "") for name in ("cloudtrail", "s3"))
    bucket = trails.describe_trails()["trailList"][0]["S3BucketName"]
    top = f"AWSLogs/{cluster.account_id}/"
    folders = [f"{top}CloudTrail-Digest/", f"{top}CloudTrail/"]
    eventually(
        lambda: all(s3.list_objects_v2(Bucket=bucket, Prefix=one)["KeyCount"] for one in folders),
        60,
    )
    assert cluster.aws(1, "s3", "ls", f"s3://{bucket}").stdout.split() == ["PRE", "AWSLogs/"]
    for operation in ("list_objects", "list_objects_v2"):
        pages = s3.get_paginator(operation).paginate(
            Bucket=bucket, Prefix=top, Delimiter="/", PaginationConfig={"PageSize": 1}
        )
        assert list(pages.search("CommonPrefixes[].Prefix")) == folders
