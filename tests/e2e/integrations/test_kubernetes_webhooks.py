"""A real kube-apiserver authenticates and authorizes through Writ, with examples/kubernetes."""

import json
import os
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import requests
from support import programs
from support.agents import SDKS, run_sdk
from support.cluster import COMMAND_SECONDS, START_SECONDS, Credentials, eventually
from support.gateways import allow, deny, document, open_site, review_access, review_token
from support.issuer import Host
from support.servers import ACCOUNT

DEMO = "arn:aws:kubernetes:::demo"
LIST_PODS = allow("kubernetes:list", f"{DEMO}/default/core/pods/*")
PODS = "/api/v1/namespaces/default/pods"
# kube-apiserver itself authenticates these two tokens. Only the second user's name is an ARN.
ADMIN_TOKEN, STATIC_TOKEN = secrets.token_hex(), secrets.token_hex()


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    directory = tmp_path_factory.mktemp("kubernetes")
    Host(directory).stop()
    return directory


@pytest.fixture(scope="module")
def site(tmp_path_factory, directory):
    tls = ["--tls-cert", directory / "chain.pem", "--tls-key", directory / "key.pem"]
    with open_site(tmp_path_factory.mktemp("site"), *tls) as site:
        site.url, site.ca_file = f"https://{site.replica.aws}", str(directory / "ca.pem")
        yield site


@pytest.fixture(scope="module")
def kube(site, directory):
    """Yields a function that calls the Kubernetes API with a bearer token."""
    port, etcd_port, peer_port = (next(site.ports) for _ in range(3))
    site.copy_example("kubernetes", directory)
    shutil.copy(site.ca_file, directory / "writ-ca.pem")
    (directory / "gateway.key").write_text(site.gateway.api_key)
    static = site.user("static", LIST_PODS)
    (directory / "tokens.csv").write_text(
        f"{ADMIN_TOKEN},admin,1,system:masters\n{STATIC_TOKEN},{static.arn},2,staff\n"
    )
    etcd_url, peer_url = f"http://127.0.0.1:{etcd_port}", f"http://127.0.0.1:{peer_port}"
    etcd = [
        programs.from_conda("etcd=3", "etcd"),
        f"--listen-client-urls={etcd_url}",
        f"--advertise-client-urls={etcd_url}",
        f"--listen-peer-urls={peer_url}",
        f"--initial-advertise-peer-urls={peer_url}",
        f"--initial-cluster=default={peer_url}",
    ]
    apiserver = [
        programs.from_conda("kubernetes-server=1.34", "kube-apiserver"),
        "--authentication-token-webhook-config-file=token-review.yaml",
        "--authentication-token-webhook-version=v1",
        "--authentication-token-webhook-cache-ttl=0",
        "--authorization-config=authorization.yaml",
        "--token-auth-file=tokens.csv",
        f"--etcd-servers={etcd_url}",
        f"--secure-port={port}",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--tls-cert-file=chain.pem",
        "--tls-private-key-file=key.pem",
        "--service-account-key-file=chain.pem",
        "--service-account-signing-key-file=key.pem",
        f"--service-account-issuer=https://127.0.0.1:{port}",
        "--watch-cache=false",
    ]

    def call(token, path, body=None):
        return requests.request(
            "POST" if body else "GET",
            f"https://127.0.0.1:{port}{path}",
            json=body,
            headers={"Authorization": f"Bearer {token}"},
            verify=site.ca_file,
            timeout=START_SECONDS,
        )

    with programs.running(etcd, directory, etcd_port), programs.running(apiserver, directory, port):
        eventually(lambda: call(ADMIN_TOKEN, "/readyz").ok, START_SECONDS, "the API is ready")
        yield call


def get_token(site, key, cluster="demo"):
    """Runs `aws eks get-token`, which only signs a URL."""
    env = Credentials(key.access_key, key.secret_key, key.token).environment()
    printed = subprocess.check_output(
        [Path(sys.executable).parent / "aws", "eks", "get-token", "--cluster-name", cluster],
        env={**os.environ, **env, "AWS_ENDPOINT_URL": site.url},
        timeout=COMMAND_SECONDS,
    )
    return json.loads(printed)["status"]["token"]


@pytest.mark.soak("WRIT_PROGRAMS")
def test_policies_decide_until_the_key_is_revoked(site, kube):
    ada = site.user("ada", LIST_PODS, allow("kubernetes:get", f"{DEMO}:/livez/ping"))
    token = get_token(site, ada.credentials)
    assert kube(token, PODS).json()["kind"] == "PodList"
    assert kube(token, "/livez/ping").status_code == 200
    denied = kube(token, "/api/v1/pods")
    assert denied.status_code == 403
    assert f"no Writ policy allows kubernetes:list on {DEMO}//core/pods/" in denied.text
    assert kube(get_token(site, ada.credentials, "other"), PODS).status_code == 401
    site.revoke(ada)
    eventually(lambda: kube(token, PODS).status_code == 401, 60, "the cached token expires")


@pytest.mark.soak("WRIT_PROGRAMS")
def test_a_role_binding_applies_unless_a_policy_denies_the_session(site, kube):
    of_intern = {"StringEquals": {"aws:SourceIdentity": "intern"}}
    assume = site.role(
        "operator", LIST_PODS, deny("*", f"{DEMO}/*/core/secrets/*", Condition=of_intern)
    )
    token = get_token(site, assume(SourceIdentity="intern"))
    assert kube(token, PODS).status_code == 200
    assert kube(token, "/api/v1/nodes").status_code == 403
    binding = {
        "metadata": {"name": "operators"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "Group", "name": f"arn:aws:iam::{ACCOUNT}:role/operator"}],
    }
    assert kube(ADMIN_TOKEN, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).ok
    eventually(lambda: kube(token, "/api/v1/nodes").ok, 60, "the binding applies")
    assert "a Writ policy denies" in kube(token, "/api/v1/secrets").text
    assert kube(get_token(site, assume()), "/api/v1/secrets").status_code == 200


def test_unbound_foreign_and_restricted_tokens_are_rejected(site):
    assume = site.role("limited", LIST_PODS)
    assert review_token(site, assume()).json()["status"]["authenticated"]
    for reply, reason in [
        (review_token(site, assume(), cluster=None), "x-k8s-aws-id"),
        (review_token(site, assume(), service="shop"), "sts:GetCallerIdentity"),
        (review_token(site, site.foreign_root()), "another account"),
        (review_token(site, assume(Policy=document(LIST_PODS))), "session's policies"),
        (review_token(site, assume(Tags=[{"Key": "a", "Value": "b"}])), "tags"),
    ]:
        status = reply.json()["status"]
        assert (status["authenticated"], reason in status["error"]) == (False, True), status


def test_unknown_users_and_imitated_namespaces_get_no_opinion(site):
    eve = site.user("eve", LIST_PODS)
    for user, namespace, allowed in [
        (eve.arn, "default", True),
        (eve.arn, "default/core/pods", False),
        (eve.arn + "2", "default", False),
        (eve.unique_id, "default", False),
        ("system:anonymous", "default", False),
    ]:
        attributes = {"verb": "list", "resource": "pods", "namespace": namespace}
        status = review_access(site, user=user, resourceAttributes=attributes).json()["status"]
        assert (status["allowed"], status["denied"]) == (allowed, False), user


def test_a_malformed_review_gets_an_error_that_names_the_field(site):
    for reply, message in [
        (review_access(site), "`spec` needs either"),
        (review_access(site, resourceAttributes={}), "`spec.resourceAttributes.verb` is missing"),
        (review_access(site, resourceAttributes={"name": "x" * 2049}), "limit of 2048 bytes"),
        (site.post("/v1/kubernetes/demo/token-review", {"apiVersion": "v2"}), "`apiVersion` must"),
        (site.post("/v1/kubernetes/a:b/token-review", {}), "`cluster` must"),
    ]:
        assert (reply.status_code, message in reply.json()["message"]) == (400, True), reply.text


@pytest.mark.soak("WRIT_PROGRAMS")
def test_a_service_account_token_becomes_role_credentials(site, kube, directory):
    """Follows the recipe for pods in docs/integrate/workloads.md."""
    site.writer.stop()
    trust_issuer = {
        "WRIT_WEB_IDENTITY_CA_FILE": site.ca_file,
        "WRIT_WEB_IDENTITY_PRIVATE_ADDRESSES": "true",
    }
    site.writer.start(env=trust_issuer).ready()
    binding = {
        "metadata": {"name": "issuer-discovery"},
        "roleRef": {"kind": "ClusterRole", "name": "system:service-account-issuer-discovery"},
        "subjects": [{"kind": "Group", "name": "system:unauthenticated"}],
    }
    assert kube(ADMIN_TOKEN, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).ok
    discovery = eventually(lambda: kube("", "/.well-known/openid-configuration"), 60).json()
    assert discovery["jwks_uri"].startswith("https://127.0.0.1:")
    provider = site.iam.create_open_id_connect_provider(
        Url=discovery["issuer"], ClientIDList=["writ"]
    )["OpenIDConnectProviderArn"]
    subject = {f"{provider.partition('/')[2]}:sub": "system:serviceaccount:default:shop"}
    trust = {
        "Effect": "Allow",
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": provider},
        "Condition": {"StringEquals": subject},
    }
    role = site.iam.create_role(RoleName="shop", AssumeRolePolicyDocument=document(trust))["Role"]
    accounts = "/api/v1/namespaces/default/serviceaccounts"
    for name in ["shop", "other"]:
        assert kube(ADMIN_TOKEN, accounts, {"metadata": {"name": name}}).ok

    def as_pod(sdk, account, audience):
        issued = kube(
            ADMIN_TOKEN, f"{accounts}/{account}/token", {"spec": {"audiences": [audience]}}
        )
        (directory / "token").write_text(issued.json()["status"]["token"])
        env = {"AWS_ROLE_ARN": role["Arn"], "AWS_WEB_IDENTITY_TOKEN_FILE": directory / "token"}
        return run_sdk(sdk, f"http://{site.writer.aws}", env)

    for sdk in SDKS:
        done = as_pod(sdk, "shop", "writ")
        assert ":assumed-role/shop/" in done.stdout, done.stderr
    assert "AccessDenied" in as_pod("javascript", "other", "writ").stderr
    assert "InvalidIdentityToken" in as_pod("javascript", "shop", "vault").stderr


@pytest.mark.soak("WRIT_PROGRAMS")
def test_a_stale_or_unreachable_writ_denies(site, kube):
    bob = site.user("bob", LIST_PODS)
    token = get_token(site, bob.credentials)
    assert kube(STATIC_TOKEN, PODS).status_code == 200
    site.make_stale()
    assert review_token(site, bob.credentials).status_code == 503
    assert review_access(site, user=bob.arn, resourceAttributes={"verb": "get"}).status_code == 503
    site.replica.kill()
    assert kube(token, PODS).status_code == 401
    # RBAC would let every user read /api.
    assert kube(STATIC_TOKEN, "/api").status_code in (403, 500)
    assert kube(ADMIN_TOKEN, PODS).status_code == 200
