"""The exact comparison, the paths of `who-can`, and findings, each confirmed by real calls."""

import json

import pytest
from support.analysis import ADMINISTRATOR, UNDECIDED, WIDER, Account
from support.calls import new_user_key, of
from support.cluster import Credentials
from support.cuts import cut, heal
from support.statements import MFA, allow, deny, pigeonholes, policy, trusts, widening_edits


@pytest.fixture
def account(cluster, tmp_path):
    return Account(cluster, tmp_path)


@pytest.mark.parametrize("edit", widening_edits())
def test_the_example_of_a_widening_edit_is_denied_before_it_and_allowed_after(account, edit):
    (old, new), name = widening_edits()[edit], edit.replace(" ", "-")
    arn, _ = account.managed(name, old), account.user(name)
    account.iam.attach_user_policy(UserName=name, PolicyArn=arn)
    change = ("compare", "--policy", arn, "--document", account.file(new))
    assert account.access(*change, "--exit-code").returncode == WIDER
    (gain,) = account.report(*change)["differences"]
    assert not account.allows(gain)
    account.iam.create_policy_version(PolicyArn=arn, PolicyDocument=new, SetAsDefault=True)
    assert account.allows(gain)
    same = account.access(*change, "--exit-code")
    assert (same.returncode, same.stdout) == (0, "")
    assert "proved: no request changes" in same.stderr


def test_each_kind_of_change_has_a_preview(account):
    read, limit = (account.managed(it, policy(allow(f"{it}:*"))) for it in ("read", "limit"))
    account.user("kim", allow("own:Get"), deny("read:Secret"))
    account.iam.create_group(GroupName="readers")
    account.iam.attach_group_policy(GroupName="readers", PolicyArn=read)
    kim, reads = ("--user", "kim"), [("+", "user/kim", "read:*")]
    assert account.changes(*kim, "--attach", read) == reads
    assert account.changes(*kim, "--join", "readers") == reads
    assert account.changes(*kim, "--boundary", limit) == [("-", "user/kim", "own:Get")]
    unattached = account.report("compare", "--group", "readers", "--attach", limit)
    assert [one["action_pattern"] for one in unattached["own_differences"]] == ["limit:*"]

    account.iam.add_user_to_group(GroupName="readers", UserName="kim")
    assert account.changes(*kim, "--attach", read) == []
    assert account.changes(*kim, "--leave", "readers") == [("-", "user/kim", "read:*")]
    assert account.changes(*kim, "--delete-inline", "OWN") == [
        ("+", "user/kim", "read:Secret"),
        ("-", "user/kim", "own:Get"),
    ]
    account.iam.put_user_permissions_boundary(UserName="kim", PermissionsBoundary=limit)
    wider = ("--inline", "more", "--document", account.file(policy(allow("*", Condition=MFA))))
    assert account.changes(*kim, *wider) == [
        ("+", "user/kim", "limit:*", "aws:MultiFactorAuthPresent is true")
    ]
    assert [one[2] for one in account.changes(*kim, "--remove-boundary")] == [
        "own:Get",
        "read:*",
        "*",
    ]
    for wrong, cause in [
        (("--user", "nobody", "--attach", read), "nobody cannot be found"),
        (("--role", "kim", "--join", "readers"), "needs --user"),
        (("--group", "readers", "--remove-boundary"), "a group has no permissions boundary"),
        ((*kim, "--inline", "x", "--document", account.file("{\n?")), "line 2, column 1"),
        (kim, "name a change"),
    ]:
        assert cause in account.access("compare", *wrong).stderr


def test_a_trust_preview_shows_new_callers_and_a_name_that_was_taken_again(account):
    lee = account.user("lee")
    account.role("deploy", trusts({"AWS": account.cluster.account_id}))

    def changes(trust):
        return account.changes("--role", "deploy", "--trust", account.file(policy(trust)))

    wider = changes(trusts({"AWS": [account.cluster.account_id, "210987654321"]}))
    assert [(sign, caller.split(":")[4]) for sign, caller, _ in wider] == [("+", "210987654321")]
    named = trusts({"AWS": lee})
    assert changes(named)[0] == ("+", f"{lee}, without a permission of its own", "sts:AssumeRole")
    account.iam.update_assume_role_policy(RoleName="deploy", PolicyDocument=policy(named))
    assert changes(named) == []
    account.iam.delete_user(UserName="lee")
    account.user("lee")
    assert changes(named) == [("+", lee, "sts:AssumeRole")]


def test_a_lifted_deny_is_a_gain_because_a_trust_policy_can_allow_the_request(account):
    role = account.role("named", trusts({"AWS": account.user("mia", deny("sts:AssumeRole"))}))
    (gain,) = account.report("compare", "--user", "mia", "--delete-inline", "own")["differences"]
    assert (gain["action"], gain["gains"], gain["statement"]) == ("sts:AssumeRole", True, None)
    account.iam.delete_user_policy(UserName="mia", PolicyName="own")
    key = Credentials.of(account.iam.create_access_key(UserName="mia")["AccessKey"])
    of(account.cluster, "sts", 1, key).assume_role(RoleArn=role, RoleSessionName="mia")


def test_a_federated_session_of_a_user_is_compared_and_found(account):
    account.user("fay", allow("sts:GetFederationToken"))
    federated = {"StringEquals": {"aws:PrincipalType": "FederatedUser"}}
    text, phrase = policy(allow("till:Open", Condition=federated)), "sts:GetFederationToken"
    change = ("--inline", "till", "--document", account.file(text))
    ((sign, _, action, *conditions),) = account.changes("--user", "fay", *change)
    assert (sign, action, phrase in conditions[-1]) == ("+", "till:Open", True)
    account.user("gus")
    assert account.changes("--user", "gus", *change) == []
    account.iam.put_user_policy(UserName="fay", PolicyName="till", PolicyDocument=text)
    assert phrase in account.access("who-can", "--action", "till:Open", "--resource", "*").stdout


def test_an_undecided_preview_is_not_shown_as_safe(account):
    account.user("max")
    # No other kind of policy can be this large.
    arn = "arn:aws:iam::aws:policy/IAMReadOnlyAccess"
    account.iam.attach_user_policy(UserName="max", PolicyArn=arn)
    change = ("--policy", arn, "--document", account.file(pigeonholes()))
    answer = account.access("compare", *change)
    assert answer.returncode == UNDECIDED
    assert "undecided, and may gain access: the search is over its limit" in answer.stdout


def test_who_can_shows_conditions_and_chains_of_roles(account):
    order = "arn:aws:shop:::order/17"
    nora, _ = account.user("nora"), account.user("omar", allow("shop:Refund", Condition=MFA))
    past = {"DateLessThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}
    account.user("expired", allow("shop:Refund", Condition=past))
    first = account.role("first", trusts({"AWS": nora}), allow("sts:AssumeRole"))
    root = trusts({"AWS": account.cluster.account_id})
    second = account.role("second", root, allow("shop:Refund", order))
    account.user("refused", allow("sts:AssumeRole", second), deny("sts:*"))
    account.user("untrusted", allow("sts:AssumeRole", first))
    question = ("who-can", "--action", "shop:Refund", "--resource", order)
    text = account.access(*question).stdout
    assert (
        f"through roles\n  1. sts:AssumeRole on {first}\n     by statement 1 of trust\n"
        f"  2. as {first}: sts:AssumeRole on {second}\n"
    ) in text
    assert f"  3. as {second}: shop:Refund on {order}\n" in text
    assert (
        f"under conditions\n  shop:Refund on {order}\n    when aws:MultiFactorAuthPresent is true"
    ) in text
    assert "user/expired" not in text
    assert "user/refused" not in text
    direct = account.access(*question, "--direct").stdout
    assert (second in direct, "user/omar" in direct, nora in direct) == (True, False, False)
    assuming = account.access("who-can", "--action", "sts:AssumeRole", "--resource", first)
    assert nora in assuming.stdout
    assert "user/untrusted" not in assuming.stdout
    any_order = account.access("who-can", "--action", "shop:*", "--resource", "arn:aws:shop:::*")
    assert f"{second} (" in any_order.stdout
    misspelt = account.access("who-can", "--action", "iam:DeleteUsr", "--resource", "*")
    assert "iam:DeleteUser" in misspelt.stderr


def test_a_conflict_shows_the_access_that_it_withholds(account):
    cluster, user = account.cluster, account.user("paula")
    cut(cluster, 2)
    for node, action in [(1, "s3:Get*"), (2, ["s3:GetObject", "sqs:SendMessage"])]:
        text = policy(allow(action))
        cluster.iam(node).put_user_policy(UserName="paula", PolicyName="p", PolicyDocument=text)
    heal(cluster)
    (conflict,) = json.loads(cluster.writ("conflicts", "list", "-o", "json").stdout)["conflicts"]
    shown = cluster.writ("conflicts", "show", conflict["id"]).stdout
    assert f"--keep 2:\n  {user}: sqs:SendMessage on *: deny (implicit) -> allow\n" in shown
    assert f"--remove:\n  {user}: s3:GetObject on *: allow -> deny (implicit)\n" in shown
    (gain,) = account.report("compare", "--conflict", conflict["id"], "--keep", "1")["differences"]
    assert (gain["action_pattern"], account.allows(gain)) == ("s3:Get*", False)
    assert cluster.writ("conflicts", "resolve", conflict["id"], "--keep", "1").returncode == 0
    cluster.wait()
    assert account.allows(gain)


def test_roles_that_outsiders_can_assume_are_findings(account):
    host = "token.actions.githubusercontent.com"
    github = {"Federated": account.arn(f"oidc-provider/{host}")}

    def workflows(pattern):
        condition = {"StringLike": {f"{host}:sub": pattern}}
        return trusts(github, "sts:AssumeRoleWithWebIdentity", Condition=condition)

    own = {"StringEquals": {"aws:PrincipalAccount": account.cluster.account_id}}
    roles = {
        "anyone": (trusts({"AWS": "*"}), "public-role"),
        "any-repository": (workflows("repo:*"), "public-role"),
        "one-owner": (workflows("repo:octo/*"), "external-access"),
        "partner": (trusts({"AWS": "210987654321"}), "external-access"),
        "own-account": (trusts({"AWS": "*"}, Condition=own), None),
        "instances": (trusts({"Service": "ec2.amazonaws.com"}), None),
    }
    expected = {account.role(name, trust): kind for name, (trust, kind) in roles.items()}
    kinds = ("--kind", "public-role", "--kind", "external-access")
    found = {
        one["principal"]: one["kind"] for one in account.report("findings", *kinds)["findings"]
    }
    assert {arn: found.get(arn) for arn in expected} == expected
    assert account.access("findings", *kinds, "--fail-on", "high").returncode == 1


def test_each_path_to_administrator_works_and_safe_delegation_is_no_finding(account):
    iam, arn = account.iam, account.arn
    limit = account.managed("fence", policy(allow("s3:*"), allow("iam:*UserPolicy")))
    editable = account.managed("editable", policy(allow("iam:CreatePolicyVersion")))
    iam.create_group(GroupName="admins")
    iam.attach_group_policy(GroupName="admins", PolicyArn=ADMINISTRATOR)
    account.user("boss", allow("*"))
    account.role("breakglass", trusts({"AWS": account.cluster.account_id}), allow("*"))
    account.role("spare", trusts({"AWS": account.cluster.account_id}))
    myself = arn("user/${aws:username}")
    users = {
        "attacher": [allow("iam:AttachUserPolicy", myself)],
        "joiner": [allow("iam:AddUserToGroup")],
        "editor": [],
        "keymaker": [allow("iam:CreateAccessKey", arn("user/attacher"))],
        "assumer": [allow("sts:AssumeRole", arn("role/breakglass"))],
        "retruster": [allow("iam:UpdateAssumeRolePolicy", arn("role/breakglass"))],
        "builder": [allow(["iam:CreateRole", "iam:PutRolePolicy"], arn("role/new-*"))],
        "helper": [allow(["sts:AssumeRole", "iam:PutRolePolicy"], arn("role/spare"))],
        "unlocker": [deny(["iam:Attach*", "iam:Put*", "iam:Create*", "iam:Add*", "writ:*"])],
    }
    leaky, fenced = (
        {"StringEquals": {"iam:PermissionsBoundary": it}}
        for it in (limit, account.managed("wall", policy(allow("s3:*"))))
    )
    # A role within this boundary can write its creator's policies.
    users["leaky"] = [allow(["iam:CreateRole", "iam:PutRolePolicy"], Condition=leaky)]
    read_only = {"ArnEquals": {"iam:PolicyARN": "arn:aws:iam::aws:policy/ReadOnlyAccess"}}
    safe = {
        "self-service": [allow("iam:CreateAccessKey", myself)],
        "delegate": [allow(["iam:CreateRole", "iam:PutRolePolicy"], Condition=fenced)],
        "librarian": [allow("iam:AttachUserPolicy", Condition=read_only)],
    }
    for name, statements in (users | safe).items():
        account.user(name, *statements)
    account.user("fenced", allow("iam:PutUserPolicy", myself), PermissionsBoundary=limit)
    iam.attach_user_policy(UserName="editor", PolicyArn=editable)
    iam.attach_user_policy(UserName="unlocker", PolicyArn=ADMINISTRATOR)

    report = account.report("findings", "--kind", "escalation")
    steps = {one["principal"].split("/")[-1]: one["steps"] for one in report["findings"]}
    assert not steps.keys() & {*safe, "fenced", "boss", "breakglass"}
    assert steps.keys() >= users.keys()
    for name in users:
        key = account.follow(name, steps[name])
        key = account.key(name) if name == "leaky" else key
        of(account.cluster, "iam", 1, key).put_user_policy(
            UserName="boss", PolicyName="proof", PolicyDocument=policy(allow("s3:*"))
        )
    assert report["incomplete"] == []


def test_an_existing_policy_group_or_accomplice_can_be_a_step_to_administrator(account):
    iam, arn = account.iam, account.arn
    power = account.managed("power", policy(allow("*")))
    putter = account.managed("putter", policy(allow("iam:PutUserPolicy")))
    top = account.role("top", trusts({"AWS": account.cluster.account_id}), allow("*"))
    for group in ("oncall", "empty"):
        iam.create_group(GroupName=group)
    text = policy(allow("sts:AssumeRole", top))
    iam.put_group_policy(GroupName="oncall", PolicyName="p", PolicyDocument=text)

    def attaches(one):
        only = {"ArnEquals": {"iam:PolicyARN": one}}
        return allow("iam:AttachUserPolicy", arn("user/${aws:username}"), Condition=only)

    joins_empty = allow(["iam:AddUserToGroup", "iam:PutGroupPolicy"], arn("group/empty"))
    users = {
        "ann": (attaches(power), ["AttachUserPolicy"]),
        "ben": (attaches(putter), ["AttachUserPolicy", "PutUserPolicy"]),
        "cy": (allow("iam:AddUserToGroup", arn("group/oncall")), ["AddUserToGroup", "AssumeRole"]),
        "di": (joins_empty, ["PutGroupPolicy", "AddUserToGroup"]),
        "ed": (allow("s3:GetObject"), ["AssumeRole", "PutUserPolicy"]),
    }
    for name, (statement, _) in users.items():
        account.user(name, statement)
    ed = arn("user/ed")
    account.role("patron", trusts({"AWS": ed}), allow("iam:PutUserPolicy", ed))
    found = {
        one["principal"].split("/")[-1]: [step["action"].split(":")[1] for step in one["steps"]]
        for one in account.report("findings", "--kind", "escalation")["findings"]
    }
    assert {name: found.get(name) for name in users} == {
        name: steps for name, (_, steps) in users.items()
    }


def test_findings_need_their_permissions_and_valid_input(account):
    key = new_user_key(account.cluster, "auditor")
    env = key.environment()
    assert "writ:ListAccessFindings" in account.access("findings", env=env).stderr
    text = policy(allow("writ:ListAccessFindings"))
    account.iam.put_user_policy(UserName="auditor", PolicyName="p", PolicyDocument=text)
    assert account.access("findings", "--kind", "escalation", env=env).returncode == 0
    assert "writ:GetComplianceReport" in account.access("findings", env=env).stderr
    assert "1..=365" in account.access("findings", "--unused-days", "366").stderr
