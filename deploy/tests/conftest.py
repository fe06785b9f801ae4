"""Fixtures and reporting for the deployment tests."""

import os
import sys
from pathlib import Path

import pytest

pytest.register_assert_rewrite("load", "support")

FIGURES: dict[str, str] = {}


@pytest.fixture(scope="session")
def sandbox() -> Path:
    """The scratch directory. Tests that start daemons or change /etc must use this fixture."""
    if "SANDBOX" not in os.environ:
        pytest.exit("run this file through deploy/test", returncode=2)
    os.environ.update(
        PATH=f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        AWS_DEFAULT_REGION="us-east-1",
        AWS_EC2_METADATA_DISABLED="true",
        AWS_PAGER="",
    )
    return Path(os.environ["SANDBOX"])


@pytest.fixture(scope="session")
def figures() -> dict[str, str]:
    """Measurements to print at the end of the run."""
    return FIGURES


def pytest_terminal_summary(terminalreporter):
    for name, value in FIGURES.items():
        terminalreporter.write_line(f"{name}: {value}")
