"""Pastes the tutorial into one shell, and compares each block's output with the page."""

import pytest
from support.cluster import NOT_PROPAGATED, ROOT
from support.shell_blocks import DENIED, documented_dev, follow, steps

pytestmark = pytest.mark.usefixtures("documented_ports")


def test_the_tutorial_prints_the_output_that_it_shows(tmp_path):
    start, *rest = steps((ROOT / "docs/start/tutorial.md").read_text())
    assert start.commands == "writ dev\n"
    with documented_dev(tmp_path):
        failures = follow(rest, tmp_path)
    assert start.shown in (tmp_path / "writ-dev/output.log").read_text()
    assert failures == [DENIED, NOT_PROPAGATED, DENIED, DENIED]
