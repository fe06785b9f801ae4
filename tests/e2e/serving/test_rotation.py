"""Planned restarts and drains behind a load balancer, for clients that do not retry."""

import contextlib
import http.client
import itertools
import os
import re
import signal
import socket
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import grpc
import requests
from botocore.exceptions import ClientError
from support import programs
from support.cluster import (
    START_SECONDS,
    answers_200,
    end,
    eventually,
    free_base_port,
    metric_at,
    start_dev,
)
from support.outage_site import Site
from support.seeds import one_cluster, seeded
from support.shell_blocks import section

CALLS_MIN = 2000


def manuals_nginx(servers, port, addresses):
    manual = section("docs/operate/network.md", "Run behind a proxy")
    (lines,) = re.findall(r"```nginx\n(.*?)```", manual, re.DOTALL)
    for number, address in enumerate(addresses, 1):
        lines = lines.replace(f"writ-{number}:7400", address)
    paths = "".join(
        f"{name}_temp_path tmp;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    # Nodes on loopback serve plain HTTP. test_default_tls.py runs these lines with TLS.
    lines = re.sub(r".*ssl_.*\n", "", lines).replace("https://", "http://")
    lines = lines.replace("listen 7400 ssl", f"listen 127.0.0.1:{port}")
    (servers.directory / "nginx.conf").write_text(
        f"daemon off; pid nginx.pid; events {{}} http {{ access_log off; {paths}\n{lines} }}"
    )
    return programs.running(programs.nginx(servers.directory), servers.directory, port)


def test_the_manuals_nginx_passes_over_a_machine_that_drops_all_packets(servers):
    node = servers.writer("--init").start().ready().create_account()
    port = node.port + 3

    def status_for(client):
        """nginx chooses the first writer by the client's address."""
        connection = http.client.HTTPConnection("127.0.0.1", port, 20, (f"127.0.0.{client}", 0))
        with contextlib.closing(connection):
            connection.request("POST", "/v1/check", b"{}")
            return connection.getresponse().status

    # The kernel drops each attempt to connect while a socket's backlog is full.
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as silent,
        socket.create_connection(silent.getsockname()),
    ):
        dead = "{}:{}".format(*silent.getsockname())
        with manuals_nginx(servers, port, [dead, node.aws, dead]), ThreadPoolExecutor(16) as pool:
            assert set(pool.map(status_for, range(1, 17))) == {401}


def test_a_rolling_restart_behind_the_manuals_nginx_fails_no_call(servers):
    site = Site(servers, 3)
    port = site.replica.port + 3
    outcomes, names, ended = [], itertools.count(), threading.Event()
    iam = servers.client(f"http://127.0.0.1:{port}/")
    strict = servers.client(f"http://127.0.0.1:{port}/~strict/")

    def repeat(kind, call):
        while not ended.is_set():
            try:
                call()
                outcomes.append((kind, "ok"))
            except (ClientError, requests.RequestException) as error:
                outcomes.append((kind, str(error)))

    calls = {
        "write": lambda: iam.create_user(UserName=f"user-{next(names)}"),
        "read": lambda: iam.get_user(UserName="eve"),
        "check": lambda: site.post_check(f"127.0.0.1:{port}").raise_for_status(),
        # These need every writer. Their refusals must not make nginx drop the other writers.
        "strict": lambda: strict.get_user(UserName="eve"),
    }

    def plain():
        return Counter(it for it in list(outcomes) if it[0] != "strict")

    addresses = [writer.aws for writer in site.writers]
    with manuals_nginx(servers, port, addresses), ThreadPoolExecutor() as pool:
        clients = [pool.submit(repeat, *it) for it in calls.items()]
        try:
            for done, writer in enumerate([*site.writers, None], 1):
                eventually(lambda n=done: plain().total() >= n * CALLS_MIN / 4, 120, "calls")
                if writer:
                    writer.stop()
                    writer.start().ready()
        finally:
            ended.set()
    assert [client.result() for client in clients] == [None] * len(calls)
    print(plain())
    assert set(plain()) == {(kind, "ok") for kind in ("write", "read", "check")}
    assert any("ServiceUnavailable" in text for kind, text in outcomes if kind == "strict")


def test_a_leader_hands_over_before_it_stops(servers):
    # Long timeouts keep a busy machine from electing another leader by itself.
    writers, _ = seeded(servers, 5)
    for writer in writers:
        writer.start("--cluster-round-trip-ms-max=1500")
    one_cluster(writers)
    by_id = {writer.identity()["node"]: writer for writer in writers}
    for _ in range(2):
        leader = by_id.pop(metric_at(next(iter(by_id.values())).ops, "writ_raft_leader"))
        leader.stop()
        assert "handed over the lead" in leader.log.read_text()
        eventually(
            lambda: all(metric_at(it.ops, "writ_raft_leader") in by_id for it in by_id.values()),
            START_SECONDS,
        )


def test_a_drained_node_answers_but_sends_its_clients_away(servers):
    node = servers.writer("--init").start().ready().create_account()
    drain = ["node", "drain", "--data-dir", node.data_dir]

    def closes():
        return node.iam().list_users()["ResponseMetadata"]["HTTPHeaders"].get("connection")

    assert closes() is None
    assert "out of rotation" in node.writ(*drain)
    assert "[-]rotation drained" in requests.get(f"http://{node.ops}/readyz", timeout=5).text
    assert closes() == "close" and "--resume" in servers.writ("doctor").stdout
    node.stop()
    node.start("--health-drain-ms=2000").logs("caught up")
    assert metric_at(node.ops, "writ_draining") == 1
    node.writ(*drain, "--resume")
    node.ready()
    asked = time.monotonic()
    node.process.terminate()
    eventually(lambda: not answers_200(f"http://{node.ops}/readyz"), START_SECONDS)
    assert closes() == "close"
    assert node.process.wait(START_SECONDS) == 0 and time.monotonic() - asked >= 2


def test_a_replica_without_a_lease_ends_its_clients_connections(servers):
    site = Site(servers, 1)
    trust = grpc.ssl_channel_credentials((site.replica.data_dir / "ca.pem").read_bytes())
    options = [("grpc.ssl_target_name_override", "writ")]
    with grpc.secure_channel(site.replica.grpc, trust, options) as channel:
        states = []
        channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=10)
        channel.subscribe(states.append)
        eventually(lambda: states == [grpc.ChannelConnectivity.READY], START_SECONDS)
        site.writers[0].kill()
        eventually(lambda: grpc.ChannelConnectivity.IDLE in states, START_SECONDS, "a GOAWAY")
    refusal = site.post_check(site.replica.aws)
    assert (refusal.headers["connection"], refusal.headers["x-writ-unfit"]) == ("close", "true")
    for asked, status in ("502", 502), ("200", 503), ("x", 503):
        refusal = site.post_check(site.replica.aws, **{"x-writ-unfit-status": asked})
        assert refusal.status_code == status and "no serving lease" in refusal.text


def test_sighup_reloads_the_log_filter_and_survives_a_wrong_file(servers):
    file = servers.directory / "writ.toml"
    file.write_text('[log]\nfilter = "info"')
    node = servers.writer("--init", "--config", file).start().ready().create_account()
    file.write_text('[log]\nfilter = "info,server=debug"\n[http]\nidle_timeout_s = 9')
    node.process.send_signal(signal.SIGHUP)
    node.logs('need a restart settings=["http.idle_timeout_s"]')
    filters = [f'[log]\nfilter = "{it}"' for it in ("server=loud", "warning")]
    for count, wrong in enumerate([*filters, "[lgo]", ""], 1):
        file.write_text(wrong)
        node.process.send_signal(signal.SIGHUP)
        eventually(lambda n=count: node.log.read_text().count("previous settings") == n, 30, wrong)
    node.iam().list_users()
    node.logs("DEBUG")


def test_a_file_that_would_stop_the_next_start_sets_the_metric(servers):
    file = servers.directory / "writ.toml"
    file.write_text('[log]\nfilter = "info"')
    node = servers.writer("--init", "--config", file).start().ready()
    for text, value in ("[health]\nstall_ms = 5", 1), ("[health]", 0):
        file.write_text(text)
        eventually(lambda v=value: metric_at(node.ops, "writ_config_reload_failing") == v, 20, text)


def test_the_nodes_of_writ_dev_end_with_their_terminal(tmp_path):
    # Under `nohup`, the tests' children would inherit that the signal is ignored.
    inherited = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    try:
        process, described = start_dev(tmp_path, free_base_port())
    finally:
        signal.signal(signal.SIGHUP, inherited)
    try:
        # A closed terminal signals its whole process group.
        for pid in process.pid, *(node["pid"] for node in described["nodes"]):
            os.kill(pid, signal.SIGHUP)
        for node in described["nodes"]:
            eventually(lambda at=node["aws_endpoint"]: is_closed(at), START_SECONDS)
    finally:
        end(process)


def is_closed(url):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", urlsplit(url).port)) != 0
