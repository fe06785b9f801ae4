"""OIDC tokens, key sets, certificates and proxies as real deployments produce them.

Every issuer has a key file or runs on loopback.
"""

import base64
import contextlib
import datetime
import http.server
import json
import select
import socket
import threading

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils
from support.calls import refusal
from support.cluster import Credentials
from support.federation import AUDIENCE, DENIED, anonymous, provider, role
from support.issuer import Host, Issuer, encode, number

GOOGLE, COGNITO = "accounts.google.com", "cognito-identity.amazonaws.com"
PLAIN, LARGE = "plain.example.com", "large.example.com"
ISSUERS = {name: Issuer(f"https://{name}") for name in (GOOGLE, COGNITO, PLAIN, LARGE)}
# The x coordinate of this key starts with a zero byte, which `number` omits.
P521 = ec.derive_private_key(2, ec.SECP521R1())


class Tunnel(http.server.BaseHTTPRequestHandler):
    """A CONNECT proxy that reaches only this module's hosts."""

    def do_CONNECT(self):
        port = int(self.path.rpartition(":")[2])
        self.server.tunnels[port].append(self.headers["proxy-authorization"])
        with socket.create_connection(("127.0.0.1", port)) as target, contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            peers = {target: self.connection, self.connection: target}
            while True:
                source = select.select(list(peers), [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                peers[source].sendall(data)


@pytest.fixture(scope="module")
def proxy():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Tunnel) as server:
        server.tunnels = {}
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def host(tmp_path, proxy):
    host = Host(tmp_path)
    proxy.tunnels[host.port] = []
    yield host
    host.stop()


@pytest.fixture(scope="module")
def dev_environment(tmp_path_factory, proxy):
    directory = tmp_path_factory.mktemp("keys")
    sets = {name: issuer.keys.set()["keys"] for name, issuer in ISSUERS.items()}
    point, rsa = P521.public_key().public_numbers(), sets[PLAIN][0]
    sets[PLAIN] += [
        {"kty": "EC", "crv": "P-521", "x": number(point.x), "y": number(point.y)},
        {**rsa, "kid": "padded", "n": rsa["n"].replace("-", "+") + "=="},
        {**rsa, "kid": "short", "n": rsa["n"][:172]},
        {**rsa, "kid": "encrypts", "use": "enc"},
        {"kty": "oct", "kid": "secret"},
        None,
    ]
    sets[LARGE][:0] = [{**key, "kid": str(n)} for key in sets[PLAIN][:2] for n in range(100)]
    for name, keys in sets.items():
        (directory / name).write_text(json.dumps({"keys": keys}))
    return {
        "WRIT_WEB_IDENTITY_KEY_FILES": ",".join(f"https://{n}={directory / n}" for n in sets),
        "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true",
        "HTTPS_PROXY": f"http://writ:hunter2@127.0.0.1:{proxy.server_port}",
        "NO_PROXY": "127.0.0.1",
    }


@pytest.fixture(scope="module")
def assume(cluster):
    sts = anonymous(cluster, 1)
    return lambda arn, token: sts.assume_role_with_web_identity(
        RoleArn=arn, RoleSessionName="ci", WebIdentityToken=token
    )


@pytest.fixture(scope="module")
def refused(assume):
    return lambda arn, token: refusal(assume, arn=arn, token=token)


@pytest.fixture(scope="module")
def plain(cluster):
    return role(cluster, "plain", provider(cluster, ISSUERS[PLAIN]))


def test_es512_is_verified(assume, refused, plain):
    unsigned = ISSUERS[PLAIN].token("ES512", {"alg": "ES512"})
    der = P521.sign(unsigned[:-1].encode(), ec.ECDSA(hashes.SHA512()))
    signature = encode(b"".join(part.to_bytes(66) for part in utils.decode_dss_signature(der)))
    assume(plain, unsigned + signature)
    other = ISSUERS[PLAIN].token("ES512", {"alg": "ES512"}, sub="eve")
    assert "signature does not match" in refused(plain, other + signature)[2]


def test_whitespace_around_a_token_is_ignored(assume, plain):
    for form in ("{}\n", "{}\r\n", "\t {} \n\n", "\ufeff{}\r\n", "\xef\xbb\xbf{}"):
        assume(plain, form.format(ISSUERS[PLAIN].token()))


def test_a_key_in_standard_base64_is_usable(assume, plain):
    assume(plain, ISSUERS[PLAIN].token(header={"alg": "RS256", "kid": "padded"}))


def test_a_key_set_may_have_200_keys(cluster, assume):
    arn = role(cluster, "large", provider(cluster, ISSUERS[LARGE]))
    assume(arn, ISSUERS[LARGE].token())
    assume(arn, ISSUERS[LARGE].token("EdDSA", {"alg": "EdDSA"}))


def test_a_refusal_names_its_cause_but_not_the_token(cluster, refused, plain):
    def token(**header):
        return ISSUERS[PLAIN].token(header={"alg": "RS256", **header})

    for bad, cause in [
        (f"Bearer {token()}", "space or a line break"),
        ("\0".join(token()), "UTF-16"),
        (token() + ".a.b", "three parts"),
        (token() + "==", "base64url"),
        (token(alg="HS256"), "`alg` must be"),
        (token(crit=["exp"]), "`crit`"),
        (token(kid="absent"), "no key with the token's `kid`"),
        (token(kid="p256"), "`alg` does not match"),
        (token(kid="short"), "2048 to 4096 bits"),
        (token(kid="encrypts"), "`use`"),
        (token(kid="secret"), "`kty`"),
    ]:
        code, _, message = refused(plain, bad)
        assert code == "InvalidIdentityToken"
        assert cause in message
        assert bad[-40:] not in message + cluster.output()


def test_google_is_built_in(cluster, assume, refused):
    def token(**claims):
        return ISSUERS[GOOGLE].token(**{"sub": "1", "azp": "1", "aud": "app", **claims})

    iam = cluster.iam(1)
    by_arn = f"arn:aws:iam::{cluster.account_id}:oidc-provider/{GOOGLE}"
    needs_provider = role(cluster, "google-arn", by_arn)
    assert refused(needs_provider, token())[2].startswith("No OpenIDConnect provider")
    keys = {f"{GOOGLE}:sub": "1", f"{GOOGLE}:oaud": "app"}
    arn = role(cluster, "google", GOOGLE, StringEquals=keys)
    made = assume(arn, token())
    assert (made["Provider"], made["Audience"]) == (GOOGLE, "1")
    assume(arn, token(iss=GOOGLE, azp=None))
    assert refused(arn, token(exp=1))[0] == "ExpiredTokenException"
    assert refused(arn, token(sub="2")) == refused(arn, token(aud="other")) == DENIED
    assert refused(needs_provider, token()) == refused(arn + "-absent", token()) == DENIED
    forged = ISSUERS[PLAIN].token(iss=GOOGLE, sub="1", aud="app")
    assert refused(arn, forged) == refused(arn + "-absent", forged)
    assert f"{GOOGLE}:aud" in refused(role(cluster, "any-user", GOOGLE), token())[2]
    # AWS has no condition key for this claim.
    domain = role(
        cluster, "google-hd", GOOGLE, StringEquals={**keys, f"{GOOGLE}:hd": "example.com"}
    )
    assert refused(domain, token(hd="example.com")) == DENIED

    condition = {"StringEquals": {**keys, "aws:FederatedProvider": GOOGLE}}
    may = policy({"Action": "iam:ListUsers", "Resource": "*", "Condition": condition})
    iam.put_role_policy(RoleName="google", PolicyName="list", PolicyDocument=may)
    key = Credentials.of(made["Credentials"])
    cluster.iam(1, key.access_key_id, key.secret_access_key, key.session_token).list_users()

    # A registered provider's client ids apply, and so does a Deny for either name.
    provider(cluster, ISSUERS[GOOGLE])
    assert refused(arn, token()) == AUDIENCE
    assume(arn, token(azp="web"))
    iam.add_client_id_to_open_id_connect_provider(OpenIDConnectProviderArn=by_arn, ClientID="app")
    assume(arn, token())
    assume(needs_provider, token(azp="web", aud="web"))
    for allowed, denied in [(GOOGLE, by_arn), (by_arn, GOOGLE)]:
        trust = policy(
            {**trusting(allowed), "Condition": {"StringEquals": {f"{GOOGLE}:sub": "1"}}},
            {**trusting(denied), "Effect": "Deny"},
        )
        iam.update_assume_role_policy(RoleName="google", PolicyDocument=trust)
        assert refused(arn, token(azp="web", aud="web")) == DENIED


def test_cognito_is_built_in_and_needs_a_pool(cluster, assume, refused):
    token = ISSUERS[COGNITO].token
    signed_in = {"ForAnyValue:StringLike": {f"{COGNITO}:amr": "authenticated"}}
    arn = role(cluster, "pool", COGNITO, StringEquals={f"{COGNITO}:aud": "web"}, **signed_in)
    assume(arn, token(amr=["authenticated", GOOGLE]))
    assert refused(arn, token(amr=["unauthenticated"])) == DENIED
    assert refused(arn, token(amr=["authenticated"], aud="other")) == DENIED
    any_pool = role(cluster, "any-pool", COGNITO, **signed_in)
    assert f"{COGNITO}:aud" in refused(any_pool, token(amr=["authenticated"]))[2]
    banned = {f"{COGNITO}:sub": "banned"}
    for statements in (
        [
            trusting(COGNITO),
            {**trusting(COGNITO), "Effect": "Deny", "Condition": {"StringEquals": banned}},
        ],
        [{**trusting(COGNITO), "Condition": {"StringNotEquals": banned}}],
        [{**trusting(COGNITO), "Condition": {"StringLike": {f"{COGNITO}:aud": "*"}}}],
    ):
        cluster.iam(1).update_assume_role_policy(
            RoleName="any-pool", PolicyDocument=policy(*statements)
        )
        assert f"{COGNITO}:aud" in refused(any_pool, token())[2]


def test_other_issuers_are_not_trusted_by_host(cluster, refused, plain):
    assert refused(role(cluster, "by-host", PLAIN), ISSUERS[PLAIN].token()) == DENIED


@pytest.mark.parametrize("name", ["graph.facebook.com", "www.amazon.com"])
def test_create_role_refuses_providers_of_access_tokens(cluster, name):
    create, trust = cluster.iam(1).create_role, policy(trusting(name))
    code, _, message = refusal(create, RoleName=name, AssumeRolePolicyDocument=trust)
    assert code == "MalformedPolicyDocument"
    assert "access tokens" in message


def test_https_proxy_and_no_proxy_apply(cluster, assume, host, proxy):
    discovery = host.pages["/a/.well-known/openid-configuration"]
    discovery["jwks_uri"] = f"https://127.0.0.1:{host.port}/keys"
    assume(pinned(cluster, host), host.issuer.token())
    assert len(host.asked) == 2
    assert proxy.tunnels[host.port] == ["Basic " + base64.b64encode(b"writ:hunter2").decode()]


def test_a_thumbprint_matches_a_self_signed_certificate(cluster, assume, host, tmp_path):
    host.thumbprint = self_sign(host, tmp_path, "localhost")
    assume(pinned(cluster, host), host.issuer.token())


def test_a_self_signed_certificate_needs_its_thumbprint(cluster, refused, host, tmp_path):
    self_sign(host, tmp_path, "localhost")
    assert "thumbprint" in refused(pinned(cluster, host), host.issuer.token())[2]


@pytest.mark.parametrize("cause", ["not valid for name", "longer than 262144", "differs from"])
def test_the_log_names_the_cause_of_a_failed_fetch(cluster, refused, host, tmp_path, cause):
    if cause == "not valid for name":
        host.thumbprint = self_sign(host, tmp_path, "other.example.com")
    elif cause == "differs from":
        host.pages["/a/.well-known/openid-configuration"]["issuer"] += "/"
    else:
        host.pages["/keys"]["padding"] = "x" * 262144
    assert refused(pinned(cluster, host), host.issuer.token())[0] == "IDPCommunicationError"
    assert cause in cluster.output()
    assert "hunter2" not in cluster.output()


def policy(*statements):
    statements = [{"Effect": "Allow", **statement} for statement in statements]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def trusting(name):
    return {"Principal": {"Federated": name}, "Action": "sts:AssumeRoleWithWebIdentity"}


def pinned(cluster, host):
    """Registers the host with its thumbprint, and returns a role that trusts it."""
    arn = provider(cluster, host.issuer, ThumbprintList=[host.thumbprint])
    return role(cluster, f"host-{host.port}", arn)


def self_sign(host, directory, common_name):
    """Installs a certificate like that of `openssl req -x509`, and returns its thumbprint."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string(f"CN={common_name}")
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    builder = builder.add_extension(x509.BasicConstraints(True, None), critical=True)
    certificate = builder.sign(key, hashes.SHA256())
    pem, file = serialization.Encoding.PEM, directory / "self-signed.pem"
    unencrypted = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    file.write_bytes(certificate.public_bytes(pem) + key.private_bytes(pem, *unencrypted))
    host.certificate.load_cert_chain(file)
    return certificate.fingerprint(hashes.SHA1()).hex()
