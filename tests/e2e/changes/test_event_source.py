"""npm's `eventsource` follows the change feed through nginx, across restarts."""

import contextlib
import json
import os
import subprocess
import urllib.parse
from pathlib import Path

import pytest
from support import programs
from support.client_requests import REPLICA, create_api_key
from support.cluster import free_base_port


@pytest.fixture(scope="module")
def port():
    return free_base_port()


@pytest.fixture
def proxy(cluster, port, tmp_path):
    kinds = "client_body", "proxy", "fastcgi", "uwsgi", "scgi"
    (tmp_path / "nginx.conf").write_text(f"""
        daemon off; pid nginx.pid; events {{}}
        http {{
            access_log off; {" ".join(f"{kind}_temp_path {kind};" for kind in kinds)}
            server {{
                listen 127.0.0.1:{port};
                location / {{ proxy_pass {cluster.endpoint(REPLICA)}; }}
            }}
        }}""")
    return lambda: programs.running(programs.nginx(tmp_path), tmp_path, port)


@pytest.fixture(scope="module")
def follow(cluster, port):
    """Opens an `EventSource`, and returns its events."""
    env = {
        "PATH": os.environ["PATH"],
        "NODE_PATH": programs.from_npm("eventsource@5.1.9"),
        "WRIT_API_KEY": create_api_key(cluster, "watcher", "writ:WatchChanges"),
    }
    with contextlib.ExitStack() as stack:

        def start(**query):
            url = f"http://127.0.0.1:{port}/v1/changes?{urllib.parse.urlencode(query)}"
            command = ["node", Path(__file__).with_name("event_source.cjs"), url]
            process = subprocess.Popen(command, env=env, stdout=subprocess.PIPE)
            stack.callback(stack.enter_context(process).kill)
            return map(json.loads, process.stdout)

        yield start


def test_a_proxy_that_restarts_before_the_first_event_causes_no_gap(cluster, proxy, follow):
    with proxy():
        events = follow()
        assert next(events)["type"] == "cursor"
    arn = cluster.iam(1, prefix="~all").create_user(UserName="ann")["User"]["Arn"]
    with proxy():
        assert arn in (event.get("arn") for event in events)


def test_a_new_stream_resumes_after_a_502_has_closed_the_first(cluster, proxy, follow):
    with proxy():
        events = follow()
        cursor = next(events)["id"]
        cluster.kill(REPLICA)
        assert list(events)[-1] == {"type": "error", "code": 502}
        arn = cluster.iam(1).create_user(UserName="bob")["User"]["Arn"]
        cluster.restart(REPLICA)
        cluster.wait()
        assert arn in (event.get("arn") for event in follow(after=cursor))
