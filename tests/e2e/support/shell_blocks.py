"""Runs the shell blocks of the manual as a reader would paste them."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import pytest

from support import locks, nodes
from support.cluster import ROOT, STOP_SECONDS, binary, end, eventually, is_free, wait_for_start

DOCUMENTED_PORTS = range(7400, 7440)
# The exit status of `writ check` for a denial.
DENIED = 4
STEP = re.compile(r"```sh\n(.*?)```(?:\s+```text\n(.*?)```)?", re.DOTALL)


class Step(NamedTuple):
    """A shell block, and the standard output that the page shows below it.

    In the output, `…` stands for any text within a line. A block without one must print nothing.
    """

    commands: str
    shown: str


@pytest.fixture
def documented_ports() -> Iterator[None]:
    """Gives one test at a time the fixed ports that the documents use."""
    with locks.hold(f"ports-{DOCUMENTED_PORTS.start}"):
        # The nodes of the previous test may still be exiting.
        eventually(
            lambda: all(map(is_free, DOCUMENTED_PORTS)), STOP_SECONDS, f"{DOCUMENTED_PORTS} is free"
        )
        yield


@contextlib.contextmanager
def documented_dev(directory: Path, *flags: str) -> Iterator[None]:
    """Runs `writ dev` in a directory, with its default ports and data directory."""
    data = directory / "writ-dev"
    data.mkdir()
    process = nodes.start([binary(), "dev", *flags], data / "output.log", cwd=directory)
    try:
        wait_for_start(process, data)
        yield
    finally:
        end(process)


def section(path: str, title: str) -> str:
    """The text of a document between a heading and the next one."""
    text = (ROOT / path).read_text()
    return re.split(r"\n#+ ", text.split(f"# {title}\n")[1])[0]


def blocks(path: str, title: str) -> list[str]:
    """The shell blocks of a document's section."""
    return [commands for commands, _ in STEP.findall(section(path, title))]


def steps(text: str) -> list[Step]:
    """The shell blocks of a text with their output. No output may stand apart from its block."""
    found = [Step(*groups) for groups in STEP.findall(text)]
    assert text.count("```text") == sum(bool(step.shown) for step in found)
    return found


def follow(pasted: Sequence[Step], directory: Path) -> list[int]:
    """Pastes the steps into one shell, and compares the output of each with the page.

    Returns the exit statuses of the commands that failed, in order.
    """
    failures = directory / "failures"
    failures.write_text("")
    script = "set +ex; trap 'echo $? >> failures' ERR\n"
    for number, step in enumerate(pasted):
        script += f"exec > step-{number}\n{step.commands}"
    print(paste(script, directory).stdout)
    for number, (commands, shown) in enumerate(pasted):
        printed = (directory / f"step-{number}").read_text()
        pattern = ".*".join(map(re.escape, shown.split("…")))
        assert re.fullmatch(pattern, printed), f"{commands}printed:\n{printed}shown:\n{shown}"
    return [int(status) for status in failures.read_text().split()]


def paste(
    commands: str, directory: Path, env: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Runs commands in a shell that finds the AWS command and knows only `env`. What they leave
    running ends with it.
    """
    (directory / "printed").unlink(missing_ok=True)
    shell = subprocess.Popen(
        ["bash", "-euxo", "pipefail", "-c", commands],
        cwd=directory,
        env={
            "PATH": f"{binary().parent}:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(directory),
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_PAGER": "",
            **(env or {}),
        },
        stdout=(directory / "printed").open("wb"),
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    nodes.watch(directory / "printed")
    try:
        shell.wait(timeout=120)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    printed = (directory / "printed").read_text(errors="replace")
    return subprocess.CompletedProcess(shell.args, shell.returncode, printed)
