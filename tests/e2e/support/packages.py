"""Builds each client library's package, and installs it with its driver outside the checkout."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from support import locks, programs
from support.cluster import ROOT

DRIVERS = ROOT / "tests/e2e/clients/drivers"


def install(language: str, parent: Path) -> Path:
    """Returns the directory of an installation that all workers of a run share."""
    installers: dict[str, Callable[[Path], None]] = {
        "python": _python,
        "typescript": _typescript,
        "rust": _rust,
    }
    directory = parent / f"writ-client-{language}"
    assert not directory.is_relative_to(ROOT)
    with locks.hold(f"package-{language}"):
        if not (directory / "complete").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            installers[language](directory)
            (directory / "complete").touch()
    return directory


def _python(directory: Path) -> None:
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check"]
    alone = ["--no-deps", "--no-index"]
    _run(directory, *pip, "wheel", *alone, "--no-build-isolation", ROOT / "clients/python")
    _run(directory, *pip, "install", *alone, "--target", ".", *directory.glob("*.whl"))
    shutil.copy(DRIVERS / "driver.py", directory)


def _typescript(directory: Path) -> None:
    """Compiles the driver with the package's declarations, as a user's project would."""
    source = ROOT / "clients/typescript"
    tools = programs.locked_npm_packages(source)
    programs.npm(source, "pack", "--pack-destination", directory)
    (directory / "package.json").write_text("{}")
    programs.npm(directory, "install", "--offline", *directory.glob("*.tgz"))
    for name in ("express", "@types"):
        (directory / "node_modules" / name).symlink_to(tools / name)
    shutil.copy(DRIVERS / "driver.mts", directory)
    options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"]
    _run(directory, tools / ".bin/tsc", *options, "driver.mts")


def _rust(directory: Path) -> None:
    """Builds in a copy of the workspace, in which the unpacked package replaces its source.

    The copy resolves the same versions and features as `cargo test --workspace`. So Cargo reuses
    the dependencies in the build directory, and compiles only the library and the driver.
    """
    package = ["-p", "writ-client", "--no-verify", "--allow-dirty", "--offline"]
    _run(ROOT, "cargo", "package", *package, "--target-dir", directory)
    (archive,) = directory.glob("package/*.crate")
    crates = directory / "crates"
    shutil.copytree(DRIVERS / "rust", crates / "driver", copy_function=shutil.copy)
    # With the archive's old times, Cargo would take the artifact of an earlier run as current.
    _run(crates, "tar", "--touch", "-xf", archive)
    for member in [*(ROOT / "crates").iterdir(), ROOT / "examples", ROOT / "jepsen"]:
        if member.name != "writ-client":
            (directory / member.relative_to(ROOT)).symlink_to(member)
    manifest = (ROOT / "Cargo.toml").read_text()
    manifest = manifest.replace('"crates/writ-client"', f'"crates/{archive.stem}"')
    (directory / "Cargo.toml").write_text(manifest)
    shutil.copy(ROOT / "Cargo.lock", directory)
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    build = ["--workspace", "--example", "writ-client-driver", "--offline", "--target-dir", target]
    _run(directory, "cargo", "build", *build)
    shutil.copy(target / "debug/examples/writ-client-driver", directory / "driver")


def _run(directory: Path, *command: object) -> None:
    subprocess.run([str(part) for part in command], cwd=directory, check=True)
