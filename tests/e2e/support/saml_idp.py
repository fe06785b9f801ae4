"""A SAML identity provider: pysaml2 makes responses and metadata, libxmlsec1 signs and encrypts them."""

import base64
import datetime

import lxml.etree
import xmlsec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import NameOID
from saml2 import BINDING_HTTP_REDIRECT, saml
from saml2.config import IdPConfig
from saml2.metadata import entity_descriptor
from saml2.server import Server
from saml2.sigver import ASSERT_XPATH, CryptoBackend
from saml2.xmldsig import DIGEST_SHA256, SIG_RSA_SHA256

ENDPOINT = "https://signin.aws.amazon.com/saml"
AUDIENCE = "urn:amazon:webservices"
ATTRIBUTES = "https://aws.amazon.com/SAML/Attributes/"
SERVICE = f"""<EntityDescriptor xmlns="urn:oasis:names:tc:SAML:2.0:metadata" entityID="{AUDIENCE}">
<SPSSODescriptor protocolSupportEnumeration="urn:oasis:names:tc:SAML:2.0:protocol">
<AssertionConsumerService index="1" Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST"
 Location="ENDPOINT"/></SPSSODescriptor></EntityDescriptor>"""


METHOD = "{http://www.w3.org/2001/04/xmlenc#}EncryptionMethod"
GCM = "http://www.w3.org/2009/xmlenc11#aes256-gcm"
CBC = "http://www.w3.org/2001/04/xmlenc#aes256-cbc"


class Signer(CryptoBackend):
    """Signs in this process: pysaml2 would look for the program xmlsec1, which a machine may lack."""

    cipher = GCM

    def encrypt_assertion(self, statement, enc_key, template, key_type="", node_xpath=None):
        tree = lxml.etree.fromstring(str(statement).encode())
        [assertion] = tree.xpath(node_xpath or ASSERT_XPATH)
        data = lxml.etree.fromstring(str(template).encode())
        data.find(METHOD).set("Algorithm", self.cipher)
        manager = xmlsec.KeysManager()
        manager.add_key(xmlsec.Key.from_file(enc_key, xmlsec.constants.KeyDataFormatCertPem))
        context = xmlsec.EncryptionContext(manager)
        context.key = xmlsec.Key.generate(xmlsec.KeyData.AES, 256, xmlsec.KeyDataType.SESSION)
        context.encrypt_xml(data, assertion)
        return lxml.etree.tostring(tree).decode()

    def sign_statement(self, statement, node_name, key_file, node_id):
        text = statement if isinstance(statement, bytes) else str(statement).encode()
        tree = lxml.etree.fromstring(text)
        [element] = tree.xpath("//*[@ID=$id]", id=node_id)
        xmlsec.tree.add_ids(tree, ["ID"])
        context = xmlsec.SignatureContext()
        context.key = xmlsec.Key.from_file(key_file, xmlsec.constants.KeyDataFormatPem)
        context.sign(element.find("{http://www.w3.org/2000/09/xmldsig#}Signature"))
        return lxml.etree.tostring(tree).decode()


class IdentityProvider:
    """One provider with a key of its own."""

    def __init__(self, directory, endpoint=ENDPOINT):
        directory.mkdir(exist_ok=True)
        self.entity_id, self.endpoint = "https://idp.example.com/saml", endpoint
        key, certificate = directory / "idp.key", directory / "idp.pem"
        write_key(key, certificate)
        service = directory / "aws.xml"
        service.write_text(SERVICE.replace("ENDPOINT", endpoint))
        sign_on = [("https://idp.example.com/sso", BINDING_HTTP_REDIRECT)]
        settings = {
            "entityid": self.entity_id,
            "key_file": str(key),
            "cert_file": str(certificate),
            "crypto_backend": "XMLSecurity",
            "metadata": {"local": [str(service)]},
            "service": {
                "idp": {
                    "endpoints": {"single_sign_on_service": sign_on},
                    "policy": {"default": {"lifetime": {"minutes": 5}}},
                }
            },
        }
        config = IdPConfig().load(settings)
        self.metadata = str(entity_descriptor(config))
        self.server = Server(config=config)
        self.server.sec.crypto = Signer()

    def response(
        self, attributes, subject="alice", response=False, assertion=True, encrypt_for=None, cipher=GCM
    ) -> str:
        """What a browser would carry to AWS: a response with AWS's attributes, by their last word.

        Who has the key of the certificate `encrypt_for` can read the assertion.
        """
        self.server.sec.crypto.cipher = cipher
        made = self.server.create_authn_response(
            {ATTRIBUTES + name: value for name, value in attributes.items()},
            in_response_to=None,
            destination=self.endpoint,
            sp_entity_id=AUDIENCE,
            name_id=saml.NameID(format=saml.NAMEID_FORMAT_PERSISTENT, text=subject),
            authn={"class_ref": "urn:oasis:names:tc:SAML:2.0:ac:classes:Password"},
            sign_response=response,
            sign_assertion=assertion,
            sign_alg=SIG_RSA_SHA256,
            digest_alg=DIGEST_SHA256,
            encrypt_assertion=encrypt_for is not None,
            encrypt_cert_assertion=encrypt_for,
        )
        return base64.b64encode(str(made).encode()).decode()


def write_key(key_file, certificate_file):
    """A key and a certificate that says nothing."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "idp.example.com")])
    now = datetime.datetime.now(datetime.timezone.utc)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=30))
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    private = (serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    key_file.write_bytes(key.private_bytes(pem, *private))
    certificate_file.write_bytes(certificate.public_bytes(pem))
