"""API keys are managed by `writ api-key` or the IAM API, and every node follows their state."""

import json
import re

import pytest
from support.client_requests import create_api_key, create_user, post
from support.cluster import eventually


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


def statuses(cluster, key):
    root = f"arn:aws:iam::{cluster.account_id}:root"
    return {
        post(cluster, n, key, "/v1/check", principal=root).status_code for n in cluster.numbers()
    }


def test_create_list_and_revoke(cluster):
    create_user(cluster, "a+b@example", "writ:Check")
    key = cluster.writ("api-key", "create", "--user", "a+b@example").stdout.removesuffix("\n")
    cluster.wait()
    assert re.fullmatch(r"writ_APIK[A-Z2-7]{17}_\w{21}_[A-Z2-7]{52}", key)
    _, key_id, _, secret = key.split("_")
    assert statuses(cluster, key) == {200}
    assert statuses(cluster, key[:-1] + "0") == {401}

    [listed] = json.loads(
        cluster.writ("api-key", "list", "--user", "a+b@example", "-o", "json").stdout
    )["keys"]
    assert (listed["id"], listed["status"], listed.get("expires_ms")) == (key_id, "Active", None)
    assert key_id in cluster.writ("api-key", "list").stdout

    assert cluster.writ("api-key", "revoke", key_id).stdout == f"revoked {key_id}\n"
    cluster.wait()
    assert statuses(cluster, key) == {401}
    again = cluster.writ("api-key", "revoke", key)
    assert (again.returncode, again.stderr) == (1, f"writ: no API key has id `{key_id}`\n")

    trail = cluster._client("cloudtrail", 1, None, None, None, "")

    def events():
        found = [e for e in trail.lookup_events()["Events"] if key_id in e["CloudTrailEvent"]]
        assert secret not in str(found)
        return {event["EventName"] for event in found}

    expected = {"CreateServiceSpecificCredential", "DeleteServiceSpecificCredential"}
    eventually(lambda: events() >= expected, 30, "the audit records")
    assert secret not in cluster.output()


def test_the_iam_api_suspends_and_resets_a_key(cluster):
    key, iam = create_api_key(cluster, "sdk"), cluster.iam(2, prefix="~all")
    names = {"UserName": "sdk", "ServiceSpecificCredentialId": key.split("_")[1]}
    assert statuses(cluster, key) == {200}
    for status, expected in ("Inactive", 401), ("Active", 200):
        iam.update_service_specific_credential(**names, Status=status)
        assert statuses(cluster, key) == {expected}
    reset = iam.reset_service_specific_credential(**names)["ServiceSpecificCredential"]
    assert statuses(cluster, key) == {401}
    assert statuses(cluster, reset["ServiceCredentialSecret"]) == {200}


def test_policies_limit_a_key_and_its_creation(cluster):
    assert statuses(cluster, create_api_key(cluster, "limited", "s3:*")) == {403}
    env = create_user(cluster, "plain", "s3:*").environment()
    done = cluster.writ("api-key", "create", "--user", "plain", env=env)
    assert (done.returncode, done.stdout) == (1, "")
    assert "iam:CreateServiceSpecificCredential" in done.stderr


def test_a_key_can_have_an_expiry(cluster):
    create_user(cluster, "brief")
    cluster.writ("api-key", "create", "--user", "brief", "--for", "1d")
    done = cluster.writ("api-key", "list", "--user", "brief", "-o", "json")
    [listed] = json.loads(done.stdout)["keys"]
    assert listed["expires_ms"] - listed["created_ms"] == 86_400_000


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("create --user missing", "missing cannot be found"),
        ("create --user a&b", "userName"),
        ("create --user a --for 0d", "at least 1s"),
        ("revoke nonsense", "expected an API key"),
        ("revoke ACCAAAAAAAAAAAAAAAAAA --user a", "must begin with APIK"),
    ],
)
def test_bad_arguments_are_explained(cluster, arguments, message):
    done = cluster.writ("api-key", *arguments.split())
    assert done.returncode != 0
    assert message in done.stderr
