"""Starts every node of a test, and checks the nodes' logs for panics and alarms.

`rules.py` calls `check` after each test and its fixtures, so a test cannot omit the check.
"""

import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

ALARM = re.compile(r"panicked at|\balarm\b")

# The patterns of the current test's `expects_alarm` marks.
expected: list[str] = []


def start(
    command: Sequence[str | Path],
    log: Path,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
) -> subprocess.Popen[bytes]:
    """Starts a process that appends to `log`. The caller stops it.

    For an empty log, delete the file first: `check` still reads a deleted or renamed log.
    """
    with log.open("ab") as output:
        process = subprocess.Popen(
            command,
            env={**os.environ, **(env or {})},
            cwd=cwd,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )
    watch(log).writers.append(process)
    return process


class Log:
    """An open log, and the processes that write to it."""

    def __init__(self, path: Path) -> None:
        self.file = path.open(errors="replace")
        self.writers: list[subprocess.Popen[bytes]] = []
        self.partial_line = ""

    def new_lines(self) -> list[str]:
        """Reads the lines since the last call. Closes the file once its writers have ended."""
        ended = all(writer.poll() is not None for writer in self.writers)
        lines = (self.partial_line + self.file.read()).split("\n")
        if ended:
            self.file.close()
        else:
            self.partial_line = lines.pop()
        return lines


_logs: list[Log] = []


def watch(path: Path) -> Log:
    """Adds a file to the next `check`, for example the output of a script that starts nodes."""
    for log in _logs:
        if os.path.samestat(os.fstat(log.file.fileno()), path.stat()):
            return log
    _logs.append(Log(path))
    return _logs[-1]


def check() -> None:
    """Fails if a node logged an unexpected panic or alarm, even if no client noticed."""
    alarms = [
        f"{log.file.name}: {line}"
        for log in _logs
        for line in log.new_lines()
        if ALARM.search(line) and not any(re.search(pattern, line) for pattern in expected)
    ]
    _logs[:] = [log for log in _logs if not log.file.closed]
    assert not alarms, "a node panicked or raised an alarm:\n" + "\n".join(alarms)
