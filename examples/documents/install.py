"""Installs the example's programs and packages into the user's cache. It needs no root."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "writ-documents"


def require(program: str, remedy: str) -> str:
    return shutil.which(program) or sys.exit(f"{program} is missing: {remedy}")


def program(name: str, version: str) -> str:
    """Returns the program on the PATH, or else conda-forge's."""

    def install(directory: Path) -> None:
        micromamba = require("micromamba", f"install it, or put {name} {version} on the PATH")
        channel = ["--override-channels", "-c", "conda-forge"]
        _run(micromamba, "create", "-qy", "-p", directory, *channel, f"{name}={version}")

    return shutil.which(name) or str(_once(name, version, install) / "bin" / name)


def python() -> Path:
    """Returns an interpreter that has the packages of requirements.txt."""
    requirements = HERE / "requirements.txt"

    def install(directory: Path) -> None:
        _run(sys.executable, "-m", "venv", directory)
        options = ["--quiet", "--disable-pip-version-check", "--no-deps", "--no-compile"]
        _run(directory / "bin/pip", "install", *options, "-r", requirements)

    return _once("python-packages", sys.version + requirements.read_text(), install) / "bin/python"


def provider() -> Path:
    """Returns a copy of provider.mjs that has its npm packages beside it."""
    source = HERE / "provider"

    def install(directory: Path) -> None:
        npm = require("npm", "install Node.js 20 or later, with npm")
        shutil.copytree(source, directory)
        options = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        _run(npm, "ci", "--silent", "--prefix", directory, *options)

    content = (source / "package-lock.json").read_text() + (source / "provider.mjs").read_text()
    return _once("oidc-provider", content, install) / "provider.mjs"


def _once(name: str, version: str, install: Callable[[Path], None]) -> Path:
    directory = CACHE / f"{name}-{hashlib.sha256(version.encode()).hexdigest()[:12]}"
    if not (directory / "complete").exists():
        print(f"Installing {name} into {directory}", flush=True)
        shutil.rmtree(directory, ignore_errors=True)
        install(directory)
        (directory / "complete").touch()
    return directory


def _run(*command: str | Path) -> None:
    if subprocess.run(command).returncode != 0:
        sys.exit(f"This command failed: {' '.join(map(str, command))}")
