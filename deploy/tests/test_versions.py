"""Every package, image tag and example has the version of the Cargo workspace."""

import json
import re
import tomllib

import pytest
import yaml
from support import CHART, GIT, ROOT, VERSION, sh

# An image tag, a package's file name, or a dependency on the chart.
MENTION = re.compile(r"\bwrit(?:[-_](?:client|manual))?(?:[-_:]|, version: )(\d+\.\d+\.\d+)")


def test_the_chart_and_the_clients_have_the_version():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    python = tomllib.loads((ROOT / "clients/python/pyproject.toml").read_text())["project"]
    npm = json.loads((ROOT / "clients/typescript/package.json").read_text())
    lock = json.loads((ROOT / "clients/typescript/package-lock.json").read_text())
    assert chart["appVersion"] == VERSION
    for manifest in (chart, python, npm, lock, lock["packages"][""]):
        assert manifest["version"] == VERSION, manifest["name"]


def test_every_lock_file_has_the_version_for_the_crates_of_the_workspace():
    crates = {path.parent.name for path in ROOT.glob("crates/*/src")} - {"bench-engines"}
    for path in tracked("'*Cargo.lock'"):
        packages = tomllib.loads((ROOT / path).read_text())["package"]
        own = [it for it in packages if it["name"] in crates and "source" not in it]
        assert {it["version"] for it in own} == {VERSION}, path


@pytest.mark.parametrize("pattern", ["'*.md'", "'deploy/*.yaml'", "'*Dockerfile'"])
def test_image_tags_and_file_names_have_the_version(pattern):
    found = {(path, it) for path in tracked(pattern) for it in MENTION.findall(read(path))}
    assert found
    assert not {(path, version) for path, version in found if version != VERSION}


def test_the_upgrade_guide_names_the_version():
    assert f"| This one | {VERSION} |" in read("docs/upgrading.md")


def tracked(pattern: str) -> list[str]:
    return sh(f"{GIT} ls-files {pattern}").splitlines()


def read(path: str) -> str:
    return (ROOT / path).read_text()
