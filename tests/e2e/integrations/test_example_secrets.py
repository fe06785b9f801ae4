"""The gateways in examples/ keep credentials from their backends, logs and other local users."""

import json
import re
import socket
import stat

import pytest
from botocore.auth import S3SigV4QueryAuth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from support import programs
from support.gateways import (
    EXAMPLES,
    PROXIES,
    allow,
    bearer,
    echo_backend,
    open_site,
    send,
    sign,
)
from support.shell_blocks import paste


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    flags = "--config", EXAMPLES / "proxies/writ.toml", "--gateways-s3-hosts", "127.0.0.1"
    with open_site(tmp_path_factory.mktemp("site"), *flags) as site:
        yield site


@pytest.fixture(scope="module")
def ada(site):
    return site.user("ada", allow(["shop:*", "s3:*"]))


@pytest.fixture(scope="module")
def session(site):
    return site.role("clerk", allow("shop:*"))()


@pytest.fixture
def dead_backend():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


@pytest.mark.parametrize("name", PROXIES)
def test_the_backend_gets_no_credential(site, ada, session, name):
    with echo_backend() as backend, site.proxy(name, backend) as port:
        # Caddy cannot verify a signed body. For the others, it takes another route.
        body = b"" if name == "caddy" else b"pay 10"
        for reply in (
            send(port, "GET", "/orders/1", bearer(ada)),
            send(port, "GET", "/orders/1", sign(session, port, "GET", "/orders/1")),
            send(
                port, "PUT", "/orders/1", sign(session, port, "PUT", "/orders/1", data=body), body
            ),
        ):
            assert reply.status == 200, reply.text
            headers = dict(json.loads(reply.text)["headers"])
            assert not {"authorization", "x-amz-security-token"} & headers.keys()


@pytest.mark.parametrize("name", PROXIES)
def test_a_failure_logs_no_credential(site, ada, session, dead_backend, name):
    with site.proxy(name, dead_backend) as port:
        uri, signature = presign(SigV4QueryAuth(ada.credentials, "shop", "x"), port, "/orders/1")
        signed = sign(session, port, "GET", "/orders/1")
        for request in (uri, {}), ("/orders/1", signed), ("/orders/1", bearer(ada)):
            assert send(port, "GET", *request).status in (502, 503)
    (log,) = (site.servers.directory / f"{name}-{port}").glob("*.log")
    for secret in signature, session.token, ada.api_key, site.gateway.api_key:
        assert secret not in log.read_text()


def test_a_failure_of_the_s3_proxy_logs_no_presigned_url(site, ada, dead_backend, tmp_path):
    port, key = next(site.ports), site.gateway.api_key
    site.copy_example("s3", tmp_path, port, dead_backend)
    (tmp_path / "gateway-key.conf").write_text(f"proxy_set_header X-Writ-Gateway-Key {key};")
    signer = S3SigV4QueryAuth(ada.credentials, "s3", "us-east-1")
    uri, signature = presign(signer, port, "/reports/q1.txt")
    with programs.running(programs.nginx(tmp_path), tmp_path, port):
        assert send(port, "GET", uri).status == 502
    assert signature not in (tmp_path / "nginx.log").read_text()


@pytest.mark.parametrize("path", ["proxies/nginx.conf", "s3/nginx.conf", "s3/gateway.conf"])
def test_the_documented_command_makes_a_private_key_file(tmp_path, path):
    (command,) = re.findall(r"^# +(.*>gateway-key.conf.*)", (EXAMPLES / path).read_text(), re.M)
    assert paste(f"umask 022; {command}", tmp_path, {"WRIT_GATEWAY_KEY": "key"}).returncode == 0
    assert stat.S_IMODE((tmp_path / "gateway-key.conf").stat().st_mode) == 0o600


def presign(signer, port, path):
    """Returns the URI and its signature."""
    request = AWSRequest("GET", f"http://127.0.0.1:{port}{path}")
    signer.add_auth(request)
    return f"{path}?{request.url.partition('?')[2]}", request.url.rpartition("=")[2]
