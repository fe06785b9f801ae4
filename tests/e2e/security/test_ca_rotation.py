"""The CA rotates under load while one node is cut off, and no call at the other nodes fails."""

import contextlib
import json
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.cluster import Credentials, eventually
from support.deployment import has_user

ROTATE = ("keys", "rotate", "ca")


@pytest.fixture(scope="module", autouse=True)
def frequent_audit_files(nothing_from_this_machine):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("WRIT_AUDIT_FILE_EVERY_S", "1")
        yield


@pytest.mark.parametrize("flags", [(), ("--force",)], ids=["resumed", "forced"])
def test_rotation_under_load_with_a_node_cut_off(deployment, flags):
    def status():
        return json.loads(deployment.expect_writ(1, "keys", "status", "-o", "json"))["ca"]

    old, far = status()["fingerprint"], uuid.uuid4().hex
    deployment.network.cut_off(3)
    deployment.iam(3, lambda iam: iam.create_user(UserName=far))
    eventually(lambda: deployment.writ(1, "token", "create", "--role", "replica").stdout, 60)
    with load(deployment, (1, 2)):
        done = deployment.writ(1, *ROTATE, "--timeout", "2s", *flags)
        assert done.returncode == 3, done.stderr
        assert "waiting for node 3" in done.stdout and "can be destroyed" not in done.stdout
        deployment.network.heal()
        if not flags:
            eventually(lambda: not status()["previous"]["waiting_for"], 60, "node 3's renewal")
            eventually(
                lambda: deployment.writ(1, "token", "create", "--role", "replica").stdout, 60
            )
            deployment.expect_writ(2, *ROTATE, "--endpoint", deployment.grpc(2))
        eventually(lambda: status()["previous"]["can_be_destroyed"], 60, "the retirement")
    assert status()["previous"]["fingerprint"] == old
    (trusted,) = {(deployment.data_dir(number) / "ca.pem").read_text() for number in (1, 2, 3)}
    assert trusted.count("BEGIN") == 1
    deployment.wait()
    deployment.assert_equal_digests()
    assert has_user(deployment, 1, far)


def test_rotation_needs_permission_and_is_audited(deployment, monkeypatch):
    deployment.iam(1, lambda iam: iam.create_user(UserName="ada"))
    key = deployment.iam(1, lambda iam: iam.create_access_key(UserName="ada"))["AccessKey"]
    deployment.expect_writ(1, *ROTATE)
    with monkeypatch.context() as patch:
        patch.setattr(deployment, "key", Credentials.of(key))
        assert "not authorized to perform: writ:RotateKey" in deployment.writ(1, *ROTATE).stderr

    def outcomes():
        events = deployment.host(1).call(deployment.client(1, "cloudtrail").lookup_events)["Events"]
        records = [json.loads(event["CloudTrailEvent"]) for event in events]
        return {(record["eventName"], record.get("errorCode")) for record in records}

    expected = {("RotateCa", None), ("RetireCa", None), ("RotateCa", "permission_denied")}
    eventually(lambda: expected <= outcomes(), 30, "the audit records")


@contextlib.contextmanager
def load(deployment, numbers):
    """Writes to a quorum and opens new gRPC connections with the original CA, without retries."""
    stop = threading.Event()

    def work(number):
        iam, rounds = deployment.client(number, prefix="/~quorum/"), 0
        while not stop.wait(0.1):
            iam.create_user(UserName=uuid.uuid4().hex)
            deployment.expect_writ(number, "status", "--endpoint", deployment.grpc(number))
            rounds += 1
        return rounds

    with ThreadPoolExecutor() as pool:
        workers = [pool.submit(deployment.host(n).call, lambda n=n: work(n)) for n in numbers]
        try:
            yield
        finally:
            stop.set()
        assert all(worker.result() > 1 for worker in workers)
