"""Each library, while real nodes are killed, frozen, cut off and lost."""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.check_clients import make_user
from support.client_requests import REPLICA, create_api_key
from support.cluster import START_SECONDS, eventually, token_of
from support.libraries import LIBRARIES
from support.relays import Relays, relayed_cluster


@pytest.fixture(scope="module")
def relays():
    return Relays()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, relays):
    with relayed_cluster(tmp_path_factory.mktemp("writ"), relays) as cluster:
        yield cluster


def reader(cluster, name):
    """Creates a user on every node, and returns a check that it passes."""
    arn, _ = make_user(cluster.iam(1, prefix="~all"), name, {"Action": "shop:Read"})
    return {"principal": arn, "action": "shop:Read", "resource": "*"}


def outcomes(clients, name, **fields):
    with ThreadPoolExecutor(len(clients)) as pool:
        return dict(pool.map(lambda one: (one.driver.name, one.outcome(name, **fields)), clients))


def all_are(outcome):
    return dict.fromkeys(LIBRARIES, outcome)


def connect(drivers, cluster, api_key, numbers, **settings):
    """Returns a client of each library, so that one fault serves all of them."""
    endpoints = [cluster.endpoint(number) for number in numbers]
    return [drivers(name).client(endpoints, api_key, **settings) for name in LIBRARIES]


def test_calls_survive_a_killed_node(drivers, cluster, api_key):
    check = reader(cluster, "killed")
    token = token_of(cluster.iam(1).get_user(UserName="killed"))
    checkers, waiters = (connect(drivers, cluster, api_key, [REPLICA, 2]) for _ in range(2))
    alone = connect(drivers, cluster, api_key, [REPLICA])
    assert outcomes(checkers, "check", **check) == all_are(True)
    watchers = connect(drivers, cluster, api_key, [REPLICA, 2])
    cursors = [client.call("cursor")["answer"] for client in watchers]
    cluster.kill(REPLICA)
    assert outcomes(checkers, "check", **check) == all_are(True)
    assert outcomes(checkers, "batch", checks=[check]) == all_are([True])
    wait = {"consistency_token": token, "scope": "quorum", "stage": "durable"}
    assert outcomes(waiters, "wait", **wait, timeout_ms=60_000) == all_are(True)
    assert outcomes(alone, "check", **check) == all_are("unavailable")

    missed = token_of(cluster.iam(2).create_user(UserName="missed"))
    for client in waiters:
        answer = client.call("wait", consistency_token=missed, timeout_ms=200)["answer"]
        assert (answer["propagated"], answer["result"]) == (False, "timed_out")
        assert cluster.node(REPLICA).id in [one["node"] for one in answer["missing"]]
    for client, cursor in zip(watchers, cursors, strict=True):
        batch = client.call("watch", after=cursor, events=1)["answer"][-1]
        assert batch["events"][0]["arn"].endswith(":user/missed"), batch
    cluster.restart(REPLICA)
    assert outcomes(alone, "check", **check) == all_are(True)


def test_calls_survive_a_frozen_node(drivers, cluster, api_key):
    check = reader(cluster, "frozen")
    clients = connect(drivers, cluster, api_key, [REPLICA, 2], timeout_ms=6000)
    assert outcomes(clients, "check", **check) == all_are(True)
    os.kill(cluster.node(REPLICA).pid, signal.SIGSTOP)
    try:
        start = time.monotonic()
        assert outcomes(clients, "check", **check) == all_are(True)
        assert time.monotonic() - start > 2.9
    finally:
        os.kill(cluster.node(REPLICA).pid, signal.SIGCONT)


def test_a_failover_never_undoes_a_revocation(drivers, cluster, api_key, relays):
    check = reader(cluster, "revoked")
    clients = connect(drivers, cluster, api_key, [1, REPLICA], timeout_ms=6000)
    relays.cut = True
    try:
        cluster.iam(1).delete_user_policy(UserName="revoked", PolicyName="own")
        assert outcomes(clients, "check", **check) == all_are(False)
        bad = outcomes(clients, "check", **check, consistency_token="bad")
        assert bad == all_are("token_refused")
        cluster.kill(1)
        newcomers = connect(drivers, cluster, api_key, [1, REPLICA])
        assert outcomes(newcomers, "check", **check) == all_are(True)
        assert outcomes(clients, "check", **check) == all_are("unavailable")
    finally:
        relays.cut = False
    cluster.restart(1)
    cluster.wait("--timeout=60s")
    assert outcomes(clients, "check", **check) == all_are(False)


def test_a_token_of_lost_writes_fails_one_call(drivers, own_cluster):
    cluster = own_cluster
    api_key, check = create_api_key(cluster, "service"), reader(cluster, "ada")
    older = token_of(cluster.iam(1).get_user(UserName="ada"))
    plain, with_token = (connect(drivers, cluster, api_key, [3, 1]) for _ in range(2))
    for number in 1, 2, REPLICA:
        cluster.kill(number)
    cluster.iam(3).delete_user_policy(UserName="ada", PolicyName="own")
    for clients in plain, with_token:
        assert outcomes(clients, "check", **check) == all_are(False)
    cluster.kill(3)
    cluster.restart_together(1, 2, REPLICA)
    remove = ["node", "remove", cluster.node(3).id, "--discard"]
    eventually(lambda: cluster.writ(*remove).returncode == 0, START_SECONDS, "the removal")

    for clients, fields in (plain, check), (with_token, {**check, "consistency_token": older}):
        for client in clients:
            reply = client.call("check", **fields)
            assert reply.get("error") == "token_refused" and "were lost" in reply["text"], reply
        assert outcomes(clients, "check", **fields) == all_are(True)
