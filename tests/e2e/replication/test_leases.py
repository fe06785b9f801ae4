"""Serving leases and the staleness bound, at replicas that are cut off, paused and restarted.

Needs root, for network namespaces.
"""

import itertools
import json
import signal

import pytest
from botocore.exceptions import ClientError
from support import network
from support.cluster import (
    START_SECONDS,
    Credentials,
    eventually,
    metric_at,
    token_of,
)
from support.deployment import ACCOUNT
from support.regions import OPS, REPLICA, Regions

LEASE = ("--checks-lease-ms", "2000")
BOUND = ("--checks-max-staleness-ms", "2000")
ALLOWED, NOT_PROPAGATED, DENIED = 0, 3, 4
POLICY = {"UserName": "ada", "PolicyName": "all"}
DOCUMENT = {
    "Version": "2012-10-17",
    "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"},
}


class Site(Regions):
    """Three writers and a read replica."""

    replica = None

    def start_replica(self, *flags, **environment):
        if self.replica:
            self.replica.kill()
            self.replica.wait()
        self.replica = super().start_replica(*flags, **environment)

    def check(self, number=REPLICA):
        return self.writ(
            number, "check", "--endpoint", self.grpc(number), "--action", "s3:GetObject",
            "--principal", f"arn:aws:iam::{ACCOUNT}:user/ada", "--resource", "*",
        )  # fmt: skip

    def grant(self):
        self.iam(1, lambda iam: iam.put_user_policy(**POLICY, PolicyDocument=json.dumps(DOCUMENT)))
        eventually(lambda: self.check().returncode == ALLOWED, START_SECONDS, "an allow")

    def revoke(self, prefix=""):
        return self.host(1).call(lambda: self.client(1, prefix=prefix).delete_user_policy(**POLICY))

    def wait_for(self, written, *flags):
        return self.writ(
            1, "wait", "--endpoint", self.grpc(1), "--token", token_of(written), *flags
        )

    def never_allows_until(self, condition):
        def holds():
            done = self.check()
            assert done.returncode != ALLOWED, done.stdout
            return condition(done)

        eventually(holds, START_SECONDS, "the expected answer")

    def heal(self):
        self.network.heal()
        self.never_allows_until(lambda done: done.returncode == DENIED)


@pytest.fixture(scope="module")
def site(tmp_path_factory, nothing_from_this_machine):
    if why := network.why_unavailable():
        pytest.skip(why)
    site = Site(network.Network(REPLICA), tmp_path_factory.mktemp("leases"))
    try:
        site.start()
        site.iam(1, lambda iam: iam.create_user(UserName="ada"))
        token = site.expect_writ(1, "token", "create", "--role", "replica").strip()
        site.start_replica(*LEASE, "--join", site.grpc(1), WRIT_JOIN_TOKEN=token)
        eventually(site.is_ready, START_SECONDS, "the replica is ready")
        yield site
    finally:
        site.stop()
        site.network.remove()


def test_a_cut_off_replica_allows_nothing_after_the_wait(site):
    created = site.iam(1, lambda iam: iam.create_access_key(UserName="ada"))
    key = Credentials.of(created["AccessKey"])
    site.grant()
    iam, sts = (site.client(REPLICA, service, key) for service in ("iam", "sts"))
    site.network.cut_off(REPLICA)
    written = site.revoke("/~all/")
    for call in (iam.list_users, sts.get_caller_identity):
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*no serving lease"):
            site.host(REPLICA).call(call)
    assert "no serving lease" in site.check().stderr
    assert written["ResponseMetadata"]["HTTPHeaders"]["x-writ-fenced"] == str(REPLICA)
    assert not site.is_ready()
    assert site.host(REPLICA).call(lambda: metric_at(OPS, "writ_stale")) == 1
    site.heal()


def test_a_replica_whose_lease_has_expired_delays_no_wait_for_a_new_write(site):
    site.grant()
    site.network.cut_off(REPLICA)
    site.revoke("/~all/")
    names = (f"new-{number}" for number in itertools.count())

    def ends_within_half_a_lease():
        written = site.iam(1, lambda iam: iam.create_group(GroupName=next(names)))
        return site.wait_for(written, "--timeout=1s").returncode == 0

    eventually(ends_within_half_a_lease, START_SECONDS, "a short wait")
    site.heal()


def test_a_paused_replica_gains_no_lease_from_buffered_heartbeats(site):
    site.grant()
    site.replica.send_signal(signal.SIGSTOP)
    try:
        # This wait lasts one lease, during which heartbeats fill the replica's socket buffers.
        tag = {"UserName": "ada", "Tags": [{"Key": "k", "Value": "v"}]}
        site.wait_for(site.iam(1, lambda iam: iam.tag_user(**tag)), "--timeout", "60s")
        site.network.cut_off(REPLICA)
        done = site.wait_for(site.revoke(), "--scope", f"node:{REPLICA}", "--timeout", "60s")
    finally:
        site.replica.send_signal(signal.SIGCONT)
    assert done.returncode == 0 and done.stdout.startswith(f"propagated\nfenced: node {REPLICA}: ")
    for _ in range(5):
        assert "no serving lease" in site.check().stderr
    site.heal()


def test_a_fenced_replica_stays_fenced_after_a_restart_without_the_setting(site):
    site.grant()
    site.network.cut_off(REPLICA)
    site.revoke("/~serving/")
    site.start_replica()
    site.never_allows_until(lambda done: "no serving lease" in done.stderr)
    site.heal()


def test_a_replica_that_gave_up_its_lease_is_not_reported_as_fenced(site):
    site.expect_writ(1, "profile", "set", "--static-for=unlimited", "--endpoint", site.grpc(1))
    site.start_replica("--checks-static")
    eventually(lambda: "enforced_ms=0" in site.output(REPLICA), START_SECONDS, "the lease ends")
    site.grant()
    site.network.cut_off(REPLICA)
    assert site.wait_for(site.revoke(), "--timeout", "3s").returncode == NOT_PROPAGATED
    site.network.heal()


def test_the_staleness_bound_tolerates_one_lost_writer_but_not_two(site):
    site.processes[2].kill()
    site.processes[2].wait()
    site.start_replica(*BOUND)
    site.grant()
    site.network.cut(2, REPLICA)
    eventually(lambda: "max_staleness_ms" in site.check().stderr, START_SECONDS, "a refusal")
    assert not site.is_ready()
    site.network.heal()
    eventually(site.is_ready, START_SECONDS, "the replica is ready")


def test_a_stale_writer_refuses_checks_and_accepts_writes(site):
    site.start_node(3, *BOUND, *LEASE)
    site.network.cut_off(3)
    eventually(lambda: "max_staleness_ms" in site.check(3).stderr, START_SECONDS, "a refusal")
    assert not site.is_ready(3)
    site.iam(3, lambda iam: iam.create_user(UserName="bob"))
