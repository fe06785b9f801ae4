"""`lookup-events` at any node covers the whole cluster. The tests run in order."""

import json
import os
import signal
import time

import pytest
from botocore.exceptions import ClientError
from support.aged_account import report
from support.check_clients import make_user
from support.cluster import START_SECONDS, eventually
from support.sign_in import Client, add_user, alert

REPLICA = 4
BY_NAME = [{"AttributeKey": "EventName", "AttributeValue": "ListRoles"}]


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


@pytest.fixture(scope="module", autouse=True)
def calls(cluster):
    """Makes calls at every node in two different seconds. Returns each request's node."""
    add_user(cluster, "auditor")
    served, client = {}, trail(cluster, 1)
    for _ in range(2):
        for number in cluster.numbers():
            iam = cluster.iam(number)
            for _ in range(2):
                served[iam.list_roles()["ResponseMetadata"]["RequestId"]] = number
        eventually(lambda: len(lookup(client)) == len(served), START_SECONDS, "audit files")
    return served


def trail(cluster, number, key=None, secret=None):
    return cluster._client("cloudtrail", number, key, secret, None, "")


def lookup(client):
    return client.lookup_events(LookupAttributes=BY_NAME)["Events"]


def nodes(events):
    records = [json.loads(event["CloudTrailEvent"]) for event in events]
    return {record["requestID"]: record["additionalEventData"]["node"] for record in records}


def unsearched(event):
    assert event["EventName"] == "LookupIncomplete"
    return [resource["ResourceName"] for resource in event["Resources"]]


def test_pages_from_any_node_hold_every_nodes_events_in_order(cluster, calls):
    clients = [trail(cluster, number) for number in cluster.numbers()]
    events = lookup(clients[0])
    assert nodes(events) == calls
    assert events == sorted(events, key=lambda event: event["EventTime"], reverse=True)
    paged, token = [], {}
    for client in clients * 10:
        page = client.lookup_events(LookupAttributes=BY_NAME, MaxResults=3, **token)
        paged += page["Events"]
        if "NextToken" not in page:
            break
        token = {"NextToken": page["NextToken"]}
    assert paged == events


def test_a_lookup_at_a_replica_is_authorized_and_stays_in_its_account(cluster):
    _, key = make_user(cluster.iam(1, prefix="~all"), "unprivileged")
    for secret, code in [(key.secret_access_key, "AccessDenied"), ("x", "SignatureDoesNotMatch")]:
        with pytest.raises(ClientError, match=code):
            lookup(trail(cluster, REPLICA, key.access_key_id, secret))
    with pytest.raises(ClientError, match="InvalidNextToken"):
        trail(cluster, REPLICA).lookup_events(NextToken="not a token")
    printed = cluster.writ("account", "create", "210987654321").stdout.split()
    other = dict(line.split("=", 1) for line in printed if line.startswith("AWS_"))
    cluster.wait()
    keys = other["AWS_ACCESS_KEY_ID"], other["AWS_SECRET_ACCESS_KEY"]
    assert lookup(trail(cluster, REPLICA, *keys)) == []


def test_the_aws_cli_names_a_hung_node_and_waits_for_it_once(cluster, calls):
    os.kill(cluster.node(3).pid, signal.SIGSTOP)
    started = time.monotonic()
    flags = ["--page-size", "1", "--lookup-attributes", json.dumps(BY_NAME)]
    done = cluster.aws(REPLICA, "cloudtrail", "lookup-events", *flags)
    assert time.monotonic() - started < 60
    cluster.kill(3)
    notice, *events = json.loads(done.stdout)["Events"]
    assert unsearched(notice) == ["node-3"]
    assert nodes(events) == {request: node for request, node in calls.items() if node != 3}


def test_the_console_warns_of_a_missing_node(cluster, calls):
    browser = Client(cluster, 2)
    browser.sign_in("auditor")
    page = browser.get("audit", by="EventName", q="ListRoles")
    assert "Node 3 was not searched" in alert(page)
    assert {node for request, node in calls.items() if request in page.text} == {1, 2, REPLICA}


def test_a_missing_writer_makes_compliance_checks_unknown_and_stops_the_preset(cluster):
    checks = report(cluster.writ)
    assert checks["current-data"]["status"] == checks["tls"]["status"] == "unknown"
    assert [finding["resource"] for finding in checks["tls"]["findings"]] == ["node 3"]
    done = cluster.writ("compliance", "apply")
    assert done.returncode == 7 and "node 3" in done.stderr


def test_a_replica_without_writers_refuses_a_lookup(cluster):
    cluster.kill(1)
    cluster.kill(2)
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        lookup(trail(cluster, REPLICA))
