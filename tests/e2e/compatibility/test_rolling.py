"""A rolling upgrade from a released version under load loses no acknowledged write.

`tests/soak rolling` runs this. If this build has the feature level of the release,
the nodes then go back to the release under the same load.
"""

import contextlib
import itertools
import json
import os
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import released
from botocore.exceptions import BotoCoreError, ClientError
from support.calls import allow, new_user_key, of
from support.cluster import (
    START_SECONDS,
    STOP_SECONDS,
    WRITER_NUMBERS,
    WRITERS,
    Credentials,
    binary,
    dev_cluster,
    eventually,
    token_of,
)
from support.collector import Collector
from support.operations import OPERATIONS_SERVICE, over_http
from support.people import link_fields
from support.regions import REPLICA
from support.restored import succeeds
from support.sign_in import Client, add_user

RELEASED = os.environ.get("WRIT_RELEASED_BIN")
# Without the variable, the tests are deselected.
RELEASED_LEVEL = released.feature_level(os.environ["WRIT_RELEASE"]) if RELEASED else 0
# Each running node completes this many rounds of load between two steps of the upgrade.
ROUNDS_PER_STEP = 20
LIFETIME = "writ_certificate_lifetime_seconds"

pytestmark = pytest.mark.soak("WRIT_RELEASED_BIN")


@pytest.fixture
def cluster(tmp_path):
    with contextlib.ExitStack() as stack:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("WRIT_BIN", RELEASED)
            cluster = stack.enter_context(dev_cluster(tmp_path))
        yield cluster


@pytest.fixture
def collector():
    with Collector("grpc") as collector:
        yield collector


@pytest.mark.parametrize("leader", ["released", "upgraded"])
@pytest.mark.parametrize("profile", ["compatible", "production"])
def test_a_rolling_upgrade_under_load_loses_nothing(
    collector, cluster, monkeypatch, profile, leader
):
    """`leader` is the version that leads while only one writer still runs the release."""
    if profile == "production":
        succeeds(cluster.writ("profile", "set", "production"))
    monkeypatch.setenv("WRIT_OTLP_ENDPOINT", collector.url)
    cluster.iam(1).create_user(UserName="before")
    key = cluster.iam(1, prefix="~all").create_access_key(UserName="before")["AccessKey"]
    sessions = Sessions(cluster, Credentials.of(key))
    add_user(cluster, "ada")
    browser = Client(cluster)
    assert browser.sign_in("ada").status_code == 303
    load = Load(cluster)

    def change_version(number: int, old: Path, new: Path):
        with load.running():
            load.advance()
            assert program(cluster, number) == old != new
            replace(cluster, number, new, load)
            assert program(cluster, number) == new
            load.advance()
        # Both versions accept a session from the release, and one from this build.
        later = Client(cluster)
        assert later.sign_in("ada").status_code == 303
        assert browser.names_at_all_writers() == later.names_at_all_writers() == {"ada"}
        # Nodes compare digests only at equal version vectors, so the load pauses here.
        cluster.wait("--timeout", "60s")
        cluster.assert_equal_digests()
        sessions.add_and_use_all()
        for reader in cluster.numbers():
            pages = cluster.iam(reader).get_paginator("list_users").paginate()
            users = set(pages.search("Users[].UserId"))
            assert not load.kept - users, f"node {reader} lost users"
            assert not load.deleted & users, f"node {reader} lost deletions"
            sts = cluster.sts(reader, key["AccessKeyId"], key["SecretAccessKey"])
            assert sts.get_caller_identity()["Arn"].endswith("/before")

    last = leader_of(cluster)
    for number in set(cluster.numbers()) - {last}:
        change_version(number, Path(RELEASED).resolve(), binary())
    if leader == "upgraded":
        with load.running():
            replace(cluster, last, Path(RELEASED).resolve(), load, awaits_election=True)
    assert (leader_of(cluster) == last) == (leader == "released")
    with load.running():
        assert cluster.iam(last, prefix="~confirmed").create_user(UserName="through-raft")
    change_version(last, Path(RELEASED).resolve(), binary())
    level = await_current_level(cluster)
    eventually(lambda: Client(cluster).sign_in("ada").status_code == 303, START_SECONDS)
    sessions.add_and_use_all()
    eventually(lambda: collector.named("apply"), START_SECONDS, "traced transactions")
    for number in cluster.numbers():
        eventually(lambda n=number: cluster.metric(n, LIFETIME) == 7 * 86_400, START_SECONDS)
    if level == RELEASED_LEVEL:
        # No level keeps the release out, so it must read all that this build has written.
        for number in cluster.numbers():
            change_version(number, binary(), Path(RELEASED).resolve())
    print(f"every node has all {len(load.kept)} users and {len(load.deleted)} deletions")


def test_waits_stay_true_beside_an_old_and_a_new_replica(servers, monkeypatch):
    def start(node, program, **options):
        with monkeypatch.context() as patch:
            patch.setenv("WRIT_BIN", str(program))
            return node.start(**options).ready()

    new, names = binary(), (f"user{serial}" for serial in itertools.count())
    writer, replicas = start(servers.writer("--init"), RELEASED).create_account(), []
    for _ in range(2):
        token = {"WRIT_JOIN_TOKEN": writer.writ("token", "create", "--role", "replica").strip()}
        replica = servers.add("--role", "replica", "--join", writer.grpc)
        replicas.append(start(replica, RELEASED, env=token))

    def write_and_wait(at, *limit):
        name = next(names)
        token = token_of(writer.iam().create_user(UserName=name))
        return name, servers.writ("wait", "--endpoint", at.grpc, "--token", token, *limit)

    def check_waits():
        for at in servers.nodes:
            name, done = write_and_wait(at)
            assert done.returncode == 0, done.stdout + done.stderr
            assert all(node.iam().get_user(UserName=name) for node in replicas)
        for paused, other in replicas, replicas[::-1]:
            paused.process.send_signal(signal.SIGSTOP)
            for at in writer, other:
                _, done = write_and_wait(at, "--timeout", "1s")
                assert done.returncode == 3 and f"node {paused.identity()['node']}: " in done.stdout
            paused.process.send_signal(signal.SIGCONT)

    for node in replicas[0], writer, replicas[1]:
        node.stop()
        start(node, new)
        check_waits()
    for replica in replicas:
        replica.stop()
        start(replica, new)
    check_waits()


def test_an_upgraded_replica_keeps_no_key_of_a_released_writer(cluster):
    kill_and_choose(cluster, REPLICA, binary())
    cluster.restart(REPLICA)
    assert cluster.sts(REPLICA).get_caller_identity()
    with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
        cluster.sts(REPLICA, cluster.administrator.access_key_id, "x" * 40).get_caller_identity()
    for number in WRITER_NUMBERS:
        cluster.kill(number)
    with pytest.raises(ClientError, match="no writer can be asked for the signing key"):
        cluster.sts(REPLICA).get_caller_identity()


def test_both_versions_grant_and_a_node_below_the_clusters_level_refuses(cluster):
    iam = cluster.iam(1, prefix="~all")
    iam.create_group(GroupName="oncall")
    iam.put_group_policy(GroupName="oncall", PolicyName="p", PolicyDocument=allow("iam:*"))
    key = new_user_key(cluster, "ada")

    def grant():
        subject = ("--user", "ada", "--group", "oncall", "--for", "1h")
        return cluster.writ("grant", *subject, "--endpoint", cluster.grpc(1))

    for number in cluster.numbers():
        done = grant()
        assert done.returncode == 0, done
        cluster.wait()
        for reader in cluster.numbers():
            of(cluster, "iam", reader, key).list_users()
        kill_and_choose(cluster, number, binary())
        cluster.restart(number)
    eventually(lambda: grant().returncode == 0, START_SECONDS)
    for number in cluster.numbers():
        of(cluster, "iam", number, key).list_users()

    if await_current_level(cluster) == RELEASED_LEVEL:
        return
    # A node that goes back to the release would ignore the data of the higher level.
    for number in 3, 4:
        kill_and_choose(cluster, number, Path(RELEASED).resolve())
        process = cluster.start_again(number)
        try:
            eventually(lambda n=number, p=process: refuses(cluster, n, key, p), START_SECONDS)
        finally:
            process.kill()


def test_both_versions_share_leases_keys_and_links(cluster):
    """Both versions issue and revoke, under a profile in which every node needs a lease."""
    succeeds(cluster.writ("profile", "set", "production", "--deadline=all", "--lease=30s"))
    for upgraded in REPLICA, 1, 2:
        kill_and_choose(cluster, upgraded, binary())
        cluster.restart(upgraded)
        for writer in 1, WRITERS:
            name, at = f"user-{upgraded}-{writer}", ("--endpoint", cluster.grpc(writer))
            iam = cluster.iam(writer)
            iam.create_user(UserName=name)
            iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=allow("iam:Get*"))
            made = iam.create_service_specific_credential(
                UserName=name, ServiceName=OPERATIONS_SERVICE
            )
            key = made["ServiceSpecificCredential"]["ServiceCredentialSecret"]
            link = link_fields(succeeds(cluster.writ("user", "link", name, *at)))
            cluster.wait("--timeout", "60s")
            assert statuses(cluster, key, link) == ({200}, {200})
            succeeds(cluster.writ("user", "disable", name, *at))
            assert statuses(cluster, key, link) == ({401}, {403})
        cluster.assert_equal_digests()


def test_both_versions_doubt_the_same_resets(cluster):
    """An upgraded writer resets two users, while a released one promotes them."""
    iam, key = cluster.iam(1, prefix="~all"), new_user_key(cluster, "desk")
    iam.attach_user_policy(UserName="desk", PolicyArn="arn:aws:iam::aws:policy/WritHelpDesk")
    for service in "iam", "kubernetes":
        iam.create_user(UserName=service)
        iam.create_login_profile(UserName=service, Password="Correct1horse")
    kill_and_choose(cluster, 1, binary())
    cluster.restart(1)
    cluster.wait("--timeout", "60s")
    for number in 2, WRITERS, REPLICA:
        cluster.kill(number)
    for service in "iam", "kubernetes":
        of(cluster, "iam", 1, key).update_login_profile(UserName=service, Password="Paper3clip!")
    cluster.kill(1)
    cluster.restart_together(2, WRITERS)
    for service in "iam", "kubernetes":
        promotion = {"PolicyName": "p", "PolicyDocument": allow(f"{service}:*")}
        cluster.iam(WRITERS).put_user_policy(UserName=service, **promotion)
    cluster.restart_together(1, REPLICA)
    cluster.wait("--timeout", "60s")
    listing = "conflicts", "list", "--endpoint"
    [conflicts] = {cluster.writ(*listing, cluster.grpc(it)).stdout for it in WRITER_NUMBERS}
    assert "user iam: login profile" in conflicts
    cluster.assert_equal_digests()


def await_current_level(cluster) -> int:
    """Waits until every node knows that all have this build's feature level, and returns it."""
    level = int(re.search(r"feature level (\d+)", cluster.writ("version").stdout)[1])

    def levels():
        views = map(cluster.status, cluster.numbers())
        return {node["feature_level"] for view in views for node in view["nodes"]}

    eventually(lambda: levels() == {level}, START_SECONDS, f"feature level {level}")
    return level


def statuses(cluster, api_key: str, link: dict[str, str]) -> tuple[set[int], set[int]]:
    """The answers to the API key, and to the sign-in link. A limited replica has no console."""
    endpoints = map(cluster.endpoint, cluster.numbers())
    return (
        {over_http(endpoint, "GetMfaRequirement", api_key, {})[0] for endpoint in endpoints},
        {Client(cluster, it).get("set-password", **link).status_code for it in WRITER_NUMBERS},
    )


def refuses(cluster, number, key, process) -> bool:
    """Fails if the node serves. Returns true once it has refused a call, or has exited."""
    with pytest.raises((BotoCoreError, ClientError)) as refused:
        of(cluster, "iam", number, key).list_users()
    return refused.errisinstance(ClientError) or process.poll() is not None


def replace(cluster, number: int, new: Path, load: "Load", awaits_election=False):
    # The command line cannot be read after the exit.
    cluster.node_command(number)
    pid = cluster.node(number).pid
    load.down = number
    os.kill(pid, signal.SIGTERM)
    eventually(lambda: not cluster._runs(pid), STOP_SECONDS, f"the end of node {number}")
    # This waits for the node's ports.
    kill_and_choose(cluster, number, new)
    load.advance()
    if awaits_election:
        other = min(set(WRITER_NUMBERS) - {number})
        eventually(lambda: leader_of(cluster, other) != number, START_SECONDS, "another leader")
    cluster.restart(number)
    load.down = None


def kill_and_choose(cluster, number: int, new: Path):
    """Kills a node, and chooses the program for its next start."""
    command = [str(new), *cluster.node_command(number)[1:]]
    cluster.kill(number)
    (cluster.directory / f"command-{number}.json").write_text(json.dumps(command))


def leader_of(cluster, asked: int = 1) -> int:
    return int(eventually(lambda: cluster.metric(asked, "writ_raft_leader"), START_SECONDS))


def program(cluster, number: int) -> Path:
    return Path(f"/proc/{cluster.node(number).pid}/exe").resolve()


class Sessions:
    """Role sessions from every stage of the upgrade. Each must work at every node until the end."""

    def __init__(self, cluster, key):
        self.cluster, self.key = cluster, key
        trust = {
            "Effect": "Allow",
            "Principal": {"AWS": "123456789012"},
            "Action": "sts:AssumeRole",
        }
        iam = cluster.iam(1, prefix="~all")
        role = iam.create_role(
            RoleName="ops", AssumeRolePolicyDocument=json.dumps({"Statement": trust})
        )
        self.role = role["Role"]["Arn"]
        iam.put_role_policy(RoleName="ops", PolicyName="all", PolicyDocument=allow("*"))
        iam.put_user_policy(UserName="before", PolicyName="sts", PolicyDocument=allow("sts:*"))
        self.issued = [self._assume(1, key)]

    def add_and_use_all(self):
        for number in range(1, WRITERS + 1):
            self.issued += [self._assume(number, self.key), self._assume(number, self.issued[0])]
        for session, number in itertools.product(self.issued, self.cluster.numbers()):
            iam = of(self.cluster, "iam", number, session)
            iam.get_user(UserName="before")
            if number <= WRITERS:
                iam.tag_user(UserName="ada", Tags=[{"Key": f"node{number}", "Value": "up"}])

    def _assume(self, number, key):
        sts = of(self.cluster, "sts", number, key)
        return Credentials.of(
            sts.assume_role(RoleArn=self.role, RoleSessionName="up")["Credentials"]
        )


class Load:
    """One client per node, without retries. Only calls to the node that is down may fail."""

    def __init__(self, cluster):
        self.clients = {number: cluster.iam(number) for number in cluster.numbers()}
        self.rounds = dict.fromkeys(self.clients, 0)
        self.serial = itertools.count()
        self.kept, self.deleted = set(), set()
        self.down = None
        self.stop = threading.Event()

    @contextlib.contextmanager
    def running(self):
        self.stop.clear()
        with ThreadPoolExecutor(len(self.clients)) as pool:
            workers = [pool.submit(self._work, number) for number in self.clients]
            try:
                yield
            finally:
                self.stop.set()
                for worker in workers:
                    worker.result()

    def advance(self):
        goals = {n: done + ROUNDS_PER_STEP for n, done in self.rounds.items() if n != self.down}
        eventually(lambda: all(self.rounds[n] >= goals[n] for n in goals), START_SECONDS, "load")

    def _work(self, number: int):
        while not self.stop.is_set():
            was_down = self.down == number
            try:
                self._round(number)
                self.rounds[number] += 1
            except (BotoCoreError, ClientError):
                if not was_down and self.down != number:
                    raise
                self.stop.wait(0.05)

    def _round(self, number: int):
        iam = self.clients[number]
        iam.get_user(UserName="before")
        if number > WRITERS:
            return
        serial = next(self.serial)
        user = iam.create_user(UserName=f"user-{serial}")["User"]
        if serial % 3:
            self.kept.add(user["UserId"])
        else:
            iam.delete_user(UserName=user["UserName"])
            self.deleted.add(user["UserId"])
