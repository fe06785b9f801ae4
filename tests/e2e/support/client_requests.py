"""Helpers for tests that sign requests with botocore and pass them to Writ with an API key."""

import contextlib
import dataclasses
import datetime
import json
from unittest import mock

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import requests

from support.cluster import REPLICAS, STATIC, WRITERS, Credentials, eventually

REPLICA = WRITERS + REPLICAS
SERVICE = "writ.amazonaws.com"
OBJECT_URL = "http://store.test/reports/q1"
# The settings of a cluster whose replica verifies the requests of `sign` without any writer.
OFFLINE = STATIC | {"WRIT_PROFILE_SERVICES": "s3,notes", "WRIT_PROFILE_REGIONS": "eu-west-1"}


def policy(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def create_user(cluster, name, action="*", resource="*"):
    """Creates a user with one permission on every node, and returns its access key."""
    iam = cluster.iam(1, prefix="~all")
    iam.create_user(UserName=name)
    iam.put_user_policy(
        UserName=name, PolicyName="p", PolicyDocument=policy(Action=action, Resource=resource)
    )
    return Credentials.of(iam.create_access_key(UserName=name)["AccessKey"])


def create_api_key(cluster, name, action="writ:Check"):
    create_user(cluster, name, action)
    iam = cluster.iam(1, prefix="~all")
    created = iam.create_service_specific_credential(UserName=name, ServiceName=SERVICE)
    return created["ServiceSpecificCredential"]["ServiceCredentialSecret"]


def client(cluster, service, number, key):
    return getattr(cluster, service)(number, *dataclasses.astuple(key))


@contextlib.contextmanager
def signing_clock(**offset):
    """Shifts the time that botocore signs with."""
    now = botocore.auth.get_current_datetime
    with mock.patch(
        "botocore.auth.get_current_datetime", lambda: now() + datetime.timedelta(**offset)
    ):
        yield


def sign(key, url=OBJECT_URL, service="s3", expires=None, method="GET", **parts):
    """Returns a signed request in the form of /v1/authorize. With `expires`, it is presigned."""
    scope = botocore.credentials.Credentials(*dataclasses.astuple(key)), service, "eu-west-1"
    auth = botocore.auth
    if expires is None:
        signer = (auth.S3SigV4Auth if service == "s3" else auth.SigV4Auth)(*scope)
    else:
        signer = (auth.S3SigV4QueryAuth if service == "s3" else auth.SigV4QueryAuth)(
            *scope, expires
        )
    if payload := parts.pop("payload", None):
        signer.payload = lambda _: payload
    request = botocore.awsrequest.AWSRequest(method, url, **parts)
    signer.add_auth(request)
    return {"method": method, "url": request.url, "headers": dict(request.headers)}


def post(cluster, number, api_key, path, **fields):
    return requests.post(
        cluster.endpoint(number) + path,
        json={"action": "s3:GetObject", "resource": "arn:aws:s3:::reports/q1", **fields},
        headers={"Authorization": f"Bearer {api_key}"},
        timeout=60,
    )


def authorize(cluster, number, api_key, request):
    """Returns "allowed", or the status and text of any other reply."""
    reply = post(cluster, number, api_key, "/v1/authorize", request=request)
    return (
        "allowed" if reply.ok and reply.json()["allowed"] else f"{reply.status_code} {reply.text}"
    )


def wait_for_day_keys(cluster, count):
    eventually(lambda: cluster.metric(REPLICA, "writ_offline_keys") == count, 30, f"{count} keys")
