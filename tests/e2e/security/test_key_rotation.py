"""`writ keys`: rotations under load, with a node cut off or down, and their guards."""

import contextlib
import itertools
import json
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from support.cluster import START_SECONDS, Credentials, eventually
from support.deployment import QUORUM_SECONDS
from support.restored import kek_of, users
from support.seeds import members, one_cluster, seeded
from support.sign_in import Client, add_user


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


def succeeds(done):
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def fails(done, text):
    assert done.returncode != 0 and text in done.stderr, done.stdout + done.stderr


def drop_old_kek(path):
    """Leaves the last key in the file, and returns a file with the first."""
    old, new = path.read_text().split()
    path.write_text(new)
    path.with_name("old-kek").write_text(old)
    return path.with_name("old-kek")


def new_key(iam, user):
    iam.create_user(UserName=user)
    return Credentials.of(iam.create_access_key(UserName=user)["AccessKey"])


def sign_with(client, key):
    """Changes a client's credentials, which is much faster than creating a client."""
    credentials = client._request_signer._credentials
    credentials.access_key, credentials.secret_key = key.access_key_id, key.secret_access_key
    credentials.token = key.session_token
    return client


@contextlib.contextmanager
def load(hosts):
    """Creates and uses keys and sessions at every node, and yields them. No call may fail."""
    stop, made = threading.Event(), []

    def work(number):
        iam, sts = hosts.client(number), hosts.client(number, "sts")
        for count in itertools.count():
            key = new_key(iam, f"load-{number}-{count}")
            session = Credentials.of(sign_with(sts, key).get_session_token()["Credentials"])
            sign_with(sts, session).get_caller_identity()
            made.extend([key, session])
            if stop.wait(0.3):
                return

    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(hosts.host(n).call, lambda n=n: work(n)) for n in hosts.numbers()]
        try:
            eventually(lambda: len(made) > 10, START_SECONDS, "load")
            yield made
        finally:
            stop.set()
    for call in calls:
        call.result()


def test_rotations_under_load_with_a_writer_cut_off(deployment):
    hosts, before = deployment, deployment.directory / "before.backup"

    def writ(*arguments):
        return hosts.writ(1, *arguments, "--endpoint", hosts.grpc(1))

    def status(*flags):
        return json.loads(succeeds(writ("keys", "status", "-o", "json", *flags)))

    def start(kind):
        return writ("keys", "rotate", kind, "--no-wait").returncode == 0

    kinds, first = ("data", "session", "kek"), status()
    succeeds(writ("backup", "create", before))
    with load(hosts) as made:
        hosts.network.cut_off(3)
        hosts.expect_writ(1, "secret", "--append", hosts.kek)
        for kind in kinds:
            eventually(lambda kind=kind: start(kind), QUORUM_SECONDS, f"the {kind} rotation")
        eventually(lambda: status()["kek"]["waiting_for"] == [3], QUORUM_SECONDS, "the reports")
        resumed = writ("keys", "rotate", "data", "--timeout", "1ms")
        assert resumed.returncode == 3 and "already in progress" in resumed.stderr
        assert "waiting for node 3" in resumed.stdout
        assert status()["removable_kek"] is None
        hosts.network.heal()
        last = status("--wait")
    assert all(last[kind]["current"] != first[kind]["current"] for kind in kinds)
    assert [last[kind]["phase"] for kind in kinds] == ["idle", "expiring", "idle"]
    assert last["removable_kek"] == first["kek"]["current"]
    hosts.wait()
    hosts.assert_equal_digests()

    after, old = hosts.directory / "after.backup", drop_old_kek(hosts.kek)
    succeeds(writ("backup", "create", after))
    for backup, right, wrong in ((before, old, hosts.kek), (after, hosts.kek, old)):
        hosts.expect_writ(1, "backup", "verify", backup, "--kek-file", right)
        fails(hosts.writ(1, "backup", "verify", backup, "--kek-file", wrong), "wrong key")
    hosts.stop()
    with_old = hosts.writ(3, "server", "--data-dir", hosts.data_dir(3), "--kek-file", old)
    fails(with_old, "does not open with this key-encryption key")
    for number in hosts.numbers():
        hosts.start_node(number)
    sts = hosts.client(3, "sts")
    hosts.host(3).call(lambda: [sign_with(sts, key).get_caller_identity() for key in made])
    hosts.stop()


def test_rotation_survives_restarts_and_admits_only_writers_with_the_new_kek(servers):
    (one, two, three), flags = seeded(servers, 3)
    own_kek = shutil.copy(servers.kek, servers.directory / "own-kek")
    three.flags[:2] = ["--kek-command", f"cat {own_kek}"]
    one_cluster([node.start() for node in servers.nodes])
    one.create_account()
    succeeds(servers.writ("secret", "--append", servers.kek))
    one.writ("keys", "rotate", "kek", "--no-wait")
    three.logs("lacks the new key-encryption key")
    only_new = servers.directory / "only-new"
    only_new.write_text(servers.kek.read_text().split()[-1])
    token = {"WRIT_JOIN_TOKEN": one.writ("token", "create", "--role", "writer").strip()}
    early = servers.add("--kek-file", only_new, "--join", one.grpc).start(env=token)
    assert early.process.wait(START_SECONDS) != 0 and len(members(one)) == 3
    servers.nodes.remove(early)
    shutil.rmtree(early.data_dir, ignore_errors=True)
    shutil.copy(servers.kek, own_kek)

    def status():
        return json.loads(one.writ("keys", "status", "-o", "json"))

    for has_advanced in (lambda: status()["kek"]["rotated"], lambda: status()["data"]["rotated"]):
        eventually(has_advanced, QUORUM_SECONDS, "the next step")
        for node in servers.nodes:
            node.kill()
        one_cluster([node.start() for node in servers.nodes])
    assert "you can remove it" in two.writ("keys", "status", "--wait")
    old = drop_old_kek(servers.kek)
    servers.add("--kek-file", old, *flags).start().logs("key-encryption key differs")
    new_key(servers.writer(*flags).start().ready().iam("~all/"), "ada")

    backup, restored = servers.directory / "backup", servers.writer()
    one.writ("backup", "create", backup)
    target = ("--data-dir", restored.data_dir, "--kek-file", own_kek)
    succeeds(servers.writ("backup", "restore", backup, *target))
    restored.start().ready().iam().get_user(UserName="ada")
    restored.writ("keys", "rotate", "session", "--as-node", restored.data_dir)


def test_sessions_survive_rotations_until_they_are_revoked(cluster):
    add_user(cluster, "ada")
    browser = Client(cluster)
    browser.sign_in("ada")
    name = browser.name()
    key = new_key(cluster.iam(1, prefix="/~all/"), "grace")
    session = Credentials.of(sign_with(cluster.sts(1), key).get_session_token()["Credentials"])
    clients = [sign_with(cluster.sts(number), session) for number in (2, 4)]
    kek = Path(kek_of(cluster))
    succeeds(cluster.writ("secret", "--append", kek))
    assert "--revoke-sessions" in succeeds(cluster.writ("keys", "rotate", "kek"))
    assert name and browser.name() == name
    assert all(map(is_accepted, clients))

    revoke = ("keys", "rotate", "session", "--revoke-sessions", "-o", "json")
    assert json.loads(succeeds(cluster.writ(*revoke)))["exposed_to_old_kek"] == ["ca"]
    eventually(lambda: not any(map(is_accepted, clients)), START_SECONDS, "the revocation")
    assert browser.name() is None
    # The first key has left the ring, so these calls need the re-encrypted secrets.
    assert all(is_accepted(sign_with(client, key)) for client in clients)
    browser.sign_in("ada")
    assert browser.name() == name

    old, new = kek.read_text().split()
    for text, error in (
        (f"{new}\n{old}", "cannot be used again"),
        (f"{new}\nnonsense", "line 2"),
        (new, "already in use"),
    ):
        kek.write_text(text)
        fails(cluster.writ("keys", "rotate", "kek"), error)
    assert old not in cluster.output() and new not in cluster.output()


def test_a_kek_that_is_only_in_memory_can_be_replaced(servers):
    writers, _ = seeded(servers, 3)
    one_cluster([node.start() for node in writers])
    writers[0].create_account().iam("~all/").create_user(UserName="ada")
    servers.kek.write_text("ab" * 32)
    writers[0].writ("keys", "rotate", "kek")
    writers[0].writ("backup", "create", servers.directory / "backup")
    for node in writers:
        node.kill()
    for node in [node.start() for node in writers]:
        assert users(node.ready().iam()) == {"ada"}
    succeeds(
        servers.writ("backup", "verify", servers.directory / "backup", "--kek-file", servers.kek)
    )


def test_sessions_are_revoked_with_one_writer_down(cluster):
    key = new_key(cluster.iam(1, prefix="/~all/"), "lin")

    def new_session():
        return Credentials.of(sign_with(cluster.sts(1), key).get_session_token()["Credentials"])

    def accepting(session, *numbers):
        return [n for n in numbers if is_accepted(sign_with(cluster.sts(n), session))]

    def writ(*arguments):
        return cluster.writ("keys", *arguments, "--endpoint", cluster.grpc(1))

    old = new_session()
    cluster.wait()
    assert accepting(old, 1, 2, 4) == [1, 2, 4]
    cluster.kill(3)
    try:
        done = writ("rotate", "session", "--revoke-sessions", "--timeout", "1ms")
        assert done.returncode == 3, done.stderr
        eventually(lambda: not accepting(old, 1, 2, 4), QUORUM_SECONDS, "the revocation")
        assert "Earlier sessions are revoked, but" in done.stdout
        assert accepting(new_session(), 1, 2, 4) == [1, 2, 4]
        only = "but node 3 may still accept them"
        eventually(lambda: only in writ("status").stdout, QUORUM_SECONDS, "the reports")
    finally:
        cluster.restart(3)
    assert json.loads(succeeds(writ("status", "--wait", "-o", "json")))["sessions_revoked"] is None
    assert not accepting(old, 3)


def is_accepted(sts):
    try:
        return bool(sts.get_caller_identity())
    except ClientError as error:
        assert error.response["Error"]["Code"] == "InvalidClientTokenId"
        return False


def test_rotation_is_authorized_and_audited(cluster):
    plain = new_key(cluster.iam(1), "plain").environment()
    rotate, at_one = ("keys", "rotate", "session"), ("--endpoint", cluster.grpc(1))
    fails(cluster.writ(*rotate, *at_one, env=plain), "writ:RotateKey")
    fails(cluster.writ("keys", "status", *at_one, env=plain), "writ:GetKeyStatus")
    lines = succeeds(cluster.writ("account", "create", "210987654321", *at_one)).split()
    other_root = dict(line.split("=", 1) for line in lines if "=" in line)
    fails(cluster.writ(*rotate, *at_one, env=other_root), "first account")
    fails(cluster.writ(*rotate, "--endpoint", cluster.grpc(4)), "ask a writer")
    succeeds(cluster.writ(*rotate, *at_one))
    trail = cluster._client("cloudtrail", 1, None, None, None, "")
    by_name = [{"AttributeKey": "EventName", "AttributeValue": "RotateKey"}]

    def is_recorded():
        events = trail.lookup_events(LookupAttributes=by_name)["Events"]
        codes = {json.loads(event["CloudTrailEvent"]).get("errorCode") for event in events}
        return codes >= {None, "permission_denied"}

    eventually(is_recorded, START_SECONDS, "audit records")


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        (["--kek-command", "false hush"], "`false` failed: exit status: 1"),
        (["--kek-command", "echo hush"], "line 1: a key-encryption key is 32 bytes"),
        (["--kek-command", "true", "--kek-file", "kek"], "only one of"),
        (["--kek-command", "true", "--role", "replica"], "remove `kek_command`"),
    ],
)
def test_bad_kek_command_stops_the_start(servers, flags, error):
    node = servers.add("--init", *flags).start()
    assert node.process.wait(START_SECONDS) != 0
    assert error in node.log.read_text() and "hush" not in node.log.read_text()
    assert not node.data_dir.exists()
