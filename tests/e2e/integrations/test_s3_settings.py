"""The settings of the S3 gateway, and its rules for a store for which the node does not sign."""

import subprocess

import boto3
import pytest
from support.cluster import COMMAND_SECONDS, START_SECONDS, binary, eventually
from support.gateways import allow, bearer, deny, document, open_site, send
from support.servers import ACCOUNT

OTHER = "210987654321"
HOSTS = '[gateways]\ns3_hosts = ["s3.test"]\n'
OWNERS = f'[gateways.s3_buckets]\n"ours-*" = "{ACCOUNT}"\n"theirs-*" = "{OTHER}"\n'
STORE = f"""[gateways.s3_store]
url = "http://127.0.0.1:9"
credentials_file = "store.key"
proxies = ["arn:aws:iam::{ACCOUNT}:user/gateway"]
"""


@pytest.fixture(scope="module")
def config(tmp_path_factory):
    file = tmp_path_factory.mktemp("config") / "writ.toml"
    file.write_text(HOSTS)
    return file


@pytest.fixture(scope="module")
def site(tmp_path_factory, config):
    with open_site(tmp_path_factory.mktemp("site"), "--config", config) as site:
        yield site


def ask(site, method, uri, headers, gateway_key=None):
    headers = headers | {
        "X-Writ-Gateway-Key": gateway_key or site.gateway.api_key,
        "X-Forwarded-Method": method,
        "X-Forwarded-Uri": uri,
        "X-Forwarded-Host": "s3.test",
        "X-Forwarded-Proto": "https",
        "X-Forwarded-For": "127.0.0.1",
    }
    reply = send(site.replica.port, "GET", "/v1/forward-auth/s3", headers)
    assert reply.status in (200, 403), reply.text
    return reply.getheader("X-Writ-Error", "passes")


def test_a_preflight_passes(site):
    preflight = {"Origin": "https://app.example", "Access-Control-Request-Method": "PUT"}
    assert ask(site, "OPTIONS", "/b/k", preflight) == "passes"


def test_the_tags_of_an_upload_can_deny_but_not_allow(site):
    """The store is unknown, so it may drop them."""
    team = {"StringEquals": {"s3:RequestObjectTag/team": "a"}}
    demanded = bearer(site.user("tagger", allow("s3:*", Condition=team)))
    assert ask(site, "PUT", "/b/k", demanded | {"X-Amz-Tagging": "team=a"}) == "AccessDenied"
    user = bearer(site.user("other-team", allow("s3:*"), deny("s3:*", Condition=team)))
    outcomes = [ask(site, "PUT", "/b/k", user | {"X-Amz-Tagging": f"team={it}"}) for it in "ab"]
    assert outcomes == ["AccessDenied", "passes"]


def test_a_call_that_the_store_may_lack_needs_the_action_of_the_bare_call(site):
    user = bearer(site.user("only-tags", allow("s3:*Tagging")))
    for method in "GET", "PUT", "DELETE":
        assert ask(site, method, "/b/k?tagging", user) == "AccessDenied"


def test_a_new_bucket_with_an_unseen_body_may_have_tags(site):
    tagged = {"Null": {"aws:TagKeys": "false"}}
    user = bearer(site.user("no-tags", allow("s3:*"), deny("s3:*", Condition=tagged)))
    outcomes = [ask(site, "PUT", "/b", user | {"X-Forwarded-Content-Length": it}) for it in "09"]
    assert outcomes == ["passes", "AccessDenied"]


def test_a_version_id_cannot_lead_to_another_object(site):
    user = bearer(site.user("reader", allow("s3:*")))
    assert ask(site, "GET", "/b/k?versionId=x%2F..%2F..%2Fs.versions%2Fv", user) == "InvalidURI"


def test_doctor_warns_until_each_bucket_has_an_owner(site, config):
    def warns():
        done = site.servers.writ("doctor")
        assert "settings" in done.stdout, done.stderr
        return "gateways.s3_buckets" in done.stdout

    assert not warns()
    root = site.foreign_root()
    iam = boto3.Session(root.access_key, root.secret_key).client(
        "iam", endpoint_url=f"http://{site.writer.aws}/~all/"
    )
    iam.create_user(UserName="both")
    policy = document(allow(["s3:*", "writ:Check"]))
    iam.put_user_policy(UserName="both", PolicyName="p", PolicyDocument=policy)
    made = iam.create_service_specific_credential(UserName="both", ServiceName="writ.amazonaws.com")
    key = made["ServiceSpecificCredential"]["ServiceCredentialSecret"]

    def read_through_their_proxy(bucket):
        return ask(site, "GET", f"/{bucket}/k", {"Authorization": f"Bearer {key}"}, key)

    assert (warns(), read_through_their_proxy("ours-1")) == (True, "passes")
    config.write_text(HOSTS + OWNERS)
    eventually(lambda: not warns(), START_SECONDS, "the replica loads the owners")
    outcomes = [read_through_their_proxy(bucket) for bucket in ("ours-1", "theirs-1", "other")]
    assert outcomes == ["AccessDenied", "passes", "AccessDenied"]


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        (OWNERS, "", "needs `gateways.s3_hosts` and `gateways.s3_buckets`"),
        ("ours-*", "minio", "administration API"),
        ("http://127", "http://id:hidden@127", "`gateways.s3_store.url` is"),
        (":user/gateway", ":root", "`gateways.s3_store.proxies` lists"),
        ("store.key", "missing.key", "missing.key"),
        ("store.key", "noted.key", "noted.key`: line 3: `aws_secret_access_key` must be ASCII"),
        ("store.key", "half.key", "half.key`: profile `default` lacks `aws_secret_access_key`"),
        ("store.key", "writ.toml", "needs `aws_access_key_id`"),
    ],
)
def test_a_node_does_not_start_with_a_wrong_store(tmp_path, old, new, cause):
    half = "[default]\naws_access_key_id=a\n"
    (tmp_path / "half.key").write_text(half)
    (tmp_path / "store.key").write_text(half + "aws_secret_access_key=b")
    (tmp_path / "noted.key").write_text(half + "aws_secret_access_key=hidden  # note")
    (tmp_path / "writ.toml").write_text((HOSTS + OWNERS + STORE).replace(old, new))
    command = [binary(), "server", "--role=replica", "--join=127.0.0.1:9", "--config=writ.toml"]
    done = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, timeout=COMMAND_SECONDS
    )
    assert done.returncode != 0 and cause in done.stderr and "hidden" not in done.stderr
