"""SAML metadata and responses as real identity providers and editors produce them."""

import base64
import re

import pytest
from support.calls import refusal
from support.federation import SIGNATURE, anonymous, attributes, setup
from support.saml_idp import ATTRIBUTES, ENDPOINT, IdentityProvider, write_key


def group(*entities, more=""):
    start = f'<EntitiesDescriptor xmlns="urn:oasis:names:tc:SAML:2.0:metadata" {more}>'
    return f"{start}{''.join(entities)}</EntitiesDescriptor>"


FORMS = {
    "references": lambda text: text.replace(">MII", ">&#77;I&#13;\n&#xD;&#xA;I"),
    "cdata": lambda text: text.replace(">MII", "><![CDATA[MI]]><!-- key -->I"),
    "bom-crlf": lambda text: "\ufeff" + text.replace("><", ">\r\n<"),
    "bom-as-1252": lambda text: "\xef\xbb\xbf" + text,
    "utf-16": lambda text: '<?xml version="1.0" encoding="UTF-16"?>' + text,
    "latin-1": lambda text: '<?xml version="1.0" encoding="ISO-8859-1"?><!-- \xe9 -->' + text,
    "wrapped": group,
    "nested": lambda text: group(group(text)),
}


@pytest.fixture(scope="module")
def idp(tmp_path_factory):
    return IdentityProvider(tmp_path_factory.mktemp("idp"))


@pytest.fixture
def named(cluster, idp, request):
    return setup(cluster, re.sub(r"\W", "", request.node.name)[-60:], idp)


@pytest.fixture
def upload(cluster, named):
    return lambda text: cluster.iam(1).update_saml_provider(
        SAMLProviderArn=named["PrincipalArn"], SAMLMetadataDocument=text
    )


@pytest.fixture
def assume(cluster, named):
    sts = anonymous(cluster, 1)
    return lambda response: sts.assume_role_with_saml(**named, SAMLAssertion=response)


@pytest.mark.parametrize("form", FORMS)
def test_equivalent_metadata_is_accepted(idp, named, upload, assume, form):
    text = FORMS[form](idp.metadata)
    assert text != idp.metadata
    upload(text)
    assume(idp.response(attributes(named)))


def test_only_the_identity_provider_in_a_group_counts(idp, named, upload, assume, tmp_path):
    other, past = IdentityProvider(tmp_path), 'validUntil="2001-01-01T00:00:00Z"'
    service = other.metadata.replace("IDPSSO", "SPSSO").replace(other.entity_id, "urn:service")
    upload(group(group(service, more=past), idp.metadata, service))
    assume(idp.response(attributes(named)))
    message = refusal(assume, response=other.response(attributes(named)))[2]
    assert "no signing certificate" in message
    upload(group(idp.metadata, more=past))
    assert "expired" in refusal(assume, response=idp.response(attributes(named)))[2]


def test_refused_metadata_names_its_cause(idp, upload):
    good = idp.metadata
    for text, cause in [
        (group(good, good), "several entities"),
        ("\n\n<!DOCTYPE a>" + good, "DOCTYPE is not allowed (line 3)"),
        ("\0".join(good), "UTF-16"),
        (good.replace("IDPSSO", "SPSSO"), "IDPSSODescriptor"),
        (good.replace('"signing"', '"encryption"'), "no signing certificate"),
        (good.replace(">MII", ">-----BEGIN CERTIFICATE-----MII"), "BEGIN"),
        (good.replace("entityID", "id"), "entityID"),
        (group(good, more='validUntil="soon"'), "validUntil"),
    ]:
        message = refusal(upload, text=text)[2]
        assert message.startswith("Could not parse metadata: ")
        assert cause in message


def test_each_provider_has_its_own_sign_in_url(cluster, idp, named, assume, monkeypatch):
    def uuid(node, arns):
        found = cluster.iam(node).get_saml_provider(SAMLProviderArn=arns["PrincipalArn"])
        return found["SAMLProviderUUID"]

    def send(url):
        monkeypatch.setattr(idp, "endpoint", url)
        return assume(idp.response(attributes(named)))

    own, other = uuid(2, named), uuid(1, setup(cluster, "other", idp))
    assert re.fullmatch("SAMLSP[A-Z0-9]{16}", own)
    for base in (ENDPOINT, ENDPOINT.replace("signin", "eu-west-1.signin")):
        assert send(f"{base}/acs/{own}")["Audience"] == f"{base}/acs/{own}"
    for url in (f"{ENDPOINT}/acs/{other}", f"{ENDPOINT}/acs/", f"https://example.com/acs/{own}"):
        assert "another recipient" in refusal(send, url=url)[2]


def test_repeated_attributes_form_one_list(idp, named, assume, monkeypatch):
    sign = idp.server.sec.crypto.sign_statement

    def rename_and_sign(statement, *args, **kwargs):
        text = statement.decode() if isinstance(statement, bytes) else str(statement)
        return sign(text.replace(f"{ATTRIBUTES}Second", ATTRIBUTES), *args, **kwargs)

    def send(**more):
        return assume(idp.response(attributes(named, **more)))

    monkeypatch.setattr(idp.server.sec.crypto, "sign_statement", rename_and_sign)
    send(SecondRole=["offline_access"])
    send(Role=["offline_access"], SecondRole=attributes(named)["Role"])
    send(SecondRoleSessionName=["alice"])
    assert "RoleSessionName" in refusal(send, SecondRoleSessionName=["eve"])[2]


def test_a_response_may_have_a_bom_and_crlf(idp, named, assume):
    xml = base64.b64decode(idp.response(attributes(named))).replace(b"\n", b"\r\n")
    assume("\ufeff" + base64.encodebytes(b"\xef\xbb\xbf" + xml).decode().replace("\n", "\r\n"))


def test_a_refused_response_names_its_cause(idp, named, assume):
    xml = base64.b64decode(idp.response(attributes(named)))
    for old, new, cause in [
        (b">alice<", b">eve<", "changed after it was signed"),
        (b">alice<", b"><!-- -->alice<", "comments"),
        (b">alice<", b">\xe9<", "not UTF-8"),
        (b">alice<", b"><<", "not well-formed"),
        (b"rsa-sha256", b"rsa-sha1", "SignatureMethod"),
        (b"xml-exc-c14n#", b"xml-c14n#", "exclusive canonicalization"),
        (b":Assertion", b":Other", "no assertion"),
    ]:
        response = base64.b64encode(xml.replace(old, new)).decode()
        assert cause in refusal(assume, response=response)[2]


def test_only_the_log_describes_decrypted_content(cluster, idp, named, assume, tmp_path):
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    write_key(key, certificate)
    iam, other = cluster.iam(1), IdentityProvider(tmp_path / "other")
    iam.update_saml_provider(SAMLProviderArn=named["PrincipalArn"], AddPrivateKey=key.read_text())
    response = other.response(attributes(named), encrypt_for=certificate.read_text())
    assert refusal(assume, response=response) == SIGNATURE
    assert "no signing certificate" in cluster.output()
