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


def test_curl_and_an_api_key_call_operations_as_pasted(tmp_path):
    page = "docs/integrate/operations-api.md"
    steps = [blocks("README.md", "Five minutes")[0], *blocks(page, "Your first calls")]
    with documented_dev(tmp_path):
        done = paste("\n".join([*steps, *blocks(page, "Credentials")]), tmp_path)
    assert done.returncode == 0, done.stdout
    for shown in '"status":"active"', '"conflicts":[]', '"propagated":true', '"token":"writ-join-':
        assert shown in done.stdout
