"""Nodes reach each other while clients fill the gRPC listener."""

import contextlib
import socket

import grpc
from support.cluster import eventually, metric_at
from support.seeds import seeded

# The caps of a node with 256 open files.
ADDRESS_CONNECTIONS, CONNECTIONS = 24, 48
OPEN = 'writ_http_connections{listener="grpc"}'


def test_a_replica_reconnects_to_a_writer_whose_listener_is_full(servers):
    (writer,), flags = seeded(servers, 1)
    writer.start(wrapper=("prlimit", "--nofile=256")).ready().create_account()
    replica = servers.add("--role", "replica", *flags).start().ready()
    replica.kill()
    trust = grpc.ssl_channel_credentials((writer.data_dir / "ca.pem").read_bytes())
    options = [("grpc.ssl_target_name_override", "writ"), ("grpc.use_local_subchannel_pool", 1)]
    with contextlib.ExitStack() as clients:
        for _ in range(ADDRESS_CONNECTIONS):
            channel = clients.enter_context(grpc.secure_channel(writer.grpc, trust, options))
            # A channel answers keep-alive pings only while it has a call.
            watch = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", wait_for_ready=True)
            clients.callback(watch.cancel)
            next(watch)
        for _ in range(2 * CONNECTIONS):
            silent = socket.create_connection(("127.0.0.1", writer.port + 1), 30, ("127.0.0.2", 0))
            clients.enter_context(silent)
        eventually(lambda: CONNECTIONS <= metric_at(writer.ops, OPEN) <= CONNECTIONS * 1.25, 30)
        assert servers.writ("status").returncode != 0
        replica.start()
        eventually(lambda: metric_at(writer.ops, 'writ_replication_connected{peer="2"}'), 20)
        writer.iam("~all/").create_user(UserName="ada")
    eventually(lambda: servers.writ("status").returncode == 0, 30, "a place for a client")
