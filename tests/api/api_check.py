"""Fails if the library crates in the current directory broke the Rust API of an earlier commit."""

import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from api_compare import breaks
from api_exports import Workspace

FLAGS = (
    "-Z unstable-options --output-format json --cap-lints allow"
    " --document-hidden-items --document-private-items"
)
# The library of `xtask` serves only its own binary and tests.
UNCHECKED = {"xtask"}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", help="the earlier commit")
    parser.add_argument("new", nargs="?", help="the later commit; the working tree by default")
    arguments = parser.parse_args()
    target = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
    commits = [resolve(name) for name in (arguments.old, arguments.new) if name]
    listings = [document_commit(commit, target) for commit in commits]
    if not arguments.new:
        listings.append(document(Path.cwd(), target, target / "api" / "working-tree"))
    old, new = map(Workspace, listings)
    messages = breaks(old, new)
    total = f"{len(messages)} breaks in the {len(old.exports)} public paths of {arguments.old}"
    print(*messages, total, sep="\n")
    return 1 if messages else 0


def resolve(name: str) -> str:
    command = ["git", "rev-parse", "--verify", "--quiet", f"{name}^{{commit}}"]
    commit = subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout.strip()
    if not commit:
        raise SystemExit(f"`{name}` is not a commit of this repository")
    return commit


def document_commit(commit: str, target: Path) -> Path:
    """Returns the directory with a commit's JSON, which is cached for each version of rustdoc."""
    tool = subprocess.check_output(["rustdoc", "--version"]) + FLAGS.encode()
    output = target / "api" / f"{commit}-{hashlib.sha256(tool).hexdigest()[:8]}"
    if output.exists():
        return output
    with tempfile.TemporaryDirectory() as tree:
        archive = subprocess.check_output(["git", "archive", commit])
        subprocess.run(["tar", "-x", "-C", tree], input=archive, check=True)
        # Both trees share the compiled dependencies. With equal versions, Cargo would also take
        # one tree's crates for the other's.
        manifest, version = Path(tree, "Cargo.toml"), f'version = "0.0.0-g{commit}"'
        manifest.write_text(re.sub(r"(?m)^version = .*", version, manifest.read_text(), count=1))
        return document(Path(tree), target, output)


def document(tree: Path, target: Path, output: Path) -> Path:
    """Writes one JSON file for each library of a workspace."""
    for stale in target.glob("doc/*.json"):
        stale.unlink()
    command = [os.environ.get("CARGO", "cargo"), "doc", "--workspace", "--lib", "--no-deps"]
    rustdoc = {"RUSTDOC": str(Path(__file__).resolve().with_name("rustdoc")), "RUSTDOCFLAGS": FLAGS}
    env = os.environ | rustdoc | {"CARGO_TARGET_DIR": str(target)}
    if subprocess.run(command, cwd=tree, env=env).returncode:
        raise SystemExit(f"cannot document {output.name}")
    output.parent.mkdir(exist_ok=True)
    staged = Path(tempfile.mkdtemp(dir=output.parent))
    for path in target.glob("doc/*.json"):
        if path.stem not in UNCHECKED:
            path.rename(staged / path.name)
    shutil.rmtree(output, ignore_errors=True)
    return staged.rename(output)


if __name__ == "__main__":
    sys.exit(main())
