"""`writ doctor` and the metrics show the faults of a cluster that still answers calls."""

import json
import re
import secrets
import time
import urllib.request

from support import programs
from support.cluster import eventually, metric_at
from support.seeds import one_cluster, seeded
from support.servers import PERMIT_STATIC

NOTICE_SECONDS = 30


def test_a_replaced_kek_file_is_a_problem_and_stops_a_backup(servers):
    node = servers.writer("--init").start().ready().create_account()
    key, backup = servers.kek.read_text(), servers.directory / "backup"
    servers.kek.write_text(secrets.token_hex(32))
    refused = servers.writ("backup", "create", backup)
    assert refused.returncode == 1 and not backup.exists()
    assert problem(servers, "kek", node, "lacks the key-encryption key in use") in refused.stderr
    assert metric_at(node.ops, "writ_kek_missing") == 1
    forced = servers.writ("backup", "create", backup, "--allow-stale")
    assert backup.exists() and "a restore needs the key" in forced.stderr
    servers.kek.unlink()
    problem(servers, "kek", node, "cannot read")
    servers.kek.write_text(f"{key}\n{secrets.token_hex(32)}")
    node.writ("doctor")
    assert metric_at(node.ops, "writ_kek_missing") == 0


def test_a_clock_that_is_far_off_is_a_problem(servers):
    (first, second, wrong), _ = seeded(servers, 3)
    offset = servers.directory / "offset"
    offset.write_text("+0")
    clock = {
        "LD_PRELOAD": programs.libfaketime(),
        "FAKETIME_TIMESTAMP_FILE": str(offset),
        "FAKETIME_NO_CACHE": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }
    one_cluster([first.start(), second.start(), wrong.start(env=clock)])
    first.create_account().writ("wait")
    for seconds, side in [(1200, "ahead"), (-7200, "behind"), (365 * 86400, "ahead")]:
        offset.with_suffix(".new").write_text(f"{seconds:+}")
        offset.with_suffix(".new").replace(offset)
        problem(servers, "clocks", wrong, side)
        with urllib.request.urlopen(f"http://{wrong.ops}/metrics") as reply:
            shown = re.search(r"\nwrit_clock_timestamp_seconds (.+)", reply.read().decode())
        assert abs(float(shown[1]) - time.time() - seconds) < NOTICE_SECONDS
        if seconds < 0:
            alone = servers.writ("doctor", "--endpoint", wrong.grpc)
            assert alone.returncode == 1 and "its clock is" in alone.stderr
    wrong.kill()
    wrong.start(env=clock)
    problem(servers, "clocks", wrong, "not valid yet")


def test_a_replica_that_writers_cannot_dial_is_no_problem(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    replica = servers.add("--role", "replica", *flags)
    replica.start("--advertise-grpc", f"127.0.0.1:{replica.port + 3}").ready()
    done = servers.writ("doctor")
    assert done.returncode == 0 and "reaches every running replica" in done.stdout, done.stdout


def test_a_removed_replica_is_a_problem_until_it_is_known_to_have_stopped(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start(PERMIT_STATIC).ready().create_account()
    replica = servers.add("--role", "replica", *flags).start_static()
    replica.kill()
    writer.writ("node", "remove", "2")
    problem(servers, "removed", replica, "may still allow")
    assert metric_at(writer.ops, "writ_removed_replicas_unconfirmed") == 1
    writer.writ("node", "remove", "2", "--stopped")
    eventually(lambda: servers.writ("doctor").returncode == 0, NOTICE_SECONDS)
    assert metric_at(writer.ops, "writ_removed_replicas_unconfirmed") == 0


def test_writes_that_only_a_replica_has_are_a_problem(servers):
    (kept, lost), flags = seeded(servers, 2)
    one_cluster([kept.start(), lost.start()])
    replica = servers.add("--role", "replica", "--region", "far", *flags).start().ready()
    kept.create_account().writ("wait")
    kept.kill()
    lost.iam("~region:far/").create_user(UserName="bob")
    lost.kill()
    kept.start().ready()
    problem(servers, "writes", replica, f"transactions of node {lost.identity()['node']}")
    assert metric_at(kept.ops, "writ_transactions_only_at_replicas") > 0
    lost.start()
    eventually(
        lambda: not metric_at(kept.ops, "writ_transactions_only_at_replicas"), NOTICE_SECONDS
    )


def problem(servers, check, node, text):
    """Waits until a check names the node in a problem that contains `text`, and returns it."""
    wanted = (check, "problem", node.identity()["node"])

    def find():
        done = servers.writ("doctor", "-o", "json")
        for it in json.loads(done.stdout)["findings"]:
            if (it["check"], it["status"], it["node"]) == wanted and text in it["detail"]:
                assert done.returncode == 1
                return it["detail"]
        return None

    return eventually(find, NOTICE_SECONDS, f"{wanted} with {text!r}")
