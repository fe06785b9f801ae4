"""The Python and TypeScript clients keep the exports of each release under tests/released."""

import re
import subprocess

import client_interface
import released
from client_interface import TYPESCRIPT
from support import programs


def test_the_python_client_keeps_every_released_name_and_signature():
    current = set(client_interface.python_entries())
    assert not [entry for entry in recorded("python") if entry not in current]


def test_the_typescript_client_keeps_every_released_name_and_signature(tmp_path):
    absent = [
        "typescript writ-client Absent",
        "typescript writ-client Allow.absent: string",
        "typescript writ-client Allow.staleness_ms: string",
        "typescript writ-client Check.action?: string",
        "typescript writ-client Check.explain: boolean",
        "typescript writ-client Client.batch argument 1: string",
        "typescript writ-client Client.check(0 required) -> Promise<Allow | null>",
        "typescript writ-client Client.cursor(0 required) -> Promise<number>",
        "typescript writ-client Column: bigint",
        "typescript writ-client Fact.toJSON(): number",
        "typescript writ-client Resource.arn argument 1: string",
        "typescript writ-client Value: null",
        "typescript writ-client WritError extends RefusedError",
    ]
    source = client_interface.typescript_assertions(recorded("typescript") + absent)
    (tmp_path / "entries.mts").write_text(source)
    tools = programs.locked_npm_packages(TYPESCRIPT)
    options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"]
    command = [tools / ".bin/tsc", *options, "--typeRoots", tools / "@types", "entries.mts"]
    printed = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True).stdout
    lines = source.split("\n")
    numbers = re.findall(r"^entries\.mts\((\d+),", printed, re.M)
    assert {lines[int(it) - 1].partition(" // ")[2] for it in numbers} == set(absent), printed


def recorded(kind: str) -> list[str]:
    found = {entry for release in released.RELEASES for entry in released.entries(release)}
    entries = sorted(entry for entry in found if entry.startswith(f"{kind} "))
    assert entries
    return entries
