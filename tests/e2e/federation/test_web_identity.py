"""Sessions of whom an OpenID Connect provider vouches for: AssumeRoleWithWebIdentity, unsigned.

The expected codes, status numbers and texts are those of AWS. Each test's names are its own, since
the tests of a module share a cluster.
"""

import json
import socket
import time
import urllib.parse

import pytest
from support.calls import allow, refusal
from support.cluster import Credentials, token_of
from support.federation import AUDIENCE, DENIED, anonymous, provider, role, without_cause
from support.issuer import Host, Issuer
from support.oidc_idp import IdentityProvider

# Its keys are in a file; there is no such host.
QUIET = Issuer("https://quiet.example.com")
NO_KEY = (
    "InvalidIdentityToken", 400,
    "Couldn't retrieve verification key from your identity provider, please reference "
    "AssumeRoleWithWebIdentity documentation for requirements",
)  # fmt: skip
THUMBPRINT = (
    "InvalidIdentityToken", 400,
    "OpenIDConnect provider's HTTPS certificate doesn't match configured thumbprint",
)  # fmt: skip
NO_TOKEN = (
    "InvalidIdentityToken", 400,
    "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)",
)  # fmt: skip


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    """An issuer that shows its keys."""
    host = Host(tmp_path_factory.mktemp("issuer"))
    yield host
    host.stop()


@pytest.fixture(scope="module")
def elsewhere(tmp_path_factory):
    """A host with a certificate of an authority that nobody knows."""
    host = Host(tmp_path_factory.mktemp("elsewhere"))
    yield host
    host.stop()


@pytest.fixture(scope="module")
def dev_environment(tmp_path_factory, host):
    """Nodes trust the host's authority, and have the keys of another issuer in a file."""
    keys = tmp_path_factory.mktemp("keys") / "quiet.json"
    keys.write_text(json.dumps(QUIET.keys.set()), encoding="utf-16")
    return {
        "WRIT_WEB_IDENTITY_CA_FILE": str(host.ca_file),
        "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true",
        "WRIT_WEB_IDENTITY_KEY_FILES": f"{QUIET.url}={keys}",
    }


def delete(cluster, name, arn):
    """Takes a role and a provider away."""
    iam = cluster.iam(1)
    iam.delete_role_policy(RoleName=name, PolicyName="may")
    iam.delete_role(RoleName=name)
    done = iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=arn)
    cluster.wait("--token", token_of(done))


@pytest.mark.parametrize("algorithm", ["RS256", "PS256", "PS384", "PS512", "ES256", "EdDSA"])
def test_a_token_of_an_issuer_that_shows_its_keys_gives_a_session(cluster, host, algorithm):
    # Nobody looks at thumbprints: a known authority vouches for the host.
    arn = provider(cluster, host.issuer, ThumbprintList=["0" * 40])
    name = f"shown-{algorithm}"
    subject = f"localhost:{host.port}/a:sub"
    role_arn = role(
        cluster, name, arn, "sts:TagSession", "sts:SetSourceIdentity",
        StringEquals={subject: "repo:bob", "aws:RequestTag/team": "a"},
    )  # fmt: skip
    token = host.issuer.token(
        algorithm,
        **{
            "https://aws.amazon.com/tags": {"principal_tags": {"team": ["a"]}},
            "https://aws.amazon.com/source_identity": "bob",
        },
    )
    made = anonymous(cluster, 2).assume_role_with_web_identity(
        RoleArn=role_arn,
        RoleSessionName="ci",
        WebIdentityToken=token,
        DurationSeconds=900,
        Policy=allow("iam:GetRole"),
    )
    assert made["SubjectFromWebIdentityToken"] == "repo:bob"
    assert (made["Audience"], made["Provider"]) == ("web", arn)
    assert made["SourceIdentity"] == "bob"
    assert 0 < made["PackedPolicySize"] <= 100
    assumed = f"arn:aws:sts::{cluster.account_id}:assumed-role/{name}/ci"
    assert made["AssumedRoleUser"]["Arn"] == assumed
    key = Credentials.of(made["Credentials"])
    session = (key.access_key_id, key.secret_access_key, key.session_token)
    # Any node knows the session.
    identity = cluster.sts(3, *session).get_caller_identity()
    assert identity["Arn"] == assumed
    assert identity["UserId"] == made["AssumedRoleUser"]["AssumedRoleId"]
    assert cluster.iam(1, *session).get_role(RoleName=name)["Role"]["RoleName"] == name
    assert refusal(cluster.iam(1, *session).get_user, UserName="x")[:2] == ("AccessDenied", 403)
    delete(cluster, name, arn)


def test_who_signed_in_to_a_provider_has_a_session(cluster, host, tmp_path):
    idp = IdentityProvider(host.certificate, host.ca_file)
    arn = provider(cluster, idp)
    subject = f"{idp.url.removeprefix('https://')}:sub"
    role_arn = role(cluster, "signed-in", arn, StringEquals={subject: "alice"})
    named = {"RoleArn": role_arn, "RoleSessionName": "alice"}
    assume = anonymous(cluster, 2).assume_role_with_web_identity
    made = assume(**named, WebIdentityToken=idp.sign_in("web", "alice"))
    assert (made["SubjectFromWebIdentityToken"], made["Audience"]) == ("alice", "web")
    assert refusal(assume, **named, WebIdentityToken=idp.sign_in("web", "eve")) == DENIED
    assert refusal(assume, **named, WebIdentityToken=idp.sign_in("other", "alice")) == AUDIENCE
    # What a workload is given whose platform signs it in: clients do the rest.
    token = tmp_path / "token"
    token.write_text(idp.sign_in("web", "alice"))
    workload = {
        "AWS_ENDPOINT_URL": cluster.endpoint(3), "AWS_ROLE_ARN": role_arn, "AWS_ROLE_SESSION_NAME": "ci",
        "AWS_WEB_IDENTITY_TOKEN_FILE": str(token), "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
    }  # fmt: skip
    done = cluster.aws(3, "sts", "get-caller-identity", env=workload)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["Arn"].endswith(":assumed-role/signed-in/ci")
    delete(cluster, "signed-in", arn)
    idp.stop()


def test_a_thumbprint_vouches_for_a_host_that_no_known_authority_does(cluster, host, elsewhere):
    issuer = Issuer(f"https://localhost:{host.port}/b")
    elsewhere.pages["/b"] = issuer.keys.set()
    host.pages["/b/.well-known/openid-configuration"] = {
        "issuer": issuer.url, "jwks_uri": f"https://localhost:{elsewhere.port}/b",
    }  # fmt: skip
    arn = provider(cluster, issuer, ThumbprintList=[host.thumbprint])
    named = {"RoleArn": role(cluster, "elsewhere", arn), "RoleSessionName": "ci"}
    assume = anonymous(cluster, 1).assume_role_with_web_identity
    assert refusal(assume, **named, WebIdentityToken=issuer.token()) == THUMBPRINT
    cluster.iam(1).update_open_id_connect_provider_thumbprint(
        OpenIDConnectProviderArn=arn, ThumbprintList=[elsewhere.thumbprint]
    )
    assert assume(**named, WebIdentityToken=issuer.token())["Audience"] == "web"
    delete(cluster, "elsewhere", arn)


def test_what_is_wrong_with_a_token_is_refused(cluster):
    arn = provider(cluster, QUIET)
    role_arn = role(cluster, "quiet", arn, StringEquals={"quiet.example.com:sub": "repo:bob"})
    sts = anonymous(cluster, 1)

    def asked(token, role=role_arn):
        named = {"RoleArn": role, "RoleSessionName": "ci"}
        return refusal(sts.assume_role_with_web_identity, **named, WebIdentityToken=token)

    good = {"RoleArn": role_arn, "RoleSessionName": "ci"}
    sts.assume_role_with_web_identity(**good, WebIdentityToken=QUIET.token())
    assert asked(QUIET.token(aud="other")) == AUDIENCE
    assert asked(QUIET.token(aud=["web", "other"])) == AUDIENCE
    assert asked(QUIET.token(aud="web", azp="other")) == AUDIENCE
    now = int(time.time())
    code, status, message = asked(QUIET.token(exp=now - 1))
    assert (code, status) == ("ExpiredTokenException", 400)
    assert message.endswith(f"must be before the expiration date/time {now - 1}")
    assert asked(QUIET.token(nbf=now + 900))[:2] == ("InvalidIdentityToken", 400)
    assert asked(QUIET.token(exp=None))[2] == "Missing a required claim: exp"
    assert asked(QUIET.token(sub="repo:eve")) == DENIED
    # Nobody's key, a key of another issuer, and no key at all.
    whole = QUIET.token()
    other = Issuer(QUIET.url)
    assert without_cause(asked(other.token())) == NO_KEY
    assert without_cause(asked(whole[:-4] + "AAAA")) == NO_KEY
    assert without_cause(asked(QUIET.token(header={"alg": "RS256", "kid": "none"}))) == NO_KEY
    assert without_cause(asked(QUIET.token("ES256", header={"alg": "RS256", "kid": "rsa"}))) == NO_KEY
    for algorithm in ("none", "None", "HS256"):
        header = {"alg": algorithm, "kid": "rsa"}
        assert without_cause(asked(QUIET.token(algorithm, header=header))) == NO_TOKEN
    assert without_cause(asked("opaque-access-token")) == NO_TOKEN
    url = "https://other.example.com"
    assert asked(Issuer(url).token()) == (
        "InvalidIdentityToken", 400, f"No OpenIDConnect provider found in your account for {url}",
    )  # fmt: skip
    # A role that is not there is answered as one that trusts nobody.
    assert asked(whole, role_arn + "-absent") == DENIED
    assert asked(whole, role_arn.replace("role/quiet", "role/QUIET")) == DENIED

    iam = cluster.iam(1)
    named = {"OpenIDConnectProviderArn": arn}
    iam.remove_client_id_from_open_id_connect_provider(**named, ClientID="web")
    assert asked(whole) == AUDIENCE
    delete(cluster, "quiet", arn)
    assert asked(whole)[2] == f"No OpenIDConnect provider found in your account for {QUIET.url}"


def test_an_issuer_is_asked_only_if_somebody_trusts_it_and_not_redirected(cluster, host):
    issuer = host.issuer
    sts = anonymous(cluster, 3)
    discovery = "/a/.well-known/openid-configuration"

    def asked(role_arn):
        named = {"RoleArn": role_arn, "RoleSessionName": "ci"}
        return refusal(sts.assume_role_with_web_identity, **named, WebIdentityToken=issuer.token())

    host.asked.clear()
    absent = f"arn:aws:iam::{cluster.account_id}:role/absent"
    assert asked(absent)[2].startswith("No OpenIDConnect provider found")
    assert host.asked == []

    arn = provider(cluster, issuer)
    role_arn = role(cluster, "strict", arn)
    # Nothing is redirected.
    kept = host.pages[discovery]
    host.pages[discovery] = f"https://localhost:{host.port}/keys"
    assert asked(role_arn)[:2] == ("IDPCommunicationError", 400)
    assert host.asked == [discovery]
    host.pages[discovery] = kept
    # An issuer that failed is not asked again at once.
    assert asked(role_arn)[:2] == ("IDPCommunicationError", 400)
    assert host.asked == [discovery]
    delete(cluster, "strict", arn)


def test_nothing_else_is_answered_without_a_signature(cluster):
    sts = anonymous(cluster, 1)
    missing = ("MissingAuthenticationToken", 403)
    assert refusal(sts.get_caller_identity)[:2] == missing
    arn = f"arn:aws:iam::{cluster.account_id}:role/any"
    assert refusal(sts.assume_role, RoleArn=arn, RoleSessionName="ci")[:2] == missing


def test_who_hangs_up_has_its_share_under_way_all_the_same(cluster):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        issuer = Issuer(f"https://localhost:{silent.getsockname()[1]}")
        arn = provider(cluster, issuer)
        call = {
            "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleSessionName": "ci",
            "RoleArn": role(cluster, "silent", arn), "WebIdentityToken": issuer.token(),
        }  # fmt: skip
        body = urllib.parse.urlencode(call).encode()
        head = (
            "POST / HTTP/1.1\r\nhost: writ\r\ncontent-type: application/x-www-form-urlencoded\r\n"
            f"content-length: {len(body)}\r\n\r\n"
        )
        endpoint = urllib.parse.urlsplit(cluster.endpoint(2))

        def ask() -> socket.socket:
            client = socket.create_connection((endpoint.hostname, endpoint.port))
            client.sendall(head.encode() + body)
            return client

        def is_refused(client, seconds) -> bool:
            client.settimeout(seconds)
            try:
                return client.recv(12) == b"HTTP/1.1 503"
            except TimeoutError:
                return False

        clients = [ask() for _ in range(256)]
        while not is_refused(clients[-1], 0.1):
            clients.append(ask())
        assert len(clients) > 256
        for client in clients:
            client.close()
        # The issuer is waited for longer than all this takes.
        assert all(is_refused(ask(), 5) for _ in range(8))
