#!/usr/bin/env python3
"""Runs Writ, an OpenID provider, oauth2-proxy, the application and nginx on loopback.

The data and the logs are in ./documents-demo. Ctrl-C stops everything.
"""

import argparse
import re
import secrets
import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

import install
import launch
from launch import listens, start

HERE = Path(__file__).resolve().parent
DATA = "documents-demo"
# The ports in the configuration files. `--port` moves them all.
SITE, PROVIDER, WRITER, REPLICA = 8400, 8401, 8410, 8420
WELCOME = f"""
Open {{origin}} and sign in as alice. Then, in a second terminal in this directory:

  . {DATA}/writ/env
  aws iam tag-user --user-name alice --tags Key=team,Value=sales   # her list changes
  writ user disable alice                                          # her next request fails

The guide is docs/start/web-application.md. Ctrl-C stops everything."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=SITE, help="the first of 24 ports")
    shift = parser.parse_args().port - SITE
    launch.supervise(lambda: start_all(shift))


def start_all(shift: int) -> None:
    launch.require("writ", "run `cargo install --locked --path crates/writ`")
    node = launch.require("node", "install Node.js 26 or later, with npm")
    nginx, oauth2_proxy = launch.program("nginx", "1"), launch.program("oauth2-proxy", "7")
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
    launch.start_nginx(nginx, SITE + shift)
    print(WELCOME.format(origin=origin), flush=True)


def enter_data_directory(shift: int) -> None:
    launch.enter_private_directory(Path(DATA))
    for stale in Path().glob("*.sock"):
        stale.unlink(missing_ok=True)
    shutil.copytree(HERE / "static", "static", dirs_exist_ok=True)
    for name in "nginx.conf", "oauth2-proxy.cfg":
        text = (HERE / name).read_text()
        Path(name).write_text(re.sub(r"\b84\d\d\b", lambda port: str(int(port[0]) + shift), text))


def start_writ(port: int) -> None:
    """Starts a writer and a read replica. The first run loads the users and creates two keys."""
    launch.start_writ("writ", port, HERE / "writ.toml")
    if not Path("application.key").exists():
        writ("import", str(HERE / "account.json"))
        header = f"X-Writ-Gateway-Key {writ('api-key', 'create', '--user', 'gateway')}"
        Path("gateway-key.conf").write_text(f"proxy_set_header {header};\n")
        Path("application.key").write_text(writ("api-key", "create", "--user", "application"))
    writ("wait")


def writ(*arguments: str) -> str:
    """Runs a command as the account's root user, and returns its output."""
    return launch.output("writ", *arguments, env=launch.root_environment())


if __name__ == "__main__":
    main()
