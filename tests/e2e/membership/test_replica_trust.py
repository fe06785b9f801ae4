"""Membership when replicas are not trusted: false seeds and exemptions."""

from support.cluster import START_SECONDS, Credentials, eventually
from support.peer import Peer, message
from support.rpcs import key_request
from support.seeds import one_cluster, seeded


def test_a_replica_at_a_seeds_address_cannot_fence_a_writer(servers):
    (first, second), flags = seeded(servers, 2)
    replica = servers.add("--role", "replica", *flags).start()
    one_cluster([first.start(), second.start()])
    replica.ready().kill()
    first.kill()
    second.kill()
    removed = message("StandingReply")(removed=True).SerializeToString()
    with Peer(replica.data_dir).answering(second.grpc, "Peer/Standing", removed) as requests:
        first.start(env={"WRIT_LOG": "debug"})
        eventually(lambda: requests or "writer.writ" in first.log.read_text(), START_SECONDS)
    assert not requests
    first.ready()


def test_a_replica_cannot_answer_a_join(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    replica = servers.add("--role", "replica", *flags).start().ready()
    replica.kill()
    env = {"WRIT_JOIN_TOKEN": writer.writ("token", "create", "--role", "writer").strip()}
    with Peer(replica.data_dir).answering(replica.grpc, "Join/Join", b"") as requests:
        new = servers.writer("--join", f"{replica.grpc},{writer.grpc}").start(env=env)
        eventually(lambda: requests or (new.data_dir / "node.toml").exists(), START_SECONDS)
    assert not requests
    new.ready()


def test_only_the_writers_settings_exempt_a_replica_from_the_limit(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start("--signing-keys-services=s3", "--signing-keys-trusted-replicas=2")
    writer.ready().create_account()
    flags = [*flags, "--role=replica", "--signing-keys-trusted-replicas=3"]
    trusted, limited = (servers.add(*flags).start().ready() for _ in range(2))
    request = key_request(Credentials(servers.env["AWS_ACCESS_KEY_ID"], ""), "iam")
    for replica in trusted, limited:
        with Peer(replica.data_dir) as peer:
            reply = peer.call(writer.grpc, "Peer/DeriveSigningKey", request)
        assert bool(reply.signing_key) == (replica is trusted)
    with Peer(limited.data_dir) as peer:
        assert peer.call(trusted.grpc, "Replication/Stream", {}) == "PERMISSION_DENIED"
