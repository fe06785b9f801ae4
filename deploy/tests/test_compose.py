"""Runs the image and the Compose file on a real Docker daemon. The tests run in order."""

import contextlib
import json
import math
import re
import shutil
import urllib.parse
import urllib.request
from pathlib import Path

import boto3
import grpc
import pytest
import yaml
from load import Channel, Load
from support import (
    DEPLOY,
    LOGS,
    VERSION,
    blocks,
    build_image,
    eventually,
    healthy,
    ids,
    import_program,
    profile,
    run_tour,
    sh,
    start_docker,
    use_key,
)

PROJECT = Path.home() / "deploy/compose"
CALL_WITH_ONE_ENV = "set -a; . ./one.env; aws sts get-caller-identity"
BALANCER = "http://127.0.0.1:7480"
NODES = [f"127.0.0.1:{port}" for port in (7400, 7410, 7420, 7430)]


@pytest.fixture(scope="module", autouse=True)
def docker(sandbox, figures):
    # Without --dns, Docker would pass unknown names to public resolvers.
    start_docker(sandbox, "--dns 127.0.0.1")
    sh("mkdir -p .docker/cli-plugins && ln -s $(command -v docker-compose) .docker/cli-plugins")
    shutil.copytree(DEPLOY, PROJECT.parent, ignore=shutil.ignore_patterns("root.env"))
    figures["image size"] = build_image(f"writ:{VERSION}")
    services = yaml.safe_load((PROJECT / "compose.yaml").read_text())["services"]
    # These read their configuration from the same paths as the public images.
    import_program(
        services["balancer"]["image"], "haproxy", "-W", "-f", "/usr/local/etc/haproxy/haproxy.cfg"
    )
    import_program(
        services["prometheus"]["image"],
        "prometheus",
        "--config.file=/etc/prometheus/prometheus.yml",
        "--storage.tsdb.path=/prometheus",
    )
    yield
    compose(f"logs >> {LOGS}/compose.log")


@pytest.fixture(scope="module")
def load(figures):
    load = Load(BALANCER, BALANCER, "127.0.0.1:7481")
    yield load
    figures["load"] = str(load)


def test_the_image_runs_one_node_as_its_readme_says():
    start = blocks(DEPLOY / "docker/README.md", "One node")[0]
    assert "123456789012" in sh(f"{start.rstrip()} > one.env; {CALL_WITH_ONE_ENV}")
    assert sh("docker top writ -o pid,uid").split()[-1] == "65532"
    assert sh("docker stop writ > /dev/null && docker wait writ") == "0"


def test_compose_starts_a_cluster_as_its_readme_says():
    sh("\n".join(blocks(PROJECT / "README.md", "Start")), cwd=PROJECT)
    use_key((PROJECT / "root.env").read_text())
    healthy(writers=3, replicas=1)
    assert profile() == "production"


def test_the_readme_tour_works():
    run_tour(NODES[:3])


@pytest.mark.parametrize("url", [BALANCER, f"http://{NODES[0]}"])
def test_policies_see_the_clients_address_and_never_the_one_in_its_forwarded_header(url):
    root = boto3.client("iam", endpoint_url=f"{BALANCER}/~all/")
    name = f"port-{urllib.parse.urlsplit(url).port}"
    # Connections to a published port come from the network's gateway.
    condition = {"IpAddress": {"aws:SourceIp": "172.29.74.1/32"}}
    statement = {"Effect": "Allow", "Action": "iam:*", "Resource": "*", "Condition": condition}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    root.create_user(UserName=name)
    root.put_user_policy(UserName=name, PolicyName="address", PolicyDocument=policy)
    key = root.create_access_key(UserName=name)["AccessKey"]
    user = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("iam", endpoint_url=url)
    assert user.list_users()["Users"]
    user.meta.events.register(
        "before-send", lambda request, **_: request.headers.update({"X-Forwarded-For": "192.0.2.1"})
    )
    # The balancer overwrites the header. To a node, the client looks like an unlisted proxy.
    if url == BALANCER:
        assert user.list_users()["Users"]
    else:
        with pytest.raises(user.exceptions.ClientError, match="AccessDenied"):
            user.list_users()


def test_every_dashboard_query_returns_data(load, figures):
    dashboard = json.loads((DEPLOY / "monitoring/dashboard.json").read_text())
    queries = [each["expr"] for panel in dashboard["panels"] for each in panel.get("targets", [])]

    def check():
        for expression in queries:
            values = [float(series["value"][1]) for series in query(expression)]
            assert any(map(math.isfinite, values)), expression

    with load:
        eventually(check, 60)
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            assert query(series)[0]["metric"][label]
    figures["dashboard queries with data"] = str(len(queries))


def test_the_balancer_hides_the_restart_of_each_node(load):
    with load.without_retries(PROJECT / "ca.pem"):
        # The replica goes first, so that the open channel then has to move between writers.
        for node in ("replica", "writer-1", "writer-2", "writer-3"):
            compose(f"restart --no-deps {node}")
            compose(f"up --wait --no-deps {node}")
            healthy(writers=3, replicas=1)


def test_an_open_channel_leaves_a_replica_that_hangs(load):
    with Channel(load, PROJECT / "ca.pem") as channel:
        channel.channel_check()
        compose("pause replica")
        try:
            with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
                channel.channel_check()
            # The client may send one more call to the connection that it is closing.
            with contextlib.suppress(grpc.RpcError):
                channel.channel_check()
            for _ in range(30):
                channel.channel_check()
        finally:
            compose("unpause replica")
    healthy(writers=3, replicas=1)


def test_a_stopped_replica_triggers_an_alert_and_writers_take_its_checks(load):
    assert not query('ALERTS{alertstate="firing"}')
    compose("stop replica")

    def check():
        assert query('ALERTS{alertname="WritNodeDown",instance="replica:7402"}')

    eventually(check)
    load.check()
    compose("up --wait")


def test_down_and_up_keeps_the_members_and_the_data(load):
    before = healthy(writers=3, replicas=1)
    compose(f"logs >> {LOGS}/compose.log")
    compose("down")
    compose("up --wait")
    assert ids(healthy(writers=3, replicas=1)) == ids(before)
    for node in NODES:
        load.assert_stored_at(f"http://{node}")


def test_one_setting_turns_the_archive_on():
    def warns():
        assert "WritNoBackup" in active_alerts()

    eventually(warns)
    sh(blocks(PROJECT / "README.md", "Archive")[0], cwd=PROJECT)

    def check():
        assert len(query("writ_archive_last_success_timestamp_seconds > 0")) == 3
        assert "WritNoBackup" not in active_alerts()

    eventually(check)


def test_the_nodes_export_every_metric_of_the_alert_rules():
    names = set(re.findall(r"\bwrit_\w+", (DEPLOY / "monitoring/alerts.yaml").read_text()))
    # A healthy cluster has no such series. tests/e2e/cli/test_doctor_faults.py causes one.
    names -= {"writ_replication_lagging"}

    def check():
        assert not [name for name in names if not query(name)]

    eventually(check, 30)


def compose(arguments: str) -> None:
    sh(f"docker compose {arguments}", cwd=PROJECT)


def active_alerts() -> set[str]:
    """The series ALERTS would also show those from before a restart of Prometheus."""
    with urllib.request.urlopen("http://127.0.0.1:9090/api/v1/alerts", timeout=30) as reply:
        return {alert["labels"]["alertname"] for alert in json.load(reply)["data"]["alerts"]}


def query(expression: str) -> list[dict]:
    """Queries Prometheus, with the dashboard's variables filled in."""
    for name, value in {"$job": "writ", "$instance": ".*", "$__rate_interval": "1m"}.items():
        expression = expression.replace(name, value)
    url = f"http://127.0.0.1:9090/api/v1/query?query={urllib.parse.quote(expression)}"
    with urllib.request.urlopen(url, timeout=30) as reply:
        return json.load(reply)["data"]["result"]
