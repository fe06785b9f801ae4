"""The archive keeps and shows the writes of a lost writer, and a rehearsal knows its age."""

import json
import re

import pytest
from support import programs
from support.archive import Archive, archive_user, destroy, finding
from support.bucket import Bucket
from support.check_clients import make_user
from support.cluster import START_SECONDS, answers_200, eventually
from support.history import exported_users, moment
from support.restored import fails, succeeds
from support.seeds import await_leader, join, members, one_cluster, seeded

OFTEN = ("--backup-every-s=1", "--backup-keep=2")


def lose_a_writer(servers, archive, *flags):
    """Only the archive has the lost writer's last writes, which disable eve. Returns a survivor,
    the lost writer, its id, and a time after those writes."""
    writers, _ = seeded(servers, 3)
    one_cluster([node.start(archive.setting) for node in writers])
    *survivors, lost = writers
    make_user(survivors[0].create_account().iam("~all/"), "eve", {"Action": "s3:*"})
    node = lost.identity()["node"]
    eventually(lambda: all(archive.bases(it) for it in (1, 2, 3)), START_SECONDS, "base backups")
    for survivor in survivors:
        survivor.kill()
    servers.writ("user", "disable", "eve", "--timeout=1ms", "--endpoint", lost.grpc)
    archive_user(lost, "unshared")
    later = moment()
    destroy(lost)
    for survivor in [it.start(archive.setting, *flags) for it in survivors]:
        survivor.ready()
    await_leader(survivors[0].write_context(), {1, 2, 3} - {node})
    return survivors[0], lost, node, later


def rehearse(servers, archive, *flags, env=None):
    source = (archive.source, "--kek-file", servers.kek, "--output=json")
    return servers.writ("backup", "rehearse", *source, *flags, env=env)


def is_disabled(node):
    (eve,) = [
        it for it in json.loads(node.writ("export"))["UserDetailList"] if it["UserName"] == "eve"
    ]
    return eve.get("WritDisabled", False)


@pytest.mark.expects_alarm("archive is behind")
def test_a_replacement_waits_until_the_archived_revocation_is_resubmitted(servers):
    archive = Archive(servers)
    writer, lost, node, _ = lose_a_writer(servers, archive)
    lost.start(archive.setting).logs("only the archive has")
    assert not answers_200(f"http://{lost.ops}/readyz") and not is_disabled(writer)
    finding(writer, "writes", "problem", "that only the archive has")
    with archive.outage():
        fails(servers.writ("node", "remove", str(node)), "from the archive")
    done = servers.writ("node", "remove", str(node), "--stopped")
    fails(done, "only the archive has")
    assert done.stdout.splitlines()[1].startswith("revocation: DisableUser"), done.stdout
    writer.writ("node", "remove", str(node), "--resubmit", done.stdout.split()[-1])
    assert is_disabled(writer) and is_disabled(lost.ready())


def test_no_writer_prunes_or_evicts_the_only_copy_of_a_write(servers):
    archive = Archive(servers)
    writer, lost, node, later = lose_a_writer(servers, archive, "--evict-after-s=10")
    logs = [it.log for it in servers.nodes if it is not lost]
    eventually(
        lambda: any("cannot be evicted" in log.read_text() for log in logs),
        START_SECONDS,
        "no eviction",
    )
    assert node in members(writer)
    offline = (archive.source, "--kek-file", servers.kek)
    assert exported_users(servers, "--at", later, *offline) == {"eve", "unshared"}
    assert exported_users(servers, "--at", later) == {"eve"}
    undo = ("diff", later, "--undo", servers.directory / "undo.json")
    fails(servers.writ(*undo), f"writer {node} does not answer")
    writer.writ(*undo, "--without-all-writers")
    evidence = archive.segments(node) + archive.bases(node)
    writer.writ("node", "remove", str(node), "--discard")
    lost.start(archive.setting, *OFTEN).ready()
    first = eventually(lambda: archive.bases(4), START_SECONDS, "the new writer's base backup")
    for _ in range(2):
        eventually(lambda it=first: not it[-1].exists(), START_SECONDS, "retention")
        first = archive.bases(4)
    lost.stop()
    assert all(file.exists() for file in evidence)
    assert exported_users(servers, "--at", later, *offline) == {"eve"}
    done = servers.writ("node", "remove", str(node), "--stopped")
    assert re.search(r"the archive has \d+ that its removal discarded", done.stderr), done.stderr
    warnings = json.loads(succeeds(rehearse(servers, archive)))["archive"]["warnings"]
    assert any(re.match("omitted DisableUser of .*eve .* a revocation", it) for it in warnings)
    assert all(re.match("omitted|the removal", it) for it in warnings), warnings


def test_the_folder_of_a_drained_writer_is_pruned_and_no_rehearsal_warns_meanwhile(servers):
    archive = Archive(servers)
    first = archive.found()
    second = join(first, "writer", archive.setting)
    one_cluster([first, second])
    eventually(lambda: archive.bases(2), START_SECONDS, "a base backup")
    archive_user(second, "ada")
    first.writ("node", "remove", "2")
    second.kill()
    archive_user(first, "bob")
    first.stop()
    first.start("--backup-every-s=2", "--backup-keep=6").ready()

    def is_pruned():
        assert json.loads(succeeds(rehearse(servers, archive)))["archive"]["warnings"] == []
        return not archive.segments(2)

    eventually(is_pruned, START_SECONDS, "the folder is pruned")


def test_a_rehearsal_of_an_old_archive_warns_or_fails(servers):
    archive = Archive(servers)
    archive.found().stop()
    assert "warning" not in rehearse(servers, archive, "--max-age=1h").stderr
    month_later = {"LD_PRELOAD": programs.libfaketime(), "FAKETIME": "+30d"}
    done = rehearse(servers, archive, env=month_later)
    assert "30 days old" in done.stderr
    assert "30 days old" in json.loads(succeeds(done))["archive"]["warnings"][0]
    fails(rehearse(servers, archive, "--max-age=1d", env=month_later), "30 days old")


def test_doctor_warns_if_a_restore_would_lose_the_audit_trail(servers, tmp_path):
    node = Archive(servers).found("--audit-file-every-s=1")
    finding(node, "audit", "warning", "a restore would lose the audit trail of node 1")
    node.stop()
    bucket = Bucket(tmp_path)
    node.start(*bucket.flags).ready().iam().list_users()
    finding(node, "audit", "warning", "cannot reach the bucket")
    with bucket.serving():
        finding(node, "audit", "ok")
