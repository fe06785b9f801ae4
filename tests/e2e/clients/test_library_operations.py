"""Each library's `call`, with an API key and with an access key."""

import dataclasses
import socket

import pytest
from support.client_requests import REPLICA, create_user
from support.cluster import Credentials, free_base_port
from support.operations import ROWS, create_key
from support.scripted_node import allow


@pytest.fixture(scope="module")
def script(cluster):
    """The access key and the API key of an administrator."""
    cluster.iam(1).create_group(GroupName="staff")
    return create_user(cluster, "script"), create_key(cluster, "script")


def call(client, name, fields=None, **options):
    return client.call("call", name=name, fields=fields or {}, **options)


def test_a_change_passes_over_a_replica_and_a_dead_node(cluster, driver, script):
    user = f"leaver-{driver.name}"
    create_user(cluster, user)
    dead = f"http://127.0.0.1:{free_base_port()}"
    client = driver.client([cluster.endpoint(REPLICA), dead, cluster.endpoint(2)], script[1])
    grant = {"subject": {"user": user, "member_of": "staff"}, "duration_seconds": 60}
    made = call(client, "CreateGrant", grant)["answer"]
    assert made["grant"]["status"] == "active"
    listed = call(client, "ListGrants", consistency_token=made["consistency_token"])["answer"]
    assert made["grant"] in listed["grants"]
    token = call(client, "DisableUser", {"user": user})["answer"]["consistency_token"]
    check = {"principal": made["grant"]["holder"], "action": "s3:GetObject", "resource": "*"}
    assert client.outcome("check", **check, consistency_token=token) is False


def test_a_change_passes_over_a_node_that_never_answers(cluster, driver, script):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoints = [f"http://127.0.0.1:{silent.getsockname()[1]}", *[cluster.endpoint(1)] * 9]
        client = driver.client(endpoints, script[1], timeout_ms=20_000)
        assert "answer" in call(client, "EnableUser", {"user": "script"})


def test_a_change_leaves_the_checks_at_the_replica(cluster, driver, script, scripted):
    refusal = 400, {"error": {"code": "NotAWriter", "message": "a replica"}}
    replica = scripted(lambda body: allow() if "action" in body else refusal)
    client = driver.client([replica.url, cluster.endpoint(1)], script[1])
    assert "answer" in call(client, "EnableUser", {"user": "script"})
    assert client.outcome("check", principal="any", action="a:B", resource="*") is True


def test_a_refusal_by_every_node_is_no_outage(cluster, driver, script):
    client = driver.client([cluster.endpoint(REPLICA)], script[1])
    assert call(client, "DisableUser", {"user": "script"})["status"] == 400
    assert call(client, "NoSuchOperation")["status"] == 404
    assert call(client, "CreateJoinToken")["status"] == 401
    assert call(client, "../console")["error"] in ("invalid", "refused")
    assert call(client, "ListGrants", consistency_token="bad")["error"] == "token_refused"


def test_an_access_key_reaches_every_row(cluster, driver):
    key = create_user(cluster, f"watcher-{driver.name}", "writ:GetClusterStatus")
    client = driver.client([cluster.endpoint(1)], dataclasses.asdict(key))
    for name in (name for name, row in ROWS.items() if row.has_message_form):
        reply = call(client, name)
        # The node has verified the signature, and then reads the request or denies it.
        # This key may describe a replica, and the empty request names none.
        statuses = (404,) if name == "DescribeReplica" else (400, 403)
        assert "answer" in reply or reply["status"] in statuses, (name, reply)
    assert call(client, "GetStatus")["answer"]["node"] == 1


def test_a_session_signs_every_kind_of_call(cluster, driver, script):
    key = script[0]
    trust = '{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}'
    iam, role = cluster.iam(1, prefix="~all"), {"RoleName": driver.name}
    arn = iam.create_role(**role, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.attach_role_policy(**role, PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess")
    sts = cluster.sts(1, key.access_key_id, key.secret_access_key)
    session = Credentials.of(sts.assume_role(RoleArn=arn, RoleSessionName="one")["Credentials"])
    made = driver.try_client([cluster.endpoint(1)], dataclasses.asdict(session))
    assert session.secret_access_key not in made["text"]
    client = driver.client([cluster.endpoint(1)], dataclasses.asdict(session))
    reply = call(client, "CreateJoinToken", {"role": "ROLE_REPLICA"})
    assert reply["answer"]["token"].startswith("writ-join-")
    cursor = client.call("cursor")["answer"]
    assert "events" in client.call("changes", after=cursor, wait_ms=0, limit=5)["answer"]
    assert client.outcome("check", principal=arn, action="a:B", resource="*") is True
    wrong = dataclasses.asdict(session) | {"secret_access_key": "wrong"}
    assert call(driver.client([cluster.endpoint(1)], wrong), "GetStatus")["status"] == 401
