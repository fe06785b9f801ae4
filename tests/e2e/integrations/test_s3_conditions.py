"""On each store, a condition sees the value on which the store acts, in one spelling."""

import base64
import hashlib
import json
from urllib.parse import quote

import pytest
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.exceptions import ClientError
from support import programs
from support.gateways import allow, deny
from support.s3_example import S3, error_code
from support.s3_gateway import STORES, open_gateway

SSE = "s3:x-amz-server-side-encryption"
ENCRYPTED = deny("s3:PutObject", Condition={"Null": {SSE: "true"}})
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
WRITES = ["put", "copy", "parts", "folder"]


@pytest.fixture(scope="module", params=STORES)
def gateway(request, tmp_path_factory, nothing_from_this_machine):
    with open_gateway(request.param, tmp_path_factory.mktemp(request.param)) as gateway:
        gateway.direct.create_bucket(Bucket="data")
        gateway.direct.put_object(Bucket="data", Key="source", Body=b"new")
        yield gateway


def content(gateway, key, bucket="data"):
    try:
        return gateway.direct.get_object(Bucket=bucket, Key=key)["Body"].read()
    except ClientError:
        return None


def presigned(gateway, key, method, uri, headers=None):
    request = AWSRequest(method, gateway.url + uri, headers)
    S3SigV4QueryAuth(key, "s3", "us-east-1").add_auth(request)
    return request.url.removeprefix(gateway.url)


def write(s3, how, key, arguments):
    """Returns true if the write succeeds. Each call of an upload gets the arguments that it has."""

    def call(name, **own):
        model = s3.meta.service_model.operation_model(s3.meta.method_to_api_mapping[name])
        known = {it: value for it, value in arguments.items() if it in model.input_shape.members}
        return getattr(s3, name)(Bucket="data", Key=key, **known, **own)

    try:
        if how == "copy":
            call("copy_object", CopySource="data/source")
        elif how == "parts":
            upload = {"UploadId": call("create_multipart_upload")["UploadId"]}
            tag = call("upload_part", **upload, PartNumber=1, Body=b"new")["ETag"]
            parts = {"Parts": [{"PartNumber": 1, "ETag": tag}]}
            call("complete_multipart_upload", **upload, MultipartUpload=parts)
        else:
            call("put_object", Body=b"new")
    except ClientError:
        return False
    return True


def demanding(gateway, name, key):
    """Returns a client that may create an object only with this condition key."""
    statements = [
        allow(["s3:GetObject", "s3:PutObjectTagging"]),
        allow(["s3:PutObject", "s3:DeleteObject"], Condition={"Null": {key: "false"}}),
    ]
    if key.startswith("s3:if-"):
        parts = {"Bool": {"s3:ObjectCreationOperation": "false"}}
        statements.append(allow("s3:PutObject", Condition=parts))
    return gateway.client(gateway.user(name, *statements))


def key_for(name, how):
    return f"{name}-{how}" + "/" * (how == "folder")


def test_a_subresource_with_a_line_feed_is_no_bare_operation(gateway):
    gateway.direct.put_object(Bucket="data", Key="kept", Body=b"kept")
    gateway.direct.create_bucket(Bucket="empty")
    key = gateway.user("tagger", allow(["s3:*Tagging", "s3:GetBucketLocation"]))
    for method, uri in [
        ("GET", "/data/kept?tagging=%0A"),
        ("PUT", "/data/kept?tagging=%0A"),
        ("DELETE", "/data/kept?tagging=%0A"),
        ("DELETE", "/empty?tagging=%0A"),
        ("GET", "/data?location=%0A"),
    ]:
        assert "must be empty" in gateway.send(key, method, uri).error("Message"), uri
    assert content(gateway, "kept") == b"kept"
    gateway.direct.head_bucket(Bucket="empty")


def test_a_header_or_a_value_selects_no_other_operation(gateway):
    gateway.direct.put_object(Bucket="data", Key="held", Body=b"old")
    key = gateway.user("holder", allow("s3:*"), deny("s3:PutObject"))
    copy = gateway.send(key, "PUT", "/data/held?legal-hold", {"X-Amz-Copy-Source": "data/source"})
    key = gateway.user("uploader", allow("s3:*"), ENCRYPTED)
    part = gateway.send(key, "PUT", "/data/held?partNumber=x&uploadId=x", body=b"clear")
    assert content(gateway, "held") == b"old"
    assert "has no rule for PutObjectLegalHold" in copy.error("Message")
    assert "`partNumber` must be a number" in part.error("Message")


def test_a_user_who_may_only_create_objects_replaces_none(gateway):
    s3, created = demanding(gateway, "once", "s3:if-none-match"), []
    for how in WRITES:
        key = key_for("once", how)
        created += [how] * write(s3, how, key, {"IfNoneMatch": "*"})
        gateway.direct.put_object(Bucket="data", Key=key, Body=b"")
        for value in "*", '"x"':
            assert not write(s3, how, key, {"IfNoneMatch": value}), (how, value)
    expected = {"minio": ["put", "parts", "folder"], "seaweedfs": WRITES[:3], "garage": []}
    assert created == expected[gateway.store]


def test_a_user_who_must_name_the_etag_creates_and_deletes_no_other_object(gateway):
    s3, replaced = demanding(gateway, "swap", "s3:if-match"), []
    for how in WRITES:
        key = key_for("swap", how)
        assert not write(s3, how, key, {"IfMatch": '"x"'}), how
        tag = gateway.direct.put_object(Bucket="data", Key=key, Body=b"")["ETag"]
        assert not write(s3, how, key, {"IfMatch": '"x"'}), how
        assert error_code(s3.delete_object, Bucket="data", Key=key, IfMatch='"x"')
        replaced += [how] * write(s3, how, key, {"IfMatch": tag})
    assert replaced == (WRITES[:3] if gateway.store == "seaweedfs" else [])
    if gateway.store != "seaweedfs":
        with pytest.raises(ClientError, match="the store may ignore `if-match`"):
            s3.put_object(Bucket="data", Key="swap", IfMatch='"x"')


@pytest.mark.parametrize(
    ("key", "arguments", "expected"),
    [
        # Without a KMS or TLS, MinIO refuses both kinds of encryption.
        (SSE, {"ServerSideEncryption": "AES256"}, {"seaweedfs": WRITES[:3]}),
        (SSE, {"ServerSideEncryption": "aws:kms:dsse"}, {}),
        (
            f"{SSE}-customer-algorithm",
            CUSTOMER_KEY,
            {"seaweedfs": ["put", "parts"], "garage": WRITES},
        ),
        (
            "s3:x-amz-storage-class",
            {"StorageClass": "REDUCED_REDUNDANCY"},
            {"seaweedfs": WRITES[:3], "minio": WRITES},
        ),
        (
            "s3:RequestObjectTag/a",
            {"Tagging": "a=1", "TaggingDirective": "REPLACE"},
            {"seaweedfs": WRITES[:3], "minio": WRITES},
        ),
    ],
    ids=["aes256", "dsse", "customer", "class", "tags"],
)
def test_a_stored_object_has_the_property_that_the_policy_demands(
    gateway, request, key, arguments, expected
):
    name, direct = request.node.callspec.id, gateway.direct
    s3, lacking = demanding(gateway, name, key), []
    stored = [how for how in WRITES if write(s3, how, key_for(name, how), arguments)]
    for how in stored:
        target = {"Bucket": "data", "Key": key_for(name, how)}
        if "SSECustomerKey" in arguments:
            has_it = content(gateway, target["Key"]) != b"new"
            assert direct.get_object(**target, **arguments)["Body"].read() == b"new", how
        elif "Tagging" in arguments:
            has_it = gateway.store != "garage" and direct.get_object_tagging(**target)["TagSet"]
        else:
            has_it = arguments.items() <= direct.head_object(**target).items()
        lacking += [] if has_it else [how]
    assert (lacking, stored) == ([], expected.get(gateway.store, []))


def test_each_part_needs_the_customers_key_that_the_policy_demands(gateway):
    s3 = demanding(gateway, "parts", f"{SSE}-customer-algorithm")
    target = {"Bucket": "data", "Key": "parts"}
    upload = gateway.direct.create_multipart_upload(**target)["UploadId"]
    assert error_code(s3.upload_part, **target, UploadId=upload, PartNumber=1) == "AccessDenied"


@pytest.mark.parametrize(
    ("key", "arguments"),
    [(SSE, {"ServerSideEncryption": "AES256"}), (f"{SSE}-customer-algorithm", CUSTOMER_KEY)],
    ids=["aes256", "customer"],
)
@pytest.mark.parametrize("gateway", ["seaweedfs"], indirect=True)
def test_a_copied_part_cannot_stay_in_the_clear(gateway, request, key, arguments):
    s3 = demanding(gateway, f"copy-{request.node.callspec.id}", key)
    target = {"Bucket": "data", "Key": "copied"}
    upload = s3.create_multipart_upload(**target, **arguments)["UploadId"]
    own_key = arguments if arguments is CUSTOMER_KEY else {}
    part = {"UploadId": upload, "PartNumber": 1, "CopySource": "data/source"}
    code = error_code(s3.upload_part_copy, **target, **part, **own_key)
    assert code == ("NotImplemented" if own_key else "AccessDenied")


def test_no_store_keeps_an_encrypted_upload_in_the_clear(gateway):
    s3 = gateway.client(gateway.user("careful", allow("s3:*"), ENCRYPTED))
    for method in "AES256", "aws:kms":
        if write(s3, "put", "careful", {"ServerSideEncryption": method}):
            stored = gateway.direct.head_object(Bucket="data", Key="careful")
            assert stored.get("ServerSideEncryption") == method
    if gateway.store == "garage":
        upload = {"Bucket": "data", "Key": "careful", "ServerSideEncryption": "AES256"}
        assert error_code(gateway.s3.put_object, **upload) == "NotImplemented"


def test_a_header_that_the_store_ignores_denies_no_unrelated_policy(gateway):
    secret = {"StringEquals": {"s3:RequestObjectTag/class": "secret"}}
    s3 = gateway.client(gateway.user("plain", allow("s3:*"), deny("s3:*", Condition=secret)))
    assert write(s3, "put", "plain", {"Tagging": "class=public", "IfNoneMatch": "*"})
    assert not write(s3, "put", "plain", {"Tagging": "class=secret"})


def test_a_presigned_url_looks_like_one_in_every_spelling(gateway):
    unsigned = {"StringEquals": {"s3:x-amz-content-sha256": "UNSIGNED-PAYLOAD"}}
    key = gateway.user("signer", allow("s3:*"), deny("s3:PutObject", Condition=unsigned))
    upload = gateway.send(None, "PUT", presigned(gateway, key, "PUT", "/data/url"), body=b"x")
    hashed = {"X-Amz-Content-SHA256": hashlib.sha256(b"x").hexdigest()}
    in_header = gateway.send(key, "PUT", "/data/url", hashed, b"x")
    in_query = {"StringNotEquals": {"s3:authType": "REST-HEADER"}}
    key = gateway.user("header", allow("s3:*"), deny("s3:*", Condition=in_query))
    uri = presigned(gateway, key, "GET", "/data/source")
    download = gateway.send(None, "GET", uri.replace("X-Amz-Signature", "%58-Amz-Signature"))
    assert [upload.status, in_header.status, download.status] == [403, 200, 501]


def test_a_denied_version_has_no_second_spelling(gateway):
    direct, target = gateway.direct, {"Bucket": "versions", "Key": "k"}
    direct.create_bucket(Bucket="versions")
    if gateway.store != "garage":
        enabled = {"Status": "Enabled"}
        direct.put_bucket_versioning(Bucket="versions", VersioningConfiguration=enabled)
    old = direct.put_object(**target, Body=b"old")["VersionId"]
    direct.put_object(**target, Body=b"new")
    one = {"StringEquals": {"s3:VersionId": old}}
    key = gateway.user("no-old", allow("s3:*"), deny("s3:*", Condition=one))
    for spelling in old, old.upper(), old.replace("-", ""), f"{old}%20", f"urn%3Auuid%3A{old}":
        assert gateway.send(key, "GET", f"/versions/k?versionId={spelling}").body != b"old"
    key = gateway.user("no-current", allow("s3:*"), deny(["s3:GetObject", "s3:DeleteObject"]))
    for method in "GET", "DELETE":
        assert gateway.send(key, method, "/versions/k?versionId=%20").status == 403
    # A store that ignores the id would return the current object.
    key = gateway.user("only-old", allow("s3:*", Condition=one))
    assert gateway.send(key, "GET", f"/versions/k?versionId={old}").body != b"new"
    assert content(gateway, "k", "versions") == b"new"


def test_a_denied_bucket_has_no_second_name(gateway):
    key = gateway.user("outsider", allow("s3:*"), deny("s3:*", [f"{S3}data", f"{S3}data/*"]))
    name = "a" * 64
    if gateway.store == "garage":
        garage = programs.from_conda("garage=2", "garage"), "--config=garage.toml", "json-api"
        buckets = json.loads(gateway.run(*garage, "ListBuckets"))
        [name] = [it["id"] for it in buckets if '"data"' in json.dumps(it)]
    assert "limit of 63 bytes" in gateway.send(key, "GET", f"/{name}/source").error("Message")


def test_a_denied_source_has_no_second_spelling(gateway):
    source = {"StringEquals": {"s3:x-amz-copy-source": "data/source"}}
    key = gateway.user("copier", allow("s3:*"), deny("s3:PutObject", Condition=source))
    for spelling in "/data/source", "data/%73ource", "data/source?versionId=null":
        reply = gateway.send(key, "PUT", "/data/copied", {"X-Amz-Copy-Source": spelling})
        assert reply.error() == "AccessDenied", spelling


@pytest.mark.parametrize("padding", [0, 11 << 20])
def test_an_unsigned_md5_does_not_replace_the_signed_hash(gateway, padding):
    signed, other = (text + bytes(padding) for text in (b"pay 10", b"pay 99"))
    query = f"X-Amz-Content-Sha256={hashlib.sha256(signed).hexdigest()}"
    request = AWSRequest("PUT", f"{gateway.url}/data/order?{query}")
    signer = S3SigV4QueryAuth(gateway.key, "s3", "us-east-1")
    signer.payload = lambda _: hashlib.sha256(signed).hexdigest()
    signer.add_auth(request)
    uri = request.url.removeprefix(gateway.url)
    md5 = {"Content-MD5": base64.b64encode(hashlib.md5(other).digest()).decode()}
    assert gateway.send(None, "PUT", uri, md5, other).status in (400, 403)
    assert content(gateway, "order") != other
    assert padding or gateway.send(None, "PUT", uri, body=signed).status == 200


def test_a_list_keeps_to_the_limit_and_the_delimiter_that_the_policy_demands(gateway):
    gateway.direct.create_bucket(Bucket="lists")
    for name in "a/hidden", "b/hidden":
        gateway.direct.put_object(Bucket="lists", Key=f"x-{name}")
        gateway.direct.create_multipart_upload(Bucket="lists", Key=f"x-{name}")
    shown = []
    for name, value in ("max-keys", "0"), ("delimiter", "/"), ("delimiter", "-"):
        only = {"StringEquals": {f"s3:{name}": value}}
        key = gateway.user(f"{name}-{ord(value)}", allow("s3:List*", Condition=only))
        for kind in "", "list-type=2&", "versions&", "uploads&":
            uri = f"/lists?{kind}{name}={quote(value, safe='')}"
            reply = gateway.send(key, "GET", uri)
            shown += [uri] * (b"hidden</Key>" in reply.body)
            assert reply.status == 200 or value != "/" or kind in ("versions&", "uploads&"), uri
    assert shown == []
