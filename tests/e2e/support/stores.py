"""One bucket at each of the S3 servers that the archive is tested on, all on loopback."""

import contextlib
import secrets
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from support import clients, programs, seaweedfs, strict_s3
from support.bucket import KEY, SECRET
from support.cluster import COMMAND_SECONDS, START_SECONDS, eventually, free_base_port
from support.seaweedfs import BUCKET

NAMES = ["minio", "garage", "seaweedfs", "strict"]


@dataclass
class Store:
    """`url` ends with the bucket. `names` returns the keys of all objects."""

    url: str
    credentials: Path
    names: Callable[[], set[str]]

    def flags(self, table: str, prefix: str) -> list[str]:
        url = f"--{table}-url={self.url}/{prefix}"
        return [url, f"--{table}-credentials-file={self.credentials}"]

    def source(self, prefix: str) -> list[str]:
        return [f"--archive={self.url}/{prefix}", f"--archive-credentials-file={self.credentials}"]


def save_keys(file: Path, key: str = KEY, secret: str = SECRET, token: str = "") -> Path:
    lines = [f"aws_access_key_id={key}", f"aws_secret_access_key={secret}"]
    file.write_text("\n".join(["[default]", *lines, f"aws_session_token={token}"]))
    return file


@contextlib.contextmanager
def serving(name: str, directory: Path) -> Iterator[Store]:
    credentials = save_keys(directory / "credentials")
    if name == "strict":
        with strict_s3.serving(strict_s3.StrictS3()) as mock:
            yield Store(mock.origin + mock.root, credentials, lambda: set(mock.objects.copy()))
        return
    start = {"minio": minio, "garage": garage, "seaweedfs": seaweedfs.serving}[name]
    with start(directory / name) as s3:

        def keys() -> set[str]:
            pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
            return {it["Key"] for page in pages for it in page.get("Contents", [])}

        yield Store(f"{s3.meta.endpoint_url}/{BUCKET}", credentials, keys)


@contextlib.contextmanager
def minio(directory: Path) -> Iterator[clients.AwsClient]:
    """The server has a KMS with the key `writ`."""
    directory.mkdir()
    port = free_base_port()
    program = programs.from_conda("minio-server=2025", "minio")
    env = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off"}
    env |= {"MINIO_UPDATE": "off", "MINIO_KMS_SECRET_KEY": f"writ:{'A' * 43}="}
    command = [program, "server", "data", "--address", f"127.0.0.1:{port}"]
    with programs.running(command, directory, port, env):
        yield _with_bucket(port)


@contextlib.contextmanager
def garage(directory: Path) -> Iterator[clients.AwsClient]:
    """Garage chooses its keys, so this rewrites the credentials file beside `directory`."""
    directory.mkdir()
    port, program = free_base_port(), programs.from_conda("garage=2", "garage")
    settings = directory / "garage.toml"
    settings.write_text(
        f'metadata_dir = "{directory}/meta"\ndata_dir = "{directory}/data"\n'
        f'db_engine = "sqlite"\nreplication_factor = 1\nrpc_secret = "{secrets.token_hex(32)}"\n'
        f'rpc_bind_addr = "127.0.0.1:{port + 1}"\nrpc_public_addr = "127.0.0.1:{port + 1}"\n'
        f'[s3_api]\ns3_region = "us-east-1"\napi_bind_addr = "127.0.0.1:{port}"\n'
    )

    def run(*arguments: str) -> str:
        command = [program, "-c", settings, *arguments]
        return subprocess.check_output(command, text=True, timeout=COMMAND_SECONDS)

    key, secret = f"GK{secrets.token_hex(12)}", secrets.token_hex(32)
    with programs.running([program, "-c", settings, "server"], directory, port + 1):
        run("layout", "assign", "--zone=one", "--capacity=1G", run("node", "id", "-q")[:16])
        run("layout", "apply", "--version=1")
        run("key", "import", "--yes", key, secret)
        run("key", "allow", "--create-bucket", key)
        save_keys(directory.with_name("credentials"), key, secret)
        yield _with_bucket(port, key, secret)


def _with_bucket(port: int, key: str = KEY, secret: str = SECRET) -> clients.AwsClient:
    url = f"http://127.0.0.1:{port}"
    s3 = clients.client("s3", url, aws_access_key_id=key, aws_secret_access_key=secret)

    def creates() -> bool:
        with contextlib.suppress(BotoCoreError, ClientError):
            return bool(s3.create_bucket(Bucket=BUCKET))
        return False

    eventually(creates, START_SECONDS, "the server creates a bucket")
    return s3
