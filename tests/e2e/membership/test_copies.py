"""No copy of a data directory serves unknown to the waits, and a move or a reboot still works."""

import itertools
import re
import shutil
import signal

import pytest
from support import nodes
from support.cluster import START_SECONDS, answers_200, binary, eventually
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
        host = site.host(3)
        command = host.command(
            binary(), "server", "--role=replica", "--data-dir", directory, *flags,
            "--listen-aws", f"{host.address}:7410", "--listen-grpc", f"{host.address}:7411",
            "--listen-ops", "127.0.0.1:7412",
        )  # fmt: skip
        site.processes.append(nodes.start(command, tmp_path / "copy.log", NODE_ENVIRONMENT))
        ready = "http://127.0.0.1:7412/readyz"
        eventually(lambda: host.call(lambda: answers_200(ready)), START_SECONDS, "the copy serves")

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
def test_a_moved_writer_needs_a_confirmation_only_if_it_had_not_stopped(servers, has_stopped):
    site = Site(servers, 3)
    first, old = site.writers[0], site.writers[2]
    old.stop() if has_stopped else old.kill()
    moved = copy_of(old).start().ready()
    if not has_stopped:
        done = servers.writ("user", "disable", "eve", "--timeout=1s")
        assert done.returncode == 3 and "may still serve: node 5" in done.stdout
        first.writ("node", "remove", "5", "--stopped")
    assert " on every node" in moved.writ("user", "disable", "eve")
    assert members(first) == {1, 2, 3, 4}
    old.start().logs("a copy of this node's data directory has taken its place")
    assert "error" in site.check(old)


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
