"""A node exports traces to the collector that its settings name."""

import contextlib
import os
import subprocess

import pytest
from collector import Collector
from conftest import START_SECONDS, answers_200, binary, end, eventually, free_base_port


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
        with self.log.open("wb") as log:
            process = subprocess.Popen(self.command, env=os.environ | variables, stderr=log)
        try:
            ready = f"http://127.0.0.1:{self.port + 2}/readyz"
            eventually(lambda: process.poll() is not None or answers_200(ready), START_SECONDS)
            assert process.poll() is None, self.log.read_text()
            answers_200(f"http://127.0.0.1:{self.port}/?Action=GetUser")
            yield
        finally:
            end(process)
        assert process.returncode == 0, self.log.read_text()
        assert "panicked" not in self.log.read_text()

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
