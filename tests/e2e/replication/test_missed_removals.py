"""A removal at a node that lacks its item, "not found" under a prefix, and `/~strict/`."""

import json
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError
from support import cuts
from support.check_clients import make_user, policy
from support.cluster import STATIC, WRITERS, Credentials
from support.sign_in import ADMINISTRATOR

REPLICA = WRITERS + 1
BARRIERS = 'writ_requests_total{api="grpc",op="Latest",code="ok"}'
ATTACHMENT = {"PolicyArn": ADMINISTRATOR}
ALL = {"PolicyName": "all", "PolicyDocument": policy({"Action": "*"})}


@pytest.fixture(scope="module")
def dev_environment():
    return STATIC


@pytest.fixture(scope="module")
def race(cluster):
    """Node 1 grants, and the cut-off node 3 removes. Holds the keys, and node 3's error codes."""
    keys = {name: make_user(cluster.iam(1), name)[1] for name in ("plain", "awaited", "inline")}
    cluster.wait()
    cuts.cut(cluster, 3)
    granter = cluster.iam(1, prefix="~quorum")
    keys["new"] = make_user(granter, "new")[1]
    for name in "plain", "awaited", "new":
        granter.attach_user_policy(UserName=name, **ATTACHMENT)
    granter.put_user_policy(UserName="inline", **ALL)
    keys["key"] = make_user(granter, "key", {"Action": "*"})[1]

    # Any write at node 3 would make this read fail too, so the read comes first.
    read = code(cluster.iam(3, prefix="~propagated").get_user, UserName="new")

    def at_three(prefix, action, **parameters):
        return pool.submit(code, getattr(cluster.iam(3, prefix=prefix), action), **parameters)

    with ThreadPoolExecutor(10) as pool:
        codes = {
            "plain": at_three("", "detach_user_policy", UserName="plain", **ATTACHMENT),
            "awaited": at_three("~all", "detach_user_policy", UserName="awaited", **ATTACHMENT),
            "new": at_three("", "detach_user_policy", UserName="new", **ATTACHMENT),
            "inline": at_three("", "delete_user_policy", UserName="inline", PolicyName="all"),
            "key": at_three(
                "", "delete_access_key", UserName="key", AccessKeyId=keys["key"].access_key_id
            ),
            "strict read": at_three("~strict", "get_user", UserName="new"),
            "strict write": at_three("~strict", "create_user", UserName="never"),
        }
    cuts.heal(cluster)
    codes = {name: it.result() for name, it in codes.items()}
    return SimpleNamespace(keys=keys, codes=codes | {"propagated": read})


@pytest.mark.parametrize("name", ["plain", "new", "inline", "key"])
def test_a_removal_that_found_nothing_withholds_the_access(cluster, race, name):
    assert race.codes[name] == "NoSuchEntity"
    assert not any(is_allowed(cluster, n, race.keys[name]) for n in cluster.numbers())


def test_a_removal_that_waits_does_not_report_absence_while_it_is_cut_off(cluster, race):
    assert race.codes["awaited"] == "PropagationTimeout"
    assert not any(is_allowed(cluster, n, race.keys["awaited"]) for n in cluster.numbers())


def test_a_propagated_read_does_not_report_absence_while_it_is_cut_off(race):
    assert race.codes["propagated"] == "ServiceUnavailable"


def test_a_strict_call_fails_at_a_cut_off_node(cluster, race):
    assert race.codes["strict read"] == race.codes["strict write"] == "ServiceUnavailable"
    assert code(cluster.iam(3, prefix="~strict").get_user, UserName="never") == "NoSuchEntity"


def test_repeating_the_removal_ends_its_conflict(cluster, race):
    cluster.iam(2).detach_user_policy(UserName="plain", **ATTACHMENT)
    cluster.wait()
    listed = json.loads(cluster.writ("conflicts", "list", "-o", "json").stdout)["conflicts"]
    assert "plain" not in {conflict["name"] for conflict in listed}


def test_a_repeated_removal_waits_again(cluster, race):
    key = make_user(cluster.iam(1), "leaver", {"Action": "*"})[1]
    cluster.wait()
    cuts.cut(cluster, REPLICA)
    delete = cluster.iam(1, prefix="~all").delete_access_key
    which = {"UserName": "leaver", "AccessKeyId": key.access_key_id}
    assert [code(delete, **which) for _ in range(2)] == ["PropagationTimeout"] * 2
    cuts.heal(cluster)
    assert code(delete, **which) == "NoSuchEntity"
    assert not is_allowed(cluster, REPLICA, key)


def test_of_concurrent_strict_creations_one_succeeds(cluster, race):
    clients = [cluster.iam(number, prefix="~strict") for number in range(1, WRITERS + 1)]
    with ThreadPoolExecutor(WRITERS) as pool:
        for name in map("once-{}".format, range(10)):
            calls = [pool.submit(code, iam.create_user, UserName=name) for iam in clients]
            assert sorted(call.result() for call in calls) == ["", *["EntityAlreadyExists"] * 2]
            assert cluster.iam(REPLICA).get_user(UserName=name)


def test_a_forwarded_strict_call_sees_the_third_writers_last_write(cluster, race):
    def barriers():
        return sum(cluster.metric(n, BARRIERS) for n in (2, 3))

    before, calls = barriers(), 30
    for number in range(calls):
        tags = [{"Key": "turn", "Value": str(number)}]
        cluster.iam(2 + number % 2).tag_user(UserName="inline", Tags=tags)
        strict = cluster.iam(3 - number % 2, prefix="~strict")
        assert strict.list_user_tags(UserName="inline")["Tags"] == tags
    # The sequencer asks only when a report is late.
    assert barriers() - before < calls


def test_a_forwarded_strict_call_fails_while_a_replica_is_cut_off(cluster, race):
    make_user(cluster.iam(1), "holder")
    cluster.wait()
    cuts.cut(cluster, REPLICA)
    iam, who = cluster.iam(3, prefix="~strict"), {"UserName": "holder"}
    cluster.iam(1).tag_user(Tags=[{"Key": "a", "Value": "1"}], **who)
    with ThreadPoolExecutor(3) as pool:
        write = pool.submit(iam.tag_user, Tags=[{"Key": "b", "Value": "2"}], **who)
        read = pool.submit(code, iam.get_user, **who)
        secret = pool.submit(iam.create_access_key, **who)
    cuts.heal(cluster)
    assert read.result() == "ServiceUnavailable"
    assert write.exception().response["Error"]["Code"] == "PropagationTimeout"
    assert "The node deleted access key" in str(secret.exception())
    assert len(iam.list_user_tags(**who)["Tags"]) == 2
    assert iam.list_access_keys(**who)["AccessKeyMetadata"][1:] == []


def test_a_strict_call_is_authorized_as_its_caller(cluster, race):
    local = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
    key = make_user(cluster.iam(2), "reader", {"Action": "iam:Get*", "Condition": local})[1]
    iam = cluster.iam(3, key.access_key_id, key.secret_access_key, prefix="~strict")
    assert iam.get_user(UserName="reader")
    assert code(iam.create_user, UserName="more") == "AccessDenied"
    forged = cluster.iam(3, key.access_key_id, "none", prefix="~strict")
    assert code(forged.get_user, UserName="reader") == "SignatureDoesNotMatch"


def code(call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return ""


def is_allowed(cluster, number, key: Credentials):
    return not code(cluster.iam(number, key.access_key_id, key.secret_access_key).list_users)
