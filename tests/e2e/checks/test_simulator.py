"""AWS's rules for resource policies, in the simulator and in checks."""

import json

import pytest
from support.calls import refusal
from support.check_clients import Http, make_api_key, make_user, policy
from support.model_journey import ADMINISTRATOR, trust

ACCOUNT, OTHER = "123456789012", "222222222222"
IAM = f"arn:aws:iam::{ACCOUNT}:"
ADMIN, PLAIN, BOUNDED, DENIED = (
    f"{IAM}user/{name}" for name in ("all", "plain", "bounded", "denied")
)
ROLE, GROUP = f"{IAM}role/ops", f"{IAM}group/staff"
QUEUE = ("sqs:SendMessage", f"arn:aws:sqs:eu-west-1:{OTHER}:jobs")
KEY = ("kms:Decrypt", f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/1")
ASSUME = ("sts:AssumeRole", f"{IAM}role/absent")
OBJECT = ("s3:GetObject", "arn:aws:s3:::photos/cat")
EVERYTHING = policy({"Action": "*"})
DECISIONS = {"allowed": "allow", "implicitDeny": "implicit_deny", "explicitDeny": "explicit_deny"}


def grant(principal):
    return policy({"Sid": "Allow its use", "Action": "*", "Principal": {"AWS": principal}})


def deny_others(*principals):
    return policy({"Effect": "Deny", "Action": "*", "NotPrincipal": {"AWS": principals}})


@pytest.fixture(scope="module")
def iam(cluster):
    iam = cluster.iam(1)
    make_user(iam, "all", {"Action": "*"})
    make_user(iam, "plain")
    make_user(iam, "denied", {"Effect": "Deny", "Action": "*"})
    make_user(iam, "bounded", {"Action": "*"})
    iam.put_user_permissions_boundary(UserName="bounded", PermissionsBoundary=ADMINISTRATOR)
    iam.create_role(RoleName="ops", AssumeRolePolicyDocument=trust(PLAIN))
    iam.create_group(GroupName="staff")
    return iam


@pytest.fixture(scope="module")
def api(cluster, iam):
    return Http(cluster.endpoint(1), make_api_key(iam, "shop")[0])


def simulate(iam, source, asked, **more):
    action, resource = asked
    reply = iam.simulate_principal_policy(
        PolicySourceArn=source, ActionNames=[action], ResourceArns=[resource], **more
    )
    return DECISIONS[reply["EvaluationResults"][0]["EvalDecision"]]


RULES = {
    "another account without a policy": (ADMIN, QUEUE, None, "implicit_deny"),
    "another account that grants": (ADMIN, QUEUE, grant(ACCOUNT), "allow"),
    "only the other account grants": (PLAIN, QUEUE, grant(PLAIN), "implicit_deny"),
    "a key without a policy": (ADMIN, KEY, None, "implicit_deny"),
    "a key of another user": (ADMIN, KEY, grant(PLAIN), "implicit_deny"),
    "a key of the user": (PLAIN, KEY, grant(PLAIN), "allow"),
    "a key of the account": (ADMIN, KEY, grant(ACCOUNT), "allow"),
    "a key of the account without permission": (PLAIN, KEY, grant(ACCOUNT), "implicit_deny"),
    "KMS without a key": (ADMIN, ("kms:CreateKey", "*"), None, "allow"),
    "a role without a policy": (ADMIN, ASSUME, None, "implicit_deny"),
    "a role that trusts another user": (ADMIN, ASSUME, trust(PLAIN), "implicit_deny"),
    "a role that trusts the account": (ADMIN, ASSUME, trust(ACCOUNT), "allow"),
    "NotPrincipal lists the user": (ADMIN, OBJECT, deny_others(ACCOUNT, ADMIN), "allow"),
    "NotPrincipal omits the user": (ADMIN, OBJECT, deny_others(ACCOUNT, PLAIN), "explicit_deny"),
    "NotPrincipal and a boundary": (
        BOUNDED,
        OBJECT,
        deny_others(ACCOUNT, BOUNDED),
        "explicit_deny",
    ),
    "a role as the caller": (ROLE, OBJECT, grant(ROLE), "allow"),
    "GetCallerIdentity against a deny": (DENIED, ("sts:GetCallerIdentity", "*"), None, "allow"),
}


@pytest.mark.parametrize("rule", RULES)
def test_the_simulator_and_checks_apply_the_same_rule(iam, api, rule):
    principal, asked, document, expected = RULES[rule]
    assert (
        simulate(iam, principal, asked, **({"ResourcePolicy": document} if document else {}))
        == expected
    )
    fields = {"resource_policy": json.loads(document)} if document else {}
    owner = OTHER if asked == QUEUE else ACCOUNT
    assert api.verdict(principal, *asked, resource_account=owner, **fields) == expected


def test_a_check_without_resource_fields_denies_where_a_resource_policy_must_allow(api):
    for asked in (QUEUE, KEY, ASSUME):
        assert api.verdict(ADMIN, *asked) == "implicit_deny"
    assert api.verdict(DENIED, "sts:GetCallerIdentity", "*") == "allow"


def test_a_stored_trust_policy_counts_if_the_requester_may_read_it(cluster, iam):
    asked = ("sts:AssumeRole", ROLE)
    assert simulate(iam, PLAIN, asked) == "allow"
    assert simulate(iam, ADMIN, asked) == "implicit_deny"
    assert simulate(iam, ADMIN, asked, CallerArn=PLAIN) == "allow"
    assert simulate(iam, PLAIN, asked, ResourcePolicy=trust(ADMIN)) == "implicit_deny"
    _, key = make_user(iam, "simulator", {"Action": "iam:Simulate*"})
    limited = cluster.iam(1, key.access_key_id, key.secret_access_key)
    assert simulate(limited, PLAIN, asked) == "implicit_deny"


def test_the_caller_can_be_a_role_or_a_group(iam):
    assert simulate(iam, PLAIN, OBJECT, CallerArn=ROLE, ResourcePolicy=grant(ROLE)) == "allow"
    assert simulate(iam, ADMIN, QUEUE, CallerArn=GROUP, ResourcePolicy=grant(ACCOUNT)) == "allow"
    assert simulate(iam, GROUP, OBJECT, ResourcePolicy=grant("*")) == "allow"
    assert simulate(iam, GROUP, OBJECT, ResourcePolicy=grant(PLAIN)) == "implicit_deny"


def test_the_owner_can_be_an_account_id(iam):
    assert simulate(iam, ADMIN, OBJECT, ResourceOwner=ACCOUNT) == "allow"
    assert simulate(iam, ADMIN, OBJECT, ResourceOwner=OTHER) == "implicit_deny"


def test_an_ec2_scenario_needs_its_resources(iam):
    kinds = ("instance", "image", "security-group", "network-interface", "volume")
    given = {
        "PolicyInputList": [EVERYTHING],
        "ActionNames": ["ec2:RunInstances"],
        "ResourceArns": [f"arn:aws:ec2:eu-west-1:{OTHER}:{kind}/1" for kind in kinds],
    }
    reply = iam.simulate_custom_policy(**given, ResourceHandlingOption="EC2-VPC-EBS")
    assert reply["EvaluationResults"][0]["EvalDecision"] == "allowed"
    for option, cause in (("EC2-VPC-EBS-Subnet", "needs an EC2 subnet"), ("EC3", "use EC2-VPC")):
        code, _, text = refusal(iam.simulate_custom_policy, **given, ResourceHandlingOption=option)
        assert code == "InvalidInput"
        assert cause in text
