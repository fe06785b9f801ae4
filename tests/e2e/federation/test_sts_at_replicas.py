"""A read replica passes STS calls to a writer."""

import os
import signal
import time

import pytest
import requests
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from support import agents, federation
from support.calls import allow, device_of, new_user_key, of, refusal
from support.check_clients import make_user
from support.client_requests import REPLICA
from support.cluster import WRITER_NUMBERS, Credentials, dev_cluster, eventually, kill_writers
from support.issuer import Host
from support.saml_idp import IdentityProvider
from support.statements import policy, trusts
from support.trail import records

LOOPBACK = {"aws:SourceIp": "127.0.0.0/8"}


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    host = Host(tmp_path_factory.mktemp("issuer"))
    yield host
    host.stop()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, host):
    env = {
        "WRIT_AUDIT_FILE_EVERY_S": "1",
        "WRIT_PROFILE_LEASE_MS": "30000",
        "WRIT_WEB_IDENTITY_CA_FILE": str(host.ca_file),
        "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true",
        "WRIT_WEB_IDENTITY_ISSUER_URL": "https://id.example.com",
    }
    with dev_cluster(tmp_path_factory.mktemp("writ"), env) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def key(cluster):
    return make_user(cluster.iam(1, prefix="~all"), "caller", {"Action": "sts:*"})[1]


def test_each_signed_call_gives_credentials_that_work_at_once(cluster, key):
    sts, asked = of(cluster, "sts", REPLICA, key), role(cluster, "signed")
    assert ":user/" in holder(cluster, sts.get_session_token())
    assert holder(cluster, sts.get_federation_token(Name="guest")).endswith("/guest")
    for prefix in "", "~strict", "~latest":
        made = of(cluster, "sts", REPLICA, key, prefix).assume_role(**asked)
        assert holder(cluster, made).endswith("/signed/test")
    session = of(cluster, "sts", REPLICA, Credentials.of(made["Credentials"]))
    assert holder(cluster, session.get_scoped_credentials(Policy=allow("s3:*")))
    cluster.iam(2, prefix=f"~node:{REPLICA}").enable_outbound_web_identity_federation()
    assert sts.get_web_identity_token(Audience=["a"], SigningAlgorithm="ES384")["WebIdentityToken"]
    assert refusal(cluster.iam(REPLICA).create_user, UserName="x")[:2] == ("NotAWriter", 400)


def test_each_unsigned_call_gives_a_session(cluster, host, tmp_path):
    sts, idp = federation.anonymous(cluster, REPLICA), IdentityProvider(tmp_path)
    arn = federation.role(cluster, "oidc", federation.provider(cluster, host.issuer))
    made = sts.assume_role_with_web_identity(
        RoleArn=arn, RoleSessionName="bob", WebIdentityToken=host.issuer.token()
    )
    assert holder(cluster, made).endswith("/oidc/bob")
    named = federation.setup(cluster, "saml", idp)
    assertion = idp.response(federation.attributes(named), "alice")
    made = sts.assume_role_with_saml(**named, SAMLAssertion=assertion)
    assert holder(cluster, made).endswith("/saml/alice")
    agents.create_profile(cluster.iam(1), "web")
    token, key = agents.register(cluster, "machine"), Ed25519PrivateKey.generate()
    cluster.wait()
    for action in agents.ENROL, agents.ASSUME:
        form = agents.proof(token, key, action)
        reply = requests.post(cluster.endpoint(REPLICA), form, timeout=60)
        assert "SecretAccessKey" in reply.text
    record = record_of(cluster, reply.headers["x-amzn-requestid"])
    assert record["additionalEventData"]["forwardedBy"] == REPLICA


def test_one_record_names_the_caller_the_replica_and_its_claim(cluster):
    key = new_user_key(cluster, "audited")
    forger = cluster.sts(REPLICA, key.access_key_id, "wrong")
    with pytest.raises(forger.exceptions.ClientError, match="SignatureDoesNotMatch") as refused:
        forger.get_session_token()
    for response in refused.value.response, of(cluster, "sts", REPLICA, key).get_session_token():
        record = record_of(cluster, response["ResponseMetadata"]["RequestId"])
        more = record["additionalEventData"]
        assert record["userIdentity"]["accessKeyId"] == key.access_key_id
        assert (more["forwardedBy"], more["forwardedFor"]) == (REPLICA, "127.0.0.1")
        assert more["node"] in WRITER_NUMBERS and record["sourceIPAddress"] is None


def test_a_replica_cannot_state_the_clients_address(cluster, key):
    anyone = trusts({"AWS": cluster.account_id})
    outside = anyone | {"Effect": "Deny", "Condition": {"NotIpAddress": LOOPBACK}}
    inside = anyone | {"Condition": {"IpAddress": LOOPBACK}}
    roles = role(cluster, "allowing", inside), role(cluster, "denying", anyone, outside)
    for asked in roles:
        assert refusal(of(cluster, "sts", REPLICA, key).assume_role, **asked)[0] == "AccessDenied"
        made = of(cluster, "sts", 1, key).assume_role(**asked)
    record = record_of(cluster, made["ResponseMetadata"]["RequestId"])
    assert record["sourceIPAddress"] == "127.0.0.1"


def test_the_replica_passes_silent_and_failing_writers_and_answers_503_without_any(cluster):
    def has_refused(number):
        return any(one.get("errorCode") == "ServiceUnavailable" for one in records(cluster, number))

    sts = of(cluster, "sts", REPLICA, new_user_key(cluster, "ada"))
    device = device_of(cluster, "ada")
    code = {"SerialNumber": device.serial, "TokenCode": device.code()}
    os.kill(cluster.node(1).pid, signal.SIGSTOP)
    try:
        assert holder(cluster, sts.get_session_token(**code)).endswith("/ada")
        assert refusal(sts.get_session_token, **code)[0] == "AccessDenied"
        cluster.kill(1)
        # Without node 1, each other writer answers a call through `/~latest/` with 503.
        assert refusal(cluster.sts(REPLICA, prefix="~latest").get_session_token)[1] == 503
        eventually(lambda: all(map(has_refused, (2, 3))), 60, "a 503 at both other writers")
    finally:
        kill_writers(cluster)
    started = time.monotonic()
    assert refusal(sts.get_session_token)[:2] == ("ServiceUnavailable", 503)
    assert time.monotonic() - started < 5


def role(cluster, name, *statements):
    """Creates a role, and returns the parameters that assume it."""
    iam, trust = cluster.iam(1, prefix="~all"), statements or [trusts({"AWS": cluster.account_id})]
    made = iam.create_role(RoleName=name, AssumeRolePolicyDocument=policy(*trust))
    iam.put_role_policy(RoleName=name, PolicyName="may", PolicyDocument=allow("sts:*"))
    return {"RoleArn": made["Role"]["Arn"], "RoleSessionName": "test"}


def holder(cluster, reply):
    session = Credentials.of(reply["Credentials"])
    return of(cluster, "sts", REPLICA, session).get_caller_identity()["Arn"]


def record_of(cluster, request):
    def find():
        found = (one for number in cluster.numbers() for one in records(cluster, number))
        return [one for one in found if one["requestID"] == request]

    (record,) = eventually(find, 60, f"a record of {request}")
    return record
