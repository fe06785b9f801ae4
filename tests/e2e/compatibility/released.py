"""Code shared by the compatibility tests and the script that records a release."""

import contextlib
import copy
import datetime
import json
import os
import subprocess
import time
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path
from unittest import mock

import requests
from interface import output_of
from support import locks, programs
from support.calls import refusal
from support.client_requests import signing_clock
from support.cluster import (
    PORT_RANGE,
    PORTS_PER_CLUSTER,
    ROOT,
    START_SECONDS,
    Cluster,
    dev_cluster,
    eventually,
)
from support.restored import Restored, succeeds

DIRECTORY = ROOT / "tests" / "released"
RELEASES = sorted(path.parent.name for path in DIRECTORY.glob("*/expected.json"))
# A data directory records the nodes' addresses, so it must start on the same ports every time.
# These lie below the range that `free_base_port` uses.
BASE_PORT = 19900
# These members change as a test uses the data, and as grants end.
UNSTEADY_MEMBERS = ["AttachmentCount", "PasswordLastUsed", "RoleLastUsed"]


def entries() -> list[str]:
    """The lines of the latest release's interface. No other release has one."""
    (path,) = DIRECTORY.glob("*/interface.txt")
    return path.read_text().splitlines()


def having(member: str) -> list[str]:
    """The releases whose `expected.json` has a member."""
    return [release for release in RELEASES if member in expected(release)]


def expected(release: str) -> dict:
    """A release's credentials and answers."""
    return json.loads((DIRECTORY / release / "expected.json").read_text())


def feature_level(release: str) -> int:
    """The level that a release's nodes saved. The first release saved none."""
    command = ["tar", "-xOf", DIRECTORY / release / "data.tar.xz", "node1/node.toml"]
    return tomllib.loads(subprocess.check_output(command, text=True)).get("feature_level", 1)


def sources(release: str) -> list[str]:
    """The sources from which a cluster can be restored: `backup`, `archive`, both or none."""
    has_backup = (DIRECTORY / release / "writ.backup").exists()
    return ["backup"] * has_backup + ["archive"] * expected(release).get("has_archive", False)


@contextlib.contextmanager
def clocks_at(seconds: int) -> Iterator[None]:
    """Shifts the clocks of this process's clients, and of the programs that it starts."""
    offset = round(seconds - time.time())
    clock = {
        "LD_PRELOAD": programs.libfaketime(),
        "FAKETIME": f"{offset:+}",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "NO_FAKE_STAT": "1",
    }
    with mock.patch.dict(os.environ, clock), signing_clock(seconds=offset):
        yield


@contextlib.contextmanager
def running(
    directory: Path,
    base_port: int = BASE_PORT,
    env: dict[str, str] | None = None,
    flags: Sequence[str] = (),
) -> Iterator[Cluster]:
    """Runs `writ dev` on the ports of a recorded data directory."""
    with locks.hold(f"ports-{base_port}"), dev_cluster(directory, env, flags, base_port) as cluster:
        yield cluster


@contextlib.contextmanager
def upgraded(release: str, directory: Path) -> Iterator[Cluster]:
    """Runs this build on a copy of a release's data directory, with its settings and archive."""
    unpack(release, directory)
    base_port = expected(release).get("base_port", BASE_PORT)
    assert base_port + PORTS_PER_CLUSTER <= PORT_RANGE.start, "other tests may use these ports"
    # The CA's path in the settings is relative to the nodes' working directory.
    paths = {"WRIT_ARCHIVE_URL": "archive", "WRIT_WEB_IDENTITY_CA_FILE": "issuer-ca.pem"}
    env = {name: str(directory / it) for name, it in paths.items() if (directory / it).exists()}
    flags = [f"--config={path}" for path in directory.glob("writ.toml")]
    with running(directory, base_port, env, flags) as cluster:
        yield cluster


@contextlib.contextmanager
def restored(release: str, source: str, original: Cluster, directory: Path) -> Iterator[Restored]:
    """Runs one node of this build, restored from one of the release's `sources`."""
    with Restored(original, directory) as cluster:
        if source == "archive":
            # The original cluster has added objects of this build to its own copy.
            unpack(release, directory, "archive")
            arguments = ["--archive", directory / "archive"]
        else:
            arguments = [DIRECTORY / release / "writ.backup"]
        # Without the second flag, the old nodes would make each wait fail.
        arguments += ["--keep-sessions", "--old-nodes-stopped"]
        succeeds(cluster.writ("backup", "restore", *arguments, *cluster.target))
        cluster.start()
        yield cluster


def unpack(release: str, directory: Path, *members: str) -> None:
    command = ["tar", "--no-same-owner", "-xf", DIRECTORY / release / "data.tar.xz", *members]
    subprocess.run(command, cwd=directory, check=True)


def answer(client, call: str, parameters: dict) -> dict:
    """The reply to a boto3 call as JSON data, with times in seconds since 1970."""
    reply = getattr(client, call)(**parameters)
    del reply["ResponseMetadata"]
    return json.loads(json.dumps(reply, default=datetime.datetime.timestamp))


def reads(expected: dict) -> list:
    """The recorded reads. The account's details gain each recorded grant that is still active,
    because the releases up to level 5 omitted those."""
    commands = expected.get("moments", {}).get("soon", {}).get("commands", [])
    grants = [it for call in commands if call[0][:2] == ["grant", "list"] for it in call[1]]
    recorded = copy.deepcopy(expected["reads"])
    users = {it["Arn"]: it for *_, reply in recorded for it in reply.get("UserDetailList", ())}
    for grant in (it for it in grants if users and it["ends_ms"] > time.time() * 1000):
        user, arn = users[grant["holder"]], grant["access"]
        name = arn.rpartition("/")[2]
        if ":group/" in arn:
            user["GroupList"].append(name)
        else:
            user["AttachedManagedPolicies"].append({"PolicyName": name, "PolicyArn": arn})
    return recorded


def answer_as_recorded(client, call: str, parameters: dict, recorded: dict) -> dict:
    """`answer`, without each of the `UNSTEADY_MEMBERS` that the whole recording omits."""
    omitted = {name for name in UNSTEADY_MEMBERS if name not in json.dumps(recorded)}
    text = json.dumps(answer(client, call, parameters))
    return json.loads(text, object_hook=lambda it: {key: it[key] for key in it.keys() - omitted})


def decision(cluster: Cluster, number: int, principal: str, action: str) -> str:
    """One node's decision on an action, from the exit code of `writ check`."""
    request = ("--principal", principal, "--action", action, "--resource", "*")
    done = cluster.writ("check", "--endpoint", cluster.grpc(number), *request)
    assert done.returncode in (0, 4), done.stdout + done.stderr
    return "allow" if done.returncode == 0 else "deny"


def conflicts(cluster: Cluster, number: int) -> list[dict]:
    """One node's open conflicts, without the fields that hold prose."""
    text = output_of(cluster, "conflicts", "list", "-o", "json", "--endpoint", cluster.grpc(number))
    return [
        {key: conflict[key] for key in ("id", "kind", "name")}
        | {
            "sides": [
                [side["node"], side["action"], side["author_arn"]] for side in conflict["sides"]
            ]
        }
        for conflict in json.loads(text)["conflicts"]
    ]


def assert_http_answers(cluster: Cluster, api_keys: dict[str, str], calls: list) -> None:
    """Sends each recorded call to every node."""
    for number in cluster.numbers():
        for key, path, body, status, recorded in calls:
            headers = {"Authorization": f"Bearer {api_keys[key]}"}
            method, url = "GET" if body is None else "POST", cluster.endpoint(number) + path
            reply = requests.request(method, url, headers=headers, json=body, timeout=60)
            assert reply.status_code == status, (number, path, reply.text)
            assert recorded_part(reply.json(), recorded) == recorded, (number, path, body)


def calls_of(expected: dict, source: str) -> list:
    """The recorded HTTP calls for the nodes' `data`, the `backup` or the `archive`."""
    calls = expected["http"] + expected.get("http_by_source", {}).get(source, [])
    return calls + expected.get("http_unrestored", []) * (source == "data")


def assert_keys(cluster: Cluster, keys: list[dict]) -> None:
    """Signs a call to every node with each recorded access key."""
    for number in cluster.numbers():
        for key in keys:
            sts = cluster.sts(number, key["AccessKeyId"], key["SecretAccessKey"])
            if key["Status"] == "Active" and not (key.get("UserDisabled") or key.get("Withheld")):
                assert sts.get_caller_identity()["Arn"].endswith("/" + key["UserName"])
            else:
                refused = refusal(sts.get_caller_identity)[:2]
                assert refused == ("InvalidClientTokenId", 403), (number, key)


def assert_commands(cluster: Cluster, expected: dict) -> None:
    """Runs the recorded `commands`, and then checks the answers in `afterwards`."""
    assert_command_output(cluster, expected.get("commands", []))
    if afterwards := expected.get("afterwards"):
        assert_http_answers(cluster, expected["api_keys"], afterwards["http"])
        assert_keys(cluster, afterwards["keys"])


def assert_command_output(cluster: Cluster, commands: list) -> None:
    """Runs each recorded command. Its JSON may have gained members."""
    for arguments, recorded, *status in commands:
        if recorded == {"name": "compatible"}:
            recorded = {"name": "production"}
            eventually(lambda: not cluster.writ("profile", "show").returncode, START_SECONDS)
        done = cluster.writ(*arguments)
        assert [done.returncode] == (status or [0]), (arguments, done.stdout, done.stderr)
        if recorded is None:
            continue
        printed = json.loads(done.stdout, object_hook=_with_array_members)
        # Up to 0.5.0, a list was a bare array.
        if isinstance(recorded, list):
            (printed,) = (it for it in printed.values() if isinstance(it, list))
        assert recorded_part(printed, recorded) == recorded, (arguments, printed)


def _with_array_members(printed: dict) -> dict:
    """Adds the members that the bare arrays had: times as text, and a null for no document."""
    times = {
        name: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(printed[f"{name}_ms"] // 1000))
        for name in ("at", "created", "ends", "expires")
        if printed.get(f"{name}_ms")
    }
    return {"document": None} | times | printed


def recorded_part(current, recorded):
    """Drops the members that the recording omits, such as addresses and consistency tokens."""
    if isinstance(current, dict) and isinstance(recorded, dict):
        kept = recorded.keys() & current.keys()
        return {key: recorded_part(current[key], recorded[key]) for key in kept}
    if isinstance(current, list) and isinstance(recorded, list) and len(current) == len(recorded):
        return list(map(recorded_part, current, recorded))
    return current
