"""A bucket at SeaweedFS's S3 server, on loopback and without telemetry."""

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from support import clients, programs
from support.bucket import KEY, SECRET
from support.cluster import START_SECONDS, eventually, free_base_port

SERVICES = ["s3", "master", "volume", "filer"]
BUCKET = "archive"


@contextlib.contextmanager
def serving(directory: Path, *, has_key: bool = True) -> Iterator[clients.AwsClient]:
    """Yields a client once the bucket accepts objects."""
    directory.mkdir()
    key = {"accessKey": KEY, "secretKey": SECRET}
    identity = {"name": KEY, "credentials": [key], "actions": ["Admin"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity] if has_key else []}))
    command = [
        programs.from_conda("seaweedfs=4", "weed"), "-logtostderr", "server", "-dir=.",
        "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
        "-volume.max=100", "-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json",
        "-s3.iam=false", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
    ]  # fmt: skip
    first = free_base_port()
    s3 = clients.client(
        "s3", f"http://127.0.0.1:{first}", aws_access_key_id=KEY, aws_secret_access_key=SECRET
    )

    def accepts() -> bool:
        with contextlib.suppress(BotoCoreError, ClientError):
            if not s3.list_buckets()["Buckets"]:
                s3.create_bucket(Bucket=BUCKET)
            s3.put_object(Bucket=BUCKET, Key="other", Body=b"other")
            return True
        return False

    with contextlib.ExitStack() as stack:
        for port, service in enumerate(SERVICES, first):
            grpc = port + len(SERVICES)
            command += [f"-{service}.port={port}", f"-{service}.port.grpc={grpc}"]
            # No flag moves these sockets.
            socket = Path(f"/tmp/seaweedfs-{service}-grpc-{grpc}.sock")
            stack.callback(socket.unlink, missing_ok=True)
        stack.enter_context(programs.running(command, directory, first))
        eventually(accepts, START_SECONDS, "the bucket accepts objects")
        yield s3
