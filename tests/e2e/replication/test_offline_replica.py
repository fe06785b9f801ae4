"""A static replica without writers keeps verifying signatures, and reports their use afterwards."""

import csv
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import programs
from support.client_requests import (
    OFFLINE,
    REPLICA,
    authorize,
    client,
    create_api_key,
    create_user,
    policy,
    sign,
    signing_clock,
    wait_for_day_keys,
)
from support.cluster import WRITER_NUMBERS, Credentials, dev_cluster, eventually, kill_writers

EXPIRY = "writ_offline_keys_expiry_timestamp_seconds"


def test_day_keys_advance_and_last_for_a_day_without_writers(tmp_path, tmp_path_factory):
    directory = tmp_path_factory.mktemp("clock")

    def jump_to(hours):
        (directory / "next").write_text(f"+{hours}h")
        (directory / "next").replace(directory / "offset")
        return signing_clock(hours=hours)

    jump_to(0)
    clock = dict(
        LD_PRELOAD=programs.libfaketime(),
        FAKETIME_TIMESTAMP_FILE=str(directory / "offset"),
        FAKETIME_NO_CACHE="1",
        FAKETIME_DONT_FAKE_MONOTONIC="1",
        NO_FAKE_STAT="1",
    )
    with dev_cluster(tmp_path, OFFLINE | clock) as cluster:
        api_key, old = create_api_key(cluster, "gateway"), create_user(cluster, "old")
        wait_for_day_keys(cluster, 3)
        expiry, presigned = cluster.metric(REPLICA, EXPIRY), sign(old, expires=604_800)

        def ask(request):
            return authorize(cluster, REPLICA, api_key, request)

        with jump_to(48):
            # Fetching a new key shows the replica that the days have advanced.
            new = create_user(cluster, "new")
            eventually(lambda: cluster.metric(REPLICA, EXPIRY) > expiry, 30, "a later expiry")
            wait_for_day_keys(cluster, 4)
            sts = client(cluster, "sts", 1, new)
            seen, unseen = (
                Credentials.of(sts.get_session_token(DurationSeconds=36 * 3600)["Credentials"])
                for _ in range(2)
            )
            assert ask(sign(seen)) == "allowed"
        kill_writers(cluster)
        with jump_to(72):
            for key in old, new, seen:
                assert ask(sign(key, service="notes")) == "allowed"
            assert ask(presigned) == "allowed"
            assert "SignatureDoesNotMatch" in ask(sign(Credentials(old.access_key_id, "wrong")))
            assert ask(sign(unseen)).startswith("503")
        with jump_to(98):
            assert ask(sign(old)).startswith("503")
            assert "ExpiredToken" in ask(sign(seen))


def test_without_day_keys_only_used_signing_keys_remain(tmp_path):
    with dev_cluster(tmp_path, OFFLINE | {"WRIT_SIGNING_KEYS_OFFLINE_HOURS": "0"}) as cluster:
        api_key, key = create_api_key(cluster, "gateway"), create_user(cluster, "ada")
        with signing_clock(days=-6):
            used = sign(key, service="notes", expires=604_800)
        assert authorize(cluster, REPLICA, api_key, used) == "allowed"
        kill_writers(cluster)
        assert authorize(cluster, REPLICA, api_key, used) == "allowed"
        assert authorize(cluster, REPLICA, api_key, sign(key)).startswith("503")


def test_requests_for_signing_keys_do_not_queue_behind_silent_writers(tmp_path):
    with dev_cluster(tmp_path, OFFLINE | {"WRIT_SIGNING_KEYS_OFFLINE_HOURS": "0"}) as cluster:
        api_key, key = create_api_key(cluster, "gateway"), create_user(cluster, "ada")

        def ask(request):
            return authorize(cluster, REPLICA, api_key, request)

        def signal_writers(number):
            for writer in WRITER_NUMBERS:
                os.kill(cluster.node(writer).pid, number)

        signal_writers(signal.SIGSTOP)
        try:
            # This failure closes the replica's connections.
            assert ask(sign(key)).startswith("503")
            # With five seconds for each request in turn, the client would time out.
            with ThreadPoolExecutor(24) as pool:
                assert {answer[:3] for answer in pool.map(ask, [sign(key)] * 24)} == {"503"}
        finally:
            signal_writers(signal.SIGCONT)
        eventually(lambda: ask(sign(key)) == "allowed", 30, "an answer through a writer")


def test_keys_beyond_the_limit_are_verified_through_a_writer(tmp_path):
    with dev_cluster(tmp_path, OFFLINE | {"WRIT_SIGNING_KEYS_KEYS_MAX": "2"}) as cluster:
        first = create_user(cluster, "first")
        wait_for_day_keys(cluster, 2)
        api_key, second = create_api_key(cluster, "gateway"), create_user(cluster, "second")
        assert authorize(cluster, REPLICA, api_key, sign(second)) == "allowed"
        eventually(lambda: "signing_keys.keys_max" in cluster.output(), 30, "the warning")
        cluster.iam(1).delete_access_key(UserName="first", AccessKeyId=first.access_key_id)
        wait_for_day_keys(cluster, 1)


@pytest.fixture
def cluster(tmp_path):
    with dev_cluster(tmp_path, OFFLINE) as cluster:
        yield cluster


def test_uses_at_a_cut_off_replica_reach_the_reports(cluster):
    iam = cluster.iam(1, prefix="~all")
    api_key, key = create_api_key(cluster, "gateway"), create_user(cluster, "ada")
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": cluster.account_id})
    role = iam.create_role(RoleName="job", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    sts = client(cluster, "sts", 1, create_user(cluster, "scheduler"))
    session = Credentials.of(sts.assume_role(RoleArn=role, RoleSessionName="run")["Credentials"])
    assert "implicit_deny" in authorize(cluster, REPLICA, api_key, sign(session))
    eventually(lambda: iam.get_role(RoleName="job")["Role"].get("RoleLastUsed"), 30, "RoleLastUsed")

    wait_for_day_keys(cluster, 4)
    kill_writers(cluster)
    assert authorize(cluster, REPLICA, api_key, sign(key)) == "allowed"
    cluster.restart_together(*WRITER_NUMBERS)
    iam = cluster.iam(1)

    def key_use():
        used = iam.get_access_key_last_used(AccessKeyId=key.access_key_id)["AccessKeyLastUsed"]
        return used["ServiceName"], used["Region"]

    def used_services():
        job = iam.generate_service_last_accessed_details(
            Arn=f"arn:aws:iam::{cluster.account_id}:user/ada"
        )
        services = iam.get_service_last_accessed_details(JobId=job["JobId"])["ServicesLastAccessed"]
        return [
            service["ServiceNamespace"] for service in services if "LastAuthenticated" in service
        ]

    eventually(lambda: key_use() == ("s3", "eu-west-1"), 30, "the key's last use")
    eventually(lambda: "s3" in used_services(), 30, "the last-accessed data")
    iam.generate_credential_report()
    rows = csv.DictReader(iam.get_credential_report()["Content"].decode().splitlines())
    assert {row["user"]: row["access_key_1_last_used_service"] for row in rows}["ada"] == "s3"
