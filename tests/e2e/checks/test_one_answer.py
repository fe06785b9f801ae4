"""A check gives the verdict of the real call, and a `Deny` reaches every request that it covers."""

import itertools

import pytest
from botocore.exceptions import ClientError
from support.cluster import Credentials
from support.gateways import allow, deny, review_access
from support.servers import ACCOUNT
from support.token_site import open_token_site

ASSUME = "sts:AssumeRole"
CLUSTER = "arn:aws:kubernetes:::demo"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_token_site(tmp_path_factory.mktemp("site"), {"web": 'name_claim = "sub"'}) as site:
        site.ada, site.bob = site.user("ada"), site.user("bob")
        site.key = Credentials(site.ada.credentials.access_key, site.ada.credentials.secret_key)
        yield site


def trusts(principal, effect="Allow", **more):
    return {"Effect": effect, "Action": ASSUME, "Principal": {"AWS": principal}, **more}


def test_a_check_of_assume_role_has_the_verdict_of_sts(site):
    def assumes(role):
        try:
            return bool(site.sts(site.key).assume_role(RoleArn=role, RoleSessionName="work"))
        except ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDenied"
            return False

    role = site.add_role("deploy", trusts(ACCOUNT))
    site.iam.tag_role(RoleName="deploy", Tags=[{"Key": "team", "Value": "red"}])
    is_red, is_secret = ({"StringEquals": {f"aws:ResourceTag/{it}": "red"}} for it in ("team", "x"))
    own_policies = [
        [allow("shop:*")],
        [allow(ASSUME)],
        [allow(ASSUME, Condition=is_red), deny(ASSUME, Condition=is_secret)],
        [allow(ASSUME), deny(ASSUME, Condition=is_red)],
    ]
    trust_policies = [
        [trusts(ACCOUNT)],
        [trusts(site.ada.arn)],
        [trusts(site.bob.arn)],
        [trusts(ACCOUNT), trusts(site.ada.arn, "Deny")],
        [trusts(site.ada.arn, Condition={"StringEquals": {"aws:username": "bob"}})],
    ]
    verdicts = set()
    for own, trust in itertools.product(own_policies, trust_policies):
        site.permit_user("ada", *own)
        site.set_trust("deploy", *trust)
        for arn in role, f"{role}-missing", role.replace(ACCOUNT, "210987654321"):
            real = assumes(arn)
            verdicts.add(real)
            for subject, explain in itertools.product(
                [{"principal": site.ada.arn}, site.key], [False, True]
            ):
                reply = site.check(subject, ASSUME, resource=arn, explain=explain)
                assert reply["allowed"] == real, (own, trust, arn, reply)
            question = f"--action={ASSUME}", f"--resource={arn}"
            assert (
                site.ada.arn in site.writer.writ("access", "who-can", "--direct", *question)
            ) == real
    assert verdicts == {False, True}


def test_a_check_names_the_key_that_a_trust_policy_lacks_and_a_plan_refuses(site):
    ticket = {"StringEquals": {"sts:ExternalId": "ticket"}}
    role = site.add_role("vendor", trusts(site.bob.arn, Condition=ticket))
    bob = {"principal": site.bob.arn}
    reply = site.check(bob, ASSUME, resource=role, explain=True)
    assert reply["undeclared_keys"] == ["sts:externalid"]
    assert "no role trust policy allows" in reply["explanation"]["denial"]
    assert site.check(bob, ASSUME, resource=role, context={"sts:ExternalId": "ticket"})["allowed"]
    rows = {"resource": f"arn:aws:iam::{ACCOUNT}:role/{{name}}", "columns": {"name": "name"}}
    plan = site.post("/v1/plan", bob | {"action": ASSUME} | rows)
    assert (plan.status_code, "trust policy" in plan.text) == (400, True)


def test_an_explanation_says_that_a_user_is_disabled(site):
    user = site.user("leaver", allow("shop:*"))
    site.writer.writ("user", "disable", "leaver")
    question = f"--principal={user.arn}", "--action=shop:Read", "--resource=*"
    shown = site.servers.writ("check", "--explain", *question).stdout
    assert "This user is disabled" in shown
    assert "identity-based" not in shown


def test_a_deny_of_a_whole_service_refuses_a_caller_of_that_service(site):
    def admits(service):
        body = {"bearer_token": site.ada.api_key, "service": service}
        return site.post("/v1/authenticate", body).json()["allowed"]

    site.permit_user("ada", allow("*"), deny("shop:*"))
    assert (admits("shop"), admits("docs")) == (False, True)
    tenant = {"StringNotEquals": {"shop:Tenant": "red"}}
    site.permit_user("ada", allow("*"), deny("shop:*", Condition=tenant), deny("shop:A*"))
    assert admits("shop")


@pytest.mark.parametrize(
    ("denied", "request_", "allowed"),
    [
        ("prod/*", "list  core configmaps", False),
        ("prod/*", "watch  apps deployments", False),
        ("prod/*", "list  example.com widgets", False),
        ("prod/*", "list dev core configmaps", True),
        ("prod/*", "list  core nodes", True),
        ("prod/*", "list  core namespaces", False),
        ("prod/*", "delete prod core namespaces prod", False),
        ("prod/*", "get dev core namespaces dev", True),
        ("prod/*", "create  example.com widgets", True),
        ("prod/core/secrets/*", "list  core configmaps", True),
        ("dev/core/configmaps/flags", "create dev core configmaps", False),
        ("dev/core/configmaps/flags", "create dev core pods", True),
    ],
)
def test_a_kubernetes_deny_covers_each_request_that_may_reach_its_object(
    site, denied, request_, allowed
):
    everything = allow("kubernetes:*", f"{CLUSTER}/*")
    site.permit_user("ada", everything, deny("kubernetes:*", f"{CLUSTER}/{denied}"))
    names = "verb", "namespace", "group", "resource", "name"
    attributes = dict(zip(names, request_.split(" "), strict=False))
    review = review_access(site, user=site.ada.arn, resourceAttributes=attributes)
    assert review.json()["status"]["allowed"] == allowed
