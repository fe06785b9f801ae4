"""`writ doctor` and `writ status` on two writers and a replica. The last tests damage nodes."""

import base64
import json
import os
import secrets
import shutil
import stat
import subprocess
import tarfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest
import requests
from support.check_clients import make_api_key, make_user
from support.cluster import START_SECONDS, binary, eventually, metric_at
from support.seeds import join
from support.servers import ACCOUNT, Servers
from support.stand_ins import firewall, hanging

NO_KEY = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "WRIT_CONTEXT_FILE": os.devnull}
EXEMPT = f"arn:aws:iam::{ACCOUNT}:user/exempt-person"


@pytest.fixture(scope="module")
def site(tmp_path_factory, nothing_from_this_machine):
    """Writer 2 has other settings, and writer 1 is behind a firewall."""
    with Servers(tmp_path_factory.mktemp("site")) as servers:
        kek, secret = servers.kek.read_text(), servers.directory / "secret"
        assert servers.writ("secret", secret).returncode == 0
        password = secrets.token_hex(8)
        portal = f"https://admin:{password}@idp.invalid/start?key={password}"
        shared = ["--console-single-sign-on", f'[{{label = "Staff", url = "{portal}"}}]']
        first = servers.add("--kek-command", f"echo {kek}", "--bootstrap-secret-file", secret)
        spare = first.port + 3
        with firewall(spare, first.port + 1) as blocked:
            first.flags += ["--advertise-grpc", f"127.0.0.1:{spare}", *shared]
            first.flags += ["--bootstrap-seeds", f"127.0.0.1:{spare}"]
            first.start("--log=info,server=debug").ready().create_account()
            token = first.writ("token", "create").strip()
            second = servers.writer("--audit-enabled=false", "--cluster-round-trip-ms-max=700")
            second.flags += [*shared, "--compliance-exempt-users", EXEMPT]
            second.start("--join", first.grpc, "--join-token", token).ready()
            replica = join(first, "replica")
            first.writ("wait", "--stage=stable", "--timeout=60s")
            yield SimpleNamespace(
                servers=servers,
                first=first,
                second=second,
                replica=replica,
                blocked=blocked,
                secrets=[kek, secret.read_text().strip(), password, token],
            )


def findings(site, *flags, env=None):
    done = site.servers.writ("doctor", "-o", "json", *flags, env=env)
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    assert done.returncode == (report["status"] == "problem")
    return {(it["check"], it["status"], it["node"], it["detail"]) for it in report["findings"]}


def details(found, *key):
    return "\n".join(sorted(it[3] for it in found if it[:3] == key))


def unpack(path):
    with tarfile.open(path) as archive:
        return {
            it.name.removeprefix("writ-bundle/"): archive.extractfile(it).read().decode()
            for it in archive
        }


def test_settings_that_differ_and_a_writer_without_a_trail_are_warnings(site):
    found = findings(site)
    second = details(found, "settings", "warning", 2)
    assert "`cluster.round_trip_ms_max` is 700, but 600 on node 1, 3" in second
    assert "records no audit trail" in second
    assert "`bootstrap.seeds` is [" in details(found, "settings", "warning", 1)
    assert "`compliance.exempt_users` is" in second and "exempt-person" not in str(found)
    # A replica ignores the writers' settings, and each node may have its own paths.
    assert not details(found, "settings", "warning", 3)
    assert "secret_file" not in str(found) and "single_sign_on" not in str(found)


def test_a_replica_without_a_direct_link_is_a_warning(site):
    def warning():
        return details(findings(site), "members", "warning", 3) == "no direct link to node 1"

    site.blocked.set()
    site.replica.kill()
    site.replica.start().ready()
    eventually(warning, START_SECONDS, "the warning")
    site.blocked.clear()
    eventually(lambda: not warning(), START_SECONDS, "the link")


def test_a_writers_certificate_diagnoses_all_members_and_a_replicas_only_itself(site):
    def as_node(node, at=None):
        return "--as-node", node.data_dir, "--endpoint", (at or node).grpc

    found = findings(site, *as_node(site.first), env=NO_KEY)
    assert "not checked" not in str(found), found
    found = findings(site, *as_node(site.replica), env=NO_KEY)
    assert "refuses the call" in details(found, "members", "warning", 2)
    assert "as node 3" in site.servers.writ("status", *as_node(site.replica), env=NO_KEY).stdout
    assert site.servers.writ("status", *as_node(site.replica, site.first)).returncode == 1
    for node, at in (site.first, site.second), (site.replica, site.replica):
        assert "own certificate" in site.servers.writ("token", "list", *as_node(node, at)).stderr


def test_the_bundle_has_every_nodes_details_and_no_secret(site, tmp_path):
    iam, path = site.first.iam(), tmp_path / "bundle.tar.gz"
    key, api_key = make_user(iam, "ada")[1], make_api_key(iam, "app")[0]
    password = f"Pw-{secrets.token_hex(8)}"
    iam.create_login_profile(UserName="ada", Password=password)
    requests.post(
        f"http://{site.first.aws}/v1/check", headers={"Authorization": f"Bearer {api_key}"}
    )
    path.touch(mode=0o644)
    site.first.writ("doctor", "--bundle", path)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600 and os.listdir(tmp_path) == [path.name]
    files = unpack(path)
    assert "records no audit trail" in files["findings.txt"]
    for number, node in enumerate(site.servers.nodes, 1):
        own = {name.removeprefix(f"node-{number}/"): text for name, text in files.items()}
        assert json.loads(own["status.json"])["node"] == number
        assert json.loads(own["report.json"])["node"] == number
        assert tomllib.loads(own["settings.toml"])["listen"]["grpc"] == node.grpc
        assert "writ_raft_term" in own["metrics.txt"]
        assert own["log.txt"].splitlines()[0] in node.log.read_text()
    assert " DEBUG " in site.first.log.read_text() and " DEBUG " not in files["node-1/log.txt"]

    root = site.servers.env["AWS_SECRET_ACCESS_KEY"]
    hidden = [*site.secrets, root, key.secret_access_key, api_key.split("_", 2)[2], password]
    hidden.append(base64.b64encode(bytes.fromhex(site.secrets[0])).decode())
    for node in site.servers.nodes:
        hidden += (node.data_dir / "node.key").read_text().splitlines()[2:3]
    assert [(name, one) for name, text in files.items() for one in hidden if one in text] == []


def test_the_status_permission_alone_gets_no_log(site, tmp_path):
    key = make_user(site.first.iam("~all/"), "monitor", {"Action": "writ:GetClusterStatus"})[1]
    done = site.servers.writ("doctor", "--bundle", tmp_path / "bundle", env=key.environment())
    files = unpack(tmp_path / "bundle")
    assert "writ:CreateBackup" in done.stderr and "writ:CreateBackup" in files["missing.txt"]
    assert "node-2/report.json" in files and not any("log" in name for name in files)
    assert "exempt-person" not in str(files) and "data_dir" not in str(files)
    for path in tmp_path, tmp_path / "absent/bundle":
        done = site.servers.writ("doctor", "--bundle", path)
        assert (done.returncode, done.stdout) == (2, "") and "cannot write" in done.stderr


def test_the_status_ends_each_row_with_the_address(site):
    _, heading, *rows = site.first.writ("status").splitlines()
    released = "NODE ROLE STATE REGION LEVEL LINK HEARD LAG DIGEST VISIBLE"
    assert " ".join(heading.split()) == f"{released} ADDRESS"
    assert [row.split()[-1] for row in rows[1:3]] == [site.second.grpc, site.replica.grpc]


def test_commands_pass_over_a_node_that_never_answers(site, tmp_path):
    with hanging(site.first.data_dir) as (address, methods):
        context = tmp_path / "context.toml"
        ca_pem = json.dumps((site.first.data_dir / "ca.pem").read_text())
        context.write_text(f'ca_pem = {ca_pem}\nendpoints = ["{address}", "{site.second.grpc}"]\n')
        env = {"WRIT_CONTEXT_FILE": str(context)}
        with ThreadPoolExecutor() as pool:
            commands = [["status"], ["user", "disable", "ada", "--timeout=60s"]]
            status, change = pool.map(lambda it: site.servers.writ(*it, env=env), commands)
    assert "as node 2" in status.stdout, status.stderr
    assert "disabled" in change.stdout, change.stderr
    assert {method.split("/")[-1] for method in methods} == {"Check", "GetStatus"}


def test_a_hung_disk_blocks_neither_the_metrics_nor_the_report(site):
    node, usage = site.second, shutil.disk_usage(site.second.data_dir)
    assert metric_at(node.ops, 'writ_disk_total_bytes{disk="data"}') == usage.total
    # To open a pipe without a writer blocks, as a read from a lost volume does.
    pipe = node.data_dir / "last-backup"
    os.mkfifo(pipe)
    with ThreadPoolExecutor() as pool:
        reports = list(pool.map(lambda _: findings(site), range(3)))
    assert all("did not answer" in details(found, "disks", "problem", 2) for found in reports)
    assert 0 < metric_at(node.ops, 'writ_disk_free_bytes{disk="data"}') < usage.total
    # Each thread that waits for the pipe counts as a reader once a writer opens it.
    with pipe.open("w"):
        descriptors = Path(f"/proc/{node.process.pid}/fd")

        def readers():
            return sum(os.path.realpath(it) == str(pipe) for it in descriptors.iterdir())

        assert eventually(readers, START_SECONDS, "a reader") == 1
        pipe.unlink()
    assert not details(findings(site), "disks", "problem", 2)


def test_the_doctor_names_another_cluster_at_a_members_address(site):
    site.replica.kill()
    shutil.rmtree(site.replica.data_dir)
    site.replica.flags = ["--init", "--kek-file", site.servers.kek]
    site.replica.start().ready()
    detail = details(findings(site), "members", "problem", 3)
    assert "answers for another cluster" in detail and "down" not in detail


def test_a_removal_prints_the_address_at_a_terminal(site):
    screen, terminal = os.openpty()
    with open(screen, "rb", buffering=0) as shown, open(terminal, "wb") as stderr:
        command, env = [binary(), "node", "remove", "3", "--stopped"], os.environ | site.servers.env
        assert subprocess.check_output(command, env=env, stderr=stderr) == b"node 3 is removed\n"
        stderr.write(b"end\n")
        stderr.flush()
        assert site.replica.grpc.encode() in shown.readline()
