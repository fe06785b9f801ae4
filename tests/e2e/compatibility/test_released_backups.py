"""API keys, SCIM users, console users and instances survive an upgrade and a restore.

Each test runs on a release's data directory, and on the backup that the release made of it.
"""

import shutil

import pytest
import released
from support.agents import Agent
from support.calls import refusal
from support.restored import Restored, succeeds
from support.sign_in import Client

RECORDINGS = sorted(path.parent for path in released.DIRECTORY.glob("*/writ.backup"))


def test_the_backup_returns_the_recorded_answers(restored, expected):
    for call, parameters, recorded in expected["reads"]:
        assert (
            released.answer_as_recorded(restored.iam(1), call, parameters, recorded) == recorded
        ), call


def test_checks_and_scim_reads_return_the_recorded_answers(target, expected):
    released.assert_http_answers(target, expected["api_keys"], expected["http"])


def test_commands_print_the_recorded_json(target, expected):
    released.assert_command_output(target, expected.get("commands", []))


def test_only_an_active_key_of_an_enabled_user_authenticates(target, expected):
    for number in target.numbers():
        for key in expected["keys"]:
            sts = target.sts(number, key["AccessKeyId"], key["SecretAccessKey"])
            if key["Status"] == "Active" and not key.get("UserDisabled"):
                assert sts.get_caller_identity()["Arn"].endswith("/" + key["UserName"])
            else:
                assert refusal(sts.get_caller_identity)[:2] == ("InvalidClientTokenId", 403)


def test_the_console_user_signs_in_with_only_its_password(target, expected):
    client, user, account = (
        Client(target),
        expected["console"]["user"],
        expected["console"]["account"],
    )
    client.sign_in(user, "Wrong-password-1", account=account)
    assert client.name() is None
    client.sign_in(user, expected["password"], account=account)
    assert client.name() == user


def test_the_enrolled_agent_gets_credentials_without_a_token(target, upgraded, expected, tmp_path):
    state = shutil.copytree(upgraded.directory / "agent", tmp_path / "agent")
    with Agent(state, [target.endpoint(1)]) as agent:
        credentials = agent.credentials(role=expected["instance"].split("/")[1])
    assert target.sts(1, *credentials).get_caller_identity()["Arn"] == expected["instance"]


@pytest.fixture(scope="module", params=RECORDINGS, ids=lambda path: path.name)
def recording(request):
    return request.param


@pytest.fixture(scope="module")
def expected(recording):
    return released.expected(recording.name)


@pytest.fixture(params=["upgraded", "restored"])
def target(request, upgraded, restored):
    return upgraded if request.param == "upgraded" else restored


@pytest.fixture(scope="module")
def upgraded(recording, tmp_path_factory):
    with released.upgraded(recording, tmp_path_factory.mktemp("released")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def restored(recording, upgraded, tmp_path_factory):
    with Restored(upgraded, tmp_path_factory.mktemp("restored") / "cluster") as cluster:
        succeeds(cluster.writ("backup", "restore", recording / "writ.backup", *cluster.target))
        cluster.start()
        yield cluster
