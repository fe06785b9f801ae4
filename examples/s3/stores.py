"""Starts each store on loopback, in the current directory, with one key for the gateway."""

import atexit
import http.client
import json
import secrets
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import launch

# A store uses this many ports. The first one serves S3.
PORTS = 8
REGION = "us-east-1"


class Key(NamedTuple):
    id: str
    secret: str


def new_key() -> Key:
    """Garage demands this form, and MinIO's secrets may be as long."""
    return Key(f"GK{secrets.token_hex(12)}", secrets.token_hex(32))


def minio(port: int, key: Key) -> None:
    """The gateway's key has the policy `readwrite`, so it cannot administer the server."""
    server = launch.from_conda("minio-server", "2025", "minio")
    mc = [launch.from_conda("minio-client", "2025", "mc"), "--config-dir=mc", "admin"]
    password = kept_secret("minio-root-password")
    env = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": password}
    env |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    command = [server, "server", "--certs-dir=minio-certs", f"--address=127.0.0.1:{port}", "minio"]
    launch.start("minio", command, lambda: status(port, "/minio/health/cluster") == 200, env)
    root = {"MC_HOST_store": f"http://root:{password}@127.0.0.1:{port}", "MC_UPDATE": "off"}
    launch.output(*mc, "user", "add", "store", env=root, stdin=f"{key.id}\n{key.secret}\n")
    launch.output(*mc, "policy", "attach", "store", "readwrite", f"--user={key.id}", env=root)


def garage(port: int, key: Key) -> None:
    program = [launch.from_conda("garage", "2", "garage"), "--config=garage.toml"]
    Path("garage.toml").write_text(f"""\
metadata_dir = "garage/meta"
data_dir = "garage/data"
db_engine = "sqlite"
replication_factor = 1
rpc_secret = "{kept_secret("garage-rpc-secret")}"
rpc_bind_addr = "127.0.0.1:{port + 1}"
rpc_public_addr = "127.0.0.1:{port + 1}"

[s3_api]
s3_region = "{REGION}"
api_bind_addr = "127.0.0.1:{port}"
""")

    def listens() -> bool:
        return launch.listens(port) and launch.listens(port + 1)

    # At the level `info`, Garage logs the id of the key with each request.
    launch.start("garage", [*program, "server"], listens, {"RUST_LOG": "warn"})
    if "layout version: 0" in launch.output(*program, "layout", "show"):
        node = launch.output(*program, "node", "id", "--quiet")[:16]
        launch.output(*program, "layout", "assign", "--zone=one", "--capacity=1T", node)
        launch.output(*program, "layout", "apply", "--version=1")
    if key.id not in launch.output(*program, "key", "list"):
        launch.output(*program, "key", "import", "--yes", *key)
    launch.output(*program, "key", "allow", "--create-bucket", key.id)


def seaweedfs(port: int, key: Key) -> None:
    """SeaweedFS needs the action `Admin` to create a bucket. Its IAM API is off."""
    credentials = [{"accessKey": key.id, "secretKey": key.secret}]
    identity = {"name": "gateway", "credentials": credentials, "actions": ["Admin"]}
    Path("seaweedfs.json").write_text(json.dumps({"identities": [identity]}))
    Path("seaweedfs").mkdir(exist_ok=True)
    command = [
        launch.from_conda("seaweedfs", "4", "weed"), "-logtostderr", "server", "-dir=seaweedfs",
        "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
        "-master.volumeSizeLimitMB=1024", "-volume.max=10000", "-volume.preStopSeconds=0",
        "-filer.localSocket=filer.sock", "-s3", "-s3.config=seaweedfs.json", "-s3.iam=false",
        "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
    ]  # fmt: skip
    for number, service in enumerate(["s3", "master", "volume", "filer"], port):
        grpc = number + PORTS // 2
        command += [f"-{service}.port={number}", f"-{service}.port.grpc={grpc}"]
        # No flag moves these sockets.
        socket = Path(f"/tmp/seaweedfs-{service}-grpc-{grpc}.sock")
        atexit.register(socket.unlink, missing_ok=True)

    def is_ready() -> bool:
        # A new master creates one volume, and then no other for 15 seconds.
        paths = (f"/dir/assign?collection={name}" for name in ("", "ready"))
        return launch.listens(port) and all(status(port + 1, path) == 200 for path in paths)

    # Each bucket then starts with one volume. SeaweedFS stops its volume server and its filer at
    # once, and then waits for its own gRPC streams.
    env = {"WEED_MASTER_VOLUME_GROWTH_COPY_1": "1"}
    launch.start("seaweedfs", command, is_ready, env, stop_seconds=3)


STORES: dict[str, Callable[[int, Key], None]] = {
    "minio": minio,
    "garage": garage,
    "seaweedfs": seaweedfs,
}


def kept_secret(file: str) -> str:
    if not Path(file).exists():
        Path(file).write_text(secrets.token_hex(32))
    return Path(file).read_text()


def status(port: int, path: str) -> int | None:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()
