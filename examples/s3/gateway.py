"""Runs an S3 store, Writ and nginx with TLS on loopback, until Ctrl-C.

When they are ready, DIR/env has the endpoint and the key of a user that may do everything in S3.
"""

import argparse
import json
import os
import random
import re
import shlex
import shutil
import socket
import sys
from pathlib import Path
from urllib.parse import urlencode
from xml.etree import ElementTree

import launch
import stores

HERE = Path(__file__).resolve().parent
# The distances of the other ports from the first of them.
WRITER, REPLICA, STORE = 0, 10, 20
# The ports in gateway.conf and writ.toml.
COPIED_PORTS = {7400: WRITER, 7410: REPLICA, 9000: STORE}
OTHER_PORTS = STORE + stores.PORTS
WELCOME = """
{store} is ready at {url}. In a second terminal:

  . {env}
  aws s3 mb s3://reports

The guide is docs/integrate/s3.md. Ctrl-C stops everything."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--store", choices=stores.STORES, default="garage")
    parser.add_argument("--dir", type=Path, default="s3-demo", help="for data, keys and logs")
    parser.add_argument("--port", type=int, default=8443, help="the port of the S3 endpoint")
    parser.add_argument(
        "--other-ports",
        type=int,
        help=f"the first of {OTHER_PORTS} ports for Writ and the store; by default, free ones",
    )
    arguments = parser.parse_args()
    if not 0 < arguments.port < 65536:
        parser.error("--port is from 1 to 65535")
    directory = arguments.dir.resolve()
    launch.supervise(
        lambda: start_all(arguments.store, directory, arguments.port, arguments.other_ports)
    )


def start_all(store: str, directory: Path, port: int, other_ports: int | None) -> None:
    writ, nginx = find_writ(), launch.program("nginx", "1")
    launch.enter_private_directory(directory)
    Path("env").unlink(missing_ok=True)
    first, key = kept_state(store, port, other_ports)
    for number in port, *range(first, first + OTHER_PORTS):
        if not is_free(number):
            sys.exit(f"Port {number} is in use, or needs root.")
    stores.STORES[store](first + STORE, key)
    write_settings(store, key, {8443: port} | {it: first + at for it, at in COPIED_PORTS.items()})
    launch.start_writ(writ, first + WRITER, Path("writ.toml").resolve())
    if not Path("user.json").exists():
        create_users(writ, first + WRITER)
    launch.output(writ, "wait", env=launch.root_environment())
    make_certificate()
    launch.start_nginx(nginx, port)
    url = f"https://127.0.0.1:{port}"
    write_environments(store, url, f"http://127.0.0.1:{first + WRITER}/~all/")
    print(WELCOME.format(store=store, url=url, env=shlex.quote(str(directory / "env"))), flush=True)


def find_writ() -> str:
    """Returns $WRIT_BIN, the program on the PATH, or else a build of this checkout."""
    if found := shutil.which(os.environ.get("WRIT_BIN") or "writ"):
        return os.path.abspath(found)
    cargo = launch.require("cargo", "install Rust, or put `writ` on the PATH")
    root = HERE.parents[1]
    launch.run(cargo, "build", "--locked", "--manifest-path", root / "Cargo.toml")
    return os.path.abspath(
        Path(os.environ.get("CARGO_TARGET_DIR") or root / "target", "debug/writ")
    )


def kept_state(store: str, port: int, other_ports: int | None) -> tuple[int, stores.Key]:
    """Returns the first of the other ports and the store's key, which a later run needs again."""
    file = Path("state.json")
    if not file.exists():
        state = {"store": store, "ports": other_ports or free_ports(port), "key": stores.new_key()}
        file.write_text(json.dumps(state))
    kept = json.loads(file.read_text())
    if kept["store"] != store or other_ports not in (None, kept["ports"]):
        sys.exit(f"{Path.cwd()} is for --store {kept['store']} --other-ports {kept['ports']}.")
    return kept["ports"], stores.Key(*kept["key"])


def free_ports(taken: int) -> int:
    for first in random.sample(range(10000, 16000, 30), 200):
        if all(port != taken and is_free(port) for port in range(first, first + OTHER_PORTS)):
            return first
    sys.exit("No ports are free between 10000 and 16000. Choose others with --other-ports.")


def is_free(port: int) -> bool:
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def write_settings(store: str, key: stores.Key, ports: dict[int, int]) -> None:
    """Keeps an earlier writ.toml, which the user may have edited."""

    def copy(source: str, target: str) -> None:
        text = (HERE / source).read_text().replace('"garage"', f'"{store}"')
        text = text.replace('"store.key"', json.dumps(str(Path("store.key").resolve())))
        moved = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda old: str(ports[int(old[0])]), text)
        Path(target).write_text(moved)

    Path("store.key").write_text(
        f"[default]\naws_access_key_id = {key.id}\naws_secret_access_key = {key.secret}\n"
    )
    copy("gateway.conf", "nginx.conf")
    copy("store.conf", "store.conf")
    if not Path("writ.toml").exists():
        copy("writ.toml", "writ.toml")


def create_users(writ: str, port: int) -> None:
    root = launch.root_environment()
    launch.output(writ, "import", HERE / "account.json", env=root)
    api_key = launch.output(writ, "api-key", "create", "--user", "s3-gateway", env=root)
    Path("gateway-key.conf").write_text(f"proxy_set_header X-Writ-Gateway-Key {api_key};\n")
    form = urlencode({"Action": "CreateAccessKey", "Version": "2010-05-08", "UserName": "demo"})
    curl = [launch.program("curl", "8"), "--disable", "--silent", "--show-error", "--fail"]
    curl += ["--config", "-", "--aws-sigv4", "aws:amz:us-east-1:iam", "--data", form]
    user = f"user = {root['AWS_ACCESS_KEY_ID']}:{root['AWS_SECRET_ACCESS_KEY']}"
    reply = ElementTree.fromstring(launch.output(*curl, f"http://127.0.0.1:{port}/", stdin=user))
    key = [reply.findtext(f".//{{*}}{name}") for name in ("AccessKeyId", "SecretAccessKey")]
    Path("user.json").write_text(json.dumps(key))


def make_certificate() -> None:
    """Keeps the CA, so that clients go on trusting it."""
    request = [launch.program("openssl", "3"), "req", "-x509", "-noenc", "-newkey", "ec"]
    request += ["-pkeyopt", "ec_paramgen_curve:P-256", "-config", os.devnull]

    def create(name: str, extensions: list[str], *options: str) -> None:
        added = [word for it in extensions for word in ("-addext", it)]
        launch.output(*request, "-keyout", f"{name}.key", "-out", f"{name}.pem", *added, *options)

    if not Path("ca.pem").exists():
        authority = ["basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign"]
        create("ca", authority, "-subj", "/CN=Writ S3 example", "-days", "3650")
    server = ["subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:*.s3.localhost"]
    server += ["extendedKeyUsage=serverAuth", "authorityKeyIdentifier=keyid"]
    signer = "-CA", "ca.pem", "-CAkey", "ca.key"
    create("tls", server, "-subj", "/CN=localhost", "-days", "365", *signer)


def write_environments(store: str, url: str, iam_url: str) -> None:
    """`env` comes last, because it says that everything is ready."""
    # In us-east-1, boto3 and version 1 of the AWS CLI would presign with Signature Version 2.
    Path("aws-config").write_text("[default]\ns3 =\n    signature_version = s3v4\n")
    shared = {
        "AWS_ENDPOINT_URL_S3": url,
        "AWS_ENDPOINT_URL_STS": url,
        "AWS_ENDPOINT_URL_IAM": iam_url,
        "AWS_CA_BUNDLE": str(Path("ca.pem").resolve()),
        "AWS_CONFIG_FILE": str(Path("aws-config").resolve()),
        "AWS_REGION": stores.REGION,
        "AWS_DEFAULT_REGION": stores.REGION,
    }
    if store == "garage":
        # Garage returns the checksum of a multipart object in a form that SDKs take for damage.
        shared["AWS_RESPONSE_CHECKSUM_VALIDATION"] = "when_required"
    key = json.loads(Path("user.json").read_text())
    user = dict(zip(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], key, strict=True))
    for name, own in ("admin.env", launch.root_environment()), ("env", user):
        lines = [f"export {key}={shlex.quote(value)}\n" for key, value in (own | shared).items()]
        Path("env.new").write_text("".join([*lines, "unset AWS_PROFILE AWS_SESSION_TOKEN\n"]))
        Path("env.new").replace(name)


if __name__ == "__main__":
    main()
