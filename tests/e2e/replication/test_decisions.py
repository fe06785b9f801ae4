"""A revocation survives `keep` and `reject`. `identity/testdata/decisions.txt` has the rules."""

import json

import pytest
import requests
from botocore.exceptions import ClientError
from support.check_clients import make_api_key, make_user
from support.cluster import Credentials, eventually
from support.cuts import cut, dev, heal
from support.operations import over_http


def test_a_deletion_that_arrives_after_keep_withholds_only_its_key(cluster):
    iam = cluster.iam(1)
    job = make_user(iam, "rotator", {"Action": "*"})[1]
    iam.create_user(UserName="service")
    cluster.wait()

    cut(cluster, 3)
    assert dev(cluster, "hold").returncode == 0
    iam.delete_access_key(UserName="rotator", AccessKeyId=job.access_key_id)
    at_2 = client(cluster, 2, job)
    leaked, kept = (
        Credentials.of(at_2.create_access_key(UserName="service")["AccessKey"]) for _ in range(2)
    )
    with pytest.raises(ClientError, match="NoSuchEntity"):
        cluster.iam(3).delete_access_key(UserName="service", AccessKeyId=leaked.access_key_id)
    assert dev(cluster, "release").returncode == 0
    eventually(lambda: [it["conflict_count"] for it in causes(cluster)] == [4], 30, "the doubt")
    decide(cluster, "keep")
    assert authenticates(cluster, 1, leaked)

    heal(cluster)
    for number in cluster.numbers():
        assert authenticates(cluster, number, kept) and not authenticates(cluster, number, leaked)
    decide(cluster, "reject")
    assert len(iam.list_access_keys(UserName="service")["AccessKeyMetadata"]) == 1


def test_a_leaver_stays_deleted_when_an_earlier_removal_is_rejected(cluster):
    iam = cluster.iam(1)
    job = make_user(iam, "cleaner", {"Action": "*"})[1]
    key = make_user(iam, "leaver", {"Action": "s3:*"})[1]
    directory, _ = make_api_key(iam, "directory", ["iam:*", "writ:*"])
    iam.create_group(GroupName="staff")
    iam.add_user_to_group(GroupName="staff", UserName="leaver")
    url = f"{cluster.endpoint(2)}/scim/v2/Users/{iam.get_user(UserName='leaver')['User']['UserId']}"
    cluster.wait()

    cut(cluster, 2)
    iam.delete_access_key(UserName="cleaner", AccessKeyId=job.access_key_id)
    client(cluster, 2, job).remove_user_from_group(GroupName="staff", UserName="leaver")
    bearer = {"Authorization": f"Bearer {directory}"}
    assert requests.delete(url, headers=bearer, timeout=60).status_code == 204
    heal(cluster)
    cluster.wait("--stage", "stable", "--timeout", "60s")

    decide(cluster, "reject")
    assert not authenticates(cluster, 1, key)
    with pytest.raises(ClientError, match="NoSuchEntity"):
        iam.get_user(UserName="leaver")


def test_a_revocation_by_id_reaches_an_api_key_and_a_request_that_its_node_lacks(cluster):
    iam = cluster.iam(1)
    group = iam.create_group(GroupName="dba")["Group"]["Arn"]
    asker = make_user(iam, "asker", {"Action": "writ:RequestAccess"})[1]
    approver = make_user(iam, "approver", {"Action": "iam:AddUserToGroup", "Resource": group})[1]
    cluster.wait()

    cut(cluster, 3)
    secret, _ = make_api_key(iam, "gateway")
    revoked = cluster.writ("api-key", "revoke", secret, "--endpoint", cluster.grpc(3))
    assert revoked.returncode == 1 and "no API key has id" in revoked.stderr
    asked = {"group": "dba", "duration_seconds": 600, "reason": "an incident"}
    which = {
        "id": over_http(cluster.endpoint(1), "RequestAccess", asker, asked)[1]["request"]["id"]
    }
    assert over_http(cluster.endpoint(3), "DenyAccessRequest", approver, which)[0] == 404
    assert over_http(cluster.endpoint(1), "ApproveAccessRequest", approver, which)[0] == 200
    heal(cluster)

    changes = {it["changes"][0]["action"] for it in causes(cluster) if it["withholding_count"]}
    assert changes == {"RevokeApiKey (not found)", "DenyAccessRequest (not found)"}
    decide(cluster, "reject")
    assert iam.get_group(GroupName="dba")["Users"] == []
    left = iam.list_service_specific_credentials(UserName="gateway")
    assert left["ServiceSpecificCredentials"] == []


def test_the_end_of_a_grant_reaches_a_policy_that_its_node_lacks(cluster):
    iam = cluster.iam(1)
    iam.create_user(UserName="guest")
    cluster.wait()

    cut(cluster, 3)
    statement = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    iam.create_policy(PolicyName="visit", PolicyDocument=document)
    subject = ("--user", "guest", "--policy", "visit", "--endpoint")
    assert "granted" in cluster.writ("grant", "--for", "1h", *subject, cluster.grpc(1)).stdout
    ended = cluster.writ("grant", "end", *subject, cluster.grpc(3))
    assert ended.returncode == 1 and "no managed policy is named `visit`" in ended.stderr
    heal(cluster)

    decide(cluster, "reject")
    assert iam.list_attached_user_policies(UserName="guest")["AttachedPolicies"] == []


def causes(cluster):
    done = cluster.writ("conflicts", "causes", "-o", "json", "--endpoint", cluster.grpc(1))
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)["causes"]


def decide(cluster, decision):
    found = causes(cluster)
    for cause in found:
        done = cluster.writ(
            "conflicts", decision, cause["id"], "--yes", "--endpoint", cluster.grpc(1)
        )
        assert done.returncode == 0, done.stdout + done.stderr
    assert found and not causes(cluster)


def client(cluster, number, key):
    return cluster.iam(number, key.access_key_id, key.secret_access_key)


def authenticates(cluster, number, key):
    with pytest.raises(ClientError, match=r"AccessDenied|InvalidClientTokenId") as refused:
        client(cluster, number, key).list_users()
    return "AccessDenied" in str(refused.value)
