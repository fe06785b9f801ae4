"""Continuous writes, reads and checks, as a cluster's clients would send them.

The AWS calls use boto3's default retries, except in `Load.without_retries`.
"""

import contextlib
import itertools
import json
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import boto3
import grpc
from botocore.config import Config
from support import eventually, sh

POLICY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}],
}
PAUSE_SECONDS = 0.25
CALL_SECONDS = 30
# The start of a CheckReply with the verdict ALLOW.
ALLOWED = b"\x08\x01"


class Load:
    """Runs for the length of a `with` block, and fails the test if any call fails."""

    def __init__(self, write_url: str, read_url: str, check_address: str):
        self.urls = f"{write_url}/~quorum/", read_url
        self._connect(Config())
        self.check_address = check_address
        self.name = f"load-{uuid.uuid4().hex[:8]}"
        self.numbers = itertools.count()
        self.acknowledged: set[str] = set()
        self.calls: Counter[str] = Counter()
        self.failures: list[str] = []
        self.slowest_seconds = 0.0
        # The replies that asked the reader for a new connection.
        self.reconnects = 0
        self.stop = threading.Event()
        self.repeated: list[Callable[[], None]] = [self.write, self.read, self.check]
        setup = boto3.client("iam", endpoint_url=f"{write_url}/~all/")
        self.arn = setup.create_user(UserName=self.name)["User"]["Arn"]
        read = json.dumps(POLICY)
        for name, text in {
            "read": read,
            "check": read.replace("s3:GetObject", "writ:Check"),
        }.items():
            setup.put_user_policy(UserName=self.name, PolicyName=name, PolicyDocument=text)
        self.key = sh(f"writ api-key create --user {self.name}")
        sh("writ wait")

    def __enter__(self):
        self.stop.clear()
        self.threads = [
            threading.Thread(target=self._repeat, args=[call], name=call.__name__, daemon=True)
            for call in self.repeated
        ]
        for thread in self.threads:
            thread.start()
        self._await_progress()
        return self

    def __exit__(self, error_type, *_):
        try:
            if error_type is None:
                self._await_progress()
        finally:
            self.stop.set()
            for thread in self.threads:
                thread.join(timeout=330)
                assert not thread.is_alive(), f"a {thread.name} does not end"
        assert not self.failures, "\n".join(self.failures)

    def __str__(self) -> str:
        calls = ", ".join(f"{count} {kind}s" for kind, count in sorted(self.calls.items()))
        return f"{calls}; {len(self.failures)} failed; slowest {self.slowest_seconds:.1f} s"

    @contextlib.contextmanager
    def without_retries(self, ca_file: Path) -> Iterator[None]:
        """Runs with clients that keep their connections open, and send each call once."""
        usual = self.repeated
        self._connect(Config(retries={"total_max_attempts": 1}, read_timeout=CALL_SECONDS))
        try:
            with Channel(self, ca_file) as channel:
                self.repeated = [self.write, self.read, channel.channel_check]
                with self:
                    yield
        finally:
            self.repeated = usual
            self._connect(Config())

    def assert_stored_at(self, url: str) -> None:
        pages = boto3.client("iam", endpoint_url=url).get_paginator("list_users").paginate()
        assert self.acknowledged
        assert not self.acknowledged - set(pages.search("Users[].UserName")), url

    def write(self) -> None:
        name = f"{self.name}-{next(self.numbers)}"
        self.writer.create_user(UserName=name)
        self.acknowledged.add(name)

    def read(self) -> None:
        reply = self.reader.get_user(UserName=self.name)
        assert reply["User"]["Arn"] == self.arn
        self.reconnects += reply["ResponseMetadata"]["HTTPHeaders"].get("connection") == "close"

    def check(self) -> None:
        sh(
            f"writ check --endpoint {self.check_address} --verdict-only "
            f"--principal {self.arn} --action s3:GetObject --resource '*'"
        )

    def _connect(self, config: Config) -> None:
        self.writer, self.reader = (
            boto3.client("iam", endpoint_url=url, config=config) for url in self.urls
        )

    def _repeat(self, call: Callable[[], None]) -> None:
        while not self.stop.wait(PAUSE_SECONDS):
            started = time.monotonic()
            try:
                call()
            except Exception as error:
                self.failures.append(f"{time.strftime('%T')} {call.__name__}: {error}")
            self.slowest_seconds = max(self.slowest_seconds, time.monotonic() - started)
            self.calls[call.__name__] += 1

    def _await_progress(self) -> None:
        before = self.calls.copy()

        def check() -> None:
            assert all(self.calls[each.name] >= before[each.name] + 3 for each in self.threads)

        eventually(check)


class Channel(contextlib.ExitStack):
    """One gRPC channel, which a service would keep open for all its checks."""

    def __init__(self, load: Load, ca_file: Path):
        super().__init__()
        credentials = grpc.ssl_channel_credentials(ca_file.read_bytes())
        options = [("grpc.ssl_target_name_override", "writ")]
        channel = self.enter_context(grpc.secure_channel(load.check_address, credentials, options))
        self.call = channel.unary_unary("/writ.v1.Authorization/Check")
        self.metadata = [("authorization", f"Bearer {load.key}")]
        # The fields 1 to 3 of CheckRequest, each shorter than 128 bytes.
        texts = enumerate([load.arn, "s3:GetObject", "*"], start=1)
        self.request = b"".join(bytes([n << 3 | 2, len(text)]) + text.encode() for n, text in texts)

    def channel_check(self) -> None:
        reply = self.call(self.request, metadata=self.metadata, timeout=CALL_SECONDS)
        assert reply.startswith(ALLOWED), reply
