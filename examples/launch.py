"""Installs and supervises the servers of an example. It needs no root.

The servers run in the current directory, which also gets their logs.
"""

import ctypes
import hashlib
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "writ-examples"
START_SECONDS, STOP_SECONDS = 120, 20
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
PR_SET_PDEATHSIG = 1

# Each server, and the seconds after which SIGKILL follows its SIGTERM.
servers: dict[str, tuple[subprocess.Popen[bytes], int]] = {}


def supervise(start_all: Callable[[], None]) -> None:
    """Starts the servers, and stops them all at a signal or when one of them ends."""
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: sys.exit(0))
    try:
        start_all()
        while True:
            exit_if_a_server_ended()
            time.sleep(0.5)
    finally:
        stop_all()


def require(program: str, remedy: str) -> str:
    return shutil.which(program) or sys.exit(f"{program} is missing: {remedy}")


def program(name: str, version: str) -> str:
    """Returns the program on the PATH, or else conda-forge's."""
    return shutil.which(name) or from_conda(name, version, name)


def from_conda(package: str, version: str, name: str) -> str:
    def install(directory: Path) -> None:
        micromamba = require("micromamba", f"install it, for conda-forge's {package} {version}")
        channel = ["--override-channels", "-c", "conda-forge"]
        run(micromamba, "create", "-qy", "-p", directory, *channel, f"{package}={version}")

    return str(install_once(package, version, install) / "bin" / name)


def install_once(name: str, version: str, install: Callable[[Path], None]) -> Path:
    """Returns a directory of the user's cache, which `install` has filled."""
    directory = CACHE / f"{name}-{hashlib.sha256(version.encode()).hexdigest()[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        os.lockf(lock.fileno(), os.F_LOCK, 0)
        if not (directory / "complete").exists():
            print(f"Installing {name} into {directory}", flush=True)
            shutil.rmtree(directory, ignore_errors=True)
            install(directory)
            (directory / "complete").touch()
    return directory


def run(*command: str | Path) -> None:
    if subprocess.run(command).returncode != 0:
        sys.exit(f"This command failed: {' '.join(map(str, command))}")


def output(*command: str | Path, env: dict[str, str] | None = None, stdin: str = "") -> str:
    """Returns the output of a command. A failure does not show the arguments."""
    env = environment() | (env or {})
    done = subprocess.run(command, env=env, input=stdin, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"`{Path(command[0]).name}` failed:\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def enter_private_directory(directory: Path) -> None:
    """The directory's mode keeps other users from the keys and the sockets."""
    os.umask(0o077)
    directory.mkdir(parents=True, exist_ok=True)
    if directory.stat().st_uid != os.getuid():
        sys.exit(f"{directory} belongs to another user.")
    directory.chmod(0o700)
    os.chdir(directory)
    try:
        # The lock lasts until this process ends.
        os.lockf(os.open("run.lock", os.O_CREAT | os.O_WRONLY), os.F_TLOCK, 0)
    except OSError:
        sys.exit(f"Another run of the example uses {directory}.")


def start_writ(writ: str, port: int, config: Path) -> None:
    """Starts a writer at `port`, and a read replica ten ports higher."""
    Path("writ/dev.json").unlink(missing_ok=True)
    dev = [writ, "dev", "--nodes=1", "--replicas=1", "--data-dir=writ", f"--base-port={port}"]
    # Its standard output has the root key, which must stay out of the log.
    is_ready = Path("writ/dev.json").exists
    start("writ", [*dev, f"--config={config}"], is_ready, stdout=subprocess.DEVNULL)


def root_environment() -> dict[str, str]:
    """Returns the variables with which a command acts as the account's root user."""
    exports = [word for word in shlex.split(Path("writ/env").read_text()) if "=" in word]
    return dict(word.split("=", 1) for word in exports)


def start_nginx(nginx: str, port: int) -> None:
    # For root, conda-forge's nginx would look for a group `nobody`, which Debian lacks.
    user = ["-g", "user root;"] if os.geteuid() == 0 else []
    command = [nginx, "-p", str(Path.cwd()), "-c", "nginx.conf", "-e", "stderr", *user]
    start("nginx", command, lambda: listens(port))


def environment() -> dict[str, str]:
    """Keeps the caller's credentials, proxies and Writ settings from the servers."""
    names = "PATH", "HOME", "WRIT_DEBUGGABLE"
    return {name: os.environ[name] for name in names if name in os.environ}


def start(
    name: str,
    command: Sequence[str | Path],
    is_ready: Callable[[], bool],
    env: dict[str, str] | None = None,
    stdout: int | None = None,
    stop_seconds: int = STOP_SECONDS,
) -> None:
    print(f"Starting {name}", flush=True)
    with open(f"{name}.log", "wb") as log:
        # In its own session, a server misses Ctrl-C, so `stop_all` chooses the order.
        process = subprocess.Popen(
            command,
            env=environment() | (env or {}),
            stdin=subprocess.DEVNULL,
            stdout=stdout or log,
            stderr=log,
            start_new_session=True,
            preexec_fn=end_with_parent,
        )
    servers[name] = process, stop_seconds
    wait_for(name, is_ready)


def end_with_parent() -> None:
    """On Linux, a server also ends if SIGKILL has ended this program."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)


def wait_for(name: str, is_ready: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_SECONDS
    while not is_ready():
        exit_if_a_server_ended()
        if time.monotonic() > deadline:
            sys.exit(f"{name} did not start within {START_SECONDS} s. See {log_of(name)}.")
        time.sleep(0.05)


def listens(address: int | str) -> bool:
    """Tests a port of the loopback address, or the path of a socket."""
    is_port = isinstance(address, int)
    with socket.socket(socket.AF_INET if is_port else socket.AF_UNIX) as probe:
        return probe.connect_ex(("127.0.0.1", address) if is_port else str(address)) == 0


def log_of(name: str) -> Path:
    return Path(f"{name}.log").resolve()


def exit_if_a_server_ended() -> None:
    for name, (process, _) in servers.items():
        if process.poll() is not None:
            log = log_of(name).read_text(errors="replace")
            sys.exit(f"{name} ended. The end of {log_of(name)}:\n{log[-2000:]}")


def stop_all() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    for process, seconds in reversed(servers.values()):
        process.terminate()
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
