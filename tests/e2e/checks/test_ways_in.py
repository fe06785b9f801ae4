"""Previews, `who-can`, findings and proofs at a node that has rules for tokens and visitors."""

import pytest
from support.gateways import allow, deny, document
from support.servers import ACCOUNT
from support.token_site import EXCHANGE, HOST, USE_TOKEN, open_token_site, trusts

IAM = f"arn:aws:iam::{ACCOUNT}"
RULES = {"members": 'role = "reader"', "web": 'name_claim = "sub"\nfallback_role = "newcomer"'}
VISITORS = f'[[gateways.visitors]]\nrole = "{IAM}:role/visitor"\nservices = ["shop"]\n'
WIDER = 4


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_token_site(tmp_path_factory.mktemp("site"), RULES, VISITORS) as site:
        for role in "reader", "newcomer":
            site.add_role(role, trusts(USE_TOKEN), allow("shop:GetOrder"))
        no_caller = trusts("sts:*", Effect="Deny", Principal={"AWS": "*"})
        site.add_role("visitor", no_caller, allow("shop:Browse"))
        yield site


def compare(site, *change):
    return site.servers.writ("access", "compare", "--exit-code", *change)


def test_a_lifted_deny_of_the_other_action_admits_a_token(site, tmp_path):
    eve = {"StringEquals": {f"{HOST}:sub": "eve"}}
    old, new = tmp_path / "old.json", tmp_path / "new.json"
    statements = trusts(USE_TOKEN), trusts(EXCHANGE, Effect="Deny", Condition=eve)
    site.set_trust("reader", *statements)
    old.write_text(document(*statements))
    new.write_text(document(statements[0]))
    assert compare(site, "--role", "reader", "--trust", new).returncode == WIDER
    assert site.servers.writ("policy", "diff", old, new).returncode == WIDER


def test_a_rename_moves_a_token_to_the_fallback_role(site):
    site.user("bob", deny("shop:GetOrder"))
    assert not site.check(site.token("bob", aud="web"))["allowed"]
    done = compare(site, "--call", "iam:UpdateUser", "UserName=bob", "NewUserName=robert")
    assert done.returncode == WIDER
    assert "role/newcomer" in done.stdout and "whose sub is bob" in done.stdout
    assert "rules for tokens, proxies and visitors" in done.stdout + done.stderr


def test_each_list_has_the_visitors(site):
    assert site.check({"principal": "anonymous"}, "shop:Browse")["allowed"]
    assert "visitors without a credential" in site.writer.writ("access", "findings")
    question = "--action", "shop:Browse", "--resource", "*"
    assert "anyone" in site.writer.writ("access", "who-can", *question)
    assert "shop:Browse" in site.writer.writ("access", "what-can", "--principal", "anonymous")


def test_a_proof_covers_the_help_desk_and_names_its_assumptions(site, tmp_path):
    for name, managed in ("desk", "WritHelpDesk"), ("boss", "AdministratorAccess"):
        site.iam.create_user(UserName=name)
        site.iam.attach_user_policy(UserName=name, PolicyArn=f"arn:aws:iam::aws:policy/{managed}")
    site.iam.create_user(UserName="ann")
    (tmp_path / "export.json").write_text(site.writer.writ("export"))
    for target, status in ("ann", 1), ("boss", 0):
        (tmp_path / "tests.toml").write_text(
            'account = "export.json"\n[[never]]\nprincipal = "desk"\n'
            f'action = "iam:UpdateLoginProfile"\nresource = "{IAM}:user/{target}"\n'
        )
        done = site.servers.writ("policy", "test", tmp_path / "tests.toml")
        assert done.returncode == status, done.stdout + done.stderr
    assert "password policy" in done.stderr
