"""A node stays up under pressure, answers probes while it starts, and answers calls as it stops."""

import contextlib
import os
import resource
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support.cluster import answers_200, eventually
from support.servers import PERMIT_STATIC


@pytest.fixture
def node_with_peer_down(servers):
    node = servers.writer("--init", PERMIT_STATIC).start().ready().create_account()
    token = node.writ("token", "create", "--role", "replica").strip()
    peer = servers.add("--role", "replica", "--join", node.grpc, "--join-token", token)
    peer.start_static().kill()
    node.iam().create_user(UserName="ada")
    return node


def error_of(call):
    with pytest.raises(ClientError) as raised:
        call.result()
    assert raised.value.response["ResponseMetadata"]["RetryAttempts"] == 0
    return raised.value.response["Error"]


def keys(iam):
    return iam.list_access_keys(UserName="ada")["AccessKeyMetadata"]


@pytest.mark.parametrize("hard_limit", [1024, 4096])
def test_idle_connections_leave_descriptors_for_the_store(servers, hard_limit):
    _, own_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (own_limit, own_limit))
    node = servers.writer("--init", "--snapshot-every-records", "5")
    node.start(wrapper=("prlimit", f"--nofile=1024:{hard_limit}")).ready().create_account()
    iam = node.iam()
    iam.list_users()
    with contextlib.ExitStack() as idle:
        for port in [node.port] * 1020 + [node.port + 1] * 300:
            idle.enter_context(socket.create_connection(("127.0.0.1", port), 30, ("127.0.0.2", 0)))
        for number in range(20):
            iam.create_user(UserName=f"user{number}")
        node.logs("a snapshot was taken")
        assert len(node.iam().list_users()["Users"]) == 20
    assert "Too many open files" not in node.log.read_text()
    assert resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE)[0] == hard_limit
    node.stop()


def test_stopping_node_answers_waiting_writes_so_that_boto3_repeats_none(
    servers, node_with_peer_down
):
    node = node_with_peer_down
    iam, waiting = node.iam(), servers.client(f"http://{node.aws}/~all/", attempts=5)
    with ThreadPoolExecutor() as pool:
        key = pool.submit(waiting.create_access_key, UserName="ada")
        user = pool.submit(waiting.create_user, UserName="grace")
        eventually(lambda: keys(iam) and len(iam.list_users()["Users"]) == 2, 30, "both writes")
        node.stop()
        node.start().ready()
        assert error_of(key)["Code"] == error_of(user)["Code"] == "PropagationTimeout"
    assert keys(node.iam()) == []
    assert node.iam().get_user(UserName="grace")["User"]["UserName"] == "grace"


def test_credential_is_deleted_when_its_wait_times_out(node_with_peer_down):
    iam, waiting = node_with_peer_down.iam(), node_with_peer_down.iam("~all/")
    with ThreadPoolExecutor() as pool:
        calls = [
            pool.submit(waiting.create_access_key, UserName="ada"),
            pool.submit(waiting.create_virtual_mfa_device, VirtualMFADeviceName="phone"),
            pool.submit(
                waiting.create_service_specific_credential,
                UserName="ada",
                ServiceName="codecommit.amazonaws.com",
            ),
        ]
    assert keys(iam) == []
    assert iam.list_virtual_mfa_devices()["VirtualMFADevices"] == []
    assert iam.list_service_specific_credentials(UserName="ada")["ServiceSpecificCredentials"] == []
    for call in calls:
        assert "the call can be repeated" in error_of(call)["Message"]


def test_starting_node_is_live_and_heeds_sigterm(servers):
    node = servers.writer("--init").start().ready()
    node.stop()
    # Reading the key from a pipe blocks the start for as long as a long replay would.
    saved = servers.kek.rename(servers.directory / "saved")
    os.mkfifo(servers.kek)
    node.start()
    eventually(lambda: answers_200(f"http://{node.ops}/livez"), 30, "liveness")
    health = servers.writ("health", "--address", node.ops)
    assert health.returncode == 1 and "starting" in health.stderr
    node.stop()
    saved.rename(servers.kek)
    node.start().ready()
    assert servers.writ("health", "--address", node.ops).returncode == 0


def test_node_notifies_systemd_when_it_runs_and_stops(servers):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(path := servers.directory / "n"))
        systemd.settimeout(60)
        messages = iter(lambda: systemd.recv(100).strip(), None)
        node = servers.writer("--init").start(env={"NOTIFY_SOCKET": str(path)})
        assert b"READY=1" in messages
        node.stop()
        assert b"STOPPING=1" in messages
