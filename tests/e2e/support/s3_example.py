"""Runs examples/s3: rclone's S3 server behind nginx, which asks a read replica."""

import contextlib
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from support import programs
from support.cluster import COMMAND_SECONDS, binary
from support.gateways import Site, User, open_site

S3 = "arn:aws:s3:::"


class Example:
    def __init__(self, site: Site, directory: Path, port: int) -> None:
        self.site, self.directory, self.port = site, directory, port
        self.url = f"http://127.0.0.1:{port}"

    def shell(self, script: str) -> subprocess.CompletedProcess[str]:
        path = [str(Path(sys.executable).parent), str(binary().parent), os.environ["PATH"]]
        env = {
            **os.environ,
            **self.site.servers.env,
            "PATH": os.pathsep.join(path),
            "AWS_ENDPOINT_URL": f"http://{self.site.writer.aws}/~all/",
            "AWS_MAX_ATTEMPTS": "1",
        }
        return subprocess.run(
            ["bash", "-ec", script],
            cwd=self.directory,
            env=env,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
        )

    def analyst(self, command: str) -> subprocess.CompletedProcess[str]:
        return self.shell(f". ./analyst.env; {command}")

    def client(self, user: User) -> Any:
        session = boto3.Session(user.credentials.access_key, user.credentials.secret_key)
        config = Config(signature_version="s3v4", retries={"total_max_attempts": 1})
        return session.client("s3", endpoint_url=self.url, config=config)


@contextlib.contextmanager
def open_example(directory: Path, nodes: Path) -> Iterator[Example]:
    with open_site(nodes, "--gateways-s3-hosts", "127.0.0.1") as site:
        port, store = next(site.ports), next(site.ports)
        site.copy_example("s3", directory, port, store)
        example = Example(site, directory, port)
        done = example.shell("bash setup.sh")
        assert done.returncode == 0, done.stderr
        [arguments] = re.findall(r"^rclone (.*) &$", (directory / "README.md").read_text(), re.M)
        rclone = [programs.from_conda("rclone=1", "rclone"), *arguments.split()]
        with (
            programs.running(rclone, directory, store),
            programs.running(programs.nginx(directory), directory, port),
        ):
            yield example


def error_code(call: Callable[..., Any], **parameters: Any) -> str:
    with pytest.raises(ClientError) as error:
        call(**parameters)
    return str(error.value.response["Error"]["Code"])
