"""`deploy/release` packages the binary under test, and its archive installs as documented."""

import filecmp
import json
import os
import platform
import shutil
import subprocess
import tarfile
import tomllib
import zipfile
from pathlib import Path

import pytest
from support import programs
from support.cluster import ROOT, binary
from support.shell_blocks import blocks, paste

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")

VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
ARCHIVE = f"writ-{VERSION}-{platform.machine()}-linux"
# The top folder of each tar file, and some files that it must hold.
CONTENTS = {
    f"{ARCHIVE}.tar.gz": (
        ARCHIVE,
        "bin/writ share/doc/writ/LICENSE share/man/man1/writ.1 share/zsh/site-functions/_writ"
        " share/bash-completion/completions/writ share/fish/vendor_completions.d/writ.fish",
    ),
    f"writ-{VERSION}.tgz": ("writ", "Chart.yaml templates/writers.yaml"),
    f"writ-manual-{VERSION}.tar.gz": (f"writ-manual-{VERSION}", "index.html docs/upgrading.html"),
    f"writ-client-{VERSION}.crate": (f"writ-client-{VERSION}", "Cargo.toml src/lib.rs"),
    f"writ-client-{VERSION}.tgz": ("package", "LICENSE dist/index.js dist/index.d.ts"),
    f"writ_client-{VERSION}.tar.gz": (f"writ_client-{VERSION}", "LICENSE pyproject.toml"),
}
WHEEL = f"writ_client-{VERSION}-py3-none-any.whl"
SBOM = f"writ-{VERSION}.cdx.json"


def test_the_checksums_cover_every_file_and_verify(files):
    (package,) = files.glob(f"writ_{VERSION}-1_*.deb")
    expected = {*CONTENTS, WHEEL, SBOM, package.name}
    assert {path.name for path in files.iterdir()} == expected | {"SHA256SUMS"}
    verified = output_of("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=files)
    assert set(verified.splitlines()) == {f"{name}: OK" for name in expected}
    assert list(files.parent.iterdir()) == [files]


@pytest.mark.parametrize("name", CONTENTS)
def test_a_tar_file_holds_its_files(files, name):
    folder, wanted = CONTENTS[name]
    with tarfile.open(files / name) as archive:
        sizes = {member.name: member.size for member in archive}
    assert not [path for path in wanted.split() if not sizes.get(f"{folder}/{path}")]


def test_the_wheel_and_the_debian_package_hold_their_programs(files):
    with zipfile.ZipFile(files / WHEEL) as wheel:
        assert {"writ_client/__init__.py", "writ_client/py.typed"} <= set(wheel.namelist())
    listed = output_of("dpkg-deb", "--contents", *files.glob("*.deb")).split()
    assert {"./usr/bin/writ", "./lib/systemd/system/writ.service"} <= set(listed)


def test_the_sbom_lists_the_crates_of_the_binary_and_none_of_the_tests(files):
    sbom = json.loads((files / SBOM).read_text())
    program, crates = sbom["metadata"]["component"], {it["name"]: it for it in sbom["components"]}
    assert (program["name"], program["version"]) == ("writ", VERSION)
    assert crates["sled"]["scope"] == "required" and crates["sled"]["hashes"]
    assert crates["serde_derive"]["scope"] == "excluded"
    assert not {"sim", "jepsen", "expect-test"} & crates.keys()
    assert all(it["licenses"] for it in sbom["components"])
    known = {it["bom-ref"] for it in [program, *sbom["components"]]}
    needed = {ref for it in sbom["dependencies"] for ref in it["dependsOn"]}
    assert needed == known - {program["bom-ref"]}


def test_the_archive_installs_as_the_manual_says(files, tmp_path):
    for name in (f"{ARCHIVE}.tar.gz", "SHA256SUMS"):
        shutil.copy(files / name, tmp_path)
    (script,) = blocks("docs/operate/deployment.md", "Install from the archive")
    done = paste(script.replace("x86_64", platform.machine()), tmp_path)
    assert done.returncode == 0, done.stdout
    assert filecmp.cmp(tmp_path / ".local/bin/writ", binary(), shallow=False)
    assert f"writ {VERSION} (commit " in done.stdout


def test_an_existing_release_is_not_overwritten(tmp_path):
    (tmp_path / "SHA256SUMS").write_text("earlier")
    done = release(binary(), tmp_path)
    assert done.returncode == 1 and "exists: remove it" in done.stderr
    assert (tmp_path / "SHA256SUMS").read_text() == "earlier"


def test_a_binary_of_another_version_is_refused(tmp_path):
    done = release(script(tmp_path / "writ", f"echo writ {VERSION}1"), tmp_path / "files")
    assert done.returncode == 1 and f"is not writ {VERSION}" in done.stderr
    assert not list(tmp_path.glob("files*"))


@pytest.mark.usefixtures("files")
def test_a_failed_step_is_named_and_leaves_no_file(tmp_path, monkeypatch):
    script(tmp_path / "npm", 'echo "npm $1 broke"; [ "$1" != ci ]')
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    done = release(binary(), tmp_path / "files")
    assert done.returncode == 1
    assert done.stderr.endswith("npm ci broke\nfailed to build the TypeScript client\n")
    assert not list(tmp_path.glob("files*"))


@pytest.fixture(scope="module")
def files(tmp_path_factory) -> Path:
    programs.require_user_installers()
    programs.from_system("dpkg-dev", "dpkg-shlibdeps")
    directory = tmp_path_factory.mktemp("release") / "files"
    done = release(binary(), directory)
    assert done.returncode == 0, done.stdout + done.stderr
    return directory


def release(program: Path, directory: Path) -> subprocess.CompletedProcess:
    command = [ROOT / "deploy/release", "--binary", program, directory]
    return subprocess.run(command, capture_output=True, text=True)


def script(path: Path, body: str) -> Path:
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)
    return path


def output_of(*command, cwd=None) -> str:
    return subprocess.check_output(command, cwd=cwd, text=True)
