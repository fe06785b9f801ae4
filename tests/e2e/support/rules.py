"""Pytest hooks that keep a test from passing by accident."""

import os
from collections.abc import Generator

import pytest

from support import nodes

# The tests fork only to start programs, and gRPC's fork handlers can crash a process that does so.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselects each `soak` test whose variable is unset."""
    deselected = [
        item
        for item in items
        if not all(os.environ.get(mark.args[0]) for mark in item.iter_markers("soak"))
    ]
    items[:] = [item for item in items if item not in deselected]
    config.hook.pytest_deselected(items=deselected)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    nodes.expected[:] = [mark.args[0] for mark in item.iter_markers("expects_alarm")]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Generator[None, None, None]:
    """Checks the logs after the fixtures end, so that the check covers each node's shutdown."""
    try:
        return (yield)
    finally:
        nodes.check()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    _fail_skip_in_ci(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    _fail_skip_in_ci(report)
    return report


def _fail_skip_in_ci(report: pytest.TestReport | pytest.CollectReport) -> None:
    if report.skipped and os.environ.get("CI"):
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
        report.outcome, report.longrepr = "failed", f"CI must run every test. {reason}"
