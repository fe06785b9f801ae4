"""CI reuses an artifact only if it was built from the same sources."""

import shutil
import subprocess

import pytest
from support.cluster import ROOT

MANIFEST = '[package]\nname = "sample"\nedition = "2024"\n'


def run(directory, *command):
    return subprocess.run(command, cwd=directory, check=True, capture_output=True, text=True)


def checkout(directory, word):
    """Creates a repository with a program that prints `word`."""
    (directory / "src").mkdir(parents=True)
    (directory / "Cargo.toml").write_text(MANIFEST)
    (directory / ".gitignore").write_text("ignored\n")
    (directory / "src/main.rs").write_text(f'fn main() {{ print!("{word}") }}')
    run(directory, "git", "init")
    run(directory, "git", "add", ".")
    author = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
    run(directory, "git", *author, "commit", "--no-gpg-sign", "-m", word)
    return directory


def build(directory, cache):
    """Returns the program's output, and whether Cargo compiled it."""
    done = run(directory, "cargo", "run", "--offline", "--target-dir", cache / "target")
    return done.stdout, "Compiling" in done.stderr


def ci(directory, cache):
    run(directory, ROOT / ".ci/mirror", cache)
    result = build(cache / "tree", cache)
    (cache / "target/built").touch()
    return result


@pytest.fixture
def cache(tmp_path):
    return tmp_path / "cache"


def test_only_the_content_decides_whether_cargo_compiles(tmp_path, cache):
    older = checkout(tmp_path / "older", "two")
    assert ci(checkout(tmp_path / "first", "one"), cache) == ("one", True)
    shutil.rmtree(tmp_path / "first")
    assert ci(checkout(tmp_path / "newer", "one"), cache) == ("one", False)
    assert ci(older, cache) == ("two", True)


def test_a_build_of_another_checkout_is_not_reused(tmp_path, cache):
    own = checkout(tmp_path / "own", "own")
    for other in ("before", "between"):
        assert build(checkout(tmp_path / other, other), cache) == (other, True)
        assert ci(own, cache) == ("own", True)


def test_the_copy_has_uncommitted_changes_and_no_leftovers(tmp_path, cache):
    own, tree = checkout(tmp_path / "own", "own"), cache / "tree"
    (own / "deleted").touch()
    ci(own, cache)
    (own / "deleted").rename(own / "added")
    for path in (own / "ignored", tree / "ignored", tree / "leftover", tree / "src/main.rs"):
        path.write_text("text")
    assert ci(own, cache) == ("own", True)
    assert sorted(path.name for path in tree.glob("[a-z]*")) == ["added", "src"]
    head = ["git", "rev-parse", "HEAD"]
    assert run(tree, *head).stdout == run(own, *head).stdout
