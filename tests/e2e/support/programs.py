"""Installs third-party servers into the user's cache, and runs them on loopback.

If the user cannot install a program, its tests are skipped with the command that installs it.
"""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from support import locks
from support.cluster import START_SECONDS, STOP_SECONDS, eventually

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "writ-programs"
# Root's cache for a program that runs as another user. Only root can read root's home.
SYSTEM_CACHE = Path("/var/cache/writ-programs")
# The advice for a user who lacks an installer.
ADVICE = {
    "apt-get": "install your distribution's package {}",
    "micromamba": "install micromamba, or run `conda install -c conda-forge {}`",
    "npm": "install Node.js 26 or later, with npm",
}


def from_system(package, program):
    """A program that needs a system-wide installation, which only root attempts."""
    if not shutil.which(program) and os.geteuid() == 0 and shutil.which("apt-get"):
        env = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
        with locks.hold("apt"):
            subprocess.run(["apt-get", "update", "-qq"])
            subprocess.run(["apt-get", "install", "-y", "-qq", package], env=env, check=True)
    return shutil.which(program) or pytest.skip(
        f"{program} is missing: sudo apt-get install {package}"
    )


def from_debian(package, path):
    """Only unpacks the package. Installing it would start a server on port 80."""

    def unpack(directory):
        directory.mkdir(parents=True)
        download = ["apt-get", "download", "-qq", package]
        with locks.hold("apt"):
            if subprocess.run(download, cwd=directory).returncode != 0:
                if os.geteuid() != 0:
                    pytest.skip(f"cannot download {package}: sudo apt-get update")
                subprocess.run(["apt-get", "update", "-qq"])
                subprocess.run(download, cwd=directory, check=True)
        subprocess.run(["dpkg", "-x", next(directory.glob("*.deb")), directory], check=True)

    return _find(package, path, "apt-get", unpack)


def from_conda(package, name, folder="bin", cache=CACHE):
    def create(directory):
        channel = ["--override-channels", "-c", "conda-forge"]
        with locks.hold("conda"):
            subprocess.run(
                ["micromamba", "create", "-y", "-p", directory, *channel, package], check=True
            )

    return _find(package, f"{folder}/{name}", "micromamba", create, cache)


def from_npm(package):
    """Returns a directory for NODE_PATH."""

    def install(directory):
        quiet = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        subprocess.run(["npm", "install", "--prefix", directory, *quiet, package], check=True)

    return _find(package.replace("/", "-"), "node_modules", "npm", install)


def from_pypi(package: str) -> str:
    """Returns a directory for PYTHONPATH, for a package whose pins conflict with the tests' own."""

    def install(directory: Path) -> None:
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        target = ["--no-compile", "--no-warn-conflicts", "--target", str(directory / "packages")]
        subprocess.run([*pip, *target, package], check=True)

    return str(_find(package, "packages", sys.executable, install))


def locked_npm_packages(project):
    """Installs the packages of a project's lock file, unless they are current."""
    modules = project / "node_modules"
    installed, lock = modules / ".package-lock.json", project / "package-lock.json"
    with locks.hold("npm-ci"):
        if not installed.exists() or installed.stat().st_mtime < lock.stat().st_mtime:
            npm(project, "ci", "--ignore-scripts")
    return modules


def npm(directory, *arguments):
    if not shutil.which("npm"):
        pytest.skip(f"npm is missing: {ADVICE['npm']}")
    quiet = ["--no-audit", "--no-fund", "--no-update-notifier"]
    subprocess.run(["npm", *arguments, *quiet], cwd=directory, check=True)


def require_user_installers() -> None:
    """Skips the test of a script that installs its own programs, if it could not."""
    for installer in "micromamba", "npm":
        if not shutil.which(installer):
            pytest.skip(f"{installer} is missing: install it")


def _find(package, path, installer, install, cache=CACHE):
    if found := shutil.which(Path(path).name):
        return found
    directory = cache / package.replace("=", "-")
    with locks.hold(f"install-{package}"):
        if not (directory / "complete").exists():
            if not shutil.which(installer):
                pytest.skip(f"{package} is missing: {ADVICE[installer].format(package)}")
            shutil.rmtree(directory, ignore_errors=True)
            install(directory)
            (directory / "complete").touch()
    return directory / path


def libfaketime():
    """The library for LD_PRELOAD."""
    return str(library("libfaketime", "faketime/libfaketimeMT.so.1"))


def library(package: str, name: str) -> Path:
    """A shared library: the system's, or else the one in the Debian package."""
    path = f"usr/lib/{sysconfig.get_config_var('MULTIARCH')}/{name}"
    return Path("/", path) if Path("/", path).exists() else Path(from_debian(package, path))


def nginx(directory):
    """The command for `directory/nginx.conf`. One process keeps access to pytest's directories."""
    program = from_debian("nginx", "usr/sbin/nginx")
    return [
        program,
        "-p",
        directory,
        "-c",
        "nginx.conf",
        "-e",
        "stderr",
        "-g",
        "master_process off;",
    ]


@contextlib.contextmanager
def running(command, directory, port, env=None):
    """Runs a server in `directory`, from the time that it listens on `port`."""
    log = directory / f"{Path(command[0]).name}.log"
    env = {"PATH": os.environ["PATH"], "HOME": str(directory), **(env or {})}
    with log.open("wb") as output:
        process = subprocess.Popen(command, cwd=directory, env=env, stdout=output, stderr=output)

    def listens():
        assert process.poll() is None, log.read_text()[-4000:]
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        eventually(listens, START_SECONDS, f"{command[0]} listens")
        yield
    finally:
        process.kill()
        process.wait(STOP_SECONDS)
