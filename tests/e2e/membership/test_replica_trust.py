"""Membership when replicas are not trusted: false seeds and streams."""

from support.cluster import START_SECONDS, eventually
from support.peer import Peer, message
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


def test_a_replica_streams_nothing_to_another(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready()
    first, second = (servers.add(*flags, "--role=replica").start().ready() for _ in range(2))
    with Peer(second.data_dir) as peer:
        assert peer.call(first.grpc, "Replication/Stream", {}) == "PERMISSION_DENIED"
