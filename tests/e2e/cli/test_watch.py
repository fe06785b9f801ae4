"""`writ watch`: its output, its cursor file, its failover and its webhooks."""

import base64
import fcntl
import json
import os
import signal
import ssl
import subprocess
import threading

import pytest
from standardwebhooks import WebhookVerificationError
from support.client_requests import REPLICA, create_user
from support.cluster import COMMAND_SECONDS, binary, eventually
from support.issuer import certificate
from support.webhooks import Receiver

SECRET, NEXT_SECRET, OTHER_SECRET = (
    "whsec_" + base64.b64encode(letter * 32).decode() for letter in (b"a", b"b", b"c")
)
# Few changes with this path fill a journal.
LONG_PATH = f"/{'p' * 500}/"
SIGNING = {"WRIT_WEBHOOK_SECRET": SECRET}


@pytest.fixture(scope="module")
def dev_environment():
    """A journal has room for about 60 changes."""
    return {"WRIT_CHANGES_BYTES_MAX": "16384"}


class Watcher:
    """A running `writ watch`, with its output in files."""

    def __init__(self, cluster, directory, arguments, env=None, stdout=None):
        directory.mkdir()
        self.out, self.err = directory / "out", directory / "err"
        context = {"WRIT_CONTEXT_FILE": str(cluster.directory / "context.toml")}
        env = {**os.environ, **cluster.administrator.environment(), **context, **(env or {})}
        with self.out.open("w") as out, self.err.open("w") as err:
            command = [binary(), "watch", *arguments]
            self.process = subprocess.Popen(command, env=env, stdout=stdout or out, stderr=err)

    def until(self, condition):
        eventually(lambda: condition() or self.process.poll() is not None, COMMAND_SECONDS)
        assert condition(), self.err.read_text()

    def prints(self, text):
        self.until(lambda: text in self.out.read_text())

    def notes(self, text):
        self.until(lambda: text in self.err.read_text())

    def created(self):
        events = map(json.loads, self.out.read_text().splitlines())
        return [user_of(event) for event in events if event["action"] == "CreateUser"]

    def end(self, signal_number=None):
        """Returns the exit status."""
        if signal_number:
            self.process.send_signal(signal_number)
        return self.process.wait(COMMAND_SECONDS)


@pytest.fixture
def watch(cluster, tmp_path):
    """Starts a watcher, and waits until it has its first batch unless `ready` is false."""
    watchers = []

    def start(*arguments, ready=True, **options):
        watcher = Watcher(cluster, tmp_path / f"watch-{len(watchers)}", arguments, **options)
        watchers.append(watcher)
        if ready:
            watcher.notes("watching at")
        return watcher

    yield start
    for watcher in watchers:
        watcher.end(signal.SIGKILL)


def user_of(event):
    return event["arn"].rpartition("/")[2]


def create(cluster, *names, path="/"):
    iam = cluster.iam(1)
    for name in names:
        iam.create_user(UserName=name, Path=path)


def test_a_watch_prints_events_and_resumes_after_ctrl_c(cluster, watch):
    first = watch()
    create(cluster, "ada")
    first.prints("user/ada")
    _, cause, action, arn, author = first.out.read_text().splitlines()[0].split()
    assert (cause, action) == ("call", "CreateUser")
    assert arn == f"arn:aws:iam::{cluster.account_id}:user/ada" and author.startswith("arn:")
    assert first.end(signal.SIGINT) == 0

    create(cluster, "grace")
    cursor = first.err.read_text().rpartition("writ watch --after ")[2].strip()
    second = watch("--after", cursor, "-o", "json", "--endpoint", cluster.grpc(3))
    second.prints("user/grace")
    assert second.created() == ["grace"]


def test_a_closed_pipe_ends_the_watch_before_the_cursor_moves(cluster, watch, tmp_path):
    file = tmp_path / "cursor"
    piped = watch("--cursor-file", file, stdout=subprocess.PIPE)
    refused = cluster.writ("watch", "--cursor-file", file)
    assert refused.returncode == 2 and "another `writ watch`" in refused.stderr
    piped.process.stdout.close()
    create(cluster, "unread")
    assert piped.end() == 0 and "writ:" not in piped.err.read_text()
    watch("--cursor-file", file).prints("user/unread")


def test_a_signal_ends_a_watch_that_is_blocked_on_a_full_pipe(cluster, watch):
    reader, writer = os.pipe()
    with open(reader), open(writer, "w") as pipe:
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        blocked, free = watch(stdout=pipe), watch()
        create(cluster, "blocked")
        free.prints("user/blocked")
        assert blocked.end(signal.SIGTERM) == 0


def test_a_bad_cursor_or_no_node_is_an_error_with_its_cause(cluster, tmp_path):
    file = tmp_path / "cursor"
    file.write_text("nonsense\n")
    for arguments in ["--after", "nonsense"], ["--cursor-file", file]:
        done = cluster.writ("watch", *arguments)
        assert done.returncode == 1 and "the cursor was refused: " in done.stderr, done.stderr
    assert file.read_text() == "nonsense\n"
    done = cluster.writ("watch", "--endpoint", f"127.0.0.1:{cluster.base_port + 63}")
    assert done.returncode == 7 and "refused" in done.stderr, done.stderr


def test_a_watch_ends_with_its_permission(cluster, watch):
    watcher = watch(env=create_user(cluster, "indexer", "writ:WatchChanges").environment())
    cluster.iam(1).delete_user_policy(UserName="indexer", PolicyName="p")
    assert watcher.end() == 1
    assert "not permitted" in watcher.err.read_text()
    assert "writ:WatchChanges" in watcher.err.read_text()


def test_webhooks_survive_a_failing_receiver_and_a_kill(cluster, watch, tmp_path):
    failures = [None, (307, {"Location": "/elsewhere"}), (503, {"Retry-After": "2"})]
    accepted, holding, killed = [], threading.Event(), threading.Event()

    def script(post):
        event = post.verified(SECRET)["data"]
        if event["action"] != "CreateUser":
            return 200, {}
        if failures:
            return failures.pop(0)
        if user_of(event) == "hook-3" and not killed.is_set():
            holding.set()
            killed.wait(COMMAND_SECONDS)
            return None
        accepted.append(user_of(event))
        return 204, {}

    names = [f"hook-{number}" for number in range(6)]
    with Receiver(script) as receiver:
        options = ["--post", f"{receiver.url}/hush?key=hush", "--cursor-file", tmp_path / "cursor"]
        first = watch(*options, env=SIGNING)
        create(cluster, *names[:5])
        first.until(holding.is_set)
        first.end(signal.SIGKILL)
        killed.set()
        create(cluster, names[5])
        second = watch(*options, "--endpoint", cluster.grpc(2), env=SIGNING)
        second.prints("user/hook-5")

    assert list(dict.fromkeys(accepted)) == names
    assert {post.path for post in receiver.posts} == {"/hush?key=hush"}
    ids = {
        (post.headers["webhook-id"], post.verified(SECRET)["data"]["id"]) for post in receiver.posts
    }
    assert len(ids) == len(dict(ids)) == len({event_id for _, event_id in ids})
    tries = [post for post in receiver.posts if b"user/hook-0" in post.body]
    assert tries[3].time - tries[2].time >= 2
    assert tries[3].headers["webhook-timestamp"] > tries[0].headers["webhook-timestamp"]
    payload = tries[0].verified(SECRET)
    assert payload["type"] == "writ.change.call" and payload["timestamp"].endswith("Z")
    notes = first.err.read_text()
    assert "status 503" in notes and "hush" not in notes and SECRET[6:] not in notes


def test_410_ends_the_delivery_and_each_secret_signs(cluster, watch, tmp_path):
    files, secrets = certificate(tmp_path / "tls"), tmp_path / "secrets"
    secrets.write_text(f"{SECRET}\n{NEXT_SECRET}\n")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files / "chain.pem", files / "key.pem")
    with Receiver(lambda post: (410 if b"user/gone" in post.body else 200, {}), tls) as receiver:
        options = ["--post", receiver.url, "--secret-file", secrets]
        options += ["--cursor-file", tmp_path / "cursor"]
        untrusting = watch(*options, env={"SSL_CERT_FILE": os.devnull})
        create(cluster, "gone")
        untrusting.notes("certificate")
        assert untrusting.end(signal.SIGINT) == 0 and not receiver.posts
        watcher = watch(*options, "--ca-file", files / "ca.pem", ready=False)
        assert watcher.end() == 1 and "410" in watcher.err.read_text()
    post = receiver.posts[-1]
    assert post.verified(SECRET) == post.verified(NEXT_SECRET)
    with pytest.raises(WebhookVerificationError):
        post.verified(OTHER_SECRET)
    watch("--cursor-file", tmp_path / "cursor").prints("user/gone")


def test_bad_webhook_settings_are_refused_without_their_secrets(cluster, tmp_path):
    file, url = ["--cursor-file", tmp_path / "cursor"], f"http://127.0.0.1:{cluster.base_port + 63}"
    for arguments, secret, cause in [
        (["--post", url], SECRET, "--cursor-file"),
        (["--post", url, *file], "", "--secret-file or WRIT_WEBHOOK_SECRET"),
        (["--post", url, *file], "hush", "does not start with `whsec_`"),
        (["--post", url, *file, "--secret-file", "whsec_hush"], "", "not a secret"),
        (["--post", url.replace("//", "//ada:hush@"), *file], SECRET, "without a user"),
    ]:
        done = cluster.writ("watch", *arguments, env={"WRIT_WEBHOOK_SECRET": secret})
        assert done.returncode == 2 and cause in done.stderr and "hush" not in done.stderr, done
    assert not (tmp_path / "cursor").exists()


def test_a_watch_moves_to_another_node_without_a_gap(cluster, watch):
    watcher = watch("-o", "json")
    alone = watch("--endpoint", cluster.grpc(REPLICA))
    watcher.notes(f"watching at {cluster.grpc(REPLICA)}")
    create(cluster, "before")
    cluster.kill(REPLICA)
    create(cluster, "during")
    watcher.prints("user/during")
    assert watcher.created()[-2:] == ["before", "during"]
    assert f"lost the watch at {cluster.grpc(REPLICA)}" in watcher.err.read_text()
    alone.notes("trying again")
    command = [*cluster.node_command(REPLICA), "--changes-bytes-max=4096"]
    (cluster.directory / f"command-{REPLICA}.json").write_text(json.dumps(command))
    cluster.restart(REPLICA)
    alone.prints("user/during")


def test_a_cursor_is_too_old_only_if_every_node_says_so(cluster, watch, tmp_path):
    """The test above gave the replica the smallest journal."""
    file = tmp_path / "cursor"
    watch("--cursor-file", file).end(signal.SIGKILL)
    cursor = file.read_text().strip()
    create(cluster, *(f"early-{number}" for number in range(8)), path=LONG_PATH)
    cluster.wait("--timeout=60s")
    done = cluster.writ("watch", "--after", cursor, "--endpoint", cluster.grpc(REPLICA))
    assert done.returncode == 1 and "without --after" in done.stderr, done.stderr
    watch("--after", cursor).prints("/early-0 ")

    create(cluster, *(f"late-{number}" for number in range(24)), path=LONG_PATH)
    cluster.wait("--timeout=60s")
    done = cluster.writ("watch", "--cursor-file", file)
    assert done.returncode == 1 and f"To start afresh, delete `{file}`" in done.stderr, done.stderr
    assert all(cluster.grpc(number) in done.stderr for number in cluster.numbers())
    assert (done.stdout, file.read_text().strip()) == ("", cursor)
