"""Installs the example's packages into the user's cache. It needs no root."""

import shutil
import sys
from pathlib import Path

from launch import install_once, require, run

HERE = Path(__file__).resolve().parent


def python() -> Path:
    """Returns an interpreter that has the packages of requirements.txt."""
    requirements = HERE / "requirements.txt"

    def install(directory: Path) -> None:
        run(sys.executable, "-m", "venv", directory)
        options = ["--quiet", "--disable-pip-version-check", "--no-deps", "--no-compile"]
        run(directory / "bin/pip", "install", *options, "-r", requirements)

    return (
        install_once("python-packages", sys.version + requirements.read_text(), install)
        / "bin/python"
    )


def provider() -> Path:
    """Returns a copy of provider.mjs that has its npm packages beside it."""
    source = HERE / "provider"

    def install(directory: Path) -> None:
        npm = require("npm", "install Node.js 26 or later, with npm")
        shutil.copytree(source, directory)
        options = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        run(npm, "ci", "--silent", "--prefix", directory, *options)

    content = (source / "package-lock.json").read_text() + (source / "provider.mjs").read_text()
    return install_once("oidc-provider", content, install) / "provider.mjs"
