"""Runs each scenario against each client library."""

import contextlib
import functools
import os

import pytest
from support import libraries, packages
from support.client_requests import create_api_key
from support.issuer import certificate
from support.scripted_node import ScriptedNode


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    """Returns the directory of a language's installed package."""
    base = tmp_path_factory.getbasetemp()
    shared = base.parent if "PYTEST_XDIST_WORKER" in os.environ else base
    return lambda language: packages.install(language, shared)


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    return certificate(tmp_path_factory.mktemp("tls") / "files")


@pytest.fixture(scope="module")
def drivers(installed, certificates, tmp_path_factory):
    """Returns a library's driver, and starts it on first use."""
    with contextlib.ExitStack() as stack:

        @functools.cache
        def start(name):
            package, directory = installed(name.partition("-")[0]), tmp_path_factory.mktemp(name)
            ca = certificates / "ca.pem"
            return stack.enter_context(libraries.running(name, package, directory, ca))

        yield start


@pytest.fixture(params=libraries.LIBRARIES)
def driver(request, drivers):
    return drivers(request.param)


@pytest.fixture(scope="module")
def api_key(cluster):
    return create_api_key(cluster, "service", "writ:*")


@pytest.fixture
def scripted():
    """Starts a `ScriptedNode`."""
    with contextlib.ExitStack() as stack:
        yield lambda *arguments: stack.enter_context(ScriptedNode(*arguments))
