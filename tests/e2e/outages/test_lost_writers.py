"""Checks and signals while writers are down, and nodes that start at such a time."""

import json
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support import clients
from support.cluster import START_SECONDS, answers_200, eventually, metric_at
from support.outage_site import CHECK, Site

CHECK_FLAGS = [f"--{name}={value}" for name, value in CHECK.items()]


def test_a_replica_answers_while_one_writer_runs(servers):
    site = Site(servers, 3)
    for writer in site.writers[:2]:
        writer.kill()
    site.allows_at_age(site.replica, 4000)
    site.replica.kill()
    assert site.replica.start().ready().writ("check", *CHECK_FLAGS).startswith("allow")
    assert site.check(site.replica)["staleness_ms"] > 4000


def test_the_cli_leaves_a_node_that_refuses(servers):
    site = Site(servers, 3, replica_flags=["--checks-max-staleness-ms=2000"])
    for writer in site.writers[:2]:
        writer.kill()
    site.refuses(site.replica, "is stale")
    assert servers.writ("check", *CHECK_FLAGS).stdout.startswith("allow")


def test_the_log_and_the_doctor_explain_the_loss_of_all_writers(servers):
    site = Site(servers, 3)
    for writer in site.writers:
        writer.kill()
    site.refuses(site.replica, "no serving lease")
    for flags in [], ["--endpoint", site.replica.grpc]:
        done = servers.writ("doctor", *flags)
        assert done.returncode == 7 and all(f"writer {n} at " in done.stderr for n in "123")
    site.replica.logs("this node refuses checks")


def test_the_doctor_names_a_static_replica_that_answers_without_a_writer(servers):
    site = Site(servers, 1, "--profile-static-for=1h", replica_flags=["--checks-static=true"])
    site.replica.logs("this replica is static")
    site.writers[0].kill()
    signed = servers.writ("doctor")
    assert f"replica 2 at {site.replica.grpc}: it ANSWERS CHECKS" in signed.stderr
    as_node = "--as-node", site.replica.data_dir

    def is_named():
        done = servers.writ("doctor", *as_node)
        return done.returncode == 1 and re.search(
            r"emergency +PROBLEM +2 .*last state", done.stdout
        )

    eventually(is_named, START_SECONDS, "the replica")
    assert "as node 2" in servers.writ("status", *as_node).stdout


@pytest.mark.expects_alarm("emergency: this node serves")
def test_an_emergency_works_after_the_certificate_has_expired(servers):
    site = Site(servers, 1, "--cluster-certificate-lifetime-s=10")
    replica, (writer,) = site.replica, site.writers
    eventually(lambda: metric_at(replica.ops, "writ_certificate_lifetime_seconds") == 10, 60)
    writer.kill()
    eventually(lambda: "certificate expired" in servers.writ("doctor").stderr, 60, "the expiry")
    site.refuses(replica, "no serving lease")
    at = "--as-node", replica.data_dir, "--endpoint", replica.grpc
    done = servers.writ("node", "serve-stale", *at, "--for=1h", "--reason=flood")
    assert done.returncode == 0 and site.check(replica)["allowed"], done.stderr
    report = servers.writ("doctor", *at).stdout
    assert "no deadline for revocations" in report and "certificate has expired" in report
    # The exception is for the node's own certificate only.
    other = servers.writ("status", "--as-node", writer.data_dir, "--endpoint", replica.grpc)
    assert other.returncode == 7 and "certificate expired" in other.stderr
    assert servers.writ("node", "serve-stale", *at, "--end").returncode == 0
    site.refuses(replica, "no serving lease")


def test_a_replica_that_cannot_join_refuses_at_once(servers):
    site = Site(servers, 1)
    site.writers[0].kill()
    empty = servers.add("--role=replica", *site.flags).start()
    site.refuses(empty, "is starting")
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*is starting"):
        empty.iam().list_users()
    site.writers[0].start()
    assert site.check(empty.ready())["allowed"]


def test_a_restarted_writer_allows_nothing_that_a_reachable_writer_revoked(servers):
    site = Site(servers, 3)
    first, second, last = sorted(site.writers, key=lambda node: node.identity()["node"])
    last.kill()
    iam = first.iam()
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: iam.create_user(UserName=f"u{number}"), range(300)))
    first.iam("~quorum/").delete_user_policy(UserName="eve", PolicyName="own")
    last.start()

    def denies():
        is_ready, reply = answers_200(f"http://{last.ops}/readyz"), site.check(last)
        assert not reply.get("allowed") and ("allowed" in reply or not is_ready), reply
        return "allowed" in reply

    eventually(denies, START_SECONDS, "a denial")
    first.kill()
    second.process.send_signal(signal.SIGSTOP)
    last.kill()
    last.start().ready().iam().create_user(UserName="alone")


def test_a_static_replica_keeps_its_age_and_its_limit_across_a_restart(servers):
    site = Site(servers, 1, "--profile-static-for=15s", replica_flags=["--checks-static"])
    replica, (writer,) = site.replica, site.writers
    assert "static for: 15s" in writer.writ("profile", "set", "production")
    replica.logs("this replica is static")
    writer.kill()
    site.allows_at_age(replica, 4000)
    assert metric_at(replica.ops, "writ_serving_last_state") == 1
    replica.stop()
    assert site.check(replica.start().ready())["staleness_ms"] > 4000
    site.refuses(replica, "static replica is stale")
    replica.stop()
    replica.start()
    assert "allowed" not in eventually(lambda: site.check(replica), START_SECONDS)
    site.refuses(replica, "static replica is stale")


def test_an_emergency_brings_checks_back_without_a_writer(servers):
    site = Site(servers, 1)
    replica, (writer,) = site.replica, site.writers

    def serve_stale(*flags, directory=replica.data_dir):
        at = "--data-dir", directory, "--endpoint", replica.grpc
        return servers.writ("node", "serve-stale", *at, *flags)

    writer.kill()
    site.refuses(replica, "no serving lease")
    hour = "--for=1h", "--reason=flood"
    assert "own certificate" in serve_stale(*hour, directory=writer.data_dir).stderr
    assert "at most 7 days" in serve_stale("--for=8d", "--reason=flood").stderr
    assert "voids the deadline" in serve_stale(*hour).stderr
    site.allows_at_age(replica, 3000)
    replica.kill()
    assert site.check(replica.start().ready())["allowed"]
    assert 3000 < metric_at(replica.ops, "writ_emergency_remaining_seconds") <= 3600
    replica.logs("emergency: this node serves without a deadline")
    assert serve_stale("--end").returncode == 0 and "error" in site.check(replica)
    assert serve_stale("--for=1s", "--reason=short").returncode == 0
    site.refuses(replica, "no serving lease")

    serve_stale(*hour)
    writer.start().ready()
    eventually(lambda: "serve-stale --end" in servers.writ("doctor").stdout, START_SECONDS)
    replica.logs("promised_ms=0")
    root = {name.lower(): value for name, value in servers.env.items() if name.startswith("AWS_")}
    trail = clients.client("cloudtrail", endpoint_url=f"http://{writer.aws}", **root)
    named = [{"AttributeKey": "EventName", "AttributeValue": "ServeStale"}]

    def reasons():
        events = trail.lookup_events(LookupAttributes=named)["Events"]
        return [json.loads(one["CloudTrailEvent"])["requestParameters"]["reason"] for one in events]

    eventually(lambda: sorted(reasons()) == ["", "flood", "flood", "short"], START_SECONDS)
    replica.kill()
    done = servers.writ("user", "disable", "eve", "--timeout=4s")
    assert done.returncode == 3 and "fenced" not in done.stdout
