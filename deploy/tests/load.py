"""Continuous writes, reads and checks, as a cluster's clients would send them.

The AWS calls use boto3's default retries. The gRPC checks get no retry.
"""

import itertools
import json
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable

import boto3
from support import eventually, sh

POLICY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}],
}
PAUSE_SECONDS = 0.25


class Load:
    """Runs for the length of a `with` block, and fails the test if any call fails."""

    def __init__(self, write_url: str, read_url: str, check_address: str):
        self.writer = boto3.client("iam", endpoint_url=f"{write_url}/~quorum/")
        self.reader = boto3.client("iam", endpoint_url=read_url)
        self.check_address = check_address
        self.name = f"load-{uuid.uuid4().hex[:8]}"
        self.numbers = itertools.count()
        self.acknowledged: set[str] = set()
        self.calls: Counter[str] = Counter()
        self.failures: list[str] = []
        self.slowest_seconds = 0.0
        self.stop = threading.Event()
        self.repeated: list[Callable[[], None]] = [self.write, self.read, self.check]
        setup = boto3.client("iam", endpoint_url=f"{write_url}/~all/")
        self.arn = setup.create_user(UserName=self.name)["User"]["Arn"]
        setup.put_user_policy(UserName=self.name, PolicyName="p", PolicyDocument=json.dumps(POLICY))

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
                thread.join()
        assert not self.failures, "\n".join(self.failures)

    def __str__(self) -> str:
        calls = ", ".join(f"{count} {kind}s" for kind, count in sorted(self.calls.items()))
        return f"{calls}; {len(self.failures)} failed; slowest {self.slowest_seconds:.1f} s"

    def assert_stored_at(self, url: str) -> None:
        pages = boto3.client("iam", endpoint_url=url).get_paginator("list_users").paginate()
        assert self.acknowledged
        assert not self.acknowledged - set(pages.search("Users[].UserName")), url

    def write(self) -> None:
        name = f"{self.name}-{next(self.numbers)}"
        self.writer.create_user(UserName=name)
        self.acknowledged.add(name)

    def read(self) -> None:
        assert self.reader.get_user(UserName=self.name)["User"]["Arn"] == self.arn

    def check(self) -> None:
        sh(
            f"writ check --endpoint {self.check_address} --verdict-only "
            f"--principal {self.arn} --action s3:GetObject --resource '*'"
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
