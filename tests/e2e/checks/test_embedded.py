"""A read replica inside an application, driven through `examples/embedded`."""

import contextlib
import re
import signal
import subprocess
from pathlib import Path

import pytest
from support import nodes
from support.check_clients import make_api_key, make_user, policy
from support.cluster import COMMAND_SECONDS, START_SECONDS, binary, eventually, token_of
from support.issuer import Host
from support.servers import ACCOUNT

ALL = policy({"Action": "shop:*"})
OTHER = "222222222222"


class Application:
    def __init__(self, settings, account):
        self.log = settings.with_suffix(".log")
        with self.log.open("a") as errors:
            self.process = subprocess.Popen(
                [binary().with_name("example-embedded"), account, settings],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
            )
        nodes.watch(self.log).writers.append(self.process)

    def ready(self):
        assert self.process.stdout.readline() == "ready\n", self.log.read_text()
        return self

    def ask(self, subject, token="", action="shop:Read"):
        print(subject, action, "*", token, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def end(self):
        self.process.communicate(timeout=COMMAND_SECONDS)
        return self.process.returncode, self.log.read_text()


@pytest.fixture
def writer(servers):
    return servers.writer("--init").start().ready().create_account()


@pytest.fixture
def start(servers, writer):
    """Returns a function that starts the application, always on the same data directory."""
    place, token = servers.add(), writer.writ("token", "create", "--role", "replica").strip()
    with contextlib.ExitStack() as stack:

        def start(more="", account=ACCOUNT):
            settings = servers.directory / "replica.toml"
            settings.write_text(
                f'data_dir = "{place.data_dir}"\nlisten.grpc = "{place.grpc}"\n{more}\n'
                f'join = {{ addresses = ["{writer.grpc}"], token = "{token}" }}\n'
            )
            application = Application(settings, account)
            stack.callback(application.process.wait)
            stack.callback(application.process.kill)
            return application

        yield start


def test_a_providers_keys_survive_a_restart_of_the_application(writer, start, tmp_path, request):
    host, iam = Host(tmp_path), writer.iam()
    request.addfinalizer(host.stop)
    made = iam.create_open_id_connect_provider(Url=host.issuer.url, ClientIDList=["web"])
    make_user(iam, "ada", {"Action": "shop:*"})
    settings = (
        f'web_identity = {{ ca_file = "{host.ca_file}", private_addresses = true }}\n'
        f'gateways.tokens = [{{ provider = "{made["OpenIDConnectProviderArn"]}", '
        'audience = "web", services = ["shop"], name_claim = "sub" }]'
    )
    for _ in range(2):
        application = start(settings).ready()
        assert application.ask(host.issuer.token(sub="ada")) == "allow"
        application.end()
        host.pages.clear()


def test_a_wait_for_all_nodes_covers_the_application(writer, start):
    application = start().ready()
    iam = writer.iam("~all/")
    ada, _ = make_user(iam, "ada")
    key, revoke = make_api_key(iam, "bob", "shop:*")
    assert [application.ask(ada), application.ask(key)] == ["deny", "allow"]
    iam.put_user_policy(UserName="ada", PolicyName="all", PolicyDocument=ALL)
    revoke()
    assert application.ask(ada) == "allow"
    assert application.ask(key) == "deny: InvalidClientTokenId"
    token = token_of(writer.iam().delete_user_policy(UserName="ada", PolicyName="all"))
    assert application.ask(ada, token) == "deny"
    assert application.ask(ada, "no-token").startswith("error: `consistency_token`")
    assert "looks like a credential" in application.ask(key[1:])
    assert application.ask(ada + "x") == "deny: NoSuchEntity"
    assert application.end()[0] == 0
    assert start().ready().ask(ada) == "deny"


def test_another_accounts_administrator_gets_nothing(servers, writer, start):
    printed = writer.writ("account", "create", OTHER)
    keys = {name.lower(): value for name, value in re.findall(r"(AWS_\w+KEY\w*)=(\S+)", printed)}
    iam = servers.client(f"http://{writer.aws}/", **keys)
    key, _ = make_api_key(iam, "eve", "*")
    application = start().ready()
    assert application.ask(key) == "deny"
    assert application.ask(f"arn:aws:iam::{OTHER}:user/eve") == "deny: NoSuchEntity"


def test_a_lease_fences_a_paused_application_and_stops_a_cut_off_one(servers, writer, start):
    ada, _ = make_user(writer.iam(), "ada", {"Action": "shop:*"})
    application = start("checks.lease_ms = 2000").ready()
    eventually(lambda: application.ask(ada) == "allow", START_SECONDS)
    application.process.send_signal(signal.SIGSTOP)
    revoked = writer.iam("~all/").delete_user_policy(UserName="ada", PolicyName="own")
    assert revoked["ResponseMetadata"]["HTTPHeaders"]["x-writ-fenced"] == "2"
    writer.kill()
    application.process.send_signal(signal.SIGCONT)
    assert application.ask(ada) != "allow"
    assert "no serving lease" in application.ask(ada)
    writer.start().ready()
    eventually(lambda: application.ask(ada) == "deny", START_SECONDS)


def test_the_replica_leaves_the_process_to_the_application(start):
    application = start().ready()
    status = Path(f"/proc/{application.process.pid}/status").read_text()
    caught = int(re.search(r"SigCgt:\s+(\w+)", status)[1], 16)
    assert not any(caught >> (number - 1) & 1 for number in (signal.SIGINT, signal.SIGTERM))
    assert re.search(r"THP_enabled:\s+0", status) is None


def test_a_failed_start_names_its_cause(start):
    running = start().ready()
    status, errors = start().end()
    assert status == 1 and "cannot listen on" in errors
    assert running.end()[0] == 0
    status, errors = start(account=OTHER).end()
    assert status == 1 and f"no account {OTHER}" in errors


def test_the_application_learns_of_its_removal(writer, start):
    application = start().ready()
    writer.writ("node", "remove", "2")
    assert application.process.wait(START_SECONDS) == 1
    assert "was removed" in application.end()[1]
