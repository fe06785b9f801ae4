"""One account holds calls of every kind open, or reads long replies slowly. Another is served.

All short calls share one wave of connections. `tests/soak greedy` gives each its own.
"""

import base64
import contextlib
import http.client
import itertools
import json
import re
import resource
import select
import socket
import urllib.parse
from pathlib import Path
from types import SimpleNamespace

import grpc
import pytest
import requests
from google.protobuf import json_format, message_factory
from support.aws_model import OPERATIONS
from support.check_clients import make_api_key, make_user, policy, signed
from support.cluster import ROOT, START_SECONDS, TOKEN_HEADER, eventually, token_of
from support.cuts import cut, heal
from support.model_journey import trust
from support.operation_requests import CHECK
from support.operations import ROWS, create_key
from support.peer import path, schema

CONNECTIONS = 4096
ROLES = 1000
MEMORY_MAX = 1 << 30
SHORT_BYTES_MAX = 32 << 10
OTHER = "210987654321"
ACTIONS = (ROOT / "crates/aws-api/testdata/actions.txt").read_text().split()
DETAILS = "GetAccountAuthorizationDetails"
ROLES_FORM = b"Action=ListRoles&MaxItems=1000&Version=2010-05-08"
# The other calls have their longest reply without a field.
LONGEST = {
    "Check": CHECK,
    "Plan": CHECK,
    "BatchCheck": {"checks": [CHECK] * 1000},
    "Query": {"form": base64.b64encode(ROLES_FORM).decode()},
    "WhoCan": {"action": "s3:GetObject", "resource": "*"},
}


@pytest.fixture(scope="module")
def dev_environment():
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    # No rate limit and no limit of an address may do the work of the bounds.
    return {
        "WRIT_TRUSTED_PROXIES": "127.0.0.1/32",
        "WRIT_RATE_LIMITS_ACCOUNT_CALLS_PER_S": "0",
        "WRIT_QUOTAS": f"RolesPerAccount={2 * ROLES}",
    }


@pytest.fixture(scope="module")
def site(cluster):
    iam, account = cluster.iam(1), cluster.account_id
    make_user(iam, "ada", {"Action": "*"})
    document = policy({"Action": "s3:*", "Resource": [f"arn:aws:s3:::{'b' * 2400}"] * 4})
    for name in (f"r{number}" for number in range(ROLES)):
        iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust(account))
        iam.put_role_policy(RoleName=name, PolicyName="p", PolicyDocument=document)
    printed = cluster.writ("account", "create", OTHER).stdout
    found = dict(re.findall(r"^AWS_(\w+)=(\S+)$", printed, re.MULTILINE))
    other = cluster.iam(1, found["ACCESS_KEY_ID"], found["SECRET_ACCESS_KEY"])
    url = urllib.parse.urlsplit(cluster.endpoint(1))
    return SimpleNamespace(
        cluster=cluster,
        address=(url.hostname, url.port),
        key=create_key(cluster, "ada"),
        other_key=make_api_key(other, "app")[0],
    )


def request(site, name, token=""):
    """Returns a whole request for a row of the operations, or for an AWS action."""
    if row := ROWS.get(name):
        verb, route, service = row.verb.upper(), row.route, "writ"
        fields = {"checks": [CHECK]} if token and name == "BatchCheck" else LONGEST.get(name, {})
        body, headers = json.dumps(fields).encode(), {}
    else:
        model = OPERATIONS[name].service_model
        verb, route, service = "POST", "/", model.service_name
        form = {"Action": name, "Version": model.api_version}
        shape = OPERATIONS[name].input_shape
        form |= {"MaxItems": 1000} if shape and "MaxItems" in shape.members else {}
        body = urllib.parse.urlencode(form).encode()
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
    if verb == "GET":
        body, headers = b"", {"Authorization": f"Bearer {site.key}"}
    else:
        url = site.cluster.endpoint(1) + route
        headers |= signed(site.cluster.administrator, url, body, service)["headers"]
    headers |= {"Host": "{}:{}".format(*site.address), "Content-Length": len(body)}
    headers |= {TOKEN_HEADER: token} if token else {}
    lines = [f"{verb} {route} HTTP/1.1", *(f"{key}: {value}" for key, value in headers.items())]
    return "\r\n".join([*lines, "", ""]).encode() + body


def send(site, whole):
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.settimeout(START_SECONDS)
    connection.connect(site.address)
    connection.sendall(whole)
    return connection


def reply(connection):
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response.status, response.read()


def memory(site, name):
    status = Path(f"/proc/{site.cluster.node(1).pid}/status").read_text()
    return int(re.search(rf"{name}:\s+(\d+)", status)[1]) << 10


def assert_other_is_served(site, during):
    check = CHECK | {"principal": f"arn:aws:iam::{OTHER}:user/app", "action": "writ:Check"}
    key = {"Authorization": f"Bearer {site.other_key}"}
    url = f"{site.cluster.endpoint(1)}/v1/check"
    answer = requests.post(url, json=check, headers=key, timeout=START_SECONDS)
    assert answer.status_code == 200 and answer.json()["allowed"], (during, answer.text)
    assert memory(site, "VmHWM") < MEMORY_MAX, during


@contextlib.contextmanager
def wave(site, wholes):
    """Takes every connection of the listener with these requests, and reads no reply."""
    with contextlib.ExitStack() as stack:
        wholes = itertools.islice(itertools.cycle(wholes), CONNECTIONS)
        yield [stack.enter_context(send(site, whole)) for whole in wholes]
    eventually(lambda: open_now(site) < 10, START_SECONDS, "closed connections")


def open_now(site):
    return site.cluster.metric(1, 'writ_http_connections{listener="aws"}')


def await_replies(connections, unless=lambda: False):
    replies = select.poll()
    for connection in connections:
        replies.register(connection, select.POLLIN)
    eventually(
        lambda: unless() or len(replies.poll(0)) == len(connections), START_SECONDS, "every reply"
    )


def test_pages_end_at_a_size(site):
    pages = site.cluster.iam(1).get_paginator("get_account_authorization_details")
    pages = list(pages.paginate(Filter=["Role"], PaginationConfig={"PageSize": 1000}))
    assert (
        max(int(it["ResponseMetadata"]["HTTPHeaders"]["content-length"]) for it in pages) < 1 << 20
    )
    assert len({role["RoleName"] for page in pages for role in page["RoleDetailList"]}) == ROLES


def test_a_full_listener_refuses_the_account_that_filled_it(site):
    check = request(site, "Check")
    with wave(site, [check]) as connections:
        await_replies(connections)
        with contextlib.ExitStack() as stack:
            # A full listener closes the connections that have been idle for 10 seconds.
            more = (reply(stack.enter_context(send(site, check))) for _ in range(CONNECTIONS))
            status, body = next(answer for answer in more if answer[0] != 200)
            assert status == 503 and b"limit of connections" in body
            assert_other_is_served(site, "pooled connections")


def test_slow_readers_of_each_long_reply_take_only_their_share(site):
    reads = [name for name, row in ROWS.items() if row.entry["x-writ-effect"] == "read"]
    reads += [name for name in ACTIONS if name.startswith(("Get", "List"))]
    long = []
    for name in reads:
        with send(site, request(site, name)) as connection:
            long += [name] * (len(reply(connection)[1]) > SHORT_BYTES_MAX)
    assert {DETAILS, "ListRoles", "ExportEntities", "BatchCheck"} <= set(long)
    before = memory(site, "VmRSS")
    for name in long:
        with wave(site, [request(site, name)]) as connections:
            assert_other_is_served(site, name)
            await_replies(connections)
            assert_other_is_served(site, name)
            statuses = {it.recv(12, socket.MSG_PEEK)[-3:] for it in connections}
            assert b"200" in statuses and statuses & {b"400", b"429", b"503"}, (name, statuses)
        if name in ROWS and ROWS[name].has_message_form:
            with unread_over_grpc(site, ROWS[name]):
                assert_other_is_served(site, f"{name} over gRPC")
    print(f"{long}: {before >> 20} MiB before, {memory(site, 'VmHWM') >> 20} MiB at most")
    returned = before + (100 << 20)
    eventually(lambda: memory(site, "VmRSS") < returned, START_SECONDS, "the memory returns")
    assert site.cluster.iam(1).list_roles(MaxItems=1000)["Roles"]


@contextlib.contextmanager
def unread_over_grpc(site, row):
    message = message_factory.GetMessageClass(schema()[1][row.rpc].input_type)()
    body = json_format.ParseDict(LONGEST.get(row.name, {}), message).SerializeToString()
    trust = grpc.ssl_channel_credentials(Path(site.cluster.node(1).data_dir, "ca.pem").read_bytes())
    options = {
        "grpc.ssl_target_name_override": "writ",
        "grpc.use_local_subchannel_pool": 1,
        "grpc.http2.bdp_probe": 0,
        "grpc.http2.lookahead_bytes": 1024,
    }
    key = [("authorization", f"Bearer {site.key}")]
    with contextlib.ExitStack() as stack:
        calls = []
        for _ in range(CONNECTIONS // 512):
            channel = grpc.secure_channel(site.cluster.grpc(1), trust, list(options.items()))
            method = stack.enter_context(channel).unary_stream(path(row.rpc))
            calls += [method(body, metadata=key, timeout=120) for _ in range(512)]
        for call in calls:
            call.initial_metadata()
        yield


@pytest.mark.parametrize(
    "is_each_alone", [False, pytest.param(True, marks=pytest.mark.soak("WRIT_GREEDY"))]
)
def test_calls_of_every_kind_that_wait_for_a_token_take_only_their_share(site, is_each_alone):
    cut(site.cluster, 2)
    token = token_of(site.cluster.iam(2).create_user(UserName=f"unseen-{is_each_alone}"))
    names = [*ROWS, *ACTIONS]
    for group in [[name] for name in names] if is_each_alone else [names]:
        with wave(site, [request(site, name, token) for name in group]) as connections:
            await_replies(connections, unless=lambda: open_now(site) >= CONNECTIONS)
            assert_other_is_served(site, group)
            if not is_each_alone:
                await_replies(connections)
    print(f"{len(names)} calls: {memory(site, 'VmHWM') >> 20} MiB at most")
    heal(site.cluster)
