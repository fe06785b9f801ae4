"""Stand-ins for the gRPC port of a node that is sick, but not dead."""

import contextlib
import select
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

# A HealthCheckResponse with the status SERVING.
SERVING = b"\x08\x01"


@contextlib.contextmanager
def hanging(data_dir: Path) -> Iterator[tuple[str, list[str]]]:
    """Shows a node's certificate and says that it is healthy, but answers no other call.

    Yields its address, and the methods that it has received.
    """
    methods: list[str] = []
    done = threading.Event()

    class Handler(grpc.GenericRpcHandler):  # type: ignore[misc,unused-ignore]
        def service(self, details: grpc.HandlerCallDetails) -> object:
            methods.append(details.method)
            if details.method.endswith("Health/Check"):
                return grpc.unary_unary_rpc_method_handler(lambda *_: SERVING)
            return grpc.unary_unary_rpc_method_handler(lambda *_: bytes(done.wait()))

    identity = (data_dir / "node.key").read_bytes(), (data_dir / "node.pem").read_bytes()
    with ThreadPoolExecutor(8) as pool:
        server = grpc.server(pool, [Handler()])
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([identity]))
        server.start()
        try:
            yield f"127.0.0.1:{port}", methods
        finally:
            done.set()
            server.stop(0).wait()


@contextlib.contextmanager
def firewall(port: int, target: int) -> Iterator[threading.Event]:
    """Relays `port` to `target`. It closes new connections while the yielded event is set."""
    listener, blocked = socket.create_server(("127.0.0.1", port)), threading.Event()

    def relay(near: socket.socket) -> None:
        with near, contextlib.suppress(OSError), socket.socket() as far:
            if blocked.is_set():
                return
            far.connect(("127.0.0.1", target))
            while True:
                source = select.select([near, far], [], [])[0][-1]
                if not (data := source.recv(65536)):
                    return
                (far if source is near else near).sendall(data)

    def accept() -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=relay, args=[listener.accept()[0]], daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    with listener:
        try:
            yield blocked
        finally:
            listener.shutdown(socket.SHUT_RDWR)
