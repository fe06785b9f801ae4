#!/usr/bin/env python3
"""Runs Writ, an OpenID provider, oauth2-proxy, the application and nginx on loopback.

The data and the logs are in ./documents-demo. Ctrl-C stops everything.
"""

import argparse
import os
import re
import secrets
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import install

HERE = Path(__file__).resolve().parent
DATA = "documents-demo"
# The ports in the configuration files. `--port` moves them all.
SITE, PROVIDER, WRITER, REPLICA = 8400, 8401, 8410, 8420
START_SECONDS, STOP_SECONDS = 120, 20
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
WELCOME = f"""
Open {{origin}} and sign in as alice. Then, in a second terminal in this directory:

  . {DATA}/writ/env
  aws iam tag-user --user-name alice --tags Key=team,Value=sales   # her list changes
  writ user disable alice                                          # her next request fails

The guide is docs/start/web-application.md. Ctrl-C stops everything."""

servers: dict[str, subprocess.Popen[bytes]] = {}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=SITE, help="the first of 24 ports")
    shift = parser.parse_args().port - SITE
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: sys.exit(0))
    try:
        start_all(shift)
        while True:
            exit_if_a_server_ended()
            time.sleep(0.5)
    finally:
        stop_all()


def start_all(shift: int) -> None:
    install.require("writ", "run `cargo install --locked --path crates/writ`")
    node = install.require("node", "install Node.js 20 or later, with npm")
    nginx, oauth2_proxy = install.program("nginx", "1"), install.program("oauth2-proxy", "7")
    python, provider = install.python(), install.provider()
    for port in SITE + shift, PROVIDER + shift, WRITER + shift:
        if listens(port):
            sys.exit(f"Port {port} is in use. Stop its program, or choose other ports with --port.")
    origin, secret = f"http://127.0.0.1:{SITE + shift}", secrets.token_hex(16)

    enter_data_directory(shift)
    start_writ(WRITER + shift)
    start(
        "provider",
        [node, provider],
        lambda: listens(PROVIDER + shift),
        {
            "PORT": str(PROVIDER + shift),
            "CLIENT_ORIGIN": origin,
            "CLIENT_SECRET": secret,
        },
    )
    start(
        "oauth2-proxy",
        [oauth2_proxy, "--config", "oauth2-proxy.cfg"],
        lambda: listens("oauth2-proxy.sock"),
        {
            "OAUTH2_PROXY_CLIENT_SECRET": secret,
            "OAUTH2_PROXY_COOKIE_SECRET": secrets.token_hex(16),
        },
    )
    start(
        "application",
        # A logged URL could be a public link.
        [python, "-m", "uvicorn", "app:app", "--uds", "application.sock", "--no-access-log"],
        lambda: listens("application.sock"),
        {
            "PYTHONPATH": f"{HERE}:{HERE.parents[1] / 'clients/python/src'}",
            "ORIGIN": origin,
            "WRIT_NODES": f"http://127.0.0.1:{REPLICA + shift},http://127.0.0.1:{WRITER + shift}",
            "WRIT_API_KEY": Path("application.key").read_text(),
        },
    )
    # For root, conda-forge's nginx would look for a group `nobody`, which Debian lacks.
    user = ["-g", "user root;"] if os.geteuid() == 0 else []
    start(
        "nginx",
        [nginx, "-p", Path.cwd(), "-c", "nginx.conf", "-e", "stderr", *user],
        lambda: listens(SITE + shift),
    )
    print(WELCOME.format(origin=origin), flush=True)


def enter_data_directory(shift: int) -> None:
    """The directory's mode keeps other users from the keys, and from the sockets behind sign-in."""
    os.umask(0o077)
    Path(DATA).mkdir(exist_ok=True)
    os.chdir(DATA)
    if Path().stat().st_uid != os.getuid():
        sys.exit(f"{DATA} belongs to another user.")
    Path().chmod(0o700)
    if listens("application.sock"):
        sys.exit(f"Another run of the example uses {DATA}.")
    for stale in [*Path().glob("*.sock"), Path("writ/dev.json")]:
        stale.unlink(missing_ok=True)
    shutil.copytree(HERE / "static", "static", dirs_exist_ok=True)
    for name in "nginx.conf", "oauth2-proxy.cfg":
        text = (HERE / name).read_text()
        Path(name).write_text(re.sub(r"\b84\d\d\b", lambda port: str(int(port[0]) + shift), text))


def start_writ(port: int) -> None:
    """Starts a writer and a read replica. The first run loads the users and creates two keys."""
    dev = ["writ", "dev", "--nodes=1", "--replicas=1", "--data-dir=writ", f"--base-port={port}"]
    dev += [f"--config={HERE / 'writ.toml'}"]
    # Its standard output has the root key, which must stay out of the log.
    start("writ", dev, Path("writ/dev.json").exists, stdout=subprocess.DEVNULL)
    if not Path("application.key").exists():
        writ("import", str(HERE / "account.json"))
        header = f"X-Writ-Gateway-Key {writ('api-key', 'create', '--user', 'gateway')}"
        Path("gateway-key.conf").write_text(f"proxy_set_header {header};\n")
        Path("application.key").write_text(writ("api-key", "create", "--user", "application"))
    writ("wait")


def writ(*arguments: str) -> str:
    """Runs a command as the account's root user, and returns its output."""
    exports = [word for word in shlex.split(Path("writ/env").read_text()) if "=" in word]
    env = environment() | dict(word.split("=", 1) for word in exports)
    done = subprocess.run(["writ", *arguments], env=env, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"`writ {arguments[0]}` failed:\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def environment() -> dict[str, str]:
    """Keeps the caller's credentials, proxies and Writ settings from the servers."""
    return {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}


def start(
    name: str,
    command: Sequence[str | Path],
    is_ready: Callable[[], bool],
    env: dict[str, str] | None = None,
    stdout: int | None = None,
) -> None:
    print(f"Starting {name}", flush=True)
    with open(f"{name}.log", "wb") as log:
        # In its own session, a server misses Ctrl-C, so `stop_all` chooses the order.
        servers[name] = subprocess.Popen(
            command,
            env=environment() | (env or {}),
            stdin=subprocess.DEVNULL,
            stdout=stdout or log,
            stderr=log,
            start_new_session=True,
        )
    deadline = time.monotonic() + START_SECONDS
    while not is_ready():
        exit_if_a_server_ended()
        if time.monotonic() > deadline:
            sys.exit(f"{name} did not start within {START_SECONDS} s. See {DATA}/{name}.log.")
        time.sleep(0.05)


def listens(address: int | str) -> bool:
    """Tests a port of the loopback address, or the path of a socket."""
    is_port = isinstance(address, int)
    with socket.socket(socket.AF_INET if is_port else socket.AF_UNIX) as probe:
        return probe.connect_ex(("127.0.0.1", address) if is_port else str(address)) == 0


def exit_if_a_server_ended() -> None:
    for name, process in servers.items():
        if process.poll() is not None:
            log = Path(f"{name}.log").read_text(errors="replace")
            sys.exit(f"{name} ended. The end of {DATA}/{name}.log:\n{log[-2000:]}")


def stop_all() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    for process in reversed(servers.values()):
        process.terminate()
        try:
            process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


if __name__ == "__main__":
    main()
