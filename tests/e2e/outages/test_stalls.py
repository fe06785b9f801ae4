"""Nodes that run but make no progress: a hung disk, a hung process, and a link with a wrong MTU."""

import json
import os
import re
import signal
import subprocess
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from botocore.exceptions import ClientError
from support import disk
from support.check_clients import make_user, policy
from support.cluster import START_SECONDS, answers_200, binary, eventually, metric_at
from support.outage_site import CHECK, Site
from support.servers import Servers

STALL = "--health-stall-ms=4000"


@pytest.fixture
def first_disk(tmp_path):
    """The data directory of the first of `servers`."""
    if why := disk.why_unavailable():
        pytest.skip(why)
    made = disk.Disk(tmp_path / "node0", 256)
    made.mount()
    yield made
    made.unmount()


@pytest.mark.expects_alarm("this node is stalled")
def test_a_leader_with_a_hung_disk_leaves_rotation(first_disk, tmp_path):
    with Servers(tmp_path) as servers:
        site = Site(servers, 3, STALL)
        sick, *others = site.writers
        for other in others:
            other.writ("node", "drain", "--data-dir", other.data_dir)
        number = sick.identity()["node"]
        eventually(lambda: metric_at(sick.ops, "writ_raft_leader") == number, START_SECONDS)
        for other in others:
            other.writ("node", "drain", "--resume", "--data-dir", other.data_dir)

        iam = sick.iam()
        with ThreadPoolExecutor() as pool, first_disk.frozen():
            cut_off = pool.submit(iam.create_user, UserName="late")
            others[0].iam().delete_user_policy(UserName="eve", PolicyName="own")
            with pytest.raises(ClientError, match=r"is stalled: its disk.*may still take effect"):
                cut_off.result(START_SECONDS)
            assert "[-]progress" in requests.get(f"http://{sick.ops}/readyz", timeout=3).text
            refusal = site.post_check(sick.aws)
            assert (refusal.status_code, refusal.headers["x-writ-unfit"]) == (503, "true")
            assert metric_at(sick.ops, 'writ_stalled{part="disk"}') == 1
            eventually(
                lambda: metric_at(others[0].ops, "writ_raft_leader") not in (0, number),
                START_SECONDS,
                "another leader",
            )
            doctor = servers.writ("doctor")
            assert doctor.returncode == 1 and "its disk" in doctor.stdout, doctor.stdout
            warning = f"node {number} lags, and does not serve"
            eventually(lambda: warning in others[0].writ("status"), START_SECONDS, warning)
            bundle = tmp_path / "bundle.tgz"
            doctor = servers.writ("doctor", "--as-node", others[0].data_dir, "--bundle", bundle)
            assert doctor.returncode == 1 and "is stalled: its disk" in doctor.stdout, doctor.stdout
            with tarfile.open(bundle) as files:
                assert (
                    b"is stalled" in files.extractfile(f"writ-bundle/node-{number}/log.txt").read()
                )
            age = age_at(sick)
            eventually(lambda: age_at(sick) > age, START_SECONDS, "a growing age")
            assert all(answers_200(f"http://{it.ops}/readyz") for it in [*others, site.replica])
        eventually(lambda: site.check(sick).get("allowed") is False, START_SECONDS, "a denial")
        sick.ready().logs("makes progress again")


@pytest.mark.expects_alarm("this node is stalled")
def test_an_idle_node_finds_its_hung_disk_but_a_pause_is_no_stall(first_disk, tmp_path):
    with Servers(tmp_path) as servers:
        node = servers.writer("--init", STALL).start().ready()
        node.process.send_signal(signal.SIGSTOP)
        with first_disk.frozen():
            # The pause and the freeze outlast the limit, but the process sees only their end.
            time.sleep(5)
            node.process.send_signal(signal.SIGCONT)
            assert answers_200(f"http://{node.ops}/readyz")
            eventually(lambda: not answers_200(f"http://{node.ops}/readyz"), START_SECONDS)
        node.ready()


def test_a_node_whose_log_is_not_read_still_says_that_it_is_stalled(servers):
    node = servers.writer()
    listen = ["--listen-aws", node.aws, "--listen-grpc", node.grpc, "--listen-ops", node.ops]
    flags = ["--data-dir", node.data_dir, *listen, *node.flags, "--init", "--log=trace", STALL]
    environment = os.environ | {"TOKIO_WORKER_THREADS": "2"}
    node.process = subprocess.Popen(
        [binary(), "server", *flags], stderr=subprocess.PIPE, env=environment
    )

    def text_at(url):
        try:
            return requests.get(url, timeout=1).text
        except requests.RequestException:
            return ""

    def reads_until_ready():
        node.process.stderr.read()
        return text_at(f"http://{node.ops}/readyz") == "ok\n"

    with node.process.stderr:
        os.set_blocking(node.process.stderr.fileno(), False)
        eventually(reads_until_ready, 2 * START_SECONDS)
        for url in f"{node.ops}/readyz", f"{node.ops}/livez", f"{node.aws}/v1/check":
            eventually(lambda at=url: "main task has not run" in text_at(f"http://{at}"), 60, url)
        eventually(reads_until_ready, 2 * START_SECONDS)


def test_a_node_behind_a_wrong_mtu_reports_its_true_age_and_the_cause(deployment):
    deployment.iam(1, lambda iam: make_user(iam, "eve", {"Action": "s3:*"}))
    deployment.wait()
    deployment.network.drop_large_packets(3)
    large = policy({"Action": [f"s3:Get{number}" for number in range(200)]})
    deployment.iam(1, lambda iam: iam.create_policy(PolicyName="large", PolicyDocument=large))
    deployment.iam(1, lambda iam: iam.delete_user_policy(UserName="eve", PolicyName="own"))
    revoked = time.monotonic()

    def names_the_cause():
        age_ms, reply = (time.monotonic() - revoked) * 1000, check_at(deployment, 3)
        assert int(reply["staleness_ms"]) >= age_ms, reply
        return age_ms > 12_000 and "drops large packets" in deployment.output(3)

    eventually(names_the_cause, 60, "the cause in the log")
    doctor = deployment.writ(3, "doctor")
    assert doctor.returncode == 1 and "check the MTU" in doctor.stdout, doctor.stdout
    deployment.network.heal()
    eventually(lambda: int(check_at(deployment, 3)["staleness_ms"]) < 5000, 60, "a fresh state")


@pytest.mark.soak("WRIT_SCENARIOS")
@pytest.mark.parametrize(("kbit_per_s", "policies"), [(64, 135), (256, 500)])
def test_a_node_behind_a_narrow_link_catches_up(deployment, kbit_per_s, policies):
    deployment.iam(1, lambda iam: make_user(iam, "eve", {"Action": "s3:*"}))
    deployment.wait()
    deployment.network.cut_off(3)

    def write(iam):
        for number in range(policies):
            document = policy({"Action": f"s3:Get{os.urandom(950).hex()}"})
            iam.create_policy(PolicyName=f"large-{number}", PolicyDocument=document)
        iam.delete_user_policy(UserName="eve", PolicyName="own")

    deployment.iam(1, write)
    revoked = time.monotonic()
    deployment.network.narrow(3, kbit_per_s)
    deployment.network.heal()

    def denies():
        age_ms, reply = (time.monotonic() - revoked) * 1000, check_at(deployment, 3)
        is_allowed = reply["verdict"] == "VERDICT_ALLOW"
        assert not is_allowed or int(reply["staleness_ms"]) >= age_ms, reply
        return not is_allowed

    eventually(denies, 600, "the revocation's arrival")


def check_at(deployment, host):
    flags = [f"--{name}={value}" for name, value in CHECK.items()]
    done = deployment.writ(host, "check", *flags, "-o=json", "--endpoint", deployment.grpc(host))
    return json.loads(done.stdout)


def age_at(node):
    metrics = requests.get(f"http://{node.ops}/metrics", timeout=10).text
    return float(re.search(r"^writ_staleness_seconds (.+)$", metrics, re.MULTILINE)[1])
