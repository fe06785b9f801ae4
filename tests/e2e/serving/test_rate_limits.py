"""A client over its rate limit is refused, and other clients are not."""

import http.client
import re

import botocore.exceptions
import grpc
import pytest
import requests
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from support import agents
from support.check_clients import Grpc, Http, make_api_key, make_user
from support.cluster import eventually

CHECK = {"principal": "arn:aws:iam::123456789012:user/ada", "action": "s3:Get", "resource": "*"}
BURST = 20


def test_a_throttled_caller_changes_nothing_and_does_not_affect_others(cluster, limit):
    iam = cluster.iam(1, prefix="~all")
    noisy, quiet = (make_user(iam, name, {"Action": "*"})[1] for name in ("noisy", "quiet"))
    limit(2, "CALLER_CALLS")
    forger = cluster.iam(2, quiet.access_key_id, "wrong")
    assert {code(forger.list_users) for _ in range(2 * BURST)} == {"SignatureDoesNotMatch"}

    client = cluster.iam(2, noisy.access_key_id, noisy.secret_access_key)
    refused = first_refused(lambda n: code(client.create_group, GroupName=f"g{n}") == "Throttling")
    assert refused >= BURST
    other = cluster.iam(2, quiet.access_key_id, quiet.secret_access_key)
    assert code(other.get_group, GroupName=f"g{refused}") == "NoSuchEntity"
    assert cluster.metric(2, 'writ_throttled_total{limit="caller_calls"}') == 1
    eventually(lambda: code(client.list_users) is None, 30, "the bucket refills")

    key, _ = make_api_key(iam, "waiter")
    api, rpc = Http(cluster.endpoint(2), key), Grpc(cluster, 2)
    first_refused(lambda _: exhausted(rpc, "WaitForPropagation", key, {}, "writ.v1.Propagation"))
    assert api.post("/v1/check/batch", {"checks": [CHECK] * 100})[0] == 200
    assert not exhausted(rpc, "Check", key, CHECK)


def test_each_check_of_a_batch_counts(cluster, limit):
    iam = cluster.iam(1, prefix="~all")
    noisy, quiet = (make_api_key(iam, name)[0] for name in ("busy-gateway", "calm-gateway"))
    limit(4, "CALLER_CHECKS")
    api = Http(cluster.endpoint(4), noisy)
    assert api.post("/v1/check/batch", {"checks": [CHECK] * 1000})[0] == 200

    reply = requests.post(f"{api.endpoint}/v1/check", json=CHECK, headers=api.headers, timeout=60)
    assert (reply.status_code, reply.headers["Retry-After"]) == (429, "1")
    assert "`rate_limits.caller_checks_per_s` is 1" in reply.text
    assert exhausted(Grpc(cluster, 4), "Check", noisy, CHECK)
    assert api.post("/v1/plan", CHECK)[0] == 429
    assert exhausted(Grpc(cluster, 4), "Plan", noisy, {"check": CHECK}, "writ.v1.Plans")
    assert Http(cluster.endpoint(4), quiet).post("/v1/check", CHECK)[0] == 200


def test_a_throttled_address_affects_neither_other_addresses_nor_replication(cluster, limit):
    limit(3, "ADDRESS_REQUESTS")
    rpc = Grpc(cluster, 3)
    assert not exhausted(rpc, "Check", "wrong", CHECK)

    def status_from(source):
        address = cluster.endpoint(3).split("/")[2]
        connection = http.client.HTTPConnection(address, timeout=60, source_address=(source, 0))
        connection.request("POST", "/v1/check", b"{}")
        return connection.getresponse().status

    first_refused(lambda _: status_from("127.0.0.1") == 429)
    first_refused(lambda _: exhausted(rpc, "Check", "wrong", CHECK))
    for call in (cluster.sts(3).get_caller_identity, cluster.organizations(3).list_roots):
        first_refused(lambda _, call=call: code(call) == "Throttling")
    assert status_from("127.0.0.2") == 401
    cluster.iam(1, prefix="~all").create_user(UserName="replicated")


def test_an_account_is_throttled_only_while_another_uses_the_node(cluster, limit):
    created = cluster.writ("account", "create", "222222222222", "--endpoint", cluster.grpc(1))
    key = dict(re.findall(r"(AWS_\w+)=(\S+)", created.stdout))
    limit(1, "ACCOUNT_CALLS")
    busy = cluster.iam(1)
    agents.create_profile(busy, "web")
    machine = agents.register(cluster, "machine"), Ed25519PrivateKey.generate()
    assert {code(busy.list_groups) for _ in range(4 * BURST)} == {None}

    quiet = cluster.iam(1, key["AWS_ACCESS_KEY_ID"], key["AWS_SECRET_ACCESS_KEY"])
    assert code(quiet.list_groups) is None
    assert first_refused(lambda _: code(busy.list_groups) == "Throttling") >= BURST
    assert cluster.metric(1, 'writ_throttled_total{limit="account_calls"}') == 1

    def sign_in():
        return requests.post(cluster.endpoint(1), agents.proof(*machine, agents.ENROL), timeout=60)

    assert first_refused(lambda _: "Throttling" in sign_in().text) >= BURST
    assert code(quiet.list_groups) is None


@pytest.fixture
def limit(cluster, monkeypatch):
    """Restarts a node with one of its limits at one per second."""

    def restart(node, name):
        monkeypatch.setenv(f"WRIT_RATE_LIMITS_{name}_PER_S", "1")
        monkeypatch.setenv("WRIT_RATE_LIMITS_BURST_S", str(BURST))
        cluster.kill(node)
        cluster.restart(node)

    return restart


def first_refused(is_refused):
    number = next(filter(is_refused, range(500)), None)
    assert number is not None, "the node throttled none of 500 requests"
    return number


def code(call, **parameters):
    try:
        call(**parameters)
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]
    return None


def exhausted(rpc, *arguments):
    try:
        rpc.call(*arguments)
    except grpc.RpcError as error:
        return error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    return False
