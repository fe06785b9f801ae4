"""The README's race, the five-minute tour and the first calls of two guides, as pasted.

Invariants. What is run is what the documents say, block after block; nothing is edited but where the
built binary and the AWS command are found.

Must not know: what the commands do.
"""

import pytest
from support.shell_blocks import DENIED, blocks, documented_dev, follow, paste, section, steps

pytestmark = pytest.mark.usefixtures("documented_ports")

TOUR = ("docs/start/tour.md", "Five minutes")


def test_the_race_prints_the_output_that_the_readme_shows(tmp_path):
    setup, race = steps(section("README.md", "A grant races a revocation"))
    with documented_dev(tmp_path):
        assert follow([setup, race], tmp_path) == [DENIED] * 3
        listed = paste(f"{setup.commands.splitlines()[0]}\nwrit conflicts list", tmp_path)
    assert "inline_policy" in listed.stdout


def test_the_five_minute_tour_works_as_pasted(tmp_path):
    tour = blocks(*TOUR)
    assert len(tour) == 4
    with documented_dev(tmp_path):
        done = paste("\n".join(tour), tmp_path)
        assert done.returncode == 0, done.stdout
        done = paste(tour[0] + blocks("docs/integrate/checks.md", "Your first check")[0], tmp_path)
        assert '"verdict":"implicit_deny"' in done.stdout


def test_curl_and_an_api_key_call_operations_as_pasted(tmp_path):
    page = "docs/integrate/operations-api.md"
    calls = [blocks(*TOUR)[0], *blocks(page, "Your first calls")]
    with documented_dev(tmp_path):
        done = paste("\n".join([*calls, *blocks(page, "Credentials")]), tmp_path)
    assert done.returncode == 0, done.stdout
    for shown in '"status":"active"', '"conflicts":[]', '"propagated":true', '"token":"writ-join-':
        assert shown in done.stdout
