"""An aborted `writ` leaves no core dump, which would hold its keys."""

import os
import resource
import signal
import socket
from pathlib import Path

import pytest
from support import nodes
from support.cluster import START_SECONDS, binary

CORE_BYTES = 1 << 20
DEFAULT = {"WRIT_DEBUGGABLE": ""}


@pytest.fixture
def with_dumps(tmp_path):
    """A prefix for a command, with which it would dump its core into the test's directory."""
    if set("/|@") & set(Path("/proc/sys/kernel/core_pattern").read_text()):
        pytest.skip("this machine collects core dumps outside the working directory")
    if 0 <= resource.getrlimit(resource.RLIMIT_CORE)[1] < CORE_BYTES:
        pytest.skip("this machine forbids core dumps")
    return "env", "-C", tmp_path, "prlimit", f"--core={CORE_BYTES}"


def test_a_writer_dumps_no_core(servers, with_dumps):
    node = servers.writer("--init").start(wrapper=with_dumps, env=DEFAULT).ready()
    assert not dumps_core(node.process)


@pytest.mark.parametrize(("env", "dumps"), [(DEFAULT, False), ({"WRIT_DEBUGGABLE": "true"}, True)])
def test_an_operators_command_dumps_its_core_only_on_request(servers, with_dumps, env, dumps):
    servers.writer("--init").start().ready().create_account()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(START_SECONDS)
        command = [binary(), "status", "--endpoint", f"127.0.0.1:{silent.getsockname()[1]}"]
        log = servers.directory / "status.log"
        process = nodes.start([*with_dumps, *command], log, servers.env | env)
        with silent.accept()[0]:
            assert dumps_core(process) == dumps


def dumps_core(process):
    process.send_signal(signal.SIGABRT)
    ended = os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
    assert process.wait() == -signal.SIGABRT
    return ended.si_code == os.CLD_DUMPED
