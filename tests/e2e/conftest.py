"""Fixtures and hooks for every end-to-end test."""

import gc
import os

import grpc
import pytest
from support import network
from support.browser import chromium, new_page  # noqa: F401
from support.check_clients import OPEN_CHANNELS
from support.cluster import (
    RESERVED_PORTS,
    dev_cluster,
)
from support.deployment import HOSTS, Deployment
from support.servers import Servers
from support.shell_blocks import documented_ports  # noqa: F401


@pytest.fixture(scope="session", autouse=True)
def nothing_from_this_machine():
    """Takes proxies, profiles, credentials and the metadata service out of the environment."""
    with pytest.MonkeyPatch.context() as patch:
        for name in list(os.environ):
            if name.startswith(("AWS_", "OTEL_", "WRIT_OTLP_")) or name.lower().endswith("_proxy"):
                patch.delenv(name)
        patch.setenv("NO_PROXY", "*")
        patch.setenv("AWS_CONFIG_FILE", os.devnull)
        patch.setenv("AWS_SHARED_CREDENTIALS_FILE", os.devnull)
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        patch.setenv("AWS_DEFAULT_REGION", "us-east-1")
        patch.setenv("AWS_PAGER", "")
        yield


@pytest.fixture(scope="module", autouse=True)
def release_ports():
    """Releases a module's port blocks after its clusters have stopped."""
    with RESERVED_PORTS:
        yield


@pytest.fixture(scope="session", autouse=True)
def keep_grpc_running():
    """Holds a channel that never connects. Otherwise gRPC would tear down its native threads
    whenever a test closes the last one.
    """
    with grpc.insecure_channel("unix:///nonexistent"):
        yield


def pytest_collection_finish():
    """Exempts the imported modules from garbage collection, which keeps the next fixture cheap."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def release_native_objects():
    """Runs the finalizers of a module's garbage in the main thread. Otherwise a server thread of a
    later module could run them, and native libraries keep state for each thread.
    """
    with OPEN_CHANNELS:
        yield
    gc.collect()


@pytest.fixture(scope="module")
def dev_environment() -> dict[str, str]:
    """What a module's cluster has in its environment besides; a module may have its own."""
    return {}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, nothing_from_this_machine, dev_environment):
    """A cluster that lives as long as the module's tests."""
    with dev_cluster(tmp_path_factory.mktemp("writ"), dev_environment) as cluster:
        yield cluster


@pytest.fixture
def own_cluster(tmp_path, nothing_from_this_machine):
    """A cluster for one test, which may do to it what it likes."""
    with dev_cluster(tmp_path) as cluster:
        yield cluster


@pytest.fixture
def servers(tmp_path):
    """Nodes that the test starts one by one."""
    with Servers(tmp_path) as group:
        yield group


@pytest.fixture(scope="module")
def deployment(tmp_path_factory, nothing_from_this_machine):
    why = network.why_unavailable()
    if why is not None:
        pytest.skip(why)
    net = network.Network(HOSTS)
    deployment = Deployment(net, tmp_path_factory.mktemp("deployment"))
    try:
        deployment.start()
        yield deployment
    finally:
        deployment.stop()
        net.remove()
