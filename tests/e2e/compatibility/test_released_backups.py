"""API keys, SCIM users, console users and instances survive an upgrade and a restore.

Each test runs on a release's data directory, and on restores from its backup and from its archive.
"""

import contextlib
import shutil

import pytest
import released
from support.agents import Agent
from support.calls import of
from support.cluster import Credentials
from support.sign_in import Client, find

RELEASES = [release for release in released.RELEASES if released.sources(release)]


def test_the_backup_returns_the_recorded_answers(restored, expected):
    for cluster in restored:
        iam = cluster.iam(1)
        for call, parameters, recorded in released.reads(expected):
            answer = released.answer_as_recorded(iam, call, parameters, recorded)
            assert answer == recorded, (cluster.directory.name, call)


def test_checks_and_scim_reads_return_the_recorded_answers(targets, upgraded, expected):
    for target in targets:
        source = "data" if target is upgraded else target.directory.name
        calls = released.calls_of(expected, source)
        released.assert_http_answers(target, expected["api_keys"], calls)


def test_only_an_active_key_of_an_enabled_user_authenticates(targets, expected):
    for target in targets:
        released.assert_keys(target, expected["keys"])
        assert_root_keys(target, expected)


def test_the_console_keeps_its_passwords_passkeys_and_pages(targets, expected):
    user, account = expected["console"]["user"], expected["console"]["account"]
    for client in map(Client, targets):
        client.sign_in(user, "Wrong-password-1", account=account)
        assert client.name() is None
        client.sign_in(user, expected["password"], account=account)
        assert client.name() == user
        assert_sign_in_data(client.cluster, expected)


def test_the_enrolled_agent_gets_credentials_without_a_token(targets, upgraded, expected, tmp_path):
    for target in targets:
        state = shutil.copytree(upgraded.directory / "agent", tmp_path / target.directory.name)
        with Agent(state, [target.endpoint(1)]) as agent:
            credentials = agent.credentials(role=expected["instance"].split("/")[1])
        assert target.sts(1, *credentials).get_caller_identity()["Arn"] == expected["instance"]


def test_commands_print_the_recorded_json(targets, expected):
    """This test comes last, because some commands decide conflicts."""
    for target in targets:
        released.assert_commands(target, expected)


def assert_root_keys(cluster, expected: dict):
    for name in expected.keys() & {"root", "other_root"}:
        for number in cluster.numbers():
            sts = of(cluster, "sts", number, Credentials.of(expected[name]))
            caller = sts.get_caller_identity()
            assert caller["Arn"].endswith(":root")
            assert (caller["Account"] == cluster.account_id) == (name == "root")


def assert_sign_in_data(cluster, expected: dict):
    for user in expected.get("refused_passwords", ()):
        client = Client(cluster)
        reply = client.sign_in(user, expected["password"])
        assert reply.status_code == 403 and client.name() is None, user
    if passkey := expected.get("passkey"):
        page = Client(cluster).sign_in(passkey["user"], expected["password"])
        assert find(page, "//@data-transports").split(",") == passkey["transports"]
    for path, text in expected.get("pages", ()):
        assert text in find(Client(cluster).get(path), "//body"), path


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
