"""A node's Unix socket, and the libraries that can use it."""

import socket
import stat
import tempfile
from pathlib import Path

import httpx
import pytest
from support.check_clients import make_api_key, make_user
from support.servers import Servers


@pytest.fixture(scope="module")
def path():
    # The path of a socket has at most 107 bytes, which pytest's directories can exceed.
    with tempfile.TemporaryDirectory() as directory:
        yield Path(directory) / "checks.sock"


@pytest.fixture(scope="module")
def node(tmp_path_factory, path):
    with Servers(tmp_path_factory.mktemp("socket")) as servers:
        yield servers.writer("--init", "--listen-unix", path).start().ready().create_account()


@pytest.fixture(scope="module")
def key(node):
    return make_api_key(node.iam(), "service")[0]


@pytest.fixture(scope="module")
def check(node):
    ada, _ = make_user(node.iam(), "ada", {"Action": "shop:Read"})
    return {"principal": ada, "action": "shop:Read", "resource": "*"}


@pytest.mark.parametrize("library", ["python-sync", "python-async", "typescript"])
def test_a_library_checks_over_the_socket_and_fails_over(drivers, library, node, path, key, check):
    driver, missing = drivers(library), f"unix:{path}.missing"
    client = driver.client([missing, f"unix:{path}"], key)
    assert client.outcome("check", **check) is True
    assert client.outcome("check", **{**check, "action": "shop:Write"}) is False
    assert driver.client([missing, f"http://{node.aws}"], key).outcome("check", **check) is True
    failed = driver.client([missing], key).call("check", **check)
    assert failed["error"] == "unavailable" and missing in failed["text"]


def test_the_socket_needs_a_key_and_serves_only_checks(node, path, key, check):
    assert stat.S_IMODE(path.stat().st_mode) == 0o660
    with httpx.Client(transport=httpx.HTTPTransport(uds=str(path)), base_url="http://writ") as http:
        assert http.post("/v1/check", json=check).status_code == 401
        for other in ("/", "/console/", "/scim/v2/Users"):
            refused = http.get(other, headers={"Authorization": f"Bearer {key}"})
            assert refused.status_code == 404 and "only checks" in refused.text


def test_a_node_replaces_the_socket_of_a_crash_and_removes_its_own(node, path):
    node.kill()
    assert path.is_socket()
    node.start().ready()
    with socket.socket(socket.AF_UNIX) as idle:
        idle.connect(str(path))
        node.stop()
    assert not path.exists()
