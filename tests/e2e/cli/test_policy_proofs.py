"""Offline proofs fail unless they show something, and state their assumptions."""

import html
import json
import subprocess

import pytest
from support import dumps
from support.cluster import binary
from support.statements import MFA, allow, deny, policy, trusts

WIDER = 4
SHOP = {
    "Name": "shop",
    "Actions": [{"Name": "Refund", "Resources": [{"Name": "order"}]}],
    "Resources": [
        {"Name": "order", "ARNFormats": ["arn:${Partition}:shop:::order/${Id}"]},
        {"Name": "key", "ARNFormats": ["arn:${Partition}:shop:${Region}:${Account}:key:${Id}"]},
    ],
}


def trusting(name, principal, inline=None):
    trust = dumps.trust(AWS=dumps.arn(principal))
    return dumps.entity(f"role/{name}", inline, AssumeRolePolicyDocument=trust)


ACCOUNT = dumps.dump(
    dumps.entity("user/ada"),
    dumps.entity("user/bob"),
    trusting("hop", "user/ada"),
    trusting("admin", "role/hop", dumps.document("*")),
)


@pytest.fixture
def writ(tmp_path):
    """Runs `writ policy` beside files that are named as the keywords."""

    def run(line, **files):
        for name, text in {"shop": json.dumps(SHOP), **files}.items():
            (tmp_path / name).write_text(text)
        command = [binary(), "policy", *line.split()]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    return run


@pytest.fixture
def never(writ):
    def run(flags="", subject='account = "export"', **claim):
        lines = [subject, "[[never]]", *(f"{key} = {json.dumps(claim[key])}" for key in claim)]
        files = {"export": json.dumps(ACCOUNT), "own": policy(allow("sqs:*"))}
        return writ(f"test claims --catalog shop {flags}", claims="\n".join(lines), **files)

    return run


@pytest.mark.parametrize(
    ("own", "of_group", "seconds", "failure"),
    [
        ("sqs:*", "Allow", 3600, "is allowed"),
        ("sqs:*", "Allow", -1, None),
        ("iam:*", "Deny", 3600, "after a grant ends at"),
    ],
)
def test_a_proof_covers_the_time_before_and_after_a_grants_end(
    writ, own, of_group, seconds, failure
):
    grants = [dumps.grant(seconds, GroupName="team")]
    export = dumps.dump(
        dumps.entity("group/team", dumps.document("iam:*", of_group)),
        dumps.entity("user/ada", dumps.document(own), GroupList=["team"], WritGrants=grants),
    )
    later = dumps.grant(7200)["Until"]
    claims = f"""
        account = "export"
        principal = "ada"
        [[never]]
        action = "iam:*"
        [[test]]
        action = "iam:ListUsers"
        context = {{ "aws:CurrentTime" = "{later}" }}
        expect = "{"allow" if own == "iam:*" else "deny"}"
    """
    done = writ("test claims", claims=claims, export=json.dumps(export))
    assert (done.returncode == 0) == (failure is None), done.stdout + done.stderr
    assert (failure or "") in done.stdout and "expected" not in done.stdout, done.stdout


def test_naming_a_principal_is_wider_unless_another_account_owns_the_role(writ):
    old, new = (policy(trusts({"AWS": dumps.arn(one)})) for one in ("root", "user/ada"))
    assert writ("diff old new", old=old, new=new).returncode == WIDER
    foreign = writ("diff old new --account 210987654321")
    assert (foreign.returncode, "210987654321 owns" in foreign.stderr) == (0, True)
    old, new = (policy(allow("s3:*", Principal=one)) for one in ("*", {"Service": "a.example"}))
    assert writ("diff old new", old=old, new=new).returncode == 0


def test_a_deny_that_matches_nothing_still_withholds_privileged_actions(writ):
    idle = {"Effect": "Deny", "Action": "iam:CreateUser", "NotResource": "*"}
    done = writ("diff old new", old=policy(idle), new=policy(idle | {"Condition": MFA}))
    assert (done.returncode, writ("diff new old").returncode) == (WIDER, 0)


def test_diff_reads_a_key_with_a_wildcard_character(writ):
    tagged = {"StringEquals": {"aws:RequestTag/example.com/team/*": "a"}}
    old, new = policy(allow("s3:*", Condition=tagged)), policy(allow("s3:*"))
    assert writ("diff old new", old=old, new=new).returncode == WIDER
    assert "malformed-policy-document" in writ("lint old").stdout


def test_each_proof_has_one_line_of_assumptions_beside_its_result(writ, never):
    done = writ("diff old old --alone", old=policy(deny("s3:*")))
    assert done.stdout == "old: equivalent (proved)\n"
    assert done.stderr == "assumes: no other policy allows a request (--alone)\n"
    assert "stay the same" in json.loads(writ("diff old old -o json").stdout)["assumptions"]
    claim = {"principal": "bob", "action": "mail:Send"}
    [proof] = json.loads(never("-o json", **claim).stdout)["tests"]
    assert "no catalog covers it (mail:Send)" in proof["assumptions"]
    assert never(**claim).stderr == f"claims:2: assumes: {proof['assumptions']}\n"
    assert proof["assumptions"] in html.unescape(never("-o junit", **claim).stdout)


def test_never_follows_chains_of_roles(never):
    done = never(principal="user/ada", action="iam:*")
    steps = [line.split("/")[-1] for line in done.stdout.splitlines() if "after assuming" in line]
    assert (done.returncode, steps) == (1, ["hop", "admin"])
    assert never(action="iam:*", **{"except": ["admin", "hop"]}).returncode == 1
    assert never(principal="bob", action="iam:*").returncode == 0
    own = never(principal="ada", action="iam:*", follow_roles=False)
    assert (own.returncode, "follow_roles = false" in own.stderr) == (0, True)


def test_a_proof_about_no_principal_fails(never):
    done = never(action="iam:*", **{"except": ["ada", "bob", "hop", "admin"]})
    assert (done.returncode, "proves nothing" in done.stdout) == (1, True)


@pytest.mark.parametrize(
    ("action", "wrong", "right"),
    [
        ("s3:GetObject", "arn:aws:s3:::pay", "arn:aws:s3:::pay*"),
        ("s3:GetObject", ["arn:aws:s3:::pay", "arn:aws:s3:::a/*"], "arn:aws:s3:::pay/*"),
        ("s3:*", "arn:asw:s3:::pay", "arn:*:s3:::pay"),
        ("shop:Refund", "arn:aws:shop:::orders/*", "arn:aws:shop:::order/*"),
        ("shop:*", "arn:aws:shp:::order/*", "arn:aws:shop:*"),
        ("iam:*", "arn:aws:iam:::user/*", "arn:aws:iam::*:user/*"),
        ("iam:*", "arn:aws:iam::1234:user/*", "arn:*"),
    ],
)
def test_a_proof_about_a_resource_that_cannot_exist_fails(never, action, wrong, right):
    for resource, status in (wrong, 1), (right, 0):
        done = never(subject='policies = ["own"]', action=action, resource=resource)
        assert done.returncode == status, done.stdout + done.stderr


def test_an_arn_whose_wildcard_spans_the_type_is_only_a_warning(writ):
    done = writ("lint own --catalog shop", own=policy(allow("shop:*", "arn:aws:shop:*:*:bill-*")))
    assert (done.returncode, ": warning: " in done.stdout) == (0, True)


def test_lint_takes_further_shared_issuers(writ):
    provider = {"Federated": dumps.arn("oidc-provider/ci.example")}
    condition = {"StringEquals": {"ci.example:aud": "writ"}}
    own = policy(trusts(provider, "sts:AssumeRoleWithWebIdentity", Condition=condition))
    for entry, status in ("=sub", 1), ("=aud", 0), ("", 2), ("=sub=*", 2):
        done = writ(f"lint own --trust --shared-issuer https://ci.example{entry}", own=own)
        assert done.returncode == status
