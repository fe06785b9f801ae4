"""A command of the deployment tests cannot hang them."""

from pathlib import Path

import pytest
from support import eventually, sh


def test_a_script_that_hangs_ends_with_its_children_and_shows_its_output(tmp_path):
    with pytest.raises(AssertionError, match=r"(?s)no end after 3 s: .*\nbegun"):
        sh("echo begun; sleep 600 & echo $! > pid; wait", cwd=tmp_path, seconds=3)

    def has_ended():
        command = Path("/proc", (tmp_path / "pid").read_text().strip(), "cmdline")
        # The file is empty until the process is reaped.
        assert not command.exists() or not command.read_text()

    eventually(has_ended, 30)
