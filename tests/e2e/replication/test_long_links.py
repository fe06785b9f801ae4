"""A cluster works with 600 ms of round trip between writers, and reports a stalled Raft."""

import asyncio
import contextlib
import threading

from support.cluster import eventually, metric_at

ONE_WAY_SECONDS = 0.3


@contextlib.contextmanager
def delayed_links(routes):
    """Forwards each port to another, and delays the handshake and every byte."""

    async def pump(reader, writer):
        later = asyncio.get_running_loop().call_later
        with contextlib.suppress(OSError):
            while data := await reader.read(65536):
                later(ONE_WAY_SECONDS, writer.write, data)
        later(ONE_WAY_SECONDS, writer.close)

    async def forward(reader, writer):
        await asyncio.sleep(2 * ONE_WAY_SECONDS)
        try:
            target = routes[writer.get_extra_info("sockname")[1]]
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
        except OSError:
            return writer.close()
        await asyncio.gather(pump(reader, far_writer), pump(far_reader, writer))

    async def serve():
        listeners = [await asyncio.start_server(forward, "127.0.0.1", port) for port in routes]
        await asyncio.to_thread(done.wait)
        for listener in listeners:
            listener.close()

    done = threading.Event()
    thread = threading.Thread(target=asyncio.run, args=[serve()])
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def test_names_are_confirmed_before_and_after_a_failover(servers):
    nodes = [servers.writer() for _ in range(3)]
    for node in nodes:
        node.flags += ["--advertise-grpc", f"127.0.0.1:{node.port + 3}"]

    def all_report(name, value):
        eventually(lambda: all(metric_at(node.ops, name) == value for node in nodes), 90, name)

    with delayed_links({node.port + 3: node.port + 1 for node in nodes}):
        first = nodes[0].start("--init").ready().create_account()
        for node in nodes[1:]:
            token = first.writ("token", "create", "--role", "writer").strip()
            node.start("--join", first.grpc, "--join-token", token).ready()
        all_report("writ_raft_voters", 3)
        all_report("writ_raft_stalled", 0)
        for number, node in enumerate(nodes):
            node.iam("~confirmed/").create_user(UserName=f"before{number}")
        assert len(nodes[1].iam("~latest/").list_users()["Users"]) == 3

        leader = eventually(lambda: first.status()["leader"], 30, "a leader")
        nodes.pop(leader - 1).kill()
        for number, node in enumerate(nodes):
            node.iam().create_user(UserName=f"after{number}")
        all_report("writ_names_provisional", 0)
        all_report("writ_raft_stalled", 0)

        nodes.pop().kill()
        all_report("writ_raft_stalled", 1)
        assert nodes[0].status()["control_plane_stalled"]
        assert "the control plane is stalled" in nodes[0].writ("status")
