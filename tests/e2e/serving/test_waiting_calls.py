"""Calls that wait, or that their clients give up, take nothing from other callers."""

import contextlib
import http.client
import json
import os
import resource
import select
import signal

import grpc
import pytest
from botocore.exceptions import ClientError
from support.cluster import START_SECONDS, eventually, token_of
from support.outage_site import Site

ACCOUNT_MAX = 1024


def test_an_accounts_surplus_waits_are_refused_and_checks_go_on(servers):
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    unlimited = [f"--rate-limits-{it}-calls-per-s=100000" for it in ("caller", "account")]
    site = Site(servers, 2, "--trusted-proxies=127.0.0.1/32", *unlimited)
    node, stopped = site.writers
    stopped.kill()
    token = token_of(node.iam().create_user(UserName="ada"))
    wait = json.dumps({"consistency_token": token, "timeout_ms": 60_000})
    with contextlib.ExitStack() as stack:
        replies, connections = select.poll(), {}
        for _ in range(ACCOUNT_MAX + 3):
            connection = stack.enter_context(
                contextlib.closing(http.client.HTTPConnection(node.aws))
            )
            connection.request("POST", "/v1/wait", wait, {"Authorization": f"Bearer {site.key}"})
            connections[connection.sock.fileno()] = connection
            replies.register(connection.sock, select.POLLIN)
        eventually(lambda: len(replies.poll(0)) == 3, START_SECONDS, "three refusals")
        assert [connections[it].getresponse().status for it, _ in replies.poll(0)] == [429] * 3
        with pytest.raises(ClientError, match=r"Throttling.*1024 calls of this account"):
            node.iam("~all/").create_user(UserName="bob")
        node.iam().create_user(UserName="bob")
        assert site.post_check(node.aws).json()["allowed"]

    def has_room():
        with contextlib.suppress(ClientError):
            return node.iam("~quorum/").list_users()

    eventually(has_room, START_SECONDS, "a free place")


def test_calls_that_time_out_during_a_pause_end_no_other_call(servers):
    node = servers.writer("--init").start().ready()
    trust = grpc.ssl_channel_credentials((node.data_dir / "ca.pem").read_bytes())
    options = [("grpc.ssl_target_name_override", "writ"), ("grpc.enable_retries", 0)]
    with grpc.secure_channel(node.grpc, trust, options) as channel:
        call = channel.unary_unary("/grpc.health.v1.Health/Check")
        call(b"", timeout=60)
        node.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
        patient = [call.future(b"", timeout=60) for _ in range(10)]
        hasty = [call.future(b"", timeout=0.2) for _ in range(100)]
        assert {it.code() for it in hasty} == {grpc.StatusCode.DEADLINE_EXCEEDED}
        node.process.send_signal(signal.SIGCONT)
        assert {it.code() for it in patient} == {grpc.StatusCode.OK}
