"""Consumers of the change feed, one for each transport."""

import json
from collections.abc import Iterator
from dataclasses import dataclass

import grpc
import requests
from google.protobuf import json_format

from support import peer
from support.check_clients import Grpc
from support.clients import Json
from support.cluster import Cluster

TIMEOUT_SECONDS = 60


class Refused(Exception):
    """The node ended a watch. The argument is the JSON API's code, or the name of gRPC's."""


@dataclass
class Consumer:
    """The holder of an API key. Each stream yields batches, and its first one comes at once."""

    cluster: Cluster
    key: str

    def get(self, node: int, headers: Json | None = None, **params: object) -> requests.Response:
        headers = {"Authorization": f"Bearer {self.key}", **(headers or {})}
        url, query = f"{self.cluster.endpoint(node)}/v1/changes", {**params}
        texts = {name: str(value) for name, value in query.items() if value is not None}
        return requests.get(url, texts, headers=headers, stream=True, timeout=TIMEOUT_SECONDS)

    def poll(self, node: int, **params: object) -> Json:
        reply = self.get(node, None, **params)
        body: Json = reply.json()
        if not reply.ok:
            raise Refused(body["error"]["code"])
        return body

    def cursor(self, node: int = 1) -> str:
        return str(self.poll(node)["cursor"])

    def drain(self, after: str, *nodes: int, limit: int = 1000) -> tuple[list[Json], str]:
        """Polls the nodes in turn until none has an event. Returns the events and the cursor."""
        events: list[Json] = []
        while True:
            count = len(events)
            for node in nodes:
                batch = self.poll(node, after=after, wait_ms=0, limit=limit)
                events, after = events + batch["events"], batch["cursor"]
            if len(events) == count:
                return events, after

    def long_poll(self, node: int, after: str | None = None) -> Iterator[Json]:
        batch = self.poll(node, after=after, wait_ms=0)
        while True:
            yield batch
            batch = self.poll(node, after=batch["cursor"])

    def sse(self, node: int, after: str | None = None, **headers: str) -> Iterator[Json]:
        with self.get(node, {"Accept": "text/event-stream", **headers}, after=after) as reply:
            if not reply.ok:
                raise Refused(reply.json()["error"]["code"])
            assert reply.headers["Content-Type"] == "text/event-stream"
            assert reply.headers["X-Accel-Buffering"] == "no"
            fields: dict[str, str] = {}
            for line in reply.iter_lines(65536):
                name, _, value = line.decode().partition(": ")
                fields[name] = value
                if line:
                    continue
                if fields.get("event") == "error":
                    raise Refused(json.loads(fields["data"])["error"]["code"])
                if fields.get("event") == "cursor":
                    assert json.loads(fields.pop("data")) == {"cursor": fields["id"]}
                events = [json.loads(fields["data"])] if "data" in fields else []
                yield {"events": events, "cursor": fields["id"]}
                fields = {}

    def grpc(self, node: int, after: str | None = None) -> Iterator[Json]:
        request = peer.message("WatchChangesRequest")(after=after).SerializeToString()
        metadata = [("authorization", f"Bearer {self.key}")]
        with Grpc(self.cluster, node).channel as channel:
            watch = channel.unary_stream(peer.path("ChangeFeed/WatchChanges"))
            try:
                for reply in watch(request, TIMEOUT_SECONDS, metadata):
                    yield json_format.MessageToDict(
                        peer.message("ChangeBatch").FromString(reply),
                        always_print_fields_with_no_presence=True,
                        preserving_proto_field_name=True,
                    )
            except grpc.RpcError as error:
                raise Refused(error.code().name) from None


def until(stream: Iterator[Json], **wanted: str) -> list[Json]:
    """Returns the events of a stream up to the first batch with one that has these fields."""
    events: list[Json] = []
    while not any(wanted.items() <= event.items() for event in events):
        events += next(stream)["events"]
    return events
