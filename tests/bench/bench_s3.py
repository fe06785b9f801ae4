"""Compares MinIO behind examples/s3/run with MinIO behind the same nginx without a check.

PYTHONPATH=tests/e2e python tests/bench/bench_s3.py

The two ways take turns, so their ratio does not depend on the machine. The store verifies one
signature in both: the node's, or that of a client with the store's own key.
"""

import os
import re
import signal
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from support import programs
from support.cluster import START_SECONDS, eventually, is_free
from support.s3_gateway import Gateway, open_gateway

ROUNDS = 5
UNCHECKED = """
    server {{
        listen 127.0.0.1:{port} ssl;
{shared}
        location / {{
            proxy_request_buffering off;
            proxy_set_header Connection "";
            proxy_set_header Host $http_host;
            proxy_pass http://store;
        }}
    }}
}}
"""


def add_unchecked_server(gateway: Gateway, port: int) -> None:
    file = gateway.directory / "nginx.conf"
    text = file.read_text()
    shared = text[
        text.index("        ssl_certificate ") : text.index("        # These settings are")
    ]
    file.write_text(text.rstrip().removesuffix("}") + UNCHECKED.format(port=port, shared=shared))
    os.kill(int((gateway.directory / "nginx.pid").read_text()), signal.SIGHUP)
    eventually(lambda: not is_free(port), START_SECONDS, "nginx reloads")


def signed(key: Credentials, method: str, url: str) -> list[str]:
    request = AWSRequest(method, url)
    request.context["client_config"] = Config(s3={"payload_signing_enabled": False})
    S3SigV4Auth(key, "s3", "us-east-1").add_auth(request)
    return [word for name, value in request.headers.items() for word in ("-H", f"{name}: {value}")]


def reads_per_second(key: Credentials, origin: str) -> float:
    url = f"{origin}/bench/small"
    wrk = [programs.from_system("wrk", "wrk"), "-t1", "-c16", "-d4s", *signed(key, "GET", url), url]
    report = subprocess.check_output(wrk, text=True)
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    return float(re.findall(r"Requests/sec: *(\S+)", report)[0])


def megabytes_per_second(key: Credentials, origin: str, gateway: Gateway, file: Path) -> float:
    url = f"{origin}/bench/large"
    curl = ["curl", "-fsS", "--cacert", gateway.ca, *signed(key, "PUT", url), "-T", str(file), url]
    start = time.monotonic()
    subprocess.run(curl, check=True)
    seconds = time.monotonic() - start
    gateway.direct.delete_object(Bucket="bench", Key="large")
    os.sync()
    return file.stat().st_size / 1e6 / seconds


def main(directory: Path) -> None:
    large = directory / "large"
    large.write_bytes(os.urandom(10**6) * 1000)
    with open_gateway("minio", directory) as gateway:
        add_unchecked_server(gateway, gateway.port + 40)
        gateway.s3.create_bucket(Bucket="bench")
        gateway.s3.put_object(Bucket="bench", Key="small", Body=os.urandom(1000))
        ways = [(gateway.store_key, f"https://127.0.0.1:{gateway.port + 40}")]
        ways += [(gateway.key, gateway.url)]
        reads = [[reads_per_second(*way) for way in ways] for _ in range(ROUNDS)]
        uploads = [
            [megabytes_per_second(*it, gateway, large) for it in ways] for _ in range(ROUNDS)
        ]
    for name, rounds in ("1 kB reads/s", reads), ("1 GB upload, MB/s", uploads):
        plain, checked = (statistics.median(rates) for rates in zip(*rounds, strict=True))
        print(f"{name:18} {plain:6.0f} without a check {checked:6.0f} with {checked / plain:.2f}")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch))
