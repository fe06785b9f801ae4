"""Scoped credentials and trusted identity propagation, enforced at a read replica."""

import base64
import datetime
import json

import pytest
from support.calls import MEMBER, TASK, refusal
from support.check_clients import Http, make_api_key, make_user, policy
from support.cluster import Credentials, eventually
from support.issuer import Issuer
from support.model_journey import ADMINISTRATOR
from support.saml_idp import IdentityProvider

ISSUER = Issuer("https://idp.example.com")
IAM = "arn:aws:iam::123456789012:"
PROVIDER = {"OpenIDConnectProviderArn": f"{IAM}oidc-provider/idp.example.com"}
CONTEXT = {
    "SubjectSourceKey": "sub",
    "SubjectTypeValue": "workload",
    "KeyDefinitionList": [
        {"SourceKey": "org/team", "TargetKey": "team"},
        {"SourceKey": "iat", "TargetKey": "loginIssueTime"},
    ],
}
SUBJECT = "aws:OriginIdentity/Subject"
CLAIMS = "aws:TransactionContext/IdentityProvider/"
SCOPE = "sts:GetScopedCredentials"


@pytest.fixture(scope="module")
def dev_environment(tmp_path_factory):
    keys = tmp_path_factory.mktemp("keys") / "keys.json"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    return {"WRIT_WEB_IDENTITY_KEY_FILES": f"{ISSUER.url}={keys}"}


@pytest.fixture(scope="module")
def iam(cluster):
    iam = cluster.iam(1, prefix="~all")
    iam.create_open_id_connect_provider(
        Url=ISSUER.url, ClientIDList=["web"], ContextProvider=CONTEXT
    )
    make_role(iam, "open", {"Action": "*"})
    return iam


@pytest.fixture(scope="module")
def api(cluster, iam):
    return Http(cluster.endpoint(4), make_api_key(iam, "shop")[0])


@pytest.fixture(scope="module")
def sts(cluster):
    """Returns a function that makes a client from the credentials in a reply."""

    def client(reply):
        key = key_of(reply)
        return cluster.sts(1, key.access_key_id, key.secret_access_key, key.session_token)

    return client


@pytest.fixture(scope="module")
def federate(cluster, iam):
    client = cluster.sts(1)

    def call(role="open", claims=None, **more):
        token = ISSUER.token(
            **{"https://aws.amazon.com/role_session_name": "job", **(claims or {})}
        )
        return client.assume_role_with_web_identity(
            RoleArn=f"{IAM}role/{role}", WebIdentityToken=token, **more
        )

    return call


def key_of(reply):
    return Credentials.of(reply["Credentials"])


def make_role(iam, name, *statements, denied=(), provider=PROVIDER["OpenIDConnectProviderArn"]):
    principal = {"AWS": f"{IAM}root", "Federated": provider}
    trusted = [{"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole*"}]
    trusted += [{"Effect": "Deny", "Principal": principal, "Action": action} for action in denied]
    document = json.dumps({"Version": "2012-10-17", "Statement": trusted})
    arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=document)["Role"]["Arn"]
    iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=policy(*statements))
    return arn


def allowed(api, reply):
    return "".join(one for one in "ABCD" if api.verdict(key_of(reply), f"shop:{one}") == "allow")


def test_each_scope_down_policy_narrows_the_session(api, sts, federate):
    session = first = federate(Policy=policy({"NotAction": "shop:D"}))
    for count, (left_out, expected) in enumerate((("C", "AB"), ("B", "A"), ("Z", "A")), 1):
        session = sts(session).get_scoped_credentials(
            Policy=policy({"NotAction": f"shop:{left_out}"})
        )
        assert (session["ScopedPoliciesCount"], allowed(api, session)) == (count, expected)
    assert session["SessionInfo"]["Arn"] == first["AssumedRoleUser"]["Arn"]
    assert session["Credentials"]["Expiration"] == first["Credentials"]["Expiration"]
    scope = sts(session).get_scoped_credentials
    assert "at most 3" in refusal(scope, Policy=policy({"Action": "*"}))[2]
    shorter = scope(DurationSeconds=600)
    assert allowed(api, shorter) == "A"
    assert (
        refusal(sts(shorter).get_scoped_credentials, DurationSeconds=601)[0]
        == "InsufficientSessionLifetime"
    )


def test_no_other_policy_overrides_a_scope_down_policy(api, sts, federate):
    session = federate(PolicyArns=[{"arn": ADMINISTRATOR}])
    session = sts(session).get_scoped_credentials(Policy=policy({"Action": "shop:A"}))
    assert allowed(api, session) == "A"
    for principal in ("*", session["SessionInfo"]["Arn"], f"{IAM}role/open"):
        grant = policy({"Action": "*", "Principal": {"AWS": principal}})
        assert api.verdict(key_of(session), "shop:B", resource_policy=grant) == "implicit_deny"
    client = sts(session)
    assert refusal(client.assume_role, RoleArn=f"{IAM}role/open", RoleSessionName="job")[1] == 403
    assert refusal(client.get_scoped_credentials, DurationSeconds=60)[1] == 403


def test_scoped_credentials_are_revoked_with_their_session(iam, api, sts, federate):
    make_role(iam, "revoked", {"Action": "*"})
    session = federate("revoked")
    cutoff = session["Credentials"]["Expiration"] - datetime.timedelta(seconds=3599)
    eventually(lambda: datetime.datetime.now(datetime.UTC) > cutoff, 10)
    scoped = sts(session).get_scoped_credentials(DurationSeconds=600)
    older = {"DateLessThan": {"aws:TokenIssueTime": cutoff.isoformat()}}
    revoke = policy({"Effect": "Deny", "Action": "*", "Condition": older})
    iam.put_role_policy(RoleName="revoked", PolicyName="revoke", PolicyDocument=revoke)
    assert (allowed(api, scoped), allowed(api, federate("revoked"))) == ("", "ABCD")


def test_a_user_scopes_a_session_that_ends_with_its_access_key(cluster, iam, api, sts):
    _, key = make_user(iam, "bob", {"Action": [SCOPE, "shop:A"]})
    own = cluster.sts(1, key.access_key_id, key.secret_access_key)
    assert "temporary credentials" in refusal(own.get_scoped_credentials, DurationSeconds=60)[2]
    scope = sts(own.get_session_token()).get_scoped_credentials
    assert refusal(scope)[0] == "ValidationError"
    assert refusal(scope, Policy="{")[0] == "MalformedPolicyDocument"
    scoped = scope(Policy=policy({"Action": "*"}))
    assert allowed(api, scoped) == "A"
    iam.delete_access_key(UserName="bob", AccessKeyId=key.access_key_id)
    assert not api.check(key_of(scoped), "shop:A")["allowed"]


def test_the_origin_survives_scoping_and_role_chaining(iam, api, sts, federate):
    arn = make_role(
        iam,
        "chained",
        {"Action": "shop:A", "Condition": {"StringEquals": {SUBJECT: "repo:bob"}}},
        {"Action": "shop:B", "Condition": {"StringEquals": {f"{CLAIMS}team": "red"}}},
        {"Action": "shop:C", "Condition": {"NumericLessThan": {f"{CLAIMS}loginAge": 600}}},
    )
    for claims, expected in (({"org": {"team": "red"}}, "ABC"), ({"sub": "repo:eve"}, "C")):
        session = sts(federate(claims=claims)).get_scoped_credentials(DurationSeconds=600)
        session = sts(session).assume_role(RoleArn=arn, RoleSessionName="job")
        assert allowed(api, session) == expected
    assert (
        api.verdict(key_of(session), "shop:B", context={f"{CLAIMS}team": "red"}) == "implicit_deny"
    )


def test_the_origin_survives_assume_root(cluster, iam, sts, federate):
    cluster.writ("account", "create", MEMBER, "--endpoint", cluster.grpc(1)).check_returncode()
    iam.enable_organizations_root_credentials_management()
    organizations = cluster.organizations(1)
    deny = {"Effect": "Deny", "Action": "*", "Condition": {"StringEquals": {SUBJECT: "repo:eve"}}}
    created = organizations.create_policy(
        Name="no-eve", Description="", Type="SERVICE_CONTROL_POLICY", Content=policy(deny)
    )
    organizations.attach_policy(PolicyId=created["Policy"]["PolicySummary"]["Id"], TargetId=MEMBER)

    def root(subject):
        client = sts(federate(claims={"sub": subject}))
        key = key_of(client.assume_root(TargetPrincipal=MEMBER, TaskPolicyArn={"arn": TASK}))
        return cluster.iam(1, key.access_key_id, key.secret_access_key, key.session_token)

    assert root("repo:bob").list_access_keys()["AccessKeyMetadata"]
    assert refusal(root("repo:eve").list_access_keys)[0] == "AccessDenied"


def test_a_check_by_name_treats_the_origin_as_unknown(iam, api):
    deny = {"Effect": "Deny", "Action": "*", "Condition": {"StringEquals": {SUBJECT: "eve"}}}
    arn = make_role(iam, "named", {"Action": "*"}, deny)
    assert api.verdict(arn) == "explicit_deny"
    assert api.verdict(arn, context={SUBJECT: "bob"}) == "allow"


def test_policies_can_refuse_the_origin(iam, sts, federate):
    closed = make_role(iam, "closed", {"Action": "*"}, denied=["sts:SetContext"])
    assert "sts:SetContext" in refusal(federate, role="closed")[2]
    limited = federate(Policy=policy({"Action": "sts:AssumeRole"}))
    for session, arn in ((federate(), closed), (limited, f"{IAM}role/open")):
        assert (
            "sts:SetContext"
            in refusal(sts(session).assume_role, RoleArn=arn, RoleSessionName="job")[2]
        )


def test_a_claim_that_cannot_be_mapped_gives_no_session(federate):
    federate(claims={"org": {"team": "x" * 128}})
    for team in ("x" * 129, " ", "a*", ["red", "blue"]):
        code, _, text = refusal(federate, claims={"org": {"team": team}})
        assert code == "InvalidIdentityToken"
        assert "org/team" in text


def test_the_context_provider_is_validated_and_can_be_removed(iam, federate):
    update = iam.update_open_id_connect_provider
    for wrong in (
        {"SubjectTypeValue": "robot"},
        {"SubjectTypeSourceKey": "kind"},
        {"SubjectSourceKey": "two  spaces"},
        {"KeyDefinitionList": [{"SourceKey": "Subject"}]},
        {"KeyDefinitionList": [{"SourceKey": "aIssueTime"}, {"SourceKey": "AAGE"}]},
    ):
        assert refusal(update, **PROVIDER, ContextProvider=CONTEXT | wrong)[0] == "InvalidInput"
    assert (
        refusal(update, **PROVIDER, ContextProvider=CONTEXT, RemoveContextProvider=True)[1] == 400
    )
    update(**PROVIDER, RemoveContextProvider=True)
    assert "TrustedIdentityPropagationContext" not in federate()
    update(**PROVIDER, ContextProvider=CONTEXT)
    assert iam.get_open_id_connect_provider(**PROVIDER)["ContextProvider"] == CONTEXT


def test_a_saml_origin_names_the_signing_key(cluster, iam, tmp_path):
    idp = IdentityProvider(tmp_path)
    context = {"SubjectSourceKey": "sub", "KeyDefinitionList": [{"SourceKey": "acr"}]}
    provider = iam.create_saml_provider(
        Name="corp", SAMLMetadataDocument=idp.metadata, ContextProvider=context
    )["SAMLProviderArn"]
    role = make_role(iam, "saml", {"Action": "*"}, provider=provider)
    assertion = idp.response({"Role": [f"{role},{provider}"], "RoleSessionName": ["job"]})
    reply = cluster.sts(1).assume_role_with_saml(
        RoleArn=role, PrincipalArn=provider, SAMLAssertion=assertion
    )["TrustedIdentityPropagationContext"]
    [hashes] = iam.get_saml_provider(SAMLProviderArn=provider)["SAMLKeyHashes"]
    assert reply["OriginIdentity"]["Issuer"] in hashes["KeyHashes"]
    assert reply["OriginIdentity"]["Subject"] == "alice"
    assert reply["TransactionContext"]["IdentityProvider"]["acr"].endswith(":Password")


def test_an_outbound_token_can_name_the_origin(cluster, iam, sts, federate):
    iam.enable_outbound_web_identity_federation()
    asked = {
        "Audience": ["db"],
        "SigningAlgorithm": "ES384",
        "SubjectMode": "OriginIdentity",
        "Scope": "read write",
    }
    token = sts(federate()).get_web_identity_token(**asked)["WebIdentityToken"]
    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    assert (claims["sub"], claims["scope"]) == ("repo:bob", "read write")
    assert claims["https://sts.amazonaws.com/"]["origin_identity"]["issuer"] == "idp.example.com"
    assert refusal(cluster.sts(1).get_web_identity_token, **asked)[0] == "ValidationError"
    no_scope = federate(Policy=policy({"Action": "sts:GetWebIdentityToken"}))
    for session in (no_scope, federate(claims={"sub": f"{IAM}root"})):
        assert refusal(sts(session).get_web_identity_token, **asked)[0] == "AccessDenied"


def test_the_token_and_the_call_must_agree_on_the_session_name(federate):
    claim = "https://aws.amazon.com/role_session_name"
    assert federate(RoleSessionName="job")["AssumedRoleUser"]["Arn"].endswith("/open/job")
    assert refusal(federate, RoleSessionName="Job")[0] == "ValidationError"
    assert refusal(federate, claims={claim: None})[0] == "ValidationError"
    assert refusal(federate, claims={claim: "a b"})[0] == "InvalidIdentityToken"
