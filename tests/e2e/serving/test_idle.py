"""An idle node holds little memory, creates no unused key, and wakes for a write."""

import re
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from support import clients
from support.cluster import START_SECONDS, eventually


def test_an_empty_node_holds_under_30_mib(servers):
    node = servers.writer("--init").start(env={"TOKIO_WORKER_THREADS": "2"}).ready()
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    assert int(re.search(r"RssAnon:\s*(\d+) kB", status)[1]) < 30 << 10


def test_the_audit_key_is_created_at_its_first_use_and_survives_a_crash(servers):
    node = servers.writer("--init").start().ready().create_account()
    keys = {name.lower(): value for name, value in servers.env.items() if "ACCESS_KEY" in name}

    def public_key():
        trail = clients.client("cloudtrail", f"http://{node.aws}", **keys)
        return trail.list_public_keys()["PublicKeyList"][0]["Value"]

    # The directory also makes the node's write fail.
    (node.data_dir / "audit/signing.key").mkdir()
    with pytest.raises(ClientError, match="cannot save a new one") as refused:
        public_key()
    assert str(node.data_dir) not in str(refused.value)
    node.logs("cannot save the audit trail's new signing key")
    (node.data_dir / "audit/signing.key").rmdir()
    first = public_key()
    node.kill()
    node.start().ready()
    assert first and public_key() == first


def test_a_quiet_cluster_confirms_a_name_and_propagates_it(cluster):
    def is_quiet():
        """A busy writer hears from the others every 200 ms. Only a replica's status wakes it."""
        return max(it["heard_ms"] for it in cluster.status(2)["nodes"]) > 400

    eventually(is_quiet, START_SECONDS, "a long pause between heartbeats")
    cluster.iam(2, prefix="~confirmed").create_user(UserName="ada")
    cluster.wait()
    assert cluster.iam(4).get_user(UserName="ada")["User"]["UserName"] == "ada"
