"""The README's five minutes, and how to start a cluster by hand, as pasted.

Invariants. What is run is what the documents say, block after block; nothing is edited but where the
built binary and the AWS command are found.

Must not know: what the commands do.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import locks
import pytest
from conftest import ROOT, STOP_SECONDS, binary, end, eventually, is_free, wait_for_start

DOCUMENTED_PORTS = range(7400, 7440)


@pytest.fixture(autouse=True)
def documented_ports():
    """Gives one test at a time the fixed ports that the documents use."""
    with locks.hold(f"ports-{DOCUMENTED_PORTS.start}"):
        # The nodes of the previous test may still be exiting.
        eventually(
            lambda: all(map(is_free, DOCUMENTED_PORTS)), STOP_SECONDS, f"{DOCUMENTED_PORTS} is free"
        )
        yield


def blocks(path: str, title: str) -> list[str]:
    """The shell blocks of a document's section."""
    text = (ROOT / path).read_text()
    section = re.split(r"\n#+ ", text.split(f"# {title}\n")[1])[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


def test_the_five_minute_tour_works_as_pasted(tmp_path):
    tour = blocks("README.md", "Five minutes")
    assert len(tour) == 4
    directory = tmp_path / "writ-dev"
    directory.mkdir()
    with (directory / "output.log").open("wb") as output:
        process = subprocess.Popen(
            [str(binary()), "dev"],
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
    try:
        wait_for_start(process, directory)
        done = paste("\n".join(tour), tmp_path)
        assert done.returncode == 0, done.stdout
        done = paste(tour[0] + blocks("docs/checks.md", "Your first check")[0], tmp_path)
        assert '"verdict":"implicit_deny"' in done.stdout
    finally:
        end(process)


def test_a_cluster_that_is_started_by_hand_works_as_pasted(tmp_path):
    by_hand = blocks("docs/operations.md", "A cluster of your own")
    assert len(by_hand) == 3
    (tmp_path / "writ").symlink_to(binary())
    done = paste("PATH=$PWD:$PATH\n" + "\n".join(by_hand), tmp_path)
    assert done.returncode == 0, done.stdout


def paste(commands: str, directory: Path) -> subprocess.CompletedProcess:
    """Runs commands in a shell that finds the AWS command and knows nothing else. What they leave
    running ends with it.
    """
    shell = subprocess.Popen(
        ["bash", "-euxo", "pipefail", "-c", commands],
        cwd=directory,
        env={
            "PATH": f"{binary().parent}:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(directory),
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_PAGER": "",
        },
        stdout=(directory / "printed").open("wb"),
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    try:
        shell.wait(timeout=120)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    printed = (directory / "printed").read_text(errors="replace")
    return subprocess.CompletedProcess(shell.args, shell.returncode, printed)
