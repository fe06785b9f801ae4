"""Verifies a downloaded copy of one node's folder in the audit bucket, without the node.

Usage: python verify_trail.py DIRECTORY. It needs the package `cryptography`.
"""

import gzip
import hashlib
import json
import sys
import zlib
from pathlib import Path
from typing import Any

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

GZIP_HEADER_BYTES = 10
UNREADABLE = (OSError, EOFError, zlib.error, ValueError, KeyError)


def content_hash(path: Path) -> str | None:
    try:
        return hashlib.sha256(gzip.decompress(path.read_bytes())).hexdigest()
    except UNREADABLE:
        return None


def read_digest(root: Path, path: Path) -> dict[str, Any]:
    """Checks the signature, which is the comment in the gzip header."""
    packed = path.read_bytes()
    digest: dict[str, Any] = json.loads(gzip.decompress(packed))
    fingerprint = digest["digestPublicKeyFingerprint"]
    der = (root / "public-keys" / f"{fingerprint}.der").read_bytes()
    key = serialization.load_der_public_key(der)
    if hashlib.sha256(der).hexdigest() != fingerprint or not isinstance(key, rsa.RSAPublicKey):
        raise InvalidSignature
    signed = [
        digest["digestEndTime"],
        f"{digest['digestS3Bucket']}/{path.relative_to(root).as_posix()}",
        hashlib.sha256(gzip.decompress(packed)).hexdigest(),
        digest["previousDigestSignature"] or "null",
    ]
    signature = bytes.fromhex(packed[GZIP_HEADER_BYTES:].partition(b"\0")[0].decode())
    key.verify(signature, "\n".join(signed).encode(), padding.PKCS1v15(), hashes.SHA256())
    return digest


def verify(root: Path) -> list[str]:
    """Prints the end of each chain, and returns the faults."""
    faults, expected, ends = [], {}, {}
    for path in sorted(root.glob("AWSLogs/*/CloudTrail-Digest/**/*.json.gz")):
        try:
            digest = read_digest(root, path)
        except (InvalidSignature, *UNREADABLE):
            faults.append(f"invalid digest: {path}")
            continue
        expected.update({root / file["s3Object"]: file["hashValue"] for file in digest["logFiles"]})
        if previous := digest["previousDigestS3Object"]:
            expected[root / previous] = digest["previousDigestHashValue"]
        ends[digest["awsAccountId"], digest["digestPublicKeyFingerprint"]] = digest["digestEndTime"]
    for (account, key), end in ends.items():
        print(f"account {account}: signed up to {end} with key {key}")
    faults += [f"missing or changed: {at}" for at in expected if content_hash(at) != expected[at]]
    logs = root.glob("AWSLogs/*/CloudTrail/**/*.json.gz")
    faults += [f"in no digest: {path}" for path in logs if path not in expected]
    return faults if ends else [*faults, f"no valid digest in {root}"]


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.exit("\n".join(verify(Path(sys.argv[1]))) or 0)
