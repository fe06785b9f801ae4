"""Tokens, cursors and the archive reveal a rollback of all volumes, and never mistake a restart."""

import contextlib
import os
import shutil
import signal

import pytest
import requests
from support import syscalls
from support.archive import Archive, archive_user, destroy, restore
from support.check_clients import make_api_key
from support.cluster import START_SECONDS, answers_200, eventually, metric_at, token_of
from support.restored import users
from support.seeds import join, one_cluster, seeded
from support.servers import ACCOUNT

AHEAD = "the archive is ahead"
POLICY = {"UserName": "eve", "PolicyArn": "arn:aws:iam::aws:policy/AdministratorAccess"}


class Application:
    """Checks eve's access with tokens, and reads the change feed."""

    def __init__(self, writer):
        iam = writer.iam("~all/")
        self.options = {
            "headers": {"Authorization": f"Bearer {make_api_key(iam, 'app')[0]}"},
            "timeout": 60,
        }
        iam.create_user(UserName="eve")
        self.first_token = token_of(iam.attach_user_policy(**POLICY))

    def check(self, node, token):
        body = {"principal": f"arn:aws:iam::{ACCOUNT}:user/eve", "action": "s3:GetObject"}
        body |= {"resource": "*", "consistency_token": token}
        return requests.post(f"http://{node.aws}/v1/check", json=body, **self.options)

    def changes(self, node, cursor=None):
        query = {"after": cursor, "wait_ms": 0}
        return requests.get(f"http://{node.aws}/v1/changes", query, **self.options)

    def cursor(self, node):
        return self.changes(node).json()["cursor"]

    def assert_valid(self, node, token, cursor):
        for reply in (self.check(node, token), self.changes(node, cursor)):
            assert reply.ok, reply.text
        node.writ("wait", "--token", token, "--timeout=60s")

    def assert_lost(self, node, token, cursor):
        reply = self.check(node, token)
        assert reply.status_code == 400 and "rollback" in reply.text, reply.text
        reply = self.changes(node, cursor)
        assert reply.status_code == 410 and "CursorExpired" in reply.text, reply.text
        done = node.group.writ("wait", "--token", token, "--endpoint", node.grpc)
        assert done.returncode != 0 and "rollback" in done.stdout + done.stderr


def test_every_node_refuses_the_token_and_cursor_of_lost_writes_after_new_writes(servers):
    writers, flags = seeded(servers, 3)
    one_cluster([node.start() for node in writers])
    first = writers[0].create_account()
    nodes = [*writers, servers.add("--role", "replica", *flags).start().ready()]
    app = Application(first)
    kept = app.first_token, app.cursor(first)
    copy_volumes(*nodes)
    lost = token_of(first.iam("~all/").detach_user_policy(**POLICY)), app.cursor(first)
    roll_back(*nodes)
    start(*nodes)
    create_users(first, 30)
    for node in nodes:
        app.assert_lost(node, *lost)
        app.assert_valid(node, *kept)


def test_a_rollback_to_a_copy_of_a_running_writer_is_detected_before_and_after_writes(servers):
    node = servers.writer().start("--init").ready().create_account()
    app = Application(node)
    node.process.send_signal(signal.SIGSTOP)
    os.waitpid(node.process.pid, os.WUNTRACED)
    shutil.copytree(node.data_dir, f"{node.data_dir}-copy")
    node.process.send_signal(signal.SIGCONT)
    lost = token_of(node.iam().detach_user_policy(**POLICY)), app.cursor(node)
    roll_back(node)
    app.assert_lost(node.start().ready(), *lost)
    create_users(node, 5)
    app.assert_lost(node, *lost)
    node.stop()
    app.assert_lost(node.start().ready(), *lost)


def test_restarts_crashes_and_snapshots_keep_tokens_and_cursors_valid(servers):
    node = Archive(servers).found("--snapshot-every-records=10", "--snapshot-log-bytes-max=0")
    app, iam = Application(node), node.iam()
    held = [(app.first_token, app.cursor(node))]
    for number, end in enumerate([node.stop, node.kill, node.kill]):
        end()
        app.assert_valid(node.start().ready(), *held[-1])
        held.append((token_of(iam.list_users()), app.cursor(node)))
        held.append((token_of(iam.create_user(UserName=f"run{number}")), app.cursor(node)))
    events = app.changes(node, held[0][1]).text
    assert all(f"run{number}" in events for number in range(3))

    last = metric_at(node.ops, "writ_log_last")
    while metric_at(node.ops, "writ_log_first") <= last:
        number += 1
        iam.create_user(UserName=f"filler{number}")
    node.stop()
    node.start().ready()
    for role in ("replica", "writer"):
        late = join(node, role)
        node.writ("wait", "--timeout=60s")
        for token, _ in held:
            # A node's feed begins at its snapshot.
            app.assert_valid(late, token, app.cursor(node))
    for token, cursor in held:
        app.assert_valid(node, token, cursor)


@pytest.mark.expects_alarm("archive")
@pytest.mark.parametrize("readable", ["at the start", "later"])
def test_a_writer_behind_its_archive_exits_and_leaves_the_archive_whole(servers, readable):
    archive = Archive(servers)
    node = archive.found()
    copy_volumes(node)
    archive_user(node, "archived")
    roll_back(node)
    if readable == "later":
        with archive.outage():
            # These writes reuse the lost sequence numbers.
            create_users(node.start().ready(), 10)
        assert node.process.wait(START_SECONDS) != 0 and AHEAD in node.log.read_text()
    assert_never_serves(node)
    with archive.outage():
        assert_never_serves(node)
    assert users(restore(servers, archive.source)[0].iam()) == {"archived"}


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_a_writer_compares_again_when_its_archive_is_mounted_late(servers, is_rolled_back):
    archive = Archive(servers)
    node = archive.found()
    copy_volumes(node)
    archive_user(node, "archived")
    roll_back(node) if is_rolled_back else node.kill()
    with archive.unmounted():
        archive_user(node.start().ready(), "unmounted")
    if is_rolled_back:
        # The write causes an upload, unless another upload has stopped the node already.
        servers.writ("user", "disable", "unmounted")
        assert node.process.wait(START_SECONDS) != 0 and AHEAD in node.log.read_text()
    else:
        archive_user(node, "mounted")
        node.kill()
    expected = {"archived"} if is_rolled_back else {"archived", "unmounted", "mounted"}
    assert users(restore(servers, archive.source)[0].iam()) == expected


def test_a_writer_compares_again_when_its_archive_is_mounted_during_an_upload(servers):
    archive = Archive(servers)
    node = archive.found()
    copy_volumes(node)
    archive_user(node, "archived")
    roll_back(node)
    with contextlib.ExitStack() as stalled, archive.unmounted():
        archive_user(node.start().ready(), "unmounted")
        # An upload asks for the free space after it has found its last segment.
        folder = str(next(archive.url.glob("*/node1/segments")))
        stall = syscalls.delayed(node.process.pid, "statfs", "delay_exit=600s", "-P", folder)
        trace = stalled.enter_context(stall)
        node.iam().create_user(UserName="uploading")
        assert any("statfs(" in line for line in trace)
    assert node.process.wait(START_SECONDS) != 0 and AHEAD in node.log.read_text()
    assert users(restore(servers, archive.source)[0].iam()) == {"archived"}


def test_a_writer_that_missed_the_lost_writes_serves_until_the_others_find_the_rollback(servers):
    archive = Archive(servers)
    first = archive.found()
    absent = join(first, "writer", archive.setting)
    absent.stop()
    copy_volumes(first)
    archive_user(first, "archived")
    roll_back(first)
    assert users(absent.start().ready().iam()) == set()
    assert_never_serves(first)
    assert absent.process.wait(START_SECONDS) != 0 and AHEAD in absent.log.read_text()


@pytest.mark.expects_alarm("was refused|lacks transactions|as durable|holds another|agree on a")
def test_doctor_says_that_the_writers_lost_writes_that_a_replica_has(servers):
    writer = servers.writer().start("--init").ready().create_account()
    replica = join(writer, "replica")
    copy_volumes(writer)
    writer.iam("~all/").create_user(UserName="lost")
    replica.kill()
    # With this proof, the writer would stop.
    (replica.data_dir / "positions.pb").unlink(missing_ok=True)
    roll_back(writer)
    writer.start().ready()
    assert replica.start().process.wait(START_SECONDS) != 0
    done = servers.writ("doctor")
    assert done.returncode == 1 and "lost writes" in done.stdout, done.stdout
    assert "writ recover" in done.stdout and "start the node" not in done.stdout


def start(*nodes):
    for node in [node.start() for node in nodes]:
        node.ready()


def copy_volumes(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.copytree(node.data_dir, f"{node.data_dir}-copy")
    start(*nodes)


def roll_back(*nodes):
    destroy(*nodes)
    for node in nodes:
        shutil.copytree(f"{node.data_dir}-copy", node.data_dir)


def create_users(node, count):
    iam = node.iam("~all/")
    for number in range(count):
        iam.create_user(UserName=f"later{number}")


def assert_never_serves(node):
    def has_exited():
        assert not answers_200(f"http://{node.ops}/readyz")
        return node.process.poll() is not None

    node.start()
    eventually(has_exited, START_SECONDS, "the writer's exit")
    assert node.process.returncode != 0 and AHEAD in node.log.read_text()
