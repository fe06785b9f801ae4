"""Pastes the tutorial into one shell, and compares each block's output with the page.

The page shows standard output only, in which `…` stands for any text within a line.
"""

import re

import pytest
from support.cluster import NOT_PROPAGATED, ROOT
from support.shell_blocks import documented_dev, paste

pytestmark = pytest.mark.usefixtures("documented_ports")

DENIED = 4
STEP = re.compile(r"```sh\n(.*?)```(?:\s+```text\n(.*?)```)?", re.DOTALL)


def test_the_tutorial_prints_the_output_that_it_shows(tmp_path):
    page = (ROOT / "docs/start/tutorial.md").read_text()
    start, *steps = STEP.findall(page)
    assert start[0] == "writ dev\n"
    assert page.count("```text") == sum(bool(shown) for _, shown in [start, *steps])
    script = "set +ex; trap 'echo $? >> failures' ERR\n"
    for number, (commands, _) in enumerate(steps):
        script += f"exec > step-{number}\n{commands}"

    with documented_dev(tmp_path):
        print(paste(script, tmp_path).stdout)

    assert start[1] in (tmp_path / "writ-dev/output.log").read_text()
    for number, (commands, shown) in enumerate(steps):
        printed = (tmp_path / f"step-{number}").read_text()
        pattern = ".*".join(map(re.escape, shown.split("…")))
        assert re.fullmatch(pattern, printed), f"{commands}printed:\n{printed}shown:\n{shown}"
    failures = [int(status) for status in (tmp_path / "failures").read_text().split()]
    assert failures == [DENIED, NOT_PROPAGATED, DENIED, DENIED]
