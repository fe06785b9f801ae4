"""Fills each list of each operation to 1 MiB, over HTTP and gRPC, and watches the node's memory.

The lists come from the OpenAPI file and from the protos. Each is filled twice: alone, and then up
to its limit within each item of the lists around it.
"""

import re
from dataclasses import dataclass
from pathlib import Path

import pytest
from support.check_clients import make_user
from support.operations import API, ROWS, over_grpc, over_http
from support.peer import Peer, schema
from support.servers import Servers

BODY_BYTES = 1 << 20
GROWTH_BYTES_MAX = 20 << 20
LIMIT = re.compile(r"limit of ([\d,]+)")


@dataclass(frozen=True)
class Step:
    """A field on the way to a list. `wrap` makes its encoding from that of its items."""

    name: str
    is_list: bool
    wrap: object


def resolved(described):
    while "$ref" in described:
        described = API["components"]["schemas"][described["$ref"].rpartition("/")[2]]
    return described


def json_lists(described, path=()):
    """Yields the path to each list, and that list's smallest item."""
    described = resolved(described)
    for option in described.get("anyOf", []) + described.get("oneOf", []):
        yield from json_lists(option, path)
    for name, field in described.get("properties", {}).items():
        step = Step(name, False, lambda items, name=name: b'{"%s":%s}' % (name.encode(), *items))
        yield from json_lists(field, (*path, step))
    if item := described.get("items"):
        step = Step("[]", True, lambda items: b"[%s]" % b",".join(items))
    elif isinstance(item := described.get("additionalProperties"), dict):
        pair = b'"a:%x":%s'
        step = Step(
            "{}", True, lambda items: b"{%s}" % b",".join(pair % it for it in enumerate(items))
        )
    else:
        return
    yield (*path, step), smallest(item)
    yield from json_lists(item, (*path, step))


def smallest(described):
    described = resolved(described)
    if described.get("type") != "object":
        return b"1" if described.get("type") == "integer" else b'""'
    members = ((name, described["properties"][name]) for name in described.get("required", []))
    return b"{%s}" % b",".join(b'"%s":%s' % (name.encode(), smallest(it)) for name, it in members)


def proto_lists(kind, path=()):
    for field in kind.fields:
        has_length = field.type in (field.TYPE_MESSAGE, field.TYPE_STRING, field.TYPE_BYTES)

        def wrap(items, field=field, has_length=has_length):
            records = items if has_length else [b"".join(items)]
            tag = varint(field.number << 3 | 2)
            if field.message_type and field.message_type.GetOptions().map_entry:
                records = (b"\n\x05%05x%s" % it for it in enumerate(records))
            return b"".join(tag + varint(len(it)) + it for it in records)

        steps = *path, Step(field.name, field.is_repeated, wrap)
        if field.is_repeated:
            yield steps, b"" if has_length else b"\x01"
        if field.message_type:
            yield from proto_lists(field.message_type, steps)


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def lists():
    for row in ROWS.values():
        body = row.entry.get("requestBody", {}).get("content", {}).get("application/json", {})
        for protocol, found in [
            ("http", json_lists(body.get("schema", {}))),
            ("grpc", proto_lists(schema()[1][row.rpc].input_type)),
        ]:
            named = {".".join(step.name for step in it[0]): it for it in found}
            for name, (path, item) in named.items():
                yield pytest.param(row, protocol, path, item, id=f"{protocol} {row.name} {name}")


def encode(path, item, counts):
    for at, step in reversed(list(enumerate(path))):
        item = step.wrap([item] * counts.get(at, 1))
    return item


def largest(path, item, counts, at):
    """Returns about the most items of the list at `at` that fit into a body."""
    size = len(encode(path, item, counts | {at: 1}))
    each = max(1, len(encode(path, item, counts | {at: 2})) - size)
    count = 1 + (BODY_BYTES - size) // each
    while (size := len(encode(path, item, counts | {at: count}))) > BODY_BYTES:
        count = count * (BODY_BYTES - 100) // size
    return count


@pytest.fixture(scope="module")
def call(tmp_path_factory):
    """Calls as a user without a policy. Returns the status and the error's message."""
    with Servers(tmp_path_factory.mktemp("node")) as servers:
        node = servers.writer("--init").start().ready().create_account()
        key, process = make_user(node.iam(), "nobody")[1], Path("/proc", str(node.process.pid))

        def kib(name):
            return int(re.search(rf"{name}:\s*(\d+)", (process / "status").read_text())[1])

        def call(row, protocol, body):
            # This sets the peak to the current size.
            (process / "clear_refs").write_text("5")
            before = kib("RssAnon") + kib("RssFile")
            mapped = kib("RssFile")
            if protocol == "http":
                status, reply = over_http(f"http://{node.aws}", row.name, key, body)
            else:
                status, reply = over_grpc(peer, node.grpc, row.rpc, key, body)
            # The first call of an operation also maps its code.
            growth = (kib("VmHWM") - before - (kib("RssFile") - mapped)) << 10
            growths.append(growth)
            assert growth < GROWTH_BYTES_MAX, (len(body), reply)
            return status, "" if status == 200 else reply["message"]

        growths = []
        with Peer(node.data_dir, with_certificate=False) as peer:
            first = kib("RssAnon")
            yield call
            print(f"{len(growths)} bodies; the peak grew by at most {max(growths) >> 10} KiB")
            print(f"the heap grew by {kib('RssAnon') - first} KiB in all")


@pytest.mark.parametrize(("row", "protocol", "path", "item"), list(lists()))
def test_a_full_list_is_refused_with_its_limit_and_costs_little(call, row, protocol, path, item):
    counts = {}
    for at in reversed([at for at, step in enumerate(path) if step.is_list]):
        count = largest(path, item, counts, at)
        status, message = call(row, protocol, encode(path, item, counts | {at: count}))
        assert counts or (status == 400 and LIMIT.search(message)), message
        # Each refusal can name a lower limit: first that of the body, and then that of the list.
        while limit := LIMIT.search(message):
            limit = int(limit[1].replace(",", ""))
            if count == 1 or (count := limit if limit < count else count * 3 // 4) < 1:
                break
            _, message = call(row, protocol, encode(path, item, counts | {at: count}))
        counts[at] = max(1, count)
