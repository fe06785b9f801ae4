"""Keeps the operator's pages from gaining a command that no test runs."""

import itertools
import re
import subprocess

import pytest
import test_runbooks
from support.cluster import binary
from support.runbooks import SECTIONS, Runbook, follows, split

# The sections and commands that no test in `test_runbooks.py` runs, with the reasons.
EXEMPT = {
    (
        "keys: On Kubernetes",
        "kubectl -n writ create secret generic own-kek --from-file=kek --dry-run=client -o yaml"
        " | kubectl -n writ replace -f -",
    ): "It needs a Kubernetes API server.",
}


def test_every_shell_block_and_numbered_step_is_run_or_exempt():
    assert untested(SECTIONS) == set(EXEMPT)


@pytest.mark.parametrize(
    "text",
    [
        "```sh\n# a comment\nwrit status\n```\n",
        "```\nwrit \\\n  status\n```\n",
        "- Look:\n\n  ```bash\n  writ status\n  ```\n",
        "1. Look, and\n   run `writ\n   status`.\n",
    ],
)
def test_the_guard_finds_a_new_runbook(text):
    assert untested(split("keys", f"## New\n\n{text}")) == {("keys: New", "writ status")}


def test_a_test_that_omits_a_command_fails(servers):
    with pytest.raises(AssertionError, match=r"does not run .*writ backup create"):
        follows("backup: Create a backup")(lambda book: None)(Runbook(servers))


def test_every_command_and_flag_in_the_prose_exists():
    for command in {command for section in SECTIONS.values() for command in section.inline}:
        words = command.partition("writ ")[2].split()
        path = itertools.takewhile(re.compile("[a-z][a-z-]*").fullmatch, words)
        done = subprocess.run([binary(), *path, "--help"], capture_output=True, text=True)
        assert done.returncode == 0, command
        flags = {word for word in words if word.startswith("-")}
        assert flags <= set(re.findall(r"-[\w-]+", done.stdout)), command


def test_the_pages_agree_on_the_kek_and_on_a_stolen_writer():
    assert not any("0.1.0" in it.text for name, it in SECTIONS.items() if name.startswith("keys"))
    first_step = SECTIONS["keys: After a leak"].text.split("\n2. ")[0]
    assert "#protect-the-secret" in first_step
    assert "#protect-the-secret" in SECTIONS["security: A compromised writer"].text
    assert "#after-a-leak" in SECTIONS["certificates: A node was away past its expiry"].text


def untested(sections):
    tests = [it for name, it in vars(test_runbooks).items() if name.startswith("test_")]
    followed = {name for test in tests for name in test.sections}
    return {(name, step) for name in sections.keys() - followed for step in sections[name].steps}
