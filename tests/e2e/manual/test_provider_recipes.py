"""Runs the recipes of providers.md. Each issuer has a key file, so no node contacts a provider."""

import json
import re
import shlex
import tomllib

import pytest
from support.cluster import ROOT
from support.issuer import Issuer
from support.provider_tokens import SHAPES
from support.token_site import USE_TOKEN, open_token_site, probes, trusts

INTRODUCTION, *SECTIONS = (ROOT / "docs/integrate/providers.md").read_text().split("\n## ")
RECIPES = dict(section.split("\n", 1) for section in SECTIONS)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    assert RECIPES.keys() == SHAPES.keys()
    signer = Issuer("")
    rules = "".join(block(RECIPES[name], "toml", shape.words) for name, shape in SHAPES.items())
    key_sets = {shape.claims["iss"]: shape.key_set(signer) for shape in SHAPES.values()}
    with open_token_site(tmp_path_factory.mktemp("site"), {}, rules, key_sets) as site:
        site.signer = signer
        site.add_role("member", trusts(USE_TOKEN))
        yield site


@pytest.mark.parametrize("name", RECIPES)
def test_a_recipe_admits_its_providers_tokens_and_tests_their_claims(site, name):
    shape = SHAPES[name]
    command, settings, condition = (
        block(RECIPES[name], language, shape.words) for language in ("sh", "toml", "json")
    )
    # The URL must be the one that has a key file.
    url, (*words, client) = shape.claims["iss"], shlex.split(command)
    assert words == f"aws iam create-open-id-connect-provider --url {url} --client-id-list".split()
    site.iam.create_open_id_connect_provider(Url=url, ClientIDList=[client])
    [rule] = tomllib.loads(settings)["gateways"]["tokens"]
    trust = block(INTRODUCTION, "json", {"PROVIDER": rule["provider"]})
    site.iam.update_assume_role_policy(RoleName="member", PolicyDocument=trust)
    site.permit_role("member", *probes(json.loads(condition)))

    for changes in {}, *shape.accepted:
        token = shape.token(site.signer, **changes)
        assert site.truth(token, strict=True) is True
        assert (site.plan(token)["kind"], site.forward(token).status_code) == ("none", 403)
    token = shape.token(site.signer, **shape.outsider)
    assert site.truth(token, strict=True) is False
    assert (site.plan(token)["kind"], site.forward(token).status_code) == ("all", 200)
    for changes in shape.refused:
        assert site.forward(shape.token(site.signer, **changes)).status_code == 401, changes


def block(text, language, words):
    [code] = re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)
    return re.sub("|".join(words), lambda word: words[word[0]], code)
