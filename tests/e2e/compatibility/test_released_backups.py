"""API keys, SCIM users, console users and instances survive an upgrade and a restore.

Each test runs on a release's data directory, and on restores from its backup and from its archive.
"""

import contextlib
import shutil

import pytest
import released
from support.agents import Agent
from support.calls import refusal
from support.sign_in import Client

RELEASES = [release for release in released.RELEASES if released.sources(release)]


def test_the_backup_returns_the_recorded_answers(restored, expected):
    for cluster in restored:
        iam = cluster.iam(1)
        for call, parameters, recorded in released.reads(expected):
            answer = released.answer_as_recorded(iam, call, parameters, recorded)
            assert answer == recorded, (cluster.directory.name, call)


def test_checks_and_scim_reads_return_the_recorded_answers(targets, upgraded, expected):
    for target in targets:
        calls = expected["http"] + expected.get("http_unrestored", []) * (target is upgraded)
        released.assert_http_answers(target, expected["api_keys"], calls)


def test_commands_print_the_recorded_json(targets, expected):
    for target in targets:
        released.assert_command_output(target, expected.get("commands", []))


def test_only_an_active_key_of_an_enabled_user_authenticates(targets, expected):
    for target in targets:
        for number in target.numbers():
            assert_keys(target, number, expected)


def test_the_console_user_signs_in_with_only_its_password(targets, expected):
    user, account = expected["console"]["user"], expected["console"]["account"]
    for client in map(Client, targets):
        client.sign_in(user, "Wrong-password-1", account=account)
        assert client.name() is None
        client.sign_in(user, expected["password"], account=account)
        assert client.name() == user


def test_the_enrolled_agent_gets_credentials_without_a_token(targets, upgraded, expected, tmp_path):
    for target in targets:
        state = shutil.copytree(upgraded.directory / "agent", tmp_path / target.directory.name)
        with Agent(state, [target.endpoint(1)]) as agent:
            credentials = agent.credentials(role=expected["instance"].split("/")[1])
        assert target.sts(1, *credentials).get_caller_identity()["Arn"] == expected["instance"]


def assert_keys(cluster, number: int, expected: dict):
    def identify(key):
        return cluster.sts(number, key["AccessKeyId"], key["SecretAccessKey"]).get_caller_identity()

    for key in expected["keys"]:
        if key["Status"] == "Active" and not key.get("UserDisabled") and not key.get("Withheld"):
            assert identify(key)["Arn"].endswith("/" + key["UserName"])
        else:
            assert refusal(identify, key=key)[:2] == ("InvalidClientTokenId", 403), key
    if root := expected.get("other_root"):
        caller = identify(root)
        assert caller["Account"] != cluster.account_id and caller["Arn"].endswith(":root")


@pytest.fixture(scope="module", params=RELEASES)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def expected(release):
    return released.expected(release)


@pytest.fixture(params=["upgraded", "restored"])
def targets(request, upgraded, restored):
    return [upgraded] if request.param == "upgraded" else restored


@pytest.fixture(scope="module")
def upgraded(release, tmp_path_factory):
    with released.upgraded(release, tmp_path_factory.mktemp("released")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def restored(release, upgraded, tmp_path_factory):
    """A cluster from each source."""
    parent = tmp_path_factory.mktemp("restored")
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(released.restored(release, source, upgraded, parent / source))
            for source in released.sources(release)
        ]
