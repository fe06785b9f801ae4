"""Follows docs/integrate/s3.md in one shell."""

import json

from support.cluster import ROOT
from support.issuer import Issuer
from support.s3_gateway import open_gateway
from support.shell_blocks import follow, steps

GITHUB = Issuer("https://token.actions.githubusercontent.com")


def test_the_guide_prints_the_output_that_it_shows(tmp_path, nothing_from_this_machine):
    start, *rest = steps((ROOT / "docs/integrate/s3.md").read_text())
    assert start.commands.startswith("examples/s3/run --store garage --dir s3-demo ")
    with open_gateway("garage", tmp_path) as first:
        keys = tmp_path / "keys.json"
        keys.write_text(json.dumps(GITHUB.keys.set()))
        with (first.directory / "writ.toml").open("a") as settings:
            settings.write(f'[web_identity]\nkey_files = ["{GITHUB.url}={keys}"]\n')
    token = GITHUB.token(sub="repo:example/site:ref:refs/heads/main", aud="sts.amazonaws.com")
    (tmp_path / "token").write_text(token)
    with open_gateway("garage", tmp_path, first.port):
        # With `pipefail`, each of the two denied commands fails its subshell.
        assert follow(rest, tmp_path) == [255, 1]
