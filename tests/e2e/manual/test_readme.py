"""The README's five minutes, as pasted.

Invariants. What is run is what the documents say, block after block; nothing is edited but where the
built binary and the AWS command are found.

Must not know: what the commands do.
"""


import pytest
from support.shell_blocks import blocks, documented_dev, paste

pytestmark = pytest.mark.usefixtures("documented_ports")


def test_the_five_minute_tour_works_as_pasted(tmp_path):
    tour = blocks("README.md", "Five minutes")
    assert len(tour) == 4
    with documented_dev(tmp_path):
        done = paste("\n".join(tour), tmp_path)
        assert done.returncode == 0, done.stdout
        done = paste(tour[0] + blocks("docs/integrate/checks.md", "Your first check")[0], tmp_path)
        assert '"verdict":"implicit_deny"' in done.stdout
