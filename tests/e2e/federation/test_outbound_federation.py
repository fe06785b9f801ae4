"""Services outside trust an account's principals by tokens that Writ signs, and find its keys at any node."""

import base64
import json
import time
import urllib.error
import urllib.request

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from support.calls import allow, refusal
from support.cluster import Credentials, token_of
from support.federation import anonymous

ACCOUNT = "123456789012"
URL = "https://id.example.com"
NAMESPACE = "https://sts.amazonaws.com/"


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_WEB_IDENTITY_ISSUER_URL": URL}


def page(cluster, number, name, account=ACCOUNT) -> dict:
    """What a node shows to anybody."""
    url = f"{cluster.endpoint(number)}/{account}/.well-known/{name}"
    with urllib.request.urlopen(url, timeout=10) as answer:
        assert answer.headers["content-type"] == "application/json"
        return json.load(answer)


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def number(text: str) -> int:
    return int.from_bytes(decode(text))


def verified(token: str, keys: dict) -> dict:
    """The claims of a token that one of the keys signed."""
    signed, _, signature = token.rpartition(".")
    header, payload = (json.loads(decode(part)) for part in signed.split("."))
    [key] = [key for key in keys["keys"] if key["kid"] == header["kid"]]
    assert key["alg"] == header["alg"]
    signature = decode(signature)
    if header["alg"] == "ES384":
        numbers = ec.EllipticCurvePublicNumbers(number(key["x"]), number(key["y"]), ec.SECP384R1())
        halves = int.from_bytes(signature[:48]), int.from_bytes(signature[48:])
        der = utils.encode_dss_signature(*halves)
        numbers.public_key().verify(der, signed.encode(), ec.ECDSA(hashes.SHA384()))
    else:
        numbers = rsa.RSAPublicNumbers(number(key["e"]), number(key["n"]))
        how = padding.PKCS1v15(), hashes.SHA256()
        numbers.public_key().verify(signature, signed.encode(), *how)
    return payload


@pytest.fixture(scope="module")
def enabled(cluster):
    """The account gives tokens, and every node knows."""
    done = cluster.iam(1).enable_outbound_web_identity_federation()
    assert done["IssuerIdentifier"] == f"{URL}/{ACCOUNT}"
    cluster.wait("--token", token_of(done))


# This one runs before it is enabled.
def test_an_account_that_gives_no_tokens_is_no_issuer(cluster):
    with pytest.raises(urllib.error.HTTPError) as missing:
        page(cluster, 1, "jwks.json")
    assert missing.value.code == 404
    info = cluster.iam(1).get_outbound_web_identity_federation_info
    assert refusal(info)[:2] == ("FeatureDisabled", 404)
    asked = {"Audience": ["api"], "SigningAlgorithm": "ES384"}
    code = refusal(cluster.sts(1).get_web_identity_token, **asked)[:2]
    assert code == ("OutboundWebIdentityFederationDisabledException", 403)


def test_every_node_shows_the_same_public_keys(cluster, enabled):
    shown = [page(cluster, at, "jwks.json") for at in cluster.numbers()]
    assert shown == [shown[0]] * len(shown)
    assert [(key["kty"], key["alg"]) for key in shown[0]["keys"]] in (
        [("EC", "ES384"), ("RSA", "RS256")], [("RSA", "RS256"), ("EC", "ES384")],
    )  # fmt: skip
    members = {"kty", "kid", "alg", "use", "crv", "x", "y", "n", "e"}
    assert all(set(key) <= members for key in shown[0]["keys"]), "nothing private"
    for at in cluster.numbers():
        found = page(cluster, at, "openid-configuration")
        assert found["issuer"] == f"{URL}/{ACCOUNT}"
        assert found["jwks_uri"] == f"{URL}/{ACCOUNT}/.well-known/jwks.json"
        info = cluster.iam(at).get_outbound_web_identity_federation_info()
        assert (info["IssuerIdentifier"], info["JwtVendingEnabled"]) == (found["issuer"], True)


@pytest.mark.parametrize("algorithm", ["ES384", "RS256"])
def test_a_token_of_any_writer_is_verified_with_the_keys_of_any_node(cluster, enabled, algorithm):
    iam, name = cluster.iam(1), f"app-{algorithm}"
    iam.create_user(UserName=name, Tags=[{"Key": "team", "Value": "a"}])
    iam.put_user_policy(UserName=name, PolicyName="may", PolicyDocument=allow("sts:*"))
    made = iam.create_access_key(UserName=name)
    cluster.wait("--token", token_of(made))
    key = Credentials.of(made["AccessKey"])
    given = cluster.sts(2, key.access_key_id, key.secret_access_key).get_web_identity_token(
        Audience=["https://api.example.com"],
        SigningAlgorithm=algorithm,
        Tags=[{"Key": "job", "Value": "1"}],
    )
    claims = verified(given["WebIdentityToken"], page(cluster, len(cluster.nodes), "jwks.json"))
    arn = f"arn:aws:iam::{ACCOUNT}:user/{name}"
    assert (claims["iss"], claims["sub"]) == (f"{URL}/{ACCOUNT}", arn)
    assert claims["aud"] == "https://api.example.com"
    assert claims["exp"] - claims["iat"] == 300 and abs(claims["iat"] - time.time()) < 60
    assert claims["exp"] == int(given["Expiration"].timestamp())
    own = claims[NAMESPACE]
    assert own["aws_account"] == ACCOUNT and own["org_id"].startswith("o-")
    assert (own["principal_tags"], own["request_tags"]) == ({"team": "a"}, {"job": "1"})
    with pytest.raises(InvalidSignature):
        other = given["WebIdentityToken"].split(".")
        other[1] = base64.urlsafe_b64encode(json.dumps(claims | {"sub": "x"}).encode()).decode()
        verified(".".join(other), page(cluster, 1, "jwks.json"))


def test_tokens_are_for_services_outside_and_give_no_session_here(cluster, enabled):
    asked = {"Audience": ["writ"], "SigningAlgorithm": "ES384"}
    token = cluster.sts(1).get_web_identity_token(**asked)["WebIdentityToken"]
    provider = {"Url": f"{URL}/{ACCOUNT}", "ClientIDList": ["writ"]}
    assert refusal(cluster.iam(1).create_open_id_connect_provider, **provider)[:2] == ("InvalidInput", 400)
    assume = anonymous(cluster, 2).assume_role_with_web_identity
    named = {"RoleArn": f"arn:aws:iam::{ACCOUNT}:role/outside", "RoleSessionName": "ci"}
    assert refusal(assume, **named, WebIdentityToken=token)[:2] == ("InvalidIdentityToken", 400)


def test_keys_are_replaced_by_disabling_and_enabling_and_old_tokens_stay_good(cluster, enabled):
    asked = {"Audience": ["api"], "SigningAlgorithm": "ES384"}
    old = cluster.sts(1).get_web_identity_token(**asked)["WebIdentityToken"]
    first = {key["kid"] for key in page(cluster, 1, "jwks.json")["keys"]}
    refused = refusal(cluster.iam(1).enable_outbound_web_identity_federation)
    assert refused[:2] == ("FeatureEnabled", 409)
    for _ in range(2):
        verified(old, page(cluster, 2, "jwks.json"))
        cluster.iam(1).disable_outbound_web_identity_federation()
        done = cluster.iam(1).enable_outbound_web_identity_federation()
        cluster.wait("--token", token_of(done), "--stage", "stable", "--timeout", "60s")
        keys = page(cluster, 2, "jwks.json")
        new = cluster.sts(3).get_web_identity_token(**asked)["WebIdentityToken"]
        verified(new, keys)
        assert json.loads(decode(new.split(".")[0]))["kid"] not in first
    assert not first & {key["kid"] for key in keys["keys"]}, "twice is enough to be rid of a key"
