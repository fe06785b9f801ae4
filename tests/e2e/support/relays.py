"""A `writ dev` cluster whose nodes a test can cut off from each other."""

import asyncio
import contextlib
import threading
from collections.abc import Iterator

from support.cluster import (
    REPLICAS,
    WRITERS,
    dev_cluster,
    free_base_port,
)


class Relays:
    """Carries the traffic between nodes. It can hold or delay that traffic."""

    def __init__(self):
        self.cut, self.delay, self.done = False, 0, threading.Event()

    @contextlib.contextmanager
    def running(self, base_port: int, nodes: int = WRITERS + REPLICAS) -> Iterator[None]:
        """Relays each node's spare port to its gRPC port."""
        thread = threading.Thread(target=asyncio.run, args=[self.serve(base_port, nodes)])
        thread.start()
        try:
            yield
        finally:
            self.done.set()
            thread.join()

    async def serve(self, base_port, nodes):
        ports = [base_port + 10 * node + 3 for node in range(nodes)]
        servers = [await asyncio.start_server(self.forward, "127.0.0.1", port) for port in ports]
        await asyncio.to_thread(self.done.wait)
        for server in servers:
            server.close()

    async def forward(self, reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            grpc_port = writer.get_extra_info("sockname")[1] - 2
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", grpc_port)
            await asyncio.gather(self.pump(reader, far_writer), self.pump(far_reader, writer))

    async def pump(self, reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(65536):
                await asyncio.sleep(self.delay)
                while self.cut:
                    await asyncio.sleep(0.05)
                writer.write(data)


@contextlib.contextmanager
def relayed_cluster(directory, relays, env=None):
    port = free_base_port()
    with relays.running(port), dev_cluster(directory, env, ["--relayed"], port) as cluster:
        yield cluster
