"""Common IAM calls and their refusals."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from botocore.exceptions import ClientError

from support.clients import AwsClient
from support.cluster import ROOT, Cluster, Credentials, token_of
from support.totp import Device

FILES = ROOT / "crates/identity/testdata"
MEMBER = "222222222222"
TASK = "arn:aws:iam::aws:policy/root-task/IAMDeleteRootUserCredentials"


def text(name: str) -> str:
    """A key or certificate."""
    return (FILES / name).read_text()


def refusal(call: Callable[..., object], **params: Any) -> tuple[str, int, str]:
    """Code, HTTP status and text of a refusal."""
    with pytest.raises(ClientError) as refused:
        call(**params)
    response = refused.value.response
    error = response["Error"]
    return error["Code"], response["ResponseMetadata"]["HTTPStatusCode"], error["Message"]


def allow(*actions: str) -> str:
    """A policy that allows actions on everything."""
    statement = {"Effect": "Allow", "Action": list(actions), "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": statement})


def error_of(refused: pytest.ExceptionInfo[ClientError]) -> tuple[str, int]:
    """Code and HTTP status of a refusal."""
    response = refused.value.response
    return response["Error"]["Code"], response["ResponseMetadata"]["HTTPStatusCode"]


def new_user_key(cluster: Cluster, name: str) -> Credentials:
    """A user without policies, known to every node, and its access key."""
    iam = cluster.iam(1)
    iam.create_user(UserName=name)
    created = iam.create_access_key(UserName=name)
    cluster.wait("--token", token_of(created))
    return Credentials.of(created["AccessKey"])


def of(
    cluster: Cluster, service: str, number: int, key: Credentials, prefix: str = ""
) -> AwsClient:
    """A client of a node, by somebody's credentials."""
    make = getattr(cluster, service)
    return make(number, key.access_key_id, key.secret_access_key, key.session_token, prefix)


def device_of(cluster: Cluster, user: str) -> Device:
    """A device that is enabled for a user, known to every node."""
    iam = cluster.iam(1)
    made = iam.create_virtual_mfa_device(VirtualMFADeviceName=f"phone-of-{user}")
    device = Device(made["VirtualMFADevice"])
    enabled = iam.enable_mfa_device(UserName=user, SerialNumber=device.serial, **device.two_codes())
    cluster.wait("--token", token_of(enabled))
    return device
