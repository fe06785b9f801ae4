"""Pytest hooks that start the slowest files first, so that the workers finish together.

`UPDATE_EXPECT=1 ./test all` renews the list from the times of that run.
"""

import os
from collections import defaultdict
from pathlib import Path

import pytest

LIST = Path(__file__).parent.parent / "slowest.txt"
# A shorter file cannot keep one worker busy for long after the others have finished.
SECONDS_MIN = 45

_seconds: defaultdict[str, float] = defaultdict(float)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The sort is stable: the tests of one file share a cluster and keep their order."""
    rank = {name: index for index, name in enumerate(LIST.read_text().split())}
    items.sort(key=lambda item: rank.get(_file(item.nodeid), len(rank)))


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _seconds[_file(report.nodeid)] += report.duration


def pytest_terminal_summary(config: pytest.Config) -> None:
    """Only a run of the whole suite renews the list."""
    is_whole = [Path(argument).resolve() for argument in config.args] == [LIST.parent.resolve()]
    if os.environ.get("UPDATE_EXPECT") and is_whole and "PYTEST_XDIST_WORKER" not in os.environ:
        slow = sorted(((seconds, name) for name, seconds in _seconds.items()), reverse=True)
        LIST.write_text("".join(f"{name}\n" for seconds, name in slow if seconds >= SECONDS_MIN))


def _file(node_id: str) -> str:
    return node_id.partition("::")[0]
