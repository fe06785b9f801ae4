"""Requests that are signed in their query strings, as botocore makes them: proofs of who one is."""

import urllib.error
import urllib.request
import xml.etree.ElementTree

from support.calls import allow
from support.cluster import Credentials, token_of


def ask(url, method="GET", headers=None) -> tuple[int, dict]:
    """Sends a request; the answer's status and what its elements say."""
    request = urllib.request.Request(url, method=method, headers=headers or {})
    try:
        with urllib.request.urlopen(request) as response:
            status, body = response.status, response.read()
    except urllib.error.HTTPError as error:
        status, body = error.code, error.read()
    found = xml.etree.ElementTree.fromstring(body).iter()
    return status, {element.tag.rpartition("}")[2]: element.text for element in found}


def test_a_url_says_who_signed_it(cluster):
    sts, iam = cluster.sts(1), cluster.iam(1)
    own = sts.get_caller_identity()["Arn"]
    for method in ("GET", "POST"):
        url = sts.generate_presigned_url("get_caller_identity", ExpiresIn=60, HttpMethod=method)
        status, said = ask(url, method)
        assert (status, said["Arn"]) == (200, own)
        # Any node can be shown it, but not for another call, or as signed otherwise.
        assert ask(url, "POST" if method == "GET" else "GET")[1]["Code"] == "SignatureDoesNotMatch"
        other = url.replace("GetCallerIdentity", "GetSessionToken")
        assert ask(other, method)[1]["Code"] == "SignatureDoesNotMatch"
    status, said = ask(iam.generate_presigned_url("list_users", HttpMethod="GET"))
    assert (status, "Users" in said) == (200, True)
    long = sts.generate_presigned_url("get_caller_identity", ExpiresIn=604_801)
    assert ask(long, "POST")[1]["Code"] == "IncompleteSignature"
    assert ask(url + "&X-Amz-Expires=1", method)[1]["Code"] == "MissingAuthenticationToken"


def test_a_session_proves_itself_as_kubernetes_has_it(cluster):
    """As `aws eks get-token` makes it: with a header that binds the proof to who asks for it."""
    iam = cluster.iam(1)
    iam.create_user(UserName="kube")
    key = Credentials.of(iam.create_access_key(UserName="kube")["AccessKey"])
    done = iam.put_user_policy(UserName="kube", PolicyName="may", PolicyDocument=allow("iam:Get*"))
    cluster.wait("--token", token_of(done))
    session = cluster.sts(1, key.access_key_id, key.secret_access_key).get_session_token()
    session = Credentials.of(session["Credentials"])
    sts = cluster.sts(2, session.access_key_id, session.secret_access_key, session.session_token)
    request = {
        "method": "GET",
        "url": f"{cluster.endpoint(2)}/?Action=GetCallerIdentity&Version=2011-06-15",
        "body": {},
        "headers": {"x-k8s-aws-id": "cluster"},
        "context": {},
    }
    signer = sts._request_signer
    where = {"operation_name": "", "region_name": "us-east-1"}
    url = signer.generate_presigned_url(request, expires_in=60, **where)
    status, said = ask(url, headers={"x-k8s-aws-id": "cluster"})
    assert (status, said["Arn"]) == (200, f"arn:aws:iam::{cluster.account_id}:user/kube")
    for headers in ({}, {"x-k8s-aws-id": "other"}):
        assert ask(url, headers=headers)[1]["Code"] == "SignatureDoesNotMatch"
