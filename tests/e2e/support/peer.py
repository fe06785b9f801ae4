"""A test peer that uses the key of a replica of the test's own cluster.

It compiles `proto/`, so it knows every RPC and message of the source tree.
"""

import contextlib
import functools
import queue
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc

from support.cluster import ROOT

U64_MAX = 2**64 - 1


@functools.cache
def schema():
    """Returns the descriptor pool, and every RPC by `Service/Method`."""
    with tempfile.NamedTemporaryFile() as out:
        sources = map(str, (ROOT / "proto/writ").rglob("*.proto"))
        assert protoc.main(["", f"-I{ROOT / 'proto'}", f"-o{out.name}", *sources]) == 0
        files = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file
    pool = descriptor_pool.DescriptorPool()
    files = [pool.AddSerializedFile(file.SerializeToString()) for file in files]
    services = [service for file in files for service in file.services_by_name.values()]
    return pool, {f"{one.name}/{rpc.name}": rpc for one in services for rpc in one.methods}


def message(name):
    return message_factory.GetMessageClass(schema()[0].FindMessageTypeByName(f"writ.v1.{name}"))


def path(rpc):
    return f"/writ.v1.{rpc}"


def vector(dots):
    return {"dots": [{"node": int(node), "seq": seq} for node, seq in sorted(dots.items())]}


def raft(*numbers):
    """Encodes an openraft message whose fields are all varints, after the format byte."""
    payload = bytearray([1])
    for number in numbers:
        while number > 127:
            payload.append(number & 127 | 128)
            number >>= 7
        payload.append(number)
    return message("RaftMessage")(payload=bytes(payload)).SerializeToString()


def random_fields(descriptor, rng, depth=5):
    """Returns fields for a message, with values at the limits of their types."""

    def value(field):
        if field.message_type:
            return random_fields(field.message_type, rng, depth - 1)
        choices = {
            field.TYPE_STRING: ["", "x", "é" * 300, "\0"],
            field.TYPE_BYTES: [b"", b"\xff", rng.randbytes(16), rng.randbytes(32)],
            field.TYPE_BOOL: [False, True],
            field.TYPE_UINT64: [0, 1, U64_MAX],
        }
        return rng.choice(choices.get(field.type, [0, 1, 2, 2**31 - 1]))

    return {
        field.name: [value(field)] if field.is_repeated else value(field)
        for field in descriptor.fields
        if depth and rng.random() < 0.8
        if not (field.message_type and field.message_type.GetOptions().map_entry)
    }


class Peer(contextlib.ExitStack):
    def __init__(self, data_dir, with_certificate=True):
        super().__init__()
        read = [(Path(data_dir) / name).read_bytes() for name in ("ca.pem", "node.key", "node.pem")]
        self.ca, self.key, self.chain = read
        if not with_certificate:
            self.key = self.chain = None
        identity = tomllib.loads((Path(data_dir) / "node.toml").read_text())
        self.hello = {"cluster_id": identity["cluster_id"], "node": identity["node"]}
        self.channels = {}

    def stub(self, address, rpc):
        """Returns a streaming stub, which fits every RPC. It takes fields or encoded messages."""
        if address not in self.channels:
            tls = grpc.ssl_channel_credentials(self.ca, self.key, self.chain)
            channel = grpc.secure_channel(address, tls, [("grpc.ssl_target_name_override", "writ")])
            self.channels[address] = self.enter_context(channel)
        method = schema()[1][rpc]
        request = message_factory.GetMessageClass(method.input_type)
        return self.channels[address].stream_stream(
            path(rpc),
            lambda one: one if isinstance(one, bytes) else request(**one).SerializeToString(),
            message_factory.GetMessageClass(method.output_type).FromString,
        )

    def call(self, address, rpc, request, metadata=()):
        """Returns the first reply, or the name of the error code."""
        try:
            return next(self.stub(address, rpc)(iter([request]), timeout=60, metadata=metadata))
        except grpc.RpcError as error:
            return error.code().name

    @contextlib.contextmanager
    def stream(self, address, *frames):
        """Sends frames. Yields true once the node has handled them, or false if it hung up."""
        outbox = queue.SimpleQueue()
        probe = 424242
        for frame in {"hello": self.hello}, *frames, {"heartbeat": {}}:
            outbox.put(frame)
        outbox.put({"heartbeat": {"probe_ms": probe}})
        replies = self.stub(address, "Replication/Stream")(iter(outbox.get, None), timeout=60)
        try:
            yield any(reply.heartbeat.echo_ms == probe for reply in replies)
        finally:
            outbox.put(None)
            replies.cancel()

    def send(self, address, *frames):
        with self.stream(address, *frames) as is_open:
            return is_open

    @contextlib.contextmanager
    def answering(self, address, rpc, reply):
        """Serves one RPC with a fixed, encoded reply. Yields the list of its requests."""
        requests = []

        def answer(request, _):
            requests.append(request)
            return reply

        service, method = path(rpc)[1:].split("/")
        handlers = {method: grpc.unary_unary_rpc_method_handler(answer)}
        handler = grpc.method_handlers_generic_handler(service, handlers)
        server = grpc.server(ThreadPoolExecutor(2), [handler])
        server.add_secure_port(address, grpc.ssl_server_credentials([(self.key, self.chain)]))
        server.start()
        try:
            yield requests
        finally:
            server.stop(None).wait()
