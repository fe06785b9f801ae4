"""The services in examples/python and examples/rust allow, deny and fail closed."""

import os
import socket
import subprocess
import sys

import pytest
import requests
from support.check_clients import make_user
from support.client_requests import REPLICA, create_api_key, create_user, sign
from support.cluster import ROOT, binary, free_base_port

COMMANDS = {
    "python": [sys.executable, ROOT / "examples/python/notes.py"],
    "rust": [binary().with_name("example-notes")],
}


@pytest.fixture(params=COMMANDS)
def language(request):
    assert os.path.exists(COMMANDS[request.param][-1]), "run `cargo build --workspace`"
    return request.param


@pytest.fixture
def start(language):
    processes = []

    def start(writ_url, api_key, **settings):
        env = {**os.environ, "WRIT_URL": writ_url, "WRIT_API_KEY": api_key, "PORT": "0"}
        env |= settings
        env["PYTHONPATH"] = str(ROOT / "clients/python/src")
        processes.append(
            subprocess.Popen(COMMANDS[language], env=env, stdout=subprocess.PIPE, text=True)
        )
        return processes[-1].stdout.readline().split()[-1]

    yield start
    for process in processes:
        process.kill()
        process.communicate()


def get(key, url, service="notes", **options):
    return requests.request(**sign(key, url, service, **options), timeout=30)


def test_the_service_follows_writ(cluster, language, start):
    api_key = create_api_key(cluster, f"service-{language}")
    key = create_user(
        cluster, language, "notes:GetNote", f"arn:aws:notes::{cluster.account_id}:note/welcome"
    )
    url = start(cluster.endpoint(REPLICA), api_key)
    welcome = f"{url}/notes/welcome"
    allowed = get(key, welcome)
    assert allowed.status_code == 200
    assert f"user/{language}" in allowed.text
    assert get(key, welcome, expires=600).status_code == 200
    assert get(key, f"{url}/notes/payroll").status_code == 403
    assert get(key, f"{welcome}%2F..%2Fpayroll").status_code == 404
    assert requests.get(welcome, timeout=30).status_code == 403

    replayed = sign(key, "http://other.test/notes/welcome", "notes")["headers"]
    assert (
        requests.get(welcome, headers={**replayed, "Host": "other.test"}, timeout=30).status_code
        == 403
    )

    closed = start(f"http://127.0.0.1:{free_base_port()}", api_key)
    assert get(key, f"{closed}/notes/welcome").status_code == 503
    with socket.create_server(("127.0.0.1", 0)) as silent:
        hanging = start(f"http://127.0.0.1:{silent.getsockname()[1]}", api_key)
        assert get(key, f"{hanging}/notes/welcome").status_code == 503

    cluster.iam(1, prefix="~all").delete_access_key(
        UserName=language, AccessKeyId=key.access_key_id
    )
    assert get(key, welcome).status_code == 403
    assert get(cluster.administrator, welcome).status_code == 200
    cluster.writ("api-key", "revoke", api_key)
    cluster.wait()
    assert get(cluster.administrator, welcome).status_code == 503


def test_the_service_passes_on_only_the_keys_that_it_knows(cluster, language, start):
    denials = (
        {"IpAddress": {"aws:SourceIp": "203.0.113.0/24"}},
        {"Bool": {"aws:SecureTransport": False}},
    )
    statements = ({"Effect": "Deny", "Action": "*", "Condition": one} for one in denials)
    iam, name = cluster.iam(1, prefix="~all"), f"guarded-{language}"
    key = make_user(iam, name, {"Action": "notes:*"}, *statements)[1]
    api_key = create_api_key(cluster, f"service-of-{name}")
    for origin, more, status in [
        ("https://notes.example", {}, 200),
        ("https://notes.example", {"X-Forwarded-For": "203.0.113.9"}, 403),
        ("http://notes.example", {}, 403),
    ]:
        url = start(cluster.endpoint(REPLICA), api_key, ORIGIN=origin)
        headers = {**sign(key, f"{origin}/notes/welcome", "notes")["headers"], **more}
        headers["Host"] = "notes.example"
        assert (
            requests.get(f"{url}/notes/welcome", headers=headers, timeout=30).status_code == status
        )
