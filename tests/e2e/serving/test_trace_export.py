"""A node exports traces to the collector that its settings name."""

import contextlib
import http.client
import os
import socket
import subprocess

import grpc
import pytest
from support import nodes
from support.cluster import START_SECONDS, answers_200, binary, end, eventually, free_base_port
from support.collector import Collector

PROTOCOLS = ["grpc", "http/protobuf"]
SERVER_KIND = 2


class Server:
    """A one-node cluster that each test starts with its own environment."""

    def __init__(self, directory):
        self.port = free_base_port()
        self.log = directory / "output.log"
        kek = directory / "kek"
        kek.write_text(os.urandom(32).hex())
        kek.chmod(0o600)
        self.command = [binary(), "server", "--init", "--kek-file", kek]
        self.data_dir = directory / "data"
        self.command += ["--data-dir", self.data_dir]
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

    def own_channel(self) -> grpc.Channel:
        """A channel with the node's own certificate."""
        files = [(self.data_dir / name).read_bytes() for name in ("ca.pem", "node.key", "node.pem")]
        options = [("grpc.ssl_target_name_override", "writ")]
        address = f"127.0.0.1:{self.port + 1}"
        return grpc.secure_channel(address, grpc.ssl_channel_credentials(*files), options)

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
            OTEL_RESOURCE_ATTRIBUTES="service.name=overridden,cloud.region=north%20east%2C1",
            OTEL_TRACES_EXPORTER="otlp",
            WRIT_LOG="trace,openraft=off,sled=off",
        )
    resource = collector.named("aws")[0].resource
    assert (resource["service.name"], resource["cloud.region"]) == ("iam", "north east,1")
    assert resource["service.instance.id"]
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
    # An exporter would warn of the protocol. The sampler keeps a bug from dialling a default.
    variables = otlp(ENDPOINT="", PROTOCOL="invalid") | {"OTEL_TRACES_SAMPLER": "always_off"}
    log = server.run(OTEL_TRACES_EXPORTER="otlp", WRIT_LOG="opentelemetry=debug", **variables)
    assert "opentelemetry" not in log.lower()


def test_variables_that_the_node_cannot_follow_are_named_and_ignored(server):
    ignored = otlp(PROTOCOL="http/json", TIMEOUT="10s", CLIENT_CERTIFICATE="canary", CLIENT_KEY="k")
    ignored |= {f"OTEL_{signal}_EXPORTER": "console" for signal in ("TRACES", "METRICS", "LOGS")}
    ignored |= {"OTEL_SDK_DISABLED": "yes", "OTEL_PROPAGATORS": "b3"}
    ignored |= {"OTEL_RESOURCE_ATTRIBUTES": "team=iam,canary"}
    with Collector("http/protobuf") as collector:
        log = server.run(**otlp(ENDPOINT=collector.url, COMPRESSION="brotli"), **ignored)
    assert "team" not in collector.named("aws")[0].resource
    warnings = "".join(line for line in log.splitlines() if " WARN " in line)
    assert [name for name in ignored if f'"{name}"' not in warnings] == []
    assert "OTEL_EXPORTER_OTLP_COMPRESSION" in warnings and "canary" not in log


def test_an_ignored_variable_for_traces_leaves_the_general_one_in_force(server):
    with Collector("grpc") as collector:
        server.run(**otlp(ENDPOINT=collector.url, PROTOCOL="grpc", TRACES_PROTOCOL="thrift"))
    assert collector.named("aws")


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "not a canary", "expected an `http://` or `https://` URL"),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", __file__, "holds no PEM certificate"),
    ],
)
def test_a_node_serves_without_traces_if_it_has_no_safe_way_to_the_collector(
    server, name, value, cause
):
    with Collector("http/protobuf") as collector:
        log = server.run(**otlp(ENDPOINT=collector.url) | {name: value})
    assert not collector.spans
    assert name in log and cause in log and "canary" not in log


def test_a_bad_endpoint_in_the_nodes_own_settings_stops_it(server):
    env = os.environ | {"WRIT_OTLP_ENDPOINT": "not a canary"}
    done = subprocess.run(server.command, env=env, capture_output=True, text=True, timeout=30)
    assert done.returncode == 1
    assert "otlp.endpoint" in done.stderr and "canary" not in done.stderr


# A request, and its span's default and standard names.
REQUESTS = [
    ("POST /v1/check", "http", "POST /v1/check"),
    ("POST /v1/CreateGrant", "http", "POST /v1/CreateGrant"),
    ("GET /v1/forward-auth/canary", "http", "GET /v1/forward-auth/*"),
    ("GET /scim/v2/Users/canary", "scim", "GET /scim/v2/*"),
    ("GET /console/assets/canary", "console", "GET /console/assets/{name}"),
    ("GET /scim/v2/Bulk", "scim", "GET"),
    ("CANARY /console/canary", "console", "HTTP"),
    ("GET /?Action=Canary", "aws", "GET /"),
]


@pytest.mark.parametrize("opt_in", ["", "database, http"])
def test_each_http_request_has_a_standard_server_span(server, opt_in):
    statuses = []
    with Collector("grpc") as collector:
        variables = {"WRIT_OTLP_ENDPOINT": collector.url, "OTEL_SEMCONV_STABILITY_OPT_IN": opt_in}
        with server.running(**variables):
            for number, (request, *_) in enumerate(REQUESTS, start=1):
                connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=30)
                with contextlib.closing(connection):
                    connection.request(*request.split(), headers=dict([traceparent(number)]))
                    statuses.append(connection.getresponse().status)
    for number, (request, api, name) in enumerate(REQUESTS, start=1):
        [span] = [span for span in collector.spans if int(span.trace, 16) == number]
        assert (span.name, span.kind) == (name if opt_in else api, SERVER_KIND)
        method, _, route = name.replace("HTTP", "_OTHER").partition(" ")
        assert span.attributes["http.request.method"] == method
        assert span.attributes.get("http.route", "") == route
        assert span.attributes["http.response.status_code"] == statuses[number - 1], request
        is_fault = statuses[number - 1] >= 500
        assert span.attributes.get("error.type") == ("501" if is_fault else None)
        assert (span.attributes["url.scheme"], span.attributes["writ.api"]) == ("http", api)
    assert "canary" not in repr(collector.spans).lower()


@pytest.mark.parametrize("opt_in", ["http", "rpc/dup"])
def test_a_grpc_call_has_a_standard_server_span(server, opt_in):
    method = "writ.v1.Cluster/CreateAccount"
    with Collector("grpc") as collector:
        variables = {"WRIT_OTLP_ENDPOINT": collector.url, "OTEL_SEMCONV_STABILITY_OPT_IN": opt_in}
        refused = pytest.raises(grpc.RpcError, match="INVALID_ARGUMENT")
        with server.running(**variables), server.own_channel() as channel, refused:
            channel.unary_unary(f"/{method}")(b"", metadata=[traceparent(1)], timeout=30)
    [span] = [span for span in collector.spans if int(span.trace, 16) == 1]
    assert (span.name, span.kind) == ("grpc" if opt_in == "http" else method, SERVER_KIND)
    assert (span.attributes["rpc.system.name"], span.attributes["rpc.method"]) == ("grpc", method)
    assert span.attributes["rpc.response.status_code"] == "INVALID_ARGUMENT"
    assert "error.type" not in span.attributes


def traceparent(trace: int) -> tuple[str, str]:
    return "traceparent", f"00-{trace:032x}-{1:016x}-01"


def otlp(**variables) -> dict[str, str]:
    return {f"OTEL_EXPORTER_OTLP_{name}": value for name, value in variables.items()}
