"""A node exports traces to the collector that its settings name."""

import contextlib
import os
import socket
import subprocess

import pytest
from support import nodes
from support.cluster import START_SECONDS, answers_200, binary, end, eventually, free_base_port
from support.collector import Collector

PROTOCOLS = ["grpc", "http/protobuf"]


class Server:
    """A one-node cluster that each test starts with its own environment."""

    def __init__(self, directory):
        self.port = free_base_port()
        self.log = directory / "output.log"
        kek = directory / "kek"
        kek.write_text(os.urandom(32).hex())
        kek.chmod(0o600)
        self.command = [binary(), "server", "--init", "--kek-file", kek]
        self.command += ["--data-dir", directory / "data"]
        for offset, name in enumerate(("aws", "grpc", "ops")):
            self.command += [f"--listen-{name}", f"127.0.0.1:{self.port + offset}"]

    @contextlib.contextmanager
    def running(self, **variables):
        """Starts the node and sends it one request. Stopping the node flushes its spans."""
        self.log.unlink(missing_ok=True)
        process = nodes.start(self.command, self.log, variables)
        try:
            ready = f"http://127.0.0.1:{self.port + 2}/readyz"
            eventually(lambda: process.poll() is not None or answers_200(ready), START_SECONDS)
            assert process.poll() is None, self.log.read_text()
            answers_200(f"http://127.0.0.1:{self.port}/?Action=GetUser")
            yield
        finally:
            end(process)
        assert process.returncode == 0, self.log.read_text()

    def run(self, **variables) -> str:
        """Serves one request, and returns the log."""
        with self.running(**variables):
            pass
        return self.log.read_text()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    return Server(tmp_path_factory.mktemp("writ"))


def test_an_https_collector_is_verified_with_the_system_roots(server, tmp_path):
    with Collector("grpc", tmp_path) as collector:
        server.run(WRIT_OTLP_ENDPOINT=collector.url, SSL_CERT_FILE=collector.ca_file)
    assert collector.named("aws")[0].resource["service.name"] == "writ"


def test_the_log_filter_does_not_apply_to_traces(server):
    with Collector("grpc") as collector:
        log = server.run(WRIT_OTLP_ENDPOINT=collector.url, WRIT_LOG="warn")
    assert collector.named("aws")
    assert " INFO " not in log


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_the_standard_variables_configure_the_export(server, tmp_path, protocol):
    with Collector(protocol, tmp_path) as collector:
        log = server.run(
            **otlp(ENDPOINT=collector.url, PROTOCOL=protocol, CERTIFICATE=collector.ca_file),
            **otlp(HEADERS="api-key=canary%20key,team=iam", COMPRESSION="gzip", TIMEOUT="0"),
            OTEL_SERVICE_NAME="iam",
            OTEL_RESOURCE_ATTRIBUTES="service.name=overridden,cloud.region=north",
            OTEL_TRACES_EXPORTER="otlp",
            WRIT_LOG="trace,openraft=off,sled=off",
        )
    resource = collector.named("aws")[0].resource
    assert (resource["service.name"], resource["cloud.region"]) == ("iam", "north")
    assert (collector.headers["api-key"], collector.headers["team"]) == ("canary key", "iam")
    assert "canary" not in log


@pytest.mark.parametrize(
    ("name", "path"), [("ENDPOINT", "/a/v1/traces"), ("TRACES_ENDPOINT", "/a/")]
)
def test_only_the_general_endpoint_gets_a_path_appended(server, name, path):
    with Collector("http/protobuf") as collector:
        server.run(**otlp(ENDPOINT=collector.url) | otlp(**{name: f"{collector.url}/a/"}))
    assert collector.path == path


def test_the_writ_endpoint_wins_and_uses_grpc(server):
    with Collector("grpc") as collector, Collector("http/protobuf") as other:
        standard = otlp(ENDPOINT=other.url, PROTOCOL="http/protobuf")
        server.run(WRIT_OTLP_ENDPOINT=collector.url, **standard)
    assert collector.spans and not other.spans


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_an_untrusted_collector_gets_nothing_and_the_log_names_the_cause(
    server, tmp_path, protocol
):
    with Collector(protocol, tmp_path) as collector:
        log = server.run(**otlp(ENDPOINT=collector.url, PROTOCOL=protocol))
    assert not collector.spans
    assert "UnknownIssuer" in log


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_an_export_to_a_silent_collector_times_out(server, protocol):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"https://127.0.0.1:{silent.getsockname()[1]}"
        variables = otlp(ENDPOINT=url, PROTOCOL=protocol, TIMEOUT="123")
        with server.running(OTEL_BSP_SCHEDULE_DELAY="50", **variables):
            eventually(lambda: "after 123ms" in server.log.read_text(), 30, "the timeout")


@pytest.mark.parametrize(
    "variables",
    [
        {"OTEL_SDK_DISABLED": "TRUE"},
        {"OTEL_TRACES_EXPORTER": "none"},
        {"OTEL_TRACES_SAMPLER": "traceidratio", "OTEL_TRACES_SAMPLER_ARG": "0"},
    ],
)
def test_a_node_that_exports_nothing_does_not_connect(server, variables):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server.run(WRIT_OTLP_ENDPOINT=f"http://127.0.0.1:{listener.getsockname()[1]}", **variables)
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


def test_no_exporter_is_built_without_an_endpoint(server):
    # An exporter would refuse the protocol. The sampler keeps a regression from dialling a default.
    variables = otlp(ENDPOINT="", PROTOCOL="invalid") | {"OTEL_TRACES_SAMPLER": "always_off"}
    log = server.run(OTEL_TRACES_EXPORTER="otlp", WRIT_LOG="opentelemetry=debug", **variables)
    assert "opentelemetry" not in log


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "not a canary", "expected an `http://` or `https://` URL"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json", "expected `grpc` or `http/protobuf`"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "10s", "expected a number of milliseconds"),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", __file__, "holds no PEM certificate"),
        ("OTEL_TRACES_EXPORTER", "zipkin", "expected `otlp` or `none`"),
    ],
)
def test_an_invalid_variable_is_named(server, name, value, cause):
    with Collector("http/protobuf") as collector:
        env = os.environ | otlp(ENDPOINT=collector.url) | {name: value}
        done = subprocess.run(server.command, env=env, capture_output=True, text=True, timeout=30)
    assert done.returncode == 1
    assert name in done.stderr and cause in done.stderr and "canary" not in done.stderr


def otlp(**variables) -> dict[str, str]:
    return {f"OTEL_EXPORTER_OTLP_{name}": value for name, value in variables.items()}
