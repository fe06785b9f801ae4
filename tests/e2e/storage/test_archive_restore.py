"""`writ backup restore`, `rebuild` and `rehearse` with an archive, whole or damaged."""

import json
import re
import shutil
import time

import pytest
from support.archive import Archive, archive_user, archived, attempt, destroy, restore
from support.cluster import START_SECONDS, eventually
from support.restored import fails, succeeds, users
from support.seeds import await_leader, join, members, one_cluster
from support.servers import Servers

NAMES = ["first-in-the-clear", "second", "third"]


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """The archive of a lost writer, and the segments from the upload of the second user."""
    with Servers(tmp_path_factory.mktemp("original")) as servers:
        archive = Archive(servers)
        node = archive.found()
        archive_user(node, NAMES[0])
        node.writ("backup", "create", servers.directory / "writ.backup")
        start = len(archive.segments())
        archive_user(node, NAMES[1])
        middle = slice(start, len(archive.segments()))
        archive_user(node, NAMES[2])
    return archive, middle


@pytest.fixture
def copy(original, servers):
    archive = Archive(servers)
    shutil.copytree(original[0].directory, archive.directory, dirs_exist_ok=True)
    for name in ("kek", "writ.backup"):
        shutil.copy(original[0].servers.directory / name, servers.directory)
    servers.env = dict(original[0].servers.env)
    return archive


def test_a_restore_rolls_forward_and_states_what_may_be_missing(servers, copy):
    new, report = restore(servers, copy.source)
    assert users(new.iam()) == set(NAMES)
    assert report["transactions"] >= len(NAMES) and report["gaps"] == report["warnings"] == []
    (writer,) = report["writers"]
    assert writer == {"node": 1, "end_ms": report["missing_after_ms"], "stopped": False}
    assert writer["end_ms"] == int(copy.segments()[-1].stem.split("-")[1]) < time.time() * 1000
    done = attempt(servers.writer(), copy.source)
    assert re.search("(?i)writes after 20.* may be missing", succeeds(done) + done.stderr)


def test_the_archive_is_unreadable_without_the_kek(servers, copy):
    for text in (NAMES[0], servers.env["AWS_ACCESS_KEY_ID"]):
        assert text.encode() not in b"".join(contents(copy).values())
    servers.kek.write_text("ab" * 32)
    fails(attempt(servers.writer(), copy.source), "key-encryption key")


def flip(file, _=None):
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.write_bytes(data)


DAMAGE = {
    "missing": lambda file, _: file.unlink(),
    "flipped": flip,
    "truncated": lambda file, _: file.write_bytes(file.read_bytes()[:-1]),
    "empty": lambda file, _: file.write_bytes(b""),
    "swapped": lambda file, other: shutil.copy(other, file),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_bad_segment_is_named_and_never_skipped(servers, original, copy, damage):
    segments = copy.segments()
    bad = segments[original[1]]
    for file in bad:
        DAMAGE[damage](file, segments[0])
    node = servers.writer()
    done = attempt(node, copy.source)
    fails(done, "--accept-gaps")
    assert names(done.stderr, bad[0]) and not node.data_dir.exists()
    assert names(rehearse(copy, status=1).stderr, bad[0])
    new, report = restore(servers, copy.source, "--accept-gaps")
    assert users(new.iam()) == {NAMES[0]} and report["gaps"]
    assert report["missing_after_ms"] < int(bad[-1].stem.split("-")[1])


def test_a_damaged_last_segment_is_not_taken_for_the_end(servers, copy):
    flip(copy.segments()[-1])
    done = attempt(servers.writer(), copy.source)
    assert done.returncode == 1 and names(done.stderr, copy.segments()[-1])


def test_a_backup_file_replaces_a_damaged_base(servers, copy):
    for base in copy.bases():
        flip(base)
    fails(attempt(servers.writer(), copy.source), "base")
    new, _ = restore(servers, servers.directory / "writ.backup", copy.source)
    assert users(new.iam()) == set(NAMES)


def test_an_empty_or_absent_archive_is_refused_even_with_a_file(servers, copy):
    for url in (Archive(servers, "empty").url, servers.directory / "absent"):
        done = attempt(servers.writer(), servers.directory / "writ.backup", f"--archive={url}")
        fails(done, "archive")


def test_a_rehearsal_leaves_nothing_behind(copy):
    before = contents(copy)
    assert json.loads(rehearse(copy).stdout)["archive"]["transactions"] >= len(NAMES)
    assert contents(copy) == before


def test_a_restored_cluster_starts_a_timeline_that_the_next_restore_picks(servers, copy):
    before = contents(copy)
    node, first = restore(servers, copy.source)
    assert re.fullmatch(f"{node.identity()['cluster_id']}-[0-9a-f]{{16}}", first["timeline"])
    node.stop()
    archive_user(node.start(copy.setting).ready(), "later")
    destroy(node)
    assert before.items() < contents(copy).items()
    new, second = restore(servers, copy.source)
    assert users(new.iam()) == {*NAMES, "later"} and second["timeline"] != first["timeline"]
    new, _ = restore(servers, copy.source, "--timeline", first["timeline"])
    assert users(new.iam()) == set(NAMES)
    fails(attempt(node, copy.source, "--timeline=unknown"), first["timeline"])


@pytest.mark.expects_alarm("has written to the archive")
def test_a_drill_beside_production_is_never_picked(servers):
    archive = Archive(servers)
    production, drill = archive.found(), servers.writer(archive.setting)
    succeeds(attempt(drill, archive.source))
    archive_user(drill.start().ready().write_context(), "drill")
    archive_user(production.write_context(), "production")
    assert_needs_a_timeline(archive)


def test_another_cluster_in_the_archive_is_never_picked(servers, copy):
    servers.env = {}
    (original,) = copy.directory.iterdir()
    other = copy.found(f"--bootstrap-ignore-clusters={original.name.rpartition('-')[0]}")
    assert_needs_a_timeline(copy)
    (timeline,) = copy.directory.glob(f"{other.identity()['cluster_id']}-*")
    source = (servers.directory / "writ.backup", copy.source, f"--timeline={timeline.name}")
    fails(attempt(servers.writer(), *source), f"not {timeline.name}")


def test_another_writers_copy_fills_a_gap(servers):
    archives = [Archive(servers), Archive(servers, "second")]
    first = archives[0].found()
    writers = [first, join(first, "writer", archives[1].setting)]
    one_cluster(writers)
    eventually(lambda: archives[1].bases(2), START_SECONDS, "the second writer's base")
    for name in NAMES:
        count = len(archives[0].segments())
        first.iam("~all/").create_user(UserName=name)
        eventually(lambda n=count: len(archives[0].segments()) > n, START_SECONDS, "a segment")
    for node in writers:
        node.stop()
    lost = archives[0].segments()[count - 1 : -1]
    for file in lost:
        file.unlink()
    new = servers.writer()
    fails(attempt(new, archives[0].source), "--accept-gaps")
    done = attempt(new, *(archive.source for archive in archives))
    assert done.returncode == 0 and names(done.stderr, lost[0]), done.stderr
    assert users(new.start().ready().iam()) == set(NAMES)


@pytest.mark.expects_alarm("archive")
@pytest.mark.parametrize("behind", ["survivor", "archive"])
def test_a_rebuild_has_the_writes_of_the_survivors_and_of_the_archive(servers, behind):
    archive = Archive(servers)
    writer = archive.found()
    replica = join(writer, "replica")
    if behind == "survivor":
        replica.stop()
        archive_user(writer, "ada")
        destroy(writer)
    else:
        with archive.outage():
            writer.iam("~all/").create_user(UserName="ada")
            replica.stop()
            destroy(writer)
    new, _ = restore(servers, replica.data_dir, archive.source, command="rebuild")
    assert users(new.iam()) == {"ada"}


def test_writes_that_a_removal_discarded_stay_discarded(servers):
    archive = Archive(servers)
    first = archive.found()
    second, lost = (join(first, "writer", archive.setting) for _ in range(2))
    one_cluster([first, second, lost])
    lost.iam("~all/").create_user(UserName="kept")
    eventually(lambda: archive.bases(3), START_SECONDS, "the third writer's base")
    first.kill()
    second.kill()
    lost.iam().create_user(UserName="discarded")
    lost.stop()
    # Until the removal, the write counts.
    assert users(restore(servers, archive.source)[0].iam()) == {"kept", "discarded"}

    for node in [first.start(), second.start()]:
        node.ready()
    await_leader(first.write_context(), {1, 2})
    first.writ("node", "remove", "3", "--stopped", "--discard")
    archive_user(first, "later")
    archived(first)
    # One writer's upload ends a wait, but the restore needs the removal in both folders.
    for node in second, first:
        eventually(lambda it=node: members(it) == {1, 2}, START_SECONDS, "the removal")
    for node in second, first:
        node.stop()
    destroy(first, second)
    new, report = restore(servers, archive.source)
    assert users(new.iam()) == {"kept", "later"} and not report["gaps"]
    assert any("3" in it and "discard" in it for it in report["warnings"]), report


def names(text, segment):
    return re.search(rf"segments?[ /]0*{int(segment.name.split('-')[0])}\b", text)


def contents(archive):
    return {file: file.read_bytes() for file in archive.directory.rglob("*") if file.is_file()}


def rehearse(archive, status=0):
    servers = archive.servers
    scratch = servers.directory / "scratch"
    scratch.mkdir()
    flags = (archive.source, "--kek-file", servers.kek, "--output=json")
    done = servers.writ("backup", "rehearse", *flags, env={"TMPDIR": str(scratch)})
    assert done.returncode == status and not list(scratch.iterdir()), done.stderr
    return done


def assert_needs_a_timeline(archive):
    done = attempt(archive.servers.writer(), archive.source)
    fails(done, "--timeline")
    assert [it.name in done.stderr for it in archive.directory.iterdir()] == [True, True]
