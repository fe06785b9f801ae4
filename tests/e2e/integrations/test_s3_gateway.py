"""examples/s3/run on each store: signatures, owners, ACLs, tags, browsers and STS."""

import base64
import contextlib
import hashlib
import os
import re
import shutil
import signal
from pathlib import Path

import botocore.session
import pytest
import requests
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.exceptions import ClientError
from support import clients, programs
from support.cluster import ROOT, STOP_SECONDS, eventually, is_free
from support.gateways import allow, deny, document, proxy_command, send, sign
from support.s3_example import S3, error_code
from support.s3_gateway import STORES, key_in, open_gateway, session_key
from support.servers import ACCOUNT

OTHER = "210987654321"
EVERY_BUCKET = f'"*" = "{ACCOUNT}"'


@pytest.fixture(scope="module", params=STORES)
def gateway(request, tmp_path_factory, nothing_from_this_machine):
    with open_gateway(request.param, tmp_path_factory.mktemp(request.param)) as gateway:
        gateway.s3.create_bucket(Bucket="data")
        yield gateway


def read(s3, key, bucket="data"):
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def keys(s3, prefix):
    listed = s3.list_objects_v2(Bucket="data", Prefix=prefix).get("Contents", [])
    return [one["Key"] for one in listed]


def proxy_key(gateway):
    return re.search(r"Key (\S+);", (gateway.directory / "gateway-key.conf").read_text())[1]


def test_a_store_that_demands_signatures_serves_a_user_of_writ(gateway):
    gateway.s3.put_object(Bucket="data", Key="first", Body=b"one")
    assert read(gateway.s3, "first") == read(gateway.direct, "first") == b"one"
    assert send(gateway.store_port, "GET", "/data/first").status == 403
    assert gateway.send(None, "GET", "/data/first").error() == "AccessDenied"
    nobody = gateway.user("nobody")
    for method in "GET", "PUT":
        message = gateway.send(nobody, method, "/data/%C3%BC%3C").error("Message")
        action = f"s3:{method.title()}Object"
        assert message.endswith(f"user/nobody is not authorized to perform {action} on {S3}data/ü<")


def test_a_bucket_may_be_in_the_host_at_a_store_that_knows_only_paths(gateway):
    host = {"Host": f"data.s3.localhost:{gateway.port}"}
    assert gateway.send(gateway.key, "PUT", "/hosted", host, b"x").status == 200
    assert read(gateway.direct, "hosted") == b"x"


def test_two_accounts_share_a_store_and_one_proxy(gateway):
    iam = gateway.add_account(OTHER)
    condition = {"StringEquals": {"s3:ResourceAccount": OTHER}}
    theirs = gateway.client(gateway.user("all", allow("s3:*", Condition=condition), iam=iam))
    careless = gateway.client(gateway.user("careless", allow("s3:*"), iam=iam))
    nobody = document({"Effect": "Deny", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}})
    iam.create_role(RoleName="public", AssumeRolePolicyDocument=nobody)
    everything = document(allow("s3:GetObject"))
    iam.put_role_policy(RoleName="public", PolicyName="p", PolicyDocument=everything)
    visitors = (
        f'[[gateways.visitors]]\nrole = "arn:aws:iam::{OTHER}:role/public"\nservices = ["s3"]'
    )
    owners = f'"data" = "{ACCOUNT}"\n"o*" = "{ACCOUNT}"\n"other-*" = "{OTHER}"\n{visitors}'
    ours = gateway.s3
    ours.put_object(Bucket="data", Key="private", Body=b"ours")

    def is_unmapped():
        reply = gateway.send(gateway.key, "GET", "/unmapped")
        return "has no owner in `gateways.s3_buckets`" in reply.error("Message")

    with gateway.changed("writ.toml", EVERY_BUCKET, owners, is_unmapped):
        for name in "other-one", "other-two":
            theirs.create_bucket(Bucket=name)
        theirs.put_object(Bucket="other-one", Key="k", Body=b"theirs", ExpectedBucketOwner=OTHER)
        for client, bucket, key in (careless, "data", "private"), (ours, "other-one", "k"):
            assert error_code(client.get_object, Bucket=bucket, Key=key) == "AccessDenied"
            assert error_code(client.list_objects_v2, Bucket=bucket) == "AccessDenied"
        copy = {"Bucket": "other-one", "Key": "stolen", "CopySource": "data/private"}
        assert error_code(careless.copy_object, **copy) == "AccessDenied"
        assert error_code(ours.create_bucket, Bucket="other-three") == "AccessDenied"
        expected = {"Bucket": "other-one", "Key": "k", "ExpectedBucketOwner": ACCOUNT}
        assert error_code(theirs.get_object, **expected) == "AccessDenied"
        pages = theirs.get_paginator("list_buckets").paginate(PaginationConfig={"PageSize": 1})
        names = [[bucket["Name"] for bucket in page["Buckets"]] for page in pages]
        assert names == [["other-one"], ["other-two"]]
        assert [bucket["Name"] for bucket in ours.list_buckets()["Buckets"]] == ["data"]
        # The node finds the visitor and decides at two instants.
        assert {gateway.send(None, "GET", "/other-one/k").body for _ in range(50)} == {b"theirs"}
        assert gateway.send(None, "GET", "/data/private").status == 403


def test_only_a_listed_proxy_gets_a_signature(gateway):
    gateway.user("application", allow("writ:Check"))
    headers = sign(gateway.key, gateway.port, "GET", "/data/k", "s3") | {
        "X-Writ-Gateway-Key": gateway.writ("api-key", "create", "--user=application").strip(),
        "X-Forwarded-Method": "GET",
        "X-Forwarded-Uri": "/data/k",
        "X-Forwarded-Host": f"127.0.0.1:{gateway.port}",
        "X-Forwarded-Proto": "https",
        "X-Forwarded-For": "127.0.0.1",
    }
    gateway.writ("wait")
    reply = send(gateway.replica_port, "GET", "/v1/forward-auth/s3", headers)
    assert (reply.status, reply.getheader("Authorization")) == (403, None)
    assert "`gateways.s3_store.proxies`" in reply.text
    # A subrequest's 200 lets the request pass, so it must not carry the node's own answer.
    headers |= sign(gateway.key, gateway.port, "GET", "/", "s3")
    headers |= {"X-Writ-Gateway-Key": proxy_key(gateway), "X-Forwarded-Uri": "/"}
    reply = send(gateway.replica_port, "GET", "/v1/forward-auth/s3", headers)
    assert (reply.status, "Writ answers this call itself" in reply.text) == (403, True)


def test_no_api_of_the_store_is_reachable(gateway):
    for method, uri, headers in [
        ("GET", "/minio/admin/v3/info", {}),
        ("GET", "/%6Dinio/admin/v3/info", {}),
        ("GET", "/admin/v3/info", {"Host": "minio.s3.localhost"}),
        ("OPTIONS", "/minio/health/live", {"Origin": "a", "Access-Control-Request-Method": "GET"}),
        ("GET", "/buckets", {}),
        ("GET", "/status", {}),
        ("PUT", "/data/k", {"X-Amz-Copy-Source": "minio/admin/v3/info"}),
        ("PUT", "/data/k", {"X-Amz-Target": "S3Tables.ListTableBuckets"}),
        ("PUT", "/data/k", {"Seaweed-X-Amz-Owner": "admin"}),
        ("DELETE", "/data", {"X-Minio-Force-Delete": "true"}),
    ]:
        reply = gateway.send(gateway.key, method, uri, headers)
        assert reply.status == 403, uri
        assert re.search("API of their own|header `", reply.error("Message")), uri


def test_a_body_must_be_the_one_that_the_client_signed(gateway):
    signed = {"X-Amz-Content-SHA256": hashlib.sha256(b"pay 10").hexdigest()}
    assert gateway.send(gateway.key, "PUT", "/data/order%201", signed, b"pay 10").status == 200
    upload = gateway.s3.create_multipart_upload(Bucket="data", Key="order 1")["UploadId"]
    for query in "", f"?partNumber=1&uploadId={upload}":
        reply = gateway.send(gateway.key, "PUT", f"/data/order%201{query}", signed, b"pay 99")
        assert reply.status == (403 if gateway.store == "seaweedfs" else 400)
    assert read(gateway.direct, "order 1") == b"pay 10"


def test_a_long_body_with_a_signed_hash_is_verified_or_refused(gateway):
    body = bytes(11 << 20)
    signed = {"X-Amz-Content-SHA256": hashlib.sha256(body).hexdigest()}
    if gateway.store == "seaweedfs":
        reply = gateway.send(gateway.key, "PUT", "/data/long", signed, body)
        assert "send Content-MD5" in reply.error("Message")
        signed["Content-MD5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
    assert gateway.send(gateway.key, "PUT", "/data/long", signed, body).status == 200
    assert gateway.send(gateway.key, "PUT", "/data/long", signed, body[1:] + b"x").status == 400
    assert read(gateway.direct, "long") == body


def test_an_upload_below_an_object_leaves_the_object(gateway):
    gateway.s3.put_object(Bucket="data", Key="up/file", Body=b"kept")
    reply = gateway.send(gateway.key, "PUT", "/data/up/file/a/b", body=b"x")
    assert reply.error() == ("ParentIsObject" if gateway.store == "seaweedfs" else "")
    assert "up/file" in keys(gateway.direct, "up/")
    assert read(gateway.direct, "up/file") == b"kept"


def test_signed_chunks_are_refused_with_the_remedy(gateway):
    chunked = {"X-Amz-Content-SHA256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}
    reply = gateway.send(
        gateway.key, "PUT", "/data/chunks", chunked, b"0;chunk-signature=0\r\n\r\n"
    )
    assert (reply.error(), "https://" in reply.error("Message")) == ("NotImplemented", True)
    assert keys(gateway.direct, "chunks") == []


def test_no_call_creates_or_empties_a_bucket_on_the_side(gateway):
    s3, target = gateway.s3, {"Bucket": "side", "Key": "a/b"}
    assert error_code(s3.put_object, **target) == "NoSuchBucket"
    assert error_code(s3.create_multipart_upload, **target) == "NoSuchBucket"
    s3.create_bucket(Bucket="side")
    s3.put_object(**target, Body=b"x")
    assert error_code(s3.delete_bucket, Bucket="side") == "BucketNotEmpty"
    s3.delete_object(**target)
    if gateway.store != "garage":
        s3.put_bucket_versioning(Bucket="side", VersioningConfiguration={"Status": "Enabled"})
        versions = [s3.put_object(**target)["VersionId"], s3.delete_object(**target)["VersionId"]]
        assert error_code(s3.delete_bucket, Bucket="side") == "BucketNotEmpty"
        for version in versions:
            s3.delete_object(**target, VersionId=version)
    s3.delete_bucket(Bucket="side")


def test_a_key_may_be_an_escaped_url(gateway):
    key = "u=https%3A%2F%2Fexample.com%2F%2e%2e/part"
    gateway.s3.put_object(Bucket="data", Key=key, Body=b"x")
    assert keys(gateway.direct, "u=") == [key]


def test_a_lifecycle_needs_only_its_own_actions(gateway):
    actions = ["s3:PutLifecycleConfiguration", "s3:GetLifecycleConfiguration"]
    s3 = gateway.client(gateway.user("janitor", allow(actions, f"{S3}data")))
    missing = error_code(s3.get_bucket_lifecycle_configuration, Bucket="data")
    assert missing == "NoSuchLifecycleConfiguration"
    rule = {"ID": "a", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}}
    s3.put_bucket_lifecycle_configuration(Bucket="data", LifecycleConfiguration={"Rules": [rule]})
    [stored] = s3.get_bucket_lifecycle_configuration(Bucket="data")["Rules"]
    assert stored["Expiration"]["Days"] == 7
    s3.delete_bucket_lifecycle(Bucket="data")
    assert error_code(s3.get_bucket_cors, Bucket="data") == "AccessDenied"


def test_versions_have_tags_and_locks(gateway):
    s3, target = gateway.s3, {"Bucket": "locked", "Key": "k"}
    if gateway.store == "garage":
        assert error_code(s3.get_object_lock_configuration, Bucket="data") == "NotImplemented"
        return
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    tags = {"TagSet": [{"Key": "team", "Value": "a"}]}
    s3.put_bucket_tagging(Bucket="locked", Tagging=tags)
    assert s3.get_bucket_tagging(Bucket="locked")["TagSet"] == tags["TagSet"]
    version = target | {"VersionId": s3.put_object(**target, Body=b"old")["VersionId"]}
    s3.put_object(**target, Body=b"new")
    s3.put_object_tagging(**version, Tagging=tags)
    assert s3.get_object_tagging(**version)["TagSet"] == tags["TagSet"]
    s3.put_object_legal_hold(**version, LegalHold={"Status": "ON"})
    with pytest.raises(ClientError):
        s3.delete_object(**version)
    assert s3.get_object(**version)["Body"].read() == b"old"


def test_a_browser_passes_its_preflight_and_uploads(gateway):
    origin = "https://app.example"
    rule = {"AllowedOrigins": [origin], "AllowedMethods": ["PUT"], "AllowedHeaders": ["*"]}
    # MinIO has no CORS rules for a bucket, and allows every origin.
    if gateway.store != "minio":
        gateway.s3.put_bucket_cors(Bucket="data", CORSConfiguration={"CORSRules": [rule]})
    url = gateway.s3.generate_presigned_url("put_object", {"Bucket": "data", "Key": "photo"})
    asked = {"Origin": origin, "Access-Control-Request-Method": "PUT"}
    preflight = requests.options(url, headers=asked, verify=gateway.ca, timeout=60)
    upload = requests.put(url, b"pixels", headers={"Origin": origin}, verify=gateway.ca, timeout=60)
    for reply in preflight, upload:
        assert reply.ok and reply.headers["Access-Control-Allow-Origin"] in (origin, "*")
    assert read(gateway.direct, "photo") == b"pixels"


def test_the_headers_in_a_presigned_url_reach_the_store(gateway):
    def presign(count):
        metadata = "&".join(f"x-amz-meta-n{at}=a%20b%3A%20{at}" for at in range(count))
        return presigned(gateway, "PUT", f"/data/meta?{metadata}")

    assert gateway.send(None, "PUT", presign(10), body=b"x").status == 200
    stored = gateway.direct.head_object(Bucket="data", Key="meta")["Metadata"]
    assert {k.lower(): v for k, v in stored.items()} == {f"n{n}": f"a b: {n}" for n in range(10)}
    assert "over 10 times" in gateway.send(None, "PUT", presign(11), body=b"x").error("Message")
    twice = presigned(gateway, "PUT", "/data/meta?x-amz-meta-a=1", {"x-amz-meta-a": "1"})
    assert gateway.send(None, "PUT", twice, {"x-amz-meta-a": "1"}).status == 200
    # The JavaScript SDK presigns the checksum of an empty body, unless it is given another one.
    for checksum, status in (
        ("AAAAAA", 200),
        ("bIROkg", 200 if gateway.store == "seaweedfs" else 400),
    ):
        uri = presigned(gateway, "PUT", f"/data/meta?x-amz-checksum-crc32={checksum}%3D%3D")
        assert gateway.send(None, "PUT", uri, body=b"other").status == status
    line_break = presigned(gateway, "PUT", "/data/meta?x-amz-meta-a=1%0D%0Ax-amz-acl%3A%20all")
    assert "control character" in gateway.send(None, "PUT", line_break).error("Message")


def presigned(gateway, method, uri, headers=None):
    request = AWSRequest(method, gateway.url + uri, headers)
    S3SigV4QueryAuth(gateway.key, "s3", "us-east-1").add_auth(request)
    return request.url.removeprefix(gateway.url)


def test_a_public_object_may_have_a_parameter_for_caches(gateway):
    policy = document(allow("s3:GetObject", f"{S3}data/public/*"))
    gateway.iam.put_role_policy(RoleName="visitor", PolicyName="p", PolicyDocument=policy)
    gateway.s3.put_object(Bucket="data", Key="public/logo", Body=b"logo")
    assert gateway.send(None, "GET", "/data/public/logo?v=2").body == b"logo"
    assert gateway.send(None, "GET", "/data/public/logo?v=2&acl").status == 403
    assert gateway.send(None, "GET", "/data/first?v=2").status == 403
    old = Config(signature_version="s3")
    key = {"aws_access_key_id": "AKIA", "aws_secret_access_key": "wrong"}
    version_2 = clients.client("s3", gateway.url, config=old, **key)
    url = version_2.generate_presigned_url("get_object", {"Bucket": "data", "Key": "public/logo"})
    assert "`s3v4`" in gateway.send(None, "GET", url.removeprefix(gateway.url)).error("Message")


def test_a_user_creates_the_folder_of_its_own_prefix(gateway):
    s3 = gateway.client(gateway.user("ada", allow("s3:*", f"{S3}data/home/ada/*")))
    s3.put_object(Bucket="data", Key="home/ada/")
    s3.head_object(Bucket="data", Key="home/ada/")
    assert error_code(s3.put_object, Bucket="data", Key="home/ada") == "AccessDenied"


def test_odd_keys_are_stored_verbatim_or_refused(gateway):
    stored = {"garage": ["odd//b", "odd\\b"], "minio": ["odd\\b"], "seaweedfs": []}[gateway.store]
    for key in "odd//b", "odd\\b":
        if key in stored:
            gateway.s3.put_object(Bucket="data", Key=key, Body=b"x")
        else:
            assert error_code(gateway.s3.put_object, Bucket="data", Key=key) == "InvalidURI"
    assert keys(gateway.direct, "odd") == stored


def test_a_policy_may_demand_a_tag(gateway, tmp_path):
    team = {"StringEquals": {"s3:RequestObjectTag/team": "a b"}}
    only = {"ForAnyValue:StringNotEquals": {"s3:RequestObjectTagKeys": "team"}}
    statements = allow("s3:PutObject*", Condition=team), deny("s3:*", Condition=only)
    s3 = gateway.client(gateway.user("tagger", *statements))
    target = {"Bucket": "data", "Key": "tagged"}
    # Garage would store the object without its tags.
    if gateway.store == "garage":
        assert error_code(s3.put_object, **target, Tagging="team=a%20b") == "AccessDenied"
        return
    s3.put_object(**target, Tagging="team=a%20b")
    for tags in "", "team=b", "team=a+b&more=1", "team=a+b&TEAM=b":
        assert error_code(s3.put_object, **target, Tagging=tags) == "AccessDenied"
    (tmp_path / "parts").write_bytes(bytes(9 << 20))
    s3.upload_file(tmp_path / "parts", **target, ExtraArgs={"Tagging": "team=a%20b"})
    other = {"TagSet": [{"Key": "team", "Value": "b"}]}
    assert error_code(s3.put_object_tagging, **target, Tagging=other) == "AccessDenied"
    s3.put_object_tagging(**target, Tagging={"TagSet": [{"Key": "team", "Value": "a b"}]})


def test_sts_at_the_same_endpoint_limits_a_session_to_a_prefix(gateway):
    arn, sts = gateway.role("writer", allow("s3:*"))
    secure = {"Bool": {"aws:SecureTransport": "true"}}
    policy = document(allow("s3:PutObject", f"{S3}data/job/*", Condition=secure))
    session = sts.assume_role(RoleArn=arn, RoleSessionName="job", Policy=policy)
    s3 = gateway.client(session_key(session))
    s3.put_object(Bucket="data", Key="job/out", Body=b"x")
    assert error_code(s3.put_object, Bucket="data", Key="out") == "AccessDenied"
    url = s3.generate_presigned_url("put_object", {"Bucket": "data", "Key": "job/signed"})
    assert requests.put(url, b"x", verify=gateway.ca, timeout=60).status_code == 200


def test_a_bucket_has_no_policy_and_only_the_private_acl(gateway):
    s3, target = gateway.s3, {"Bucket": "data", "Key": "acl"}
    assert error_code(s3.get_bucket_policy, Bucket="data") == "NoSuchBucketPolicy"
    for call in s3.get_bucket_policy, s3.get_bucket_acl:
        assert error_code(call, Bucket="missing") == "NoSuchBucket"
    assert error_code(s3.put_bucket_policy, Bucket="data", Policy="{}") == "NotImplemented"
    refused = "AccessControlListNotSupported"
    assert error_code(s3.put_object, **target, ACL="public-read") == refused
    assert error_code(s3.create_bucket, Bucket="open", GrantRead="id=other") == refused
    tags = {"Tags": [{"Key": "team", "Value": "a"}]}
    tagged = error_code(s3.create_bucket, Bucket="open", CreateBucketConfiguration=tags)
    assert tagged == "UnsupportedArgument"
    assert error_code(s3.get_object_acl, **target) == "NoSuchKey"
    s3.put_object(**target, ACL="private", Body=b"x")
    acl = {name: s3.get_object_acl(**target)[name] for name in ("Owner", "Grants")}
    assert acl["Owner"]["ID"] == ACCOUNT
    s3.put_object_acl(**target, AccessControlPolicy=acl)
    everyone = {"Type": "Group", "URI": "http://acs.amazonaws.com/groups/global/AllUsers"}
    acl["Grants"].append({"Grantee": everyone, "Permission": "READ"})
    assert error_code(s3.put_object_acl, **target, AccessControlPolicy=acl) == refused
    assert error_code(s3.put_bucket_acl, Bucket="data", ACL="public-read") == refused


def test_every_operation_of_botocore_has_the_outcome_in_the_manual(gateway):
    page = (ROOT / "docs/reference/s3-operations.md").read_text()
    rules, refusals = page.split("## Refusals")
    outcomes = {name: f"s3:{it} on" for name, it in re.findall(r"(?m)^\| (\w+) \| `(\w+)`", rules)}
    for names, reason in re.findall(r"(?m)^\| (\w+, .*) \| (.*) \|$", refusals):
        outcomes |= dict.fromkeys(names.split(", "), reason)
    # A client removes the bucket from the URIs of its own model.
    model = botocore.session.Session().get_service_model("s3")
    assert sorted(outcomes) == sorted(model.operation_names)
    nobody = gateway.user("without-rights")
    gateway.s3.create_bucket(Bucket="operations")
    for name in model.operation_names:
        request = smallest_request(model.operation_model(name))
        denial = gateway.send(nobody, *request)
        assert outcomes[name] in (denial.error("Message") or denial.headers["X-Writ-Message"]), name
        # A store that lacks an operation must not run another one in its place.
        if request[0] != "HEAD" and not re.fullmatch(
            "(Delete|Put|Copy)Objects?|DeleteBucket", name
        ):
            gateway.direct.put_object(Bucket="operations", Key="k", Body=b"content")
            reply = gateway.send(gateway.key, *request)
            assert read(gateway.direct, "k", "operations") == b"content", name
            assert reply.body != b"content" or outcomes[name] == "s3:GetObject on", name
            assert b"<Contents>" not in reply.body or outcomes[name] == "s3:ListBucket on", name


def smallest_request(operation):
    """Returns the method, the URI, the headers and the body, from the operation's model."""
    uri = operation.http["requestUri"].format(Bucket="operations", **{"Key+": "k"})
    shape, query, headers = operation.input_shape, [], {}
    # Only this parameter tells ListDirectoryBuckets from ListBuckets.
    for member in {*shape.required_members, "MaxDirectoryBuckets"} & shape.members.keys():
        place = shape.members[member].serialization
        query += [f"{place['name']}=1"] if place.get("location") == "querystring" else []
        headers |= {place["name"]: "operations/k"} if member == "CopySource" else {}
    if query:
        uri += ("&" if "?" in uri else "?") + "&".join(query)
    if uri.endswith("?acl"):
        return (
            operation.http["method"],
            uri,
            {"X-Amz-Acl": "private"} if "Put" in operation.name else {},
            b"",
        )
    keys = b"<Delete><Object><Key>k</Key></Object></Delete>"
    return operation.http["method"], uri, headers, keys * (operation.http["method"][0] == "P")


def test_envoy_sends_the_signed_request_too(gateway, tmp_path):
    port, key = gateway.port + 40, proxy_key(gateway)
    ports = {"7401": gateway.replica_port + 1, "8080": port, "9000": gateway.store_port}
    text = (
        (ROOT / "examples/proxies/envoy.yaml").read_text().replace("service: shop", "service: s3")
    )
    text = re.sub("request_headers_to_remove.*", "", text)
    (tmp_path / "envoy.yaml").write_text(
        re.sub("|".join(ports), lambda it: str(ports[it[0]]), text)
    )
    shutil.copy(gateway.directory / "writ/node2/ca.pem", tmp_path)
    arn, sts = gateway.role("envoy", allow("s3:*"))
    session = session_key(sts.assume_role(RoleArn=arn, RoleSessionName="envoy"))
    command = proxy_command("envoy", tmp_path)
    with programs.running(command, tmp_path, port, {"WRIT_GATEWAY_KEY": key}):
        s3 = gateway.client(session, url=f"http://127.0.0.1:{port}")
        s3.put_object(Bucket="data", Key="envoy/a b", Body=b"x", ExpectedBucketOwner=ACCOUNT)
        s3.copy_object(Bucket="data", Key="envoy/copy", CopySource="data/envoy/a b")
        url = s3.generate_presigned_url("get_object", {"Bucket": "data", "Key": "envoy/copy"})
        assert requests.get(url, timeout=60).content == b"x"
        assert "data" in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]


def test_the_presigned_url_of_a_revoked_key_fails_after_a_wait(gateway):
    key = gateway.user("leaver", allow("s3:*"))
    target = {"Bucket": "data", "Key": "shared"}
    gateway.s3.put_object(**target, Body=b"x")
    uri = gateway.client(key).generate_presigned_url("get_object", target).removeprefix(gateway.url)
    assert gateway.send(None, "GET", uri).body == b"x"
    endpoint = gateway.env["AWS_ENDPOINT_URL_IAM"].removesuffix("~all/")
    iam = gateway.client(key_in(gateway.admin), "iam", endpoint)
    iam.delete_access_key(UserName="leaver", AccessKeyId=key.access_key)
    gateway.writ("wait")
    assert gateway.send(None, "GET", uri).error() == "InvalidAccessKeyId"


def test_a_wrong_key_of_the_store_shows_in_no_reply_and_no_log(gateway):
    key_id, secret = gateway.store_key.access_key, gateway.store_key.secret_key
    replies = [
        gateway.send(gateway.key, "GET", uri) for uri in ("/", "/data?acl", "/data?versions")
    ]

    def is_refused():
        return gateway.send(gateway.key, "GET", "/data").status == 403

    with gateway.changed("store.key", secret, "wrong", is_refused):
        report = gateway.writ("doctor")
        assert "so check its key and its region" in report
        for method, uri in ("GET", "/data/first"), ("PUT", "/data/first"), ("GET", "/"):
            replies.append(gateway.send(gateway.key, method, uri))
            assert "store" in replies[-1].error("Message")
    seen = [str(reply.headers) + reply.body.decode() for reply in replies]
    seen += [(gateway.directory / name).read_text() for name in ("nginx.log", "writ.log", "env")]
    for text in *seen, report:
        assert key_id not in text and secret not in text


def test_sts_and_s3_go_on_while_the_replica_hangs(gateway):
    [replica] = [pid for pid, words in processes(gateway).items() if b"node2" in words]
    os.kill(replica, signal.SIGSTOP)
    try:
        assert gateway.client(gateway.key, "sts").get_caller_identity()["Account"] == ACCOUNT
        gateway.s3.put_object(Bucket="data", Key="meanwhile", Body=b"x")
    finally:
        os.kill(replica, signal.SIGCONT)


def processes(gateway):
    """Returns the command line of each process that works in the example's directory."""
    found = {}
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (folder / "cwd").readlink().is_relative_to(gateway.directory):
                found[int(folder.name)] = (folder / "cmdline").read_bytes()
    return found


def test_the_command_leaves_no_process_and_starts_again(gateway):
    gateway.s3.put_object(Bucket="data", Key="kept", Body=b"kept")
    assert len(processes(gateway)) > 4
    gateway.process.terminate()
    assert (gateway.process.wait(STOP_SECONDS * 3), processes(gateway)) == (0, {})
    with open_gateway(gateway.store, gateway.directory.parent, gateway.port) as again:
        assert read(gateway.client(gateway.key), "kept") == b"kept"
        again.process.kill()
        eventually(lambda: not processes(gateway), STOP_SECONDS * 3, "the servers end")
    assert is_free(gateway.port)
