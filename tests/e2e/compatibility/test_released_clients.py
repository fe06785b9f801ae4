"""The libraries keep each name of the latest release, unless the changelog has it."""

import re
import subprocess

import client_interface
import interface
import pytest
import released
from client_interface import TYPESCRIPT
from support import programs
from support.cluster import ROOT

CHANGELOG = (ROOT / "CHANGELOG.md").read_text()


@pytest.mark.parametrize(
    ("kind", "entries"),
    [("python", client_interface.python_entries), ("rust", client_interface.rust_entries)],
)
def test_a_library_keeps_its_released_names(kind, entries):
    current = set(entries())
    missing = [entry for entry in recorded(kind) if entry not in current]
    assert interface.unannounced(missing, CHANGELOG) == []


def test_the_typescript_client_keeps_its_released_names(tmp_path):
    absent = {
        f"typescript writ-client {name}"
        for name in ("Absent", "Allow.absent", "Client.absent", "Plan.kind.absent")
    }
    source = client_interface.typescript_assertions([*recorded("typescript"), *absent])
    (tmp_path / "entries.mts").write_text(source)
    tools = programs.locked_npm_packages(TYPESCRIPT)
    options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"]
    command = [tools / ".bin/tsc", *options, "--typeRoots", tools / "@types", "entries.mts"]
    printed = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True).stdout
    lines = source.split("\n")
    numbers = re.findall(r"^entries\.mts\((\d+),", printed, re.M)
    missing = {lines[int(it) - 1].partition(" // ")[2] for it in numbers}
    assert missing >= absent, printed
    assert interface.unannounced(sorted(missing - absent), CHANGELOG) == [], printed


def recorded(kind: str) -> list[str]:
    entries = [entry for entry in released.entries() if entry.startswith(f"{kind} ")]
    assert entries
    return entries
