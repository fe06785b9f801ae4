"""Runs commands, daemons and the shell blocks of the documents for the deployment tests."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import tomllib
from collections.abc import Callable
from pathlib import Path

import boto3

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
CHART = DEPLOY / "helm/writ"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
# The commit of each release that has a chart. The first release has none.
RELEASES = sorted({it.parent.name for it in ROOT.glob("tests/released/*/*.json")} - {"22b2128"})
# Replaces a release's version, which can equal `VERSION`. An upgrade would then change no pod.
RELEASED_VERSION = "0.0.0-released"
GIT = f"git -c safe.directory='{ROOT}' -C '{ROOT}'"
LOGS = Path("/var/log")


def sh(
    script: str, *, cwd: Path | None = None, prefix: tuple[str, ...] = (), seconds: float = 300
) -> str:
    """Returns the standard output of a script, which must succeed within `seconds`."""
    with subprocess.Popen(
        [*prefix, "bash", "-euo", "pipefail", "-c", script],
        cwd=cwd or Path.home(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        process_group=0,
    ) as process:
        try:
            output, errors = process.communicate(timeout=seconds)
        except BaseException as error:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            if not isinstance(error, subprocess.TimeoutExpired):
                raise
            printed = ((error.stdout or b"") + (error.stderr or b"")).decode(errors="replace")
            raise AssertionError(f"no end after {seconds} s: {script}\n{printed}") from None
    if process.returncode != 0:
        raise AssertionError(f"exit {process.returncode}: {script}\n{output}{errors}")
    return output.strip()


def daemon(name: str, command: str) -> subprocess.Popen:
    """Starts a process that ends with the sandbox at the latest."""
    with (LOGS / f"{name}.log").open("ab") as log:
        return subprocess.Popen(command.split(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def eventually(check: Callable, seconds: float = 120):
    """Repeats `check` until it raises no assertion or I/O error, and returns its result."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.5)


def blocks(path: Path, title: str) -> list[str]:
    """The shell blocks of a document's section."""
    section = re.split(r"\n#+ ", path.read_text().split(f"# {title}\n")[1])[0]
    found = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    assert found
    return found


def restore_manifest(without: str) -> str:
    """restore.yaml without the lines that are marked `bucket`, or `claim`."""
    text = (DEPLOY / "helm/restore.yaml").read_text()
    return re.sub(rf".*  # {without}\n", "", text).replace("  # - ", "  - ")


def values_in(path: Path, title: str) -> str:
    """The first YAML block after a document's heading."""
    return re.search(r"```yaml\n(.*?)```", path.read_text().split(f"# {title}\n")[1], re.DOTALL)[1]


def unpack_released_chart(release: str, directory: Path) -> Path:
    sh(f"{GIT} archive --prefix={release}/ {release}:deploy/helm/writ | tar -xm", cwd=directory)
    manifest = directory / release / "Chart.yaml"
    versions = re.compile(r"^(version|appVersion): .*", re.M)
    manifest.write_text(versions.sub(rf"\1: {RELEASED_VERSION}", manifest.read_text()))
    return directory / release


def profile() -> str:
    """The name of the cluster's profile."""
    return re.search(r"profile: (\w+)", sh("writ profile show"))[1]


def use_key(printed: str) -> None:
    """Signs later calls with the key that `writ account create` printed."""
    os.environ.update(line.split("=", 1) for line in printed.splitlines())
    # A session keeps the first key that it finds.
    boto3.setup_default_session()


def run_tour(writers: list[str], scheme: str = "http") -> None:
    """Runs the five-minute tour at three writers. Its first block applies only to `writ dev`."""
    tour = "\n".join(blocks(ROOT / "docs/start/tour.md", "Five minutes")[1:])
    tour = tour.replace("http://127.0.0.1", f"{scheme}://127.0.0.1")
    sh(re.sub(r"127\.0\.0\.1:74([012])0", lambda port: writers[int(port[1])], tour))


def healthy(writers: int, replicas: int) -> dict:
    """Waits for exactly these members and stable writes. Returns `writ status` for them."""

    def check() -> dict:
        status = json.loads(sh("writ status -o json"))
        status["nodes"] = [node for node in status["nodes"] if node["state"] != "removed"]
        found = sorted((node["role"], node["state"]) for node in status["nodes"])
        assert found == [("replica", "active")] * replicas + [("writer", "active")] * writers
        assert all(node["digest"] != "different" for node in status["nodes"])
        assert status["leader"]
        sh("writ wait --stage stable")
        return status

    return eventually(check)


def ids(status: dict) -> set[int]:
    return {node["node"] for node in status["nodes"]}


def start_docker(sandbox: Path, options: str = "") -> subprocess.Popen:
    # Debian's client matches the daemon and has BuildKit built in.
    (sandbox / "bin/docker").symlink_to("/usr/bin/docker")
    process = daemon("dockerd", f"dockerd --default-ulimit nofile=16384:16384 {options}")
    eventually(lambda: sh("docker version"))
    return process


def build_image(tag: str) -> str:
    """Builds the Writ image and returns its size."""
    sh(f"{DEPLOY}/docker/build {shutil.which('writ')} {tag}")
    return f"{json.loads(sh(f'docker inspect {tag}'))[0]['Size'] / 1e6:.1f} MB, uncompressed"


def import_program(tag: str, program: str, *arguments: str) -> None:
    """Builds an image from a program on this machine, because the sandbox can pull none.

    The program runs unprivileged, and owns its working directory `/PROGRAM`.
    """
    path = shutil.which(program)
    command = json.dumps([f"/bin/{program}", *arguments])
    with tempfile.TemporaryDirectory() as root:
        sh(
            f"""
            install -D {path} bin/{program}
            for library in $(ldd {path} | grep -o '/[^ ]*'); do install -D $library .$library; done
            install -d -o 65534 {program}
            chmod 755 .
            tar -c . | docker import -c 'CMD {command}' -c 'USER 65534' -c 'WORKDIR /{program}' \
                - {tag}
            """,
            cwd=Path(root),
        )
