"""Sessions of whom a SAML provider vouches for: AssumeRoleWithSAML, unsigned.

The expected codes, status numbers and texts are those of AWS. Each test's names are its own, since
the tests of a module share a cluster.
"""

import base64

import pytest
from support.calls import allow, refusal
from support.cluster import Credentials
from support.federation import SIGNATURE, anonymous, attributes, setup, without_cause
from support.saml_idp import CBC, ENDPOINT, IdentityProvider, write_key

OWN = "https://writ.example.com/saml"
DENIED = ("AccessDenied", 403, "Not authorized to perform sts:AssumeRoleWithSAML")


@pytest.fixture(scope="module")
def idp(tmp_path_factory):
    """A provider of identities."""
    return IdentityProvider(tmp_path_factory.mktemp("idp"))


@pytest.fixture(scope="module")
def dev_environment():
    """Nodes take assertions that are sent to an endpoint of their own, too."""
    return {"WRIT_WEB_IDENTITY_SAML_ENDPOINT": OWN}


@pytest.mark.parametrize("signed", [{"assertion"}, {"response"}, {"assertion", "response"}])
def test_an_assertion_gives_a_session(cluster, idp, signed):
    name = "-".join(["signed", *sorted(signed)])
    named = setup(
        cluster, name, idp,
        StringEquals={"saml:aud": ENDPOINT, "saml:sub": "alice-1", "aws:RequestTag/team": "a"},
    )  # fmt: skip
    tags = {"PrincipalTag:team": ["a"], "SourceIdentity": ["alice"]}
    response = idp.response(
        attributes(named, **tags), "alice-1", **{part: part in signed for part in ("assertion", "response")}
    )
    made = anonymous(cluster, 2).assume_role_with_saml(
        **named, SAMLAssertion=response, DurationSeconds=900, Policy=allow("iam:GetRole")
    )
    assert (made["Subject"], made["SubjectType"]) == ("alice-1", "persistent")
    assert (made["Issuer"], made["Audience"]) == (idp.entity_id, ENDPOINT)
    assert made["SourceIdentity"] == "alice"
    assert 0 < made["PackedPolicySize"] <= 100
    assumed = f"arn:aws:sts::{cluster.account_id}:assumed-role/{name}/alice"
    assert made["AssumedRoleUser"]["Arn"] == assumed
    key = Credentials.of(made["Credentials"])
    session = (key.access_key_id, key.secret_access_key, key.session_token)
    # Any node knows the session.
    assert cluster.sts(3, *session).get_caller_identity()["Arn"] == assumed
    assert cluster.iam(1, *session).get_role(RoleName=name)["Role"]["RoleName"] == name
    assert refusal(cluster.iam(1, *session).get_user, UserName="x")[:2] == ("AccessDenied", 403)


def test_what_is_wrong_with_an_assertion_is_refused(cluster, idp, tmp_path):
    named = setup(cluster, "strict", idp, StringEquals={"saml:sub": "alice"})
    sts = anonymous(cluster, 1)

    def asked(response, **others):
        return refusal(sts.assume_role_with_saml, **{**named, **others}, SAMLAssertion=response)

    good = idp.response(attributes(named))
    # As at AWS it is good for several sessions while it lasts.
    for _ in range(2):
        sts.assume_role_with_saml(**named, SAMLAssertion=good)
    text = base64.b64decode(good).decode()

    def changed(old, new):
        assert old in text
        return base64.b64encode(text.replace(old, new).encode()).decode()

    assert without_cause(asked(changed(">alice<", ">alicia<"))) == SIGNATURE
    assert without_cause(asked(changed(">alice<", ">alice<!-- --><"))) == SIGNATURE
    assert without_cause(asked(idp.response(attributes(named), assertion=False))) == SIGNATURE
    # Another with the same name, whose certificate stands in its signature.
    other = IdentityProvider(tmp_path / "other")
    assert without_cause(asked(other.response(attributes(named)))) == SIGNATURE
    assert asked("%%%%") == ("InvalidIdentityToken", 400, "Invalid base64 SAMLResponse")
    assert asked(idp.response(attributes(named), "eve")) == DENIED
    absent = {key: f"{arn}-absent" for key, arn in named.items()}
    missing = ("InvalidIdentityToken", 400, "Specified provider doesn't exist")
    assert asked(good, PrincipalArn=absent["PrincipalArn"]) == missing
    pair = (
        "InvalidIdentityToken", 400,
        "SAML Assertion doesn't contain the requested Role and Metadata in the attributes",
    )  # fmt: skip
    assert asked(good, RoleArn=absent["RoleArn"]) == pair
    # A role that is not there is answered as one that trusts nobody.
    role = {**named, "RoleArn": absent["RoleArn"]}
    assert asked(idp.response(attributes(role)), RoleArn=absent["RoleArn"]) == DENIED

    own = IdentityProvider(tmp_path / "own", endpoint=OWN)
    iam = cluster.iam(1)
    iam.update_saml_provider(
        SAMLProviderArn=named["PrincipalArn"], SAMLMetadataDocument=own.metadata
    )
    made = sts.assume_role_with_saml(**named, SAMLAssertion=own.response(attributes(named)))
    assert made["Audience"] == OWN
    iam.update_saml_provider(
        SAMLProviderArn=named["PrincipalArn"], SAMLMetadataDocument=other.metadata
    )
    assert without_cause(asked(good)) == SIGNATURE
    sts.assume_role_with_saml(**named, SAMLAssertion=other.response(attributes(named)))


def test_an_encrypted_assertion_gives_a_session(cluster, idp, tmp_path):
    def new_key(name):
        key, certificate = tmp_path / f"{name}.key", tmp_path / f"{name}.pem"
        write_key(key, certificate)
        return key.read_text(), certificate.read_text()

    named = setup(cluster, "sealed", idp)
    iam, sts, provider = cluster.iam(1), anonymous(cluster, 1), named["PrincipalArn"]
    unreadable = ("InvalidIdentityToken", 400, "Encrypted assertion cannot be decrypted")

    def update(**change):
        iam.update_saml_provider(SAMLProviderArn=provider, **change)
        return iam.get_saml_provider(SAMLProviderArn=provider)

    def ask(**how):
        return sts.assume_role_with_saml(**named, SAMLAssertion=idp.response(attributes(named), **how))

    (first_key, first), (second_key, second) = new_key("first"), new_key("second")
    assert without_cause(refusal(ask, encrypt_for=first)) == unreadable
    shown = update(AddPrivateKey=first_key, AssertionEncryptionMode="Required")
    assert shown["AssertionEncryptionMode"] == "Required"
    [old] = shown["PrivateKeyList"]
    assert first_key.splitlines()[1] not in str(shown)
    signed = [{}, {"response": True}, {"response": True, "assertion": False}]
    for how in signed:
        made = ask(encrypt_for=first, **how)
        assert made["AssumedRoleUser"]["Arn"].endswith("/sealed/alice")
    # What AES-CBC encrypted must be signed as it comes.
    for how in signed[1:]:
        ask(encrypt_for=first, cipher=CBC, **how)
    assert without_cause(refusal(ask, encrypt_for=first, cipher=CBC)) == unreadable
    assert refusal(ask, encrypt_for=second) == unreadable
    clear = "Assertion is not encrypted, as the specified provider requires"
    assert refusal(ask) == ("InvalidIdentityToken", 400, clear)

    # The key is replaced while both are good.
    shown = update(AddPrivateKey=second_key)
    assert len(shown["PrivateKeyList"]) == 2
    for certificate in (first, second):
        ask(encrypt_for=certificate)
    limit = refusal(iam.update_saml_provider, SAMLProviderArn=provider, AddPrivateKey=first_key)
    assert limit[:2] == ("LimitExceeded", 409)
    shown = update(RemovePrivateKey=old["KeyId"], AssertionEncryptionMode="Allowed")
    assert old not in shown["PrivateKeyList"]
    assert refusal(ask, encrypt_for=first) == unreadable
    ask(encrypt_for=second)
    ask()
