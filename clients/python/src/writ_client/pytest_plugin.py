"""The pytest fixture `writ_dev`: a new account in a real cluster, with lag and faults.

One cluster serves all tests of a process. It starts when a test first needs it.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator

import pytest

from ._client import Client
from ._errors import WritError
from ._replies import Json
from ._signing import AccessKey

__all__ = ["DevCluster"]

# The command of `writ dev run`. It ends with its input, so the cluster cannot outlive pytest.
_TENANT = "import json, os, sys; print(json.dumps(dict(os.environ)), flush=True); sys.stdin.read()"
_VARIABLES = ("AWS_", "WRIT_DEV_", "WRIT_CONTEXT_FILE", "NO_PROXY", "no_proxy", "BOTO_CONFIG")
# The endpoint of a service that Writ lacks stays as it is.
_OTHER_ENDPOINT = re.compile(
    r"AWS_ENDPOINT_URL_(?!(IAM|STS|ORGANIZATIONS|CLOUDTRAIL|ACCESSANALYZER)$).+"
)
# botocore's settings for the files that it reads if the environment names none.
_DEFAULT_FILES = {
    "config_file": "AWS_CONFIG_FILE",
    "credentials_file": "AWS_SHARED_CREDENTIALS_FILE",
}


class DevCluster:
    """A test's account, and the controls of `writ dev`. Nodes count from 1."""

    def __init__(self, program: str, environment: dict[str, str]) -> None:
        self._program = program
        self.environment = dict(environment)
        account = self._run("account")
        self.account_id: str = account["account_id"]
        self.key = AccessKey(account["access_key_id"], account["secret_access_key"])
        self.endpoint = environment["AWS_ENDPOINT_URL"]
        self.environment["AWS_ACCESS_KEY_ID"] = account["access_key_id"]
        self.environment["AWS_SECRET_ACCESS_KEY"] = account["secret_access_key"]

    def node(self, number: int) -> str:
        """Returns the endpoint that sends every call to one node."""
        if url := self.environment.get(f"WRIT_DEV_NODE_{number}"):
            return url
        raise WritError(f"there is no node {number}")

    def client(self) -> Client:
        """Returns a client for checks, which signs as the account's root user."""
        return Client(self.endpoint, self.key)

    def hold(self) -> None:
        """Stops the propagation of changes."""
        self._run("hold")

    def release(self) -> None:
        """Ends a hold, and returns when the connected nodes have every change so far."""
        self._run("release")

    def cut(self, node: int) -> None:
        """Cuts a node off from the other nodes."""
        self._run("cut", node)

    def heal(self) -> None:
        """Ends all cuts."""
        self._run("heal")

    def kill(self, node: int) -> None:
        """Ends a node's process with SIGKILL."""
        self._run("kill", node)

    def pause(self, node: int) -> None:
        """Freezes a node's process."""
        self._run("pause", node)

    def start(self, node: int) -> None:
        """Starts or resumes a node."""
        self._run("start", node)

    def stale_answers(self) -> list[Json]:
        """Returns this account's stale answers so far."""
        report = self._run("report", "--account-id", self.account_id)
        answers: list[Json] = report["stale_answers"]
        return answers

    def _restore(self) -> None:
        """Also ends the faults that the test's own `writ dev` commands made."""
        if skipped := self._run("release")["skipped"]:
            self.heal()
            for node in skipped:
                self.start(node)
            self.release()

    def _run(self, *words: object) -> Json:
        result: Json = json.loads(self._output(*words, "--output=json"))
        return result

    def _output(self, *words: object) -> str:
        directory = self.environment["WRIT_DEV_DIR"]
        command = [self._program, "dev", *map(str, words), "--data-dir", directory]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise WritError(done.stderr.strip())
        return done.stdout


_CLUSTER = pytest.StashKey[DevCluster]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("writ_dev_flags", "Flags of `writ dev run` for the fixture writ_dev", default="")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Adds the stale answers to the output of a failed test."""
    cluster = item.stash.get(_CLUSTER, None)
    if cluster and call.excinfo and call.when != "teardown":
        try:
            text = cluster._output("report", "--account-id", cluster.account_id)
        except WritError as error:
            text = str(error)
        item.add_report_section(call.when, "stale answers", text)


@pytest.fixture(scope="session")
def _writ_dev_cluster(pytestconfig: pytest.Config) -> Iterator[tuple[str, dict[str, str]]]:
    flags = shlex.split(pytestconfig.getini("writ_dev_flags"))
    yield from _running(os.environ.get("WRIT_BIN", "writ"), flags)


def _running(name: str, flags: list[str]) -> Iterator[tuple[str, dict[str, str]]]:
    if not (found := shutil.which(name)):
        pytest.fail(f"cannot find `{name}`: put writ in PATH, or set WRIT_BIN", pytrace=False)
    program, pipe = os.path.abspath(found), subprocess.PIPE
    command = [program, "dev", "run", *flags, "--", sys.executable, "-I", "-c", _TENANT]
    with tempfile.TemporaryFile("w+") as log:
        with subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=log, start_new_session=True
        ) as run:
            if line := run.stdout and run.stdout.readline():
                variables = json.loads(line).items()
                yield program, {key: it for key, it in variables if key.startswith(_VARIABLES)}
        if run.returncode != 0:
            log.seek(0)
            pytest.fail(f"`writ dev run` ended with {run.returncode}:\n{log.read()}", pytrace=False)


@pytest.fixture
def writ_dev(
    _writ_dev_cluster: tuple[str, dict[str, str]],
    monkeypatch: pytest.MonkeyPatch,
    request: pytest.FixtureRequest,
) -> Iterator[DevCluster]:
    """A new account in a cluster with lag. The `AWS_` variables lead to it during the test."""
    cluster = request.node.stash[_CLUSTER] = DevCluster(*_writ_dev_cluster)
    # An earlier release of `writ` lacks the command.
    with contextlib.suppress(WritError):
        cluster._output("mark", request.node.nodeid)
    undo = monkeypatch.undo

    def undo_but_stay() -> None:
        undo()
        _lead_to(cluster, monkeypatch)

    _lead_to(cluster, monkeypatch)
    # The test and its fixtures share `monkeypatch`, whose `undo` would bring real keys back.
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(monkeypatch, "undo", undo_but_stay)
        yield cluster
    cluster._restore()


def _lead_to(cluster: DevCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in list(os.environ):
        if name.startswith("AWS_") and not _OTHER_ENDPOINT.fullmatch(name):
            monkeypatch.delenv(name)
    for name, value in cluster.environment.items():
        if not _OTHER_ENDPOINT.fullmatch(name):
            monkeypatch.setenv(name, value)
    # boto3's default session would keep the credentials of an earlier test.
    if "boto3" in sys.modules:
        monkeypatch.setattr("boto3.DEFAULT_SESSION", None)
    # If a test clears the environment, botocore must not fall back to the developer's files.
    with contextlib.suppress(ImportError):
        settings = importlib.import_module(
            "botocore.configprovider"
        ).BOTOCORE_DEFAUT_SESSION_VARIABLES
        for setting, name in _DEFAULT_FILES.items():
            own, variable, _, convert = settings[setting]
            monkeypatch.setitem(
                settings, setting, (own, variable, cluster.environment[name], convert)
            )
        files = importlib.import_module("botocore.credentials").BotoProvider
        monkeypatch.setattr(files, "DEFAULT_CONFIG_FILENAMES", [])
