"""Writers and replicas verify the requests that botocore signs for other services."""

import base64
import functools
import hashlib
import json

import pytest
from support.client_requests import (
    OBJECT_URL,
    REPLICA,
    authorize,
    client,
    create_api_key,
    create_user,
    sign,
    signing_clock,
)
from support.cluster import Credentials

MISMATCH = "SignatureDoesNotMatch"
WEEK = 7 * 86_400


@pytest.fixture(scope="module")
def api_key(cluster):
    return create_api_key(cluster, "gateway")


@pytest.fixture(scope="module")
def key(cluster):
    return create_user(cluster, "ada")


@pytest.fixture(params=[1, REPLICA], ids=["writer", "replica"])
def ask(request, cluster, api_key):
    return functools.partial(authorize, cluster, request.param, api_key)


def with_body(request, body):
    return {**request, "body_sha256": hashlib.sha256(body).hexdigest()}


def with_header(request, name, value):
    return {**request, "headers": {**request["headers"], name: value}}


@pytest.mark.parametrize("service", ["s3", "execute-api"])
@pytest.mark.parametrize("expires", [None, 600])
def test_keys_and_sessions_sign_any_url(cluster, ask, key, service, expires):
    session = Credentials.of(client(cluster, "sts", 1, key).get_session_token()["Credentials"])
    for credentials in key, session:
        for rest in (
            "",
            ":80/a",
            ":9000/a%20b/%C3%A4%2B",
            "/a//b/../c/",
            "/?b=2&a=%2F&acl",
            "/?signature=x",
        ):
            request = sign(credentials, f"http://store.test{rest or '/'}", service, expires)
            assert ask(request) == "allowed", rest
            assert MISMATCH in ask({**request, "method": "DELETE"})


def test_s3_paths_are_not_normalized(ask, key):
    for path in "//q1", "/./q1", "%2Fq1":
        assert MISMATCH in ask({**sign(key), "url": OBJECT_URL.replace("/q1", path)})


def test_the_host_comes_from_the_url_or_the_header(ask, key):
    request = with_header(sign(key), "Host", "store.test")
    assert ask(request) == ask({**request, "url": "/reports/q1"}) == "allowed"
    assert "different hosts" in ask({**request, "url": "http://other.test/reports/q1"})


def test_the_body_must_match_the_signed_hash(ask, key):
    for service in "s3", "notes":
        request = sign(key, service=service, method="PUT", data=b"body")
        assert ask(with_body(request, b"body")) == "allowed"
        assert MISMATCH in ask(with_body(request, b"other"))
    assert ask(sign(key, method="PUT", data=b"body")) == "allowed"
    assert "body_sha256" in ask(with_header(sign(key, service="notes"), "Content-Length", "4"))


def test_a_client_may_leave_the_body_unsigned(ask, key):
    for mode in "UNSIGNED-PAYLOAD", "STREAMING-UNSIGNED-PAYLOAD-TRAILER":
        assert ask(with_body(sign(key, method="PUT", payload=mode), b"any")) == "allowed"
    assert ask(with_body(sign(key, method="PUT", expires=600), b"any")) == "allowed"


def test_amz_headers_must_be_signed(ask, key):
    for expires in None, 600:
        assert "x-amz-acl" in ask(with_header(sign(key, expires=expires), "X-Amz-Acl", "public"))


def test_a_presigned_url_lasts_as_long_as_it_says(ask, key):
    with signing_clock(seconds=600 - WEEK):
        assert ask(sign(key, expires=WEEK)) == "allowed"
        assert "expired" in ask(sign(key, expires=WEEK - 601))
        assert "expired" in ask(sign(key, service="sts", expires=WEEK))
        assert "expired" in ask(sign(key))
    with signing_clock(days=-30):
        assert "expired" in ask(sign(key, expires=WEEK))
    with signing_clock(minutes=-10):
        assert ask(sign(key, service="sts", expires=60)) == "allowed"
    assert "604800" in ask(sign(key, expires=WEEK + 1))


def test_an_eks_token_is_bound_to_its_cluster(cluster, ask, key):
    done = cluster.aws(1, "eks", "get-token", "--cluster-name", "prod", env=key.environment())
    token = json.loads(done.stdout)["status"]["token"].removeprefix("k8s-aws-v1.")
    request = {
        "method": "GET",
        "url": base64.urlsafe_b64decode(token + "==").decode(),
        "headers": {},
    }
    assert ask(with_header(request, "x-k8s-aws-id", "prod")) == "allowed"
    assert MISMATCH in ask(with_header(request, "x-k8s-aws-id", "test"))


def test_malformed_parts_are_named(ask, key):
    for field, value in [
        ("method", "GET\n/"),
        ("url", "/relative"),
        ("url", "ftp://a/"),
        ("url", "http://a@b/"),
        ("url", "http://a/\n"),
        ("url", "http://a/" + "a" * 32_768),
        ("headers", {"a\nb": ""}),
        ("headers", {f"h{n}": "" for n in range(257)}),
        ("body_sha256", "xyz"),
    ]:
        assert field in ask({**sign(key), field: value})
    assert "service" in ask(sign(key, service="@formula"))


def test_a_cached_signing_key_does_not_outlive_its_access_key(cluster, api_key):
    key = create_user(cluster, "leaver")
    session = Credentials.of(client(cluster, "sts", 1, key).get_session_token()["Credentials"])
    iam = cluster.iam(1, prefix="~all")
    for status in "Active", "Inactive", "Active":
        iam.update_access_key(UserName="leaver", AccessKeyId=key.access_key_id, Status=status)
        for number in 1, REPLICA:
            for credentials in key, session:
                answer = authorize(cluster, number, api_key, sign(credentials))
                assert (
                    answer == "allowed" if status == "Active" else "InvalidClientTokenId" in answer
                )
