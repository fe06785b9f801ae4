"""Named locks that all test workers and test runs of one user share.

The kernel releases a lock when its process exits, so a crashed run blocks no later run.
"""

import contextlib
import fcntl
import os
import tempfile
from pathlib import Path


def hold(name: str):
    """A context that waits for the lock and holds it."""
    return _lock(name, fcntl.LOCK_EX)


def try_hold(name: str):
    """A context that holds the lock, or raises `BlockingIOError` if it is taken."""
    return _lock(name, fcntl.LOCK_EX | fcntl.LOCK_NB)


@contextlib.contextmanager
def _lock(name: str, operation: int):
    directory = Path(tempfile.gettempdir()) / f"writ-test-locks-{os.getuid()}"
    directory.mkdir(mode=0o700, exist_ok=True)
    with (directory / name).open("a") as file:
        fcntl.flock(file, operation)
        yield
