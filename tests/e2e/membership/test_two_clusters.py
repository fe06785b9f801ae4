"""Two clusters notice each other, and no node founds one beside another by accident."""

import json
import os
import threading
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from support.archive import Archive, archive_user, attempt, destroy, finding
from support.cluster import NOT_PROPAGATED, START_SECONDS, eventually, metric_at
from support.restored import succeeds, users
from support.seeds import join, members, one_cluster, seeded

LEASE = "--checks-lease-ms=500"


@pytest.mark.expects_alarm("has written to the archive")
def test_a_cluster_and_its_restore_name_each_other(servers):
    archive = Archive(servers)
    old, new = archive.found(), servers.writer(archive.setting)
    replica = join(old, "replica", LEASE)
    archive_user(old, "eve")
    done = attempt(new, archive.source)
    assert "the archive may still grow" in done.stderr and replica.grpc in succeeds(done)
    new.start().ready().write_context()

    disabled = servers.writ("user", "disable", "eve", "--timeout=1s")
    assert disabled.returncode == NOT_PROPAGATED and "not yet on every node" in disabled.stdout
    waited = servers.writ("wait", "--timeout=100ms")
    assert waited.returncode == NOT_PROPAGATED
    for node in (old, replica):
        number = node.identity()["node"]
        assert f"may still serve: node {number}: it is from before the restore" in waited.stdout
        assert f"node {number} at {node.grpc} is from before the restore" in new.writ("status")
        finding(new, "removed", "problem", node.grpc)

    archive_user(old.write_context(), "later")
    old.logs("a restored copy of this cluster has written")
    finding(old, "clusters", "problem", "a restored copy of this cluster")
    finding(new.write_context(), "clusters", "problem", "the original of this restored cluster")
    assert [metric_at(node.ops, "writ_other_clusters") for node in (old, new)] == [1, 1]

    early = servers.writ("node", "confirm-old-stopped")
    assert early.returncode == 1 and f"node 1 still runs at {old.grpc}" in early.stderr
    destroy(old, replica)
    assert json.loads(new.writ("node", "confirm-old-stopped", "-o", "json")) == {"stopped": [1, 2]}
    assert " on every node" in new.writ("user", "disable", "eve")


def test_an_archive_that_grows_during_a_restore_overrules_the_operator(servers):
    archive = Archive(servers)
    old, new = archive.found(), servers.writer()
    # The restore blocks at this pipe, after it has listed the archive.
    base = archive.bases()[-1]
    content, pipe = base.read_bytes(), servers.directory / "pipe"
    os.mkfifo(pipe)
    pipe.replace(base)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(attempt, new, archive.source, "--old-nodes-stopped")
        with eventually(lambda: writing_end(base), START_SECONDS, "the restore reads") as writing:
            archive_user(old, "meanwhile")
            writing.write(content)
    done = running.result()
    assert "the archive still grows" in done.stderr and f"node 1 at {old.grpc}" in succeeds(done)


def test_unconfirmed_old_nodes_stop_only_the_waits_for_all_nodes(servers):
    (old,), flags = seeded(servers, 1)
    old.start().ready().create_account()
    replica = servers.add("--role", "replica", LEASE, *flags).start().ready()
    backup = servers.directory / "backup"
    old.writ("backup", "create", backup)
    destroy(old)
    succeeds(attempt(old, backup))
    new = old.start().ready().write_context()

    replica.logs("answers for node 1001 of a restored copy of this cluster")
    eventually(lambda: "start it with an empty one" in readiness(replica), START_SECONDS)
    assert metric_at(replica.ops, "writ_other_clusters") == 1

    # The same address could be in another network, so it does not confirm the old replica's stop.
    destroy(replica)
    replica.start().ready()
    new.iam("~quorum/~confirmed/").create_user(UserName="ada")
    new.iam("~quorum/").delete_user(UserName="ada")
    eventually(lambda: metric_at(new.ops, "writ_transactions_unstable") == 0, START_SECONDS)
    new.writ("keys", "rotate", "data")
    replica.kill()
    new.iam().create_user(UserName="grace")
    assert "may still serve: node 2" in servers.writ("wait", "--timeout=100ms").stdout
    new.writ("node", "confirm-old-stopped")
    assert "fenced: node 1002" in new.writ("wait")

    confirmed = attempt(servers.writer(), backup, "--old-nodes-stopped", "--output=json")
    assert json.loads(succeeds(confirmed))["may_still_serve"] == []


@pytest.mark.expects_alarm("has written to the archive")
def test_a_second_cluster_uses_an_archive_only_when_told_to_and_is_named(servers):
    archive = Archive(servers)
    first, second = archive.found(), servers.writer(archive.setting, "--init")
    cluster_id = cluster_of(first)
    assert second.start().process.wait(START_SECONDS) == 1
    second.logs(f"the archive belongs to cluster {cluster_id}")
    second.start(f"--bootstrap-ignore-clusters={cluster_id}").ready()
    first.logs(f"another cluster has written to the archive's folder `{cluster_of(second)}")
    second.stop()
    finding(first, "clusters", "problem", cluster_of(second))


def test_init_founds_a_cluster_beside_the_folder_of_a_stopped_one(servers):
    archive = Archive(servers)
    first = archive.found()
    first.stop()
    second = servers.writer(archive.setting, "--init").start().ready()
    second.logs(f"another cluster has written to the archive's folder `{cluster_of(first)}")


@pytest.mark.expects_alarm("the archive is behind")
def test_seeds_found_no_cluster_while_the_archive_is_down_or_holds_one(servers):
    archive, ((node,), _) = Archive(servers), seeded(servers, 1)
    with archive.outage():
        node.start(archive.setting).logs("cannot tell whether another cluster uses the archive")
    archive_user(node.ready().create_account(), "ada")
    lost = cluster_of(node)
    destroy(node)
    node.start(archive.setting).logs(f"the archive belongs to cluster {lost}")


@pytest.mark.expects_alarm("the archive is behind")
def test_a_key_that_may_not_list_the_archive_does_not_block_founding(servers):
    class Denies(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(403)
            self.end_headers()
            self.wfile.write(b"<Error><Code>AccessDenied</Code></Error>")

    ((node,), _), credentials = seeded(servers, 1), servers.directory / "credentials"
    credentials.write_text("[default]\naws_access_key_id = a\naws_secret_access_key = b\n")
    with HTTPServer(("127.0.0.1", 0), Denies) as bucket:
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        url = f"--archive-url=http://127.0.0.1:{bucket.server_port}/bucket/writ"
        node.start(url, f"--archive-credentials-file={credentials}").ready()
        bucket.shutdown()
    node.logs("may not list other clusters' folders")


def test_a_lone_seed_that_lost_its_disk_founds_nothing_while_its_cluster_calls(servers):
    (first,), flags = seeded(servers, 1)
    first.start().ready().create_account().iam().create_user(UserName="ada")
    others = [servers.writer(*flags[2:]) for _ in range(2)]
    # These seeds are names, and the new writers advertise IP addresses.
    everyone = ",".join(f"localhost:{node.port + 1}" for node in (first, *others))
    for node in others:
        node.start("--bootstrap-seeds", everyone).ready()
    cluster_id = one_cluster([first, *others])
    first.writ("wait")
    finding(first, "seeds", "warning", f"lacks writer 2 at {others[0].grpc}, 3 at")

    destroy(first)
    first.start().logs(f"members of cluster {cluster_id} call it")
    finding(others[0].write_context(), "clusters", "warning", "answers for an empty node")
    first.kill()
    first.start(f"--bootstrap-ignore-clusters={cluster_id}").ready()
    finding(others[0], "clusters", "problem", f"another cluster, {cluster_of(first)}")
    assert not any("lacks writer" in node.log.read_text() for node in others)

    destroy(first)
    first.flags[first.flags.index("--bootstrap-seeds") + 1] = everyone
    assert users(first.start().ready().iam()) == {"ada"}
    assert members(first) == {2, 3, 4}
    eventually(lambda: metric_at(others[0].ops, "writ_other_clusters") == 0, START_SECONDS)


def cluster_of(node):
    return node.identity()["cluster_id"]


def writing_end(pipe):
    """Returns `None` until the pipe has a reader."""
    try:
        descriptor = os.open(pipe, os.O_WRONLY | os.O_NONBLOCK)
    except OSError:
        return None
    os.set_blocking(descriptor, True)
    return os.fdopen(descriptor, "wb")


def readiness(node):
    try:
        return urllib.request.urlopen(f"http://{node.ops}/readyz", timeout=10).read().decode()
    except urllib.error.HTTPError as refusal:
        return refusal.read().decode()
