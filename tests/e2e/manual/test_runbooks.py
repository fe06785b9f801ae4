"""Follows each runbook with the commands on its page, and checks the outcome that it promises."""

import itertools
import json
import re
import shutil
import subprocess

import pytest
from support import issuer
from support.archive import Archive, destroy
from support.check_clients import make_user, policy
from support.cluster import NOT_PROPAGATED, START_SECONDS, binary
from support.collector import Collector
from support.history import moment
from support.restored import users
from support.runbooks import SECTIONS, Runbook, follows, split
from support.seeds import await_leader, join, members, one_cluster
from support.shell_blocks import paste

SEEDS = "a.example.com:7401,b.example.com:7401,c.example.com:7401"
AS_REPLICA = {"--kek-file kek": "--role replica"}
OWN_CLUSTER = "operations: A cluster of your own"
INSTALL = "deployment: Install from the archive"
ALERTS = [name for name in SECTIONS if name.startswith("runbook: ")]


@pytest.fixture
def book(servers):
    return Runbook(servers)


@pytest.fixture
def writer(servers):
    """A cluster of one writer, with the user `ada`."""
    node = servers.writer().start("--init").ready().create_account()
    node.iam().create_user(UserName="ada")
    return node


def lose_a_third_writer(writer):
    """Adds two writers, and kills node 3. Unlike a replica, it has no lease."""
    writers = [writer, join(writer, "writer"), join(writer, "writer")]
    one_cluster(writers)
    writers[-1].kill()
    return writers[-1]


@follows(OWN_CLUSTER, mentions=("writ dev",))
def test_a_cluster_that_is_started_by_hand_keeps_its_secrets_private(book, documented_ports):
    home = book.servers.directory / "home"
    home.mkdir()
    done = paste("\n".join(["umask 022", *map(book.take, SECTIONS[OWN_CLUSTER].script)]), home)
    assert done.returncode == 0, done.stdout
    assert [(home / name).stat().st_mode & 0o777 for name in ("kek", "root")] == [0o600] * 2


@follows("bootstrap: A cluster that forms itself")
def test_a_cluster_forms_itself(book, servers):
    servers.kek.unlink()
    book.run("secret kek")
    writers = [servers.add() for _ in range(3)]
    for node in writers:
        book.start(node, "writ server", addresses(node, writers))
    one_cluster(writers)
    book.run("health", {"health": f"health --address {node.ops}"})
    here = {"writ-data": node.data_dir, "127.0.0.1:7401": node.grpc}
    assert "AWS_SECRET_ACCESS_KEY=" in book.run("account create", here)


@follows("operations: Move all nodes")
def test_nodes_that_all_moved_meet_again(book, servers, writer):
    old = [writer, *(join(writer, role) for role in ("writer", "writer", "replica"))]
    one_cluster(old[:3])
    book.run("backup create")
    shutil.copy(writer.data_dir / "ca.pem", servers.directory)
    *writers, replica = new = [servers.add() for _ in old]
    for before, after in zip(old, new, strict=True):
        before.stop()
        shutil.copytree(before.data_dir, after.data_dir)
    book.run("secret bootstrap")
    for node in new:
        role = AS_REPLICA if node is replica else {}
        book.start(node, "writ server", addresses(node, writers) | role)
    del servers.env["WRIT_CONTEXT_FILE"]
    for words in ("--no-discover", "context use", "until", "context add"):
        book.run(words, addresses(writers[0], writers))
    status = writers[0].write_context().status()
    assert all(node.grpc in json.dumps(status) for node in new)
    writers[1].iam("~all/").delete_user(UserName="ada")
    assert not any(users(node.iam()) for node in new)


@follows("operations: Replace a lost node", "operations: Add a node", mentions=("writ recover",))
def test_a_lost_writer_is_replaced(book, servers, writer):
    def add():
        token = book.run("token create").strip()
        values = {"=…": f"={token}", "HOST:PORT": writer.grpc, "…": "--kek-file kek"}
        return book.start(servers.add(), "--join", values).ready()

    *_, lost = writers = [writer, add(), add()]
    one_cluster(writers)
    lost.kill()
    await_leader(writer, {1, 2})
    book.run("node remove", {"ID": 3})
    assert users(add().iam()) == {"ada"}
    assert members(writer) == {1, 2, 4}
    assert '"node": 3' in book.run("recover", {"DATA_DIR": lost.data_dir})


@follows("operations: Writes that only a replica has")
def test_writes_that_only_a_replica_has_are_resubmitted_or_discarded(book, writer):
    survivors = [writer, join(writer, "writer")]
    replica = join(writer, "replica", "--region", "edge")

    def lose_a_writer(user):
        lost = join(writer, "writer")
        one_cluster([*survivors, lost])
        writer.writ("wait")
        for node in survivors:
            node.kill()
        lost.iam("~region:edge/").create_user(UserName=user)
        lost.kill()
        for node in [node.start() for node in survivors]:
            node.ready()
        # The writer reads the list from the replica, so it needs its own stream to node 3.
        await_leader(writer, {1, 2, 3})
        writer.iam("~region:edge/").create_group(GroupName=user)
        values = {"ID": lost.identity()["node"]}
        listed = book.run("node remove", values, status=1)
        return values | {"LIST_ID": re.search(r"--resubmit (\w+)", listed)[1]}

    values = lose_a_writer("kept")
    book.run("--resubmit", values)
    writer.writ("node", "remove", str(values["ID"]), "--stopped")
    book.run("--discard", lose_a_writer("discarded"))
    assert users(writer.iam()) == {"ada", "kept"}
    replica.logs("stranded")


def roll_back_a_deletion(servers, writer):
    """Stops both nodes, and returns a replica that has a deletion which the writer has lost."""
    replica = join(writer, "replica")
    writer.stop()
    old = shutil.copytree(writer.data_dir, servers.directory / "old")
    writer.start().ready().iam("~all/").delete_user(UserName="ada")
    # The reply follows the heartbeat with the writer's position.
    replica.iam("~latest/").list_users()
    writer.stop()
    replica.stop()
    shutil.rmtree(writer.data_dir)
    old.rename(writer.data_dir)
    return replica


@pytest.mark.expects_alarm("was refused|lacks transactions|as durable|went back in time")
@follows("replication: A replica stops the writers")
def test_a_stopped_writer_is_rebuilt_from_a_replica(book, servers, writer):
    replica = roll_back_a_deletion(servers, writer).start()
    writer.start().logs("this writer's data went back in time")
    writer.stop()
    replica.stop()
    book.run("backup rebuild", {"DATA_DIR": replica.data_dir})
    assert not users(restored_node(servers).start().ready().iam())


@pytest.mark.expects_alarm("was refused|lacks transactions|as durable")
@follows("replication: A replica stops itself")
def test_a_deletion_that_the_writer_lost_is_recovered_from_a_replica(book, servers, writer):
    replica = roll_back_a_deletion(servers, writer)
    (replica.data_dir / "positions.pb").unlink()
    writer.start().ready()
    replica.start()
    assert replica.process.wait(START_SECONDS) != 0
    assert "lost writes" in book.run("writ doctor", status=1)
    assert "DeleteUser" in book.run("recover", {"DATA_DIR": replica.data_dir})
    writer.iam().delete_user(UserName="ada")
    book.run("node remove", {"ID": 2})
    assert not users(join(writer, "replica").iam())


@follows("operations: Remove a node")
def test_a_writer_that_is_down_is_removed(book, writer):
    lost = lose_a_third_writer(writer)
    assert lost.grpc in book.run("writ status")
    assert "may still serve" in book.run("node remove", {"ID": 3})
    assert "may still serve" not in book.run("--stopped", {"ID": 3})


@follows(
    "backup: Create a backup",
    "backup: Verify a backup",
    "backup: Restore a backup",
    "backup: Start the new cluster",
)
def test_a_backup_is_restored(book, servers, writer):
    book.run("backup create")
    kek = re.search(r"needs the key-encryption key (\w{16})\n", book.run("backup verify"))[1]
    assert kek in book.run("keys status")
    book.run("verify writ.backup --kek-file")
    writer.iam().delete_user(UserName="ada")
    writer.stop()
    book.run("backup restore")
    restored = restored_node(servers)
    book.start(restored, "writ server").ready().write_context()
    assert "DeleteUser" in book.run("recover", {"DATA_DIR": writer.data_dir})
    assert users(join(restored, "replica").iam()) == {"ada"}
    assert "node 1 at" in book.run("confirm-old-stopped")
    assert "1002" in book.run("writ status")
    book.run("conflicts list")


@follows(
    "archive: Wait until a change is archived",
    "archive: Rehearse a restore",
    "archive: Restore from the archive",
    mentions=(
        "writ user disable",
        "writ role revoke-sessions",
        "writ backup rebuild",
        "writ node remove",
    ),
)
def test_the_archive_is_rehearsed_and_restored(book, servers):
    archive = Archive(servers)
    writer = archive.found()
    servers.env["ARCHIVE"] = str(archive.url)
    book.run("--revoke-sessions")
    book.run("backup rehearse")
    writer.iam().create_user(UserName="ada")
    book.run("--stage archived")
    destroy(writer)
    assert "may be missing" in book.run("backup restore")
    assert users(restored_node(servers).start(archive.setting).ready().iam()) == {"ada"}


@follows("past: Undo a wrong change", "past: Export or compare", mentions=("writ diff",))
def test_a_wrong_change_that_deletes_no_entity_is_undone(book, servers):
    archive = Archive(servers)
    writer = archive.found()
    iam, names = writer.iam(), [f"member{number}" for number in range(20)]
    trust = policy({"Action": "sts:AssumeRole", "Principal": {"Service": "ec2.amazonaws.com"}})
    trust = trust.replace('"Resource": "*", ', "")
    attachment = {"RoleName": "web", "PolicyArn": "arn:aws:iam::aws:policy/ReadOnlyAccess"}
    inline = {"GroupName": "staff", "PolicyName": "read"}
    iam.create_group(GroupName="staff")
    iam.put_group_policy(**inline, PolicyDocument=policy({"Action": "s3:Get*"}))
    iam.create_role(RoleName="web", AssumeRolePolicyDocument=trust)
    iam.attach_role_policy(**attachment)
    for name in names:
        iam.create_user(UserName=name)
        iam.add_user_to_group(UserName=name, GroupName="staff")
    key = make_user(iam, "deploy", {"Action": "iam:*"})[1].environment()
    before = writer.writ("export")
    servers.env |= {"BEFORE": moment(), "ARCHIVE": str(archive.url)}

    deploy = servers.client(f"http://{writer.aws}", **{k.lower(): v for k, v in key.items()})
    deploy.put_group_policy(**inline, PolicyDocument=policy({"Action": "*"}))
    deploy.update_assume_role_policy(RoleName="web", PolicyDocument=trust.replace("ec2", "ecs"))
    deploy.detach_role_policy(**attachment)
    for name in names:
        deploy.remove_user_from_group(UserName=name, GroupName="staff")

    assert book.run('diff "$BEFORE"').count("by user/deploy") == 23
    book.run("user disable")
    assert "not undone" not in book.run("--undo")
    assert book.run("--dry-run").count("updated: ") == 22
    book.run("import --update undo.json")
    writer.writ("user", "enable", "deploy")
    assert writer.writ("export") == before == book.run("--archive")
    book.run("> before.json")
    assert book.run("diff before.json") == "no differences\n"


@follows("backup: Rebuild from the survivors")
def test_a_cluster_is_rebuilt(book, servers, writer):
    for name, node in {"replica4": join(writer, "replica"), "writer3": writer}.items():
        node.stop()
        shutil.copytree(node.data_dir, servers.directory / name)
    book.run("backup rebuild")
    assert users(restored_node(servers).start().ready().iam()) == {"ada"}


@follows("backup: Create a backup", "backup: Restore a backup")
def test_a_restore_with_a_later_kek_names_the_one_that_it_needs(book, servers, writer):
    book.run("backup create")
    old = key_status(writer)["kek"]["current"]
    servers.writ("secret", "--append", servers.kek)
    writer.writ("keys", "rotate", "kek")
    drop_old_kek(servers)
    new = key_status(writer)["kek"]["current"]
    printed = book.run("backup restore", status=1)
    assert f"needs the key-encryption key {old}; the file holds {new}" in printed


@follows(
    "keys: After a leak",
    "keys: Rotate the KEK",
    "bootstrap: Protect the secret",
    "security: A compromised replica",
    mentions=("writ dev", "writ backup verify"),
)
def test_after_a_leak_the_old_secrets_admit_no_node(book, servers, writer):
    secret, leaked = servers.directory / "bootstrap", servers.directory / "leaked"
    servers.writ("secret", secret)
    shutil.copy(secret, leaked)
    seeds = ("--bootstrap-seeds", writer.grpc, "--bootstrap-secret-file")
    writer.stop()
    writer.start(*seeds, secret).ready()
    stolen = servers.writer(*seeds, leaked).start().ready()
    token = stolen.writ("token", "create", "--role", "replica").strip()

    book.run("mv bootstrap")
    writer.stop()
    await_leader(writer.start(*seeds, secret).ready(), {1, 2})
    book.run("writ status")
    book.run("node remove", {"ID": 2})
    book.run("token revoke", {"ID": book.run("token list").splitlines()[1].split()[0]})
    book.run("--append")
    book.run("rotate kek")
    drop_old_kek(servers)
    for words in ("--revoke-sessions", "rotate ca", "keys status"):
        book.run(words)

    assert key_status(writer)["exposed_to_old_kek"] == []
    servers.add("--role", "replica", *seeds, leaked).start().logs("the bootstrap secret")
    guest = servers.add("--role", "replica", "--join", writer.grpc)
    guest.start(env={"WRIT_JOIN_TOKEN": token}).logs("the join token")
    assert members(writer) == {1}
    assert users(servers.add("--role", "replica", *seeds, secret).start().ready().iam()) == {"ada"}


@follows(
    "keys: Rotate the data key",
    "keys: Rotate the session key",
    "keys: Follow a rotation",
    "certificates: Certificates",
    "certificates: Rotate the CA",
)
def test_each_key_is_rotated(book, writer):
    before = key_status(writer)
    for words in ("rotate data", "rotate session", "--wait", "rotate ca", "writ status"):
        book.run(words)
    after = key_status(writer)
    assert all(before[kind]["current"] != after[kind]["current"] for kind in ("data", "session"))
    assert "it can be destroyed" in book.run("keys status")
    assert book.run("node ca", {"DATA_DIR": writer.data_dir}).count("BEGIN") == 1


@follows("certificates: Clients")
def test_a_delayed_rotation_returns_once_every_node_has_both_cas(book, servers, writer):
    replica = join(writer, "replica")
    assert "may lack" not in book.run("--delay", status=NOT_PROPAGATED)
    assert [cas(node.data_dir) for node in (writer, replica)] == [2, 2]
    book.run("node ca", {"/var/lib/writ/data": replica.data_dir})
    book.run("context add", {"writ-1:7401": writer.grpc})
    assert cas(servers.directory) == 2
    replica.kill()
    printed = book.run("--delay", {"24h": "24h --timeout 100ms"}, status=NOT_PROPAGATED)
    assert re.findall(r"node (\d+) may lack", printed) == ["2"]
    # The test cannot wait for the delay to end.
    replica.start().ready()
    book.run("rotate ca", {"rotate ca": "rotate ca --timeout 100ms"}, status=NOT_PROPAGATED)


@follows("upgrading: Upgrade a cluster")
def test_the_checks_around_an_upgrade_pass(book, writer):
    """`tests/e2e/compatibility` upgrades the earlier releases."""
    assert "LEVEL" in book.run("writ status")
    writer.stop()
    await_leader(writer.start().ready(), {1})
    book.run("health", {"health": f"health --address {writer.ops}"})
    book.run("doctor")


@follows(
    "profile: Change the profile",
    "profile: Let replicas verify signatures",
    mentions=("writ profile set",),
)
def test_a_cluster_changes_its_profile(book, writer):
    replica = join(writer, "replica")
    book.run("--lease")
    book.run("--services")
    assert "orders" in book.run("show")
    assert users(replica.ready().iam()) == {"ada"}


@follows("network: Use your own certificate")
def test_a_node_serves_tls(book, servers):
    issuer.Host(servers.directory).stop()
    node = book.start(servers.add(), "--tls-cert", {"…": "--init --kek-file kek"})
    node.ready().create_account()
    assert not users(servers.client(f"https://{node.aws}", verify=f"{servers.directory}/ca.pem"))


@follows("tracing: Tracing", mentions=("writ dev",))
def test_a_node_exports_traces(book, servers):
    with Collector("http") as collector:
        values = {"http://collector.example:4318": collector.url, "0.01": 1}
        script = [book.take("ENDPOINT", values), book.take("SAMPLER", values), 'exec "$@"']
        node = servers.writer().start("--init", wrapper=["sh", "-c", "\n".join(script), "sh"])
        users(node.ready().create_account().iam())
        node.stop()
        assert collector.named("aws")


@follows("outages: Serve the last state in an emergency")
def test_an_emergency_starts_and_the_doctor_reports_it(book, writer):
    at = f"{writer.data_dir} --endpoint {writer.grpc}"
    assert "voids the deadline" in book.run("serve-stale", {"/var/lib/writ/data": at})
    assert "no deadline for revocations" in book.run("doctor", status=1)


@follows("outages: Removed nodes", mentions=("writ user disable", "writ role revoke-sessions"))
def test_a_confirmed_stop_ends_the_tracking_of_a_removed_node(book, writer):
    lose_a_third_writer(writer)
    writer.writ("node", "remove", "3")
    writer.iam().create_user(UserName="later")
    assert "may still serve" in book.run("writ wait", status=3)
    assert "--stopped" in book.run("doctor", status=1)
    book.run("node remove")
    assert book.run("writ wait").endswith("propagated\n") and book.run("status")


@follows(*ALERTS)
def test_the_commands_for_each_alert_work(book, writer):
    other = join(writer, "writer")
    one_cluster([writer, other])
    for up, down in ((writer, other), (other, writer)):
        down.kill()
        if up is other:
            up.start().ready()
        up.iam().tag_user(UserName="ada", Tags=[{"Key": "team", "Value": up.data_dir.name}])
    await_leader(writer.start().ready(), {1, 2})
    writer.writ("wait")
    conflict = re.search(r"\b[0-9a-f]{20}\b", book.run("conflicts list"))[0]
    book.run("conflicts show", {"ID": conflict})
    cause = book.run("conflicts causes").split()[0]
    writer.writ("conflicts", "keep", cause, "--side", "1", "--yes")
    join(writer, "replica").kill()
    for command in dict.fromkeys(book.commands):
        if "node remove" in command:
            book.run(command, {"ID": 3})
    book.run("node drain", {"DIRECTORY": f"{writer.data_dir} --endpoint {writer.grpc}"})
    assert "no bucket is set" in book.run("compliance report", status=1)
    for command in sorted(set(book.commands) - book.taken):
        book.run(command, {"FILE": "writ.backup"})


def addresses(node, writers):
    return {
        SEEDS: ",".join(writer.grpc for writer in writers),
        "0.0.0.0:7401": node.grpc,
        "a.example.com:7401": node.grpc,
        "writ-data": node.data_dir,
    }


def restored_node(servers):
    node = servers.writer()
    node.data_dir = servers.directory / "restored"
    return node


def key_status(node):
    return json.loads(node.writ("keys", "status", "-o", "json"))


def drop_old_kek(servers):
    servers.kek.write_text(servers.kek.read_text().split()[-1])


def cas(directory):
    return (directory / "ca.pem").read_text().count("BEGIN")


TRUST = "network: Trust the cluster's CA"
# The sections and commands that no test runs, with the reasons.
EXEMPT = {
    **{
        (INSTALL, step): "test_release.py runs it on a release's files."
        for step in SECTIONS[INSTALL].steps
    },
    **{
        (TRUST, step): "test_default_tls.py runs it in a network namespace."
        for step in SECTIONS[TRUST].steps
    },
    (
        "keys: On Kubernetes",
        "kubectl -n writ create secret generic own-kek --from-file=kek --dry-run=client -o yaml"
        " | kubectl -n writ replace -f -",
    ): "It needs a Kubernetes API server.",
}


def test_every_shell_block_and_numbered_step_is_run_or_exempt():
    assert untested(SECTIONS) == set(EXEMPT)


@pytest.mark.parametrize(
    "text",
    [
        "```sh\n# a comment\nwrit status\n```\n",
        "```\nwrit \\\n  status\n```\n",
        "- Look:\n\n  ```bash\n  writ status\n  ```\n",
        "1. Look, and\n   run `writ\n   status`.\n",
    ],
)
def test_the_guard_finds_a_new_runbook(text):
    assert untested(split("keys", f"## New\n\n{text}")) == {("keys: New", "writ status")}


def test_a_test_that_omits_a_command_fails(servers):
    with pytest.raises(AssertionError, match=r"does not run .*writ backup create"):
        follows("backup: Create a backup")(lambda book: None)(Runbook(servers))


def test_every_command_and_flag_in_the_prose_exists():
    for command in {command for section in SECTIONS.values() for command in section.inline}:
        words = command.partition("writ ")[2].split()
        path = itertools.takewhile(re.compile("[a-z][a-z-]*").fullmatch, words)
        done = subprocess.run([binary(), *path, "--help"], capture_output=True, text=True)
        assert done.returncode == 0, command
        flags = {word for word in words if word.startswith("-")}
        assert flags <= set(re.findall(r"-[\w-]+", done.stdout)), command


def test_the_pages_agree_on_the_kek_and_on_a_stolen_writer():
    assert not any("0.1.0" in it.text for name, it in SECTIONS.items() if name.startswith("keys"))
    first_step = SECTIONS["keys: After a leak"].text.split("\n2. ")[0]
    assert "#protect-the-secret" in first_step
    assert "#protect-the-secret" in SECTIONS["security: A compromised writer"].text
    assert "#after-a-leak" in SECTIONS["certificates: A node was away past its expiry"].text


def untested(sections):
    tests = [it for name, it in globals().items() if name.startswith("test_")]
    followed = {name for test in tests for name in getattr(test, "sections", ())}
    return {(name, step) for name in sections.keys() - followed for step in sections[name].steps}
