"""With `--detailed-exit-status`, a supervisor can tell whether a restart could help."""

import socket

import pytest
from support.cluster import START_SECONDS

DETAILED = "--detailed-exit-status"


@pytest.mark.parametrize(
    "flags",
    [("--init", "--quotas", "Unknown=3"), ("--init", "--log", "a=b=c"), ()],
    ids=["a setting", "the log filter", "no cluster"],
)
def test_wrong_settings_give_2(servers, flags):
    node = servers.writer()
    assert statuses(node, *flags) == (1, 2)
    # An unknown flag would give 2 as well.
    assert DETAILED not in node.log.read_text()


def test_a_fenced_directory_gives_8(servers):
    node = servers.writer().start("--init").ready()
    node.stop()
    assert statuses(node, "--region", "other") == (1, 2)
    (node.data_dir / "fenced").write_text("it was removed")
    assert statuses(node) == (1, 8)


def test_a_failure_that_can_pass_gives_1(servers, tmp_path):
    node = servers.writer("--init")
    assert statuses(node, "--config", tmp_path / "not-mounted.toml") == (1, 1)
    host, port = node.grpc.split(":")
    with socket.create_server((host, int(port))):
        assert statuses(node) == (1, 1)


def statuses(node, *flags) -> tuple[int, ...]:
    """The exit status without the flag, and with it."""
    return tuple(node.start(*flags, *more).process.wait(START_SECONDS) for more in ([], [DETAILED]))
