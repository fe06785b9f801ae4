"""A node's snapshot file, as people would have to make one that no check of a disk finds.

The formats are those of `crates/store/src/snapshot.rs` and `crates/wire/src/snapshot.rs`.

Invariants. What is changed is one value; every hash and check around it is made anew, so that the
file is whole, and holds a state that no node ever had.

Must not know: what the value means.
"""

import hashlib
from pathlib import Path

from xxhash import xxh3_128_intdigest

MAGIC = b"writ snapshot\n"
CHECK = 8
HEADER = len(MAGIC) + 1 + 8 + 16
PIECE = 64 << 10
BUCKETS = 256

EVERY_RECORDS = 5
SNAPSHOT_SECONDS = 60


def newest(directory: Path) -> Path:
    """The newest snapshot below a node's directory."""
    return max(directory.rglob("*.snap"), key=lambda path: path.name)


def name(path: Path) -> str:
    """What peers know a snapshot by."""
    return hashlib.sha256(unpack(path.read_bytes())[1]).hexdigest()


def change(path: Path, old: bytes, new: bytes) -> int:
    """Puts `new` for `old`, as long, in all values that hold it; how many those were."""
    assert len(old) == len(new)
    header, state = unpack(path.read_bytes())
    state, changed = changed_state(state, old, new)
    path.write_bytes(pack(header, state))
    return changed


def check(header: bytes, number: int, data: bytes) -> bytes:
    return hashlib.sha256(header + number.to_bytes(8, "big") + data).digest()[:CHECK]


def unpack(file: bytes) -> tuple[bytes, bytes]:
    """The header without its check, and the state."""
    assert file.startswith(MAGIC)
    header, at, state = file[:HEADER], HEADER + CHECK, b""
    while length := int.from_bytes(file[at : at + 4], "big"):
        state += file[at + 4 : at + 4 + length]
        at += 4 + length + CHECK
    return header, state


def pack(header: bytes, state: bytes) -> bytes:
    file = header + check(header, 2**64 - 1, b"")
    pieces = [state[at : at + PIECE] for at in range(0, len(state), PIECE)]
    for number, piece in enumerate(pieces):
        file += len(piece).to_bytes(4, "big") + piece + check(header, number, piece)
    end = len(state).to_bytes(8, "big") + hashlib.sha256(state).digest()
    return file + bytes(4) + end + check(header, len(pieces), end)


class Reader:
    """Numbers and bytes of a state."""

    def __init__(self, data: bytes):
        self.data, self.at = data, 0

    def take(self, count: int) -> bytes:
        self.at += count
        return self.data[self.at - count : self.at]

    def number(self) -> int:
        number = shift = 0
        while True:
            byte = self.take(1)[0]
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number

    def option(self) -> bytes | None:
        return self.take(self.number()) if self.take(1) == b"\1" else None

    def transaction(self, told: list[list[int]]) -> list[int]:
        """Whose write it is, node and seq: told once, then by how many were told since."""
        if back := self.number():
            return told[-back]
        told.append([self.number(), self.number()])
        self.number(), self.option(), self.take(self.number())
        return told[-1]


def side(dot: list[int], value: bytes | None) -> bytes:
    """What is hashed of one side of a slot."""
    node, seq = dot
    length = 2**64 - 1 if value is None else len(value)
    head = node.to_bytes(4, "big") + seq.to_bytes(8, "big") + length.to_bytes(8, "big")
    return head + (value or b"")


def changed_state(state: bytes, old: bytes, new: bytes) -> tuple[bytes, int]:
    """The state with its digest made anew, and how many values were changed."""
    reader = Reader(state)
    reader.take(len(b"writ state") + 1)
    for _ in range(reader.number()):
        reader.number(), reader.number()
    reader.number()
    digest_at, sums, key, changed = reader.at, [0] * BUCKETS, b"", 0
    before = reader.take(16)
    sound, told = [0] * BUCKETS, []
    out = bytearray(state)
    while reader.take(1) == b"\1":
        shared = reader.number()
        key = key[:shared] + reader.take(reader.number())
        whole = len(key).to_bytes(8, "big") + key
        altered = whole
        for _ in range(reader.number()):
            dot = reader.transaction(told)
            value = reader.option()
            whole += side(dot, value)
            if value is not None and old in value:
                end = reader.at
                value = value.replace(old, new)
                out[end - len(value) : end] = value
                changed += 1
            altered += side(dot, value)
        bucket = xxh3_128_intdigest(key) >> 120
        sums[bucket] = (sums[bucket] + xxh3_128_intdigest(altered)) % 2**128
        sound[bucket] = (sound[bucket] + xxh3_128_intdigest(whole)) % 2**128
    assert total(sound) == before, "the digest is made otherwise"
    out[digest_at : digest_at + 16] = total(sums)
    return bytes(out), changed


def total(sums: list[int]) -> bytes:
    return xxh3_128_intdigest(b"".join(sum.to_bytes(16, "big") for sum in sums)).to_bytes(16, "big")
