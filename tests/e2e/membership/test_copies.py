"""No copy of a data directory serves unknown to the waits, and a move or a reboot still works."""

import itertools
import json
import os
import re
import shutil
import signal
import subprocess

import pytest
from botocore.exceptions import ClientError
from support import nodes
from support.cluster import START_SECONDS, answers_200, binary, dev_cluster, eventually
from support.deployment import NODE_ENVIRONMENT
from support.outage_site import Site
from support.regions import REPLICA, regions
from support.seeds import members
from support.servers import PERMIT_STATIC

ADVERTISE = "--advertise-grpc"
IS_COPY = "this data directory is a copy"


def copy_of(node):
    """Returns a node that has a snapshot of this one's directory, and does not run yet."""
    copy = node.group.add()
    copy.flags = [
        f"localhost:{copy.port + 1}"
        if flag == f"localhost:{node.port + 1}" and before == ADVERTISE
        else flag
        for before, flag in itertools.pairwise([None, *node.flags])
    ]
    node.process.send_signal(signal.SIGSTOP)
    shutil.copytree(node.data_dir, copy.data_dir)
    node.process.send_signal(signal.SIGCONT)
    return copy


def is_refused(copy):
    return copy.process.wait(START_SECONDS) == 1 and IS_COPY in copy.log.read_text()


def start_beside(site, number, directory, *flags):
    """Starts a further node on a host, and returns its gRPC address once it is ready."""
    host = site.host(number)
    command = host.command(
        binary(), "server", "--data-dir", directory, *flags,
        "--listen-aws", f"{host.address}:7410", "--listen-grpc", f"{host.address}:7411",
        "--listen-ops", "127.0.0.1:7412",
    )  # fmt: skip
    site.processes.append(nodes.start(command, directory.with_suffix(".log"), NODE_ENVIRONMENT))
    ready = "http://127.0.0.1:7412/readyz"
    eventually(lambda: host.call(lambda: answers_200(ready)), START_SECONDS, "the copy serves")
    return f"{host.address}:7411"


def reboot(node):
    node.kill()
    file = node.data_dir / "incarnation.toml"
    file.write_text(re.sub(r'boot = ".*"', 'boot = "an earlier one"', file.read_text()))
    return node.start()


def test_of_six_replicas_from_one_image_one_takes_over_and_five_join_as_new_nodes(servers):
    site = Site(servers, 1)
    writer = site.writers[0]
    site.replica.stop()
    copies = [copy_of(site.replica) for _ in range(6)]
    for copy in copies:
        copy.start()

    def exited():
        return [copy for copy in copies if copy.process.poll() is not None]

    eventually(lambda: len(exited()) == 5, START_SECONDS, "five exits")
    assert "refused a copy of the data directory of node 2" in servers.writ("doctor").stdout
    for copy in exited():
        assert is_refused(copy)
        copy.start()
    assert all(site.check(copy.ready())["allowed"] for copy in copies)
    assert len({copy.identity()["node"] for copy in copies}) == 6
    assert " on every node" in writer.writ("user", "disable", "eve")
    assert not any(site.check(copy).get("allowed") for copy in copies)


def test_a_copy_of_a_running_static_replica_never_serves_and_changes_nothing(servers):
    site = Site(servers, 1, PERMIT_STATIC, replica_flags=["--checks-static"])
    writer, replica = site.writers[0], site.replica
    replica.logs("this replica is static")
    copy = copy_of(replica)
    copy.flags = ["--role=replica", "--checks-static"]
    assert is_refused(copy.start())
    assert " on every node" in writer.writ("user", "disable", "eve")
    assert replica.grpc in writer.writ("status") and not site.check(replica)["allowed"]
    writer.kill()
    copy.start().logs("was moved or copied")
    assert "has rebooted or moved" in str(site.check(copy)["error"])
    assert not answers_200(f"http://{copy.ops}/readyz")


@pytest.mark.parametrize("is_static", [False, True])
def test_a_wait_covers_the_original_after_a_copy_has_taken_over(tmp_path, is_static):
    terms, flags = (["--static-for=unlimited"], ("--checks-static",)) if is_static else ([], ())
    with regions(tmp_path, *terms, replica_flags=flags) as site:
        site.until_done(1, "profile", "set", "production", "--lease=8s", *terms)
        if is_static:
            eventually(lambda: "is static" in site.output(REPLICA), START_SECONDS, "static")
        original, directory = site.processes[-1], tmp_path / "copy"
        original.send_signal(signal.SIGSTOP)
        shutil.copytree(site.data_dir(REPLICA), directory)
        original.send_signal(signal.SIGCONT)
        site.network.cut_off(REPLICA)
        start_beside(site, 3, directory, "--role=replica", *flags)

        done = site.writ(1, "user", "disable", "eve", f"--timeout={2 if is_static else 60}s")
        expected = (3, "allows") if is_static else (0, "refuses")
        assert (done.returncode, site.verdict(REPLICA, "eve")) == expected, done.stdout
        assert ("an earlier process of node 4" in done.stdout + done.stderr) or not is_static

        site.network.heal()
        site.until_done(1, "user", "disable", "ada")
        eventually(lambda: "has taken its place" in site.output(REPLICA), START_SECONDS, "fenced")
        assert site.verdict(REPLICA) == "refuses"


@pytest.mark.parametrize("count", [1, 3])
def test_a_copy_of_a_running_writer_is_refused(servers, count):
    site = Site(servers, count)
    writer = site.writers[-1]
    assert is_refused(copy_of(writer).start())
    assert " on every node" in writer.writ("user", "disable", "eve")
    assert not site.check(writer)["allowed"] and f":{writer.port + 1}" in writer.writ("status")


@pytest.mark.parametrize("has_stopped", [True, False])
def test_a_moved_writer_takes_no_writes_until_the_stop_of_its_original_is_confirmed(
    servers, has_stopped
):
    site = Site(servers, 3)
    first, old = site.writers[0], site.writers[2]
    old.stop() if has_stopped else old.kill()
    moved = copy_of(old).start().ready()
    assert site.check(moved)["allowed"]
    with pytest.raises(ClientError, match="writ node remove 5 --stopped"):
        moved.iam().create_user(UserName="early")
    done = servers.writ("user", "disable", "eve", "--timeout=1s", "--endpoint", first.grpc)
    assert done.returncode == 3 and "may still serve: node 5" in done.stdout
    assert "is an earlier process of node" in first.writ("status")
    assert "node 5 at" in moved.writ("node", "confirm-old-stopped")
    assert " on every node" in moved.writ("user", "disable", "app")
    assert members(first) == {1, 2, 3, 4}
    old.start().logs("a copy of this node's data directory has taken its place")
    assert "error" in site.check(old)


@pytest.mark.expects_alarm("went back in time|as durable|lacks transactions|was refused")
@pytest.mark.parametrize("replica_follows", [False, True])
def test_the_writes_of_a_cut_off_original_are_not_lost_beside_its_copy(tmp_path, replica_follows):
    with regions(tmp_path) as site:
        original = site.processes[2]
        original.send_signal(signal.SIGSTOP)
        directory = shutil.copytree(site.data_dir(3), tmp_path / "copy")
        site.cut_region() if replica_follows else site.network.cut_off(3)
        original.send_signal(signal.SIGCONT)
        address = start_beside(site, 2, directory, "--kek-file", site.kek)

        def disable(number, endpoint, user):
            return site.writ(
                number, "user", "disable", user, "--timeout=1s", "--endpoint", endpoint
            )

        assert disable(3, site.grpc(3), "ada").returncode == 3
        assert "takes no writes" in disable(2, address, "eve").stderr
        site.network.heal()
        eventually(lambda: "this node is fenced" in site.output(3), START_SECONDS, "the fence")
        if replica_follows:
            log = tmp_path / "copy.log"
            eventually(lambda: "went back in time" in log.read_text(), START_SECONDS, "the proof")

            def has_heard_replica():
                shown = site.expect_writ(1, "status", "-o=json", "--endpoint", site.grpc(1))
                seqs = {it["node"]: it["durable"].get("3", 0) for it in json.loads(shown)["nodes"]}
                return seqs[REPLICA] > seqs[1]

            eventually(has_heard_replica, START_SECONDS, "the replica's report")
            listed = site.writ(1, "node", "remove", "3", "--endpoint", site.grpc(1))
            assert "DisableUser" in listed.stdout + listed.stderr
            return
        original.kill()
        original.wait()
        assert "DisableUser" in site.expect_writ(1, "recover", site.data_dir(3))
        site.expect_writ(1, "node", "confirm-old-stopped")
        site.until_done(1, "user", "disable", "ada")
        assert address in site.expect_writ(1, "status")


def test_a_reboot_after_a_rename_is_no_move(servers):
    writer = Site(servers, 1).writers[0]
    writer.stop()
    writer.data_dir = writer.data_dir.rename(servers.directory / "renamed")
    reboot(writer.start().ready()).logs("recorded this node's new incarnation")
    assert " on every node" in writer.ready().writ("user", "disable", "eve")


def test_writ_dev_starts_from_a_copy_of_a_running_cluster(tmp_path):
    (tmp_path / "original").mkdir()
    with dev_cluster(tmp_path / "original") as cluster:
        cluster.iam(1, prefix="~all").create_user(UserName="ada")
        pids = [cluster.node(number).pid for number in cluster.numbers()]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        subprocess.run(["cp", "-a", tmp_path / "original", tmp_path / "copy"], check=True)
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
    (tmp_path / "copy/dev.json").unlink()
    with dev_cluster(tmp_path / "copy") as cluster:
        cluster.iam(2, prefix="~all").delete_user(UserName="ada")


@pytest.mark.parametrize("flags", [[], ["--checks-static"]])
def test_rebooted_nodes_serve_without_a_majority_and_need_no_confirmation(servers, flags):
    site = Site(servers, 3, PERMIT_STATIC, replica_flags=flags)
    if flags:
        site.replica.logs("this replica is static")
    for writer in site.writers:
        writer.kill()
    for node in [site.replica] if flags else [site.writers[0], site.replica]:
        assert site.check(reboot(node).ready())["allowed"]
    for writer in site.writers:
        reboot(writer)
    for node in *site.writers, site.replica:
        node.logs("recorded this node's new incarnation")
    assert " on every node" in site.writers[0].ready().writ("user", "disable", "eve")
    assert not site.check(site.replica).get("allowed")
