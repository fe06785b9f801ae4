"""A read replica decides for the holders of JWTs, at /v1/authorize and behind real proxies."""

import contextlib
import json
import time

import pytest
import requests
from support.cluster import START_SECONDS, eventually
from support.gateways import (
    EXAMPLES,
    PROXIES,
    allow,
    bearer,
    deny,
    document,
    echo_backend,
    open_site,
    send,
)
from support.issuer import Host, Issuer, Keys, encode
from support.servers import ACCOUNT

ORDER = "arn:aws:shop:::order/1"
# Each audience selects one rule.
MAPPINGS = {
    "web": 'name_claim = "sub"',
    "mail": 'name_claim = "email"',
    "directory": 'external_id_claim = "oid"',
    "staff": 'role = "staff"',
}


@contextlib.contextmanager
def open_shop(directory, *replica_flags):
    with contextlib.ExitStack() as stack:
        host = Host(directory)
        stack.callback(host.stop)
        name = host.issuer.url.removeprefix("https://")
        arn = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{name}"
        rules = [
            f'[[gateways.tokens]]\nprovider = "{arn}"\naudience = "{audience}"\n'
            f'services = ["shop"]\n{mapping}\n'
            for audience, mapping in MAPPINGS.items()
        ]
        config = directory / "writ.toml"
        config.write_text((EXAMPLES / "proxies/writ.toml").read_text() + "".join(rules))
        trust = ["--web-identity-ca-file", host.ca_file, "--web-identity-private-addresses"]
        with open_site(directory, "--config", config, *trust, *replica_flags) as site:
            site.host, site.config, site.provider, site.claim = host, config, arn, f"{name}:"
            site.token = lambda sub="ada", **claims: host.issuer.token(sub=sub, **claims)
            site.iam.create_open_id_connect_provider(
                Url=host.issuer.url, ClientIDList=[*MAPPINGS, "unruled"]
            )
            site.ada = site.user("ada", allow(["shop:GetOrder", "billing:*"], ORDER))
            yield site


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_shop(tmp_path_factory.mktemp("site")) as site:
        yield site


@pytest.fixture(scope="module", params=PROXIES)
def port(request, site):
    with echo_backend() as backend, site.proxy(request.param, backend) as port:
        yield port


def authorize(site, token, action="shop:GetOrder", **more):
    body = {"bearer_token": token, "action": action, "resource": ORDER, **more}
    reply = site.post("/v1/authorize", body)
    assert reply.status_code == 200 and token not in reply.text, reply.text
    return reply.json()


def cause(site, token, **more):
    reply = authorize(site, token, **more)
    assert not reply["allowed"]
    return reply["error"]["message"]


def get(port, token, uri="/orders/1"):
    return send(port, "GET", uri, {"Authorization": f"Bearer {token}"})


def bad_tokens(site):
    """Returns tokens by a word of their refusal."""
    now, (_, claims, signature) = int(time.time()), site.token().split(".")

    def relabelled(algorithm, signature):
        return (
            f"{encode(json.dumps({'alg': algorithm, 'kid': 'rsa'}).encode())}.{claims}.{signature}"
        )

    return [
        ("gateways.tokens", site.token(aud="other")),
        ("gateways.tokens", site.token(aud="unruled")),
        ("gateways.tokens", site.token(aud=None)),
        ("gateways.tokens", site.token(iss="https://other.example.com")),
        ("does not match", Issuer(site.host.issuer.url).token(sub="ada")),
        ("`alg`", relabelled("none", "")),
        ("`alg`", relabelled("HS256", signature)),
        ("`alg`", relabelled("ES256", signature)),
        ("expired", site.token(iat=now - 60, exp=now - 1)),
        ("not valid yet", site.token(nbf=now + 3600)),
        ("exp", site.token(exp=None)),
        ("no active user", site.token("ADA")),
    ]


def test_a_proxy_passes_a_tokens_user_and_refuses_each_bad_token(site, port):
    reply = get(port, site.token())
    assert dict(json.loads(reply.text)["headers"])["x-writ-principal"] == site.ada.arn
    assert get(port, site.token(), "/orders/2").status == 403
    assert {get(port, token).status for _, token in bad_tokens(site)} == {401}


def test_a_valid_token_that_names_no_user_is_forbidden(site, port):
    for token in site.token("nobody"), site.token(site.ada.unique_id):
        assert get(port, token).status == 403
        assert "no active user" in cause(site, token)
        assert authorize(site, token)["error"]["code"] == "NoSuchEntity"


def test_a_clients_own_user_header_is_no_credential(site, port):
    for name in "X-Auth-Request-User", "X-Forwarded-User":
        assert send(port, "GET", "/orders/1", {name: "ada"}).status == 401


def test_a_bad_token_is_a_deny_that_names_its_cause(site):
    for word, token in bad_tokens(site):
        assert word in cause(site, token), word
    assert "gateways.tokens" in cause(site, site.token(), action="billing:Pay")
    assert "valid JWT" in cause(site, "a.b")
    too_long = site.post(
        "/v1/check", {"bearer_token": "." * 20_001, "action": "a:B", "resource": "*"}
    )
    assert "`bearer_token` is over its limit of 20000 bytes" in too_long.text


def test_authorize_takes_a_token_or_an_api_key_in_a_field_or_a_request(site):
    for token in site.token(), site.token(aud=["other", "web"], azp="app"), site.ada.api_key:
        request = {"method": "GET", "url": "/", "headers": {"Authorization": f"Bearer {token}"}}
        body = {"request": request, "action": "shop:GetOrder", "resource": ORDER}
        for reply in authorize(site, token), site.post("/v1/authorize", body).json():
            assert (reply["allowed"], reply["principal"]) == (True, site.ada.arn)
    for token in site.token(), site.ada.api_key:
        misplaced = site.post("/v1/check", {"principal": token, "action": "a:B", "resource": "*"})
        assert misplaced.status_code == 400 and token not in misplaced.text
    assert "API key is not valid" in cause(site, site.ada.api_key[:-1])


def test_a_plan_filters_rows_by_a_tokens_claims(site):
    own = {"StringEquals": {"aws:ResourceTag/team": f"${{{site.claim}team}}"}}
    site.user("lister", allow("shop:GetOrder", Condition=own))
    planner = site.user("planner", allow("writ:Plan"))
    body = {"action": "shop:GetOrder", "resource": "arn:aws:shop:::order/{id}", "dialect": "sqlite"}
    body["columns"] = {"id": "id", "aws:ResourceTag/team": "team"}

    def plan(token):
        return site.post("/v1/plan", body | {"bearer_token": token}, planner).json()

    assert set(plan(site.token("lister", team="sales"))["parameters"]) == {"sales"}
    assert plan(site.token("lister"))["kind"] == "none"
    site.user(
        "dotted", allow("shop:*"), deny("shop:*", Condition={"StringEquals": {"my.app:state": "x"}})
    )
    dotted = plan(site.token("dotted"))
    assert (dotted["kind"], dotted["undeclared_keys"]) == ("none", ["my.app:state"])
    refused = plan(site.token("lister", team="sales", aud="other"))
    assert (refused["kind"], refused["error"]["code"]) == ("none", "InvalidIdentityToken")


def test_a_token_is_no_credential_for_writs_own_calls(site):
    site.user("root-like", allow("*"))
    headers = {"Authorization": f"Bearer {site.token('root-like')}"}
    body = {"principal": site.ada.arn, "action": "a:B", "resource": "*"}
    assert site.post("/v1/check", body, headers=headers).status_code == 401


def test_an_address_counts_only_if_the_provider_verified_it(site):
    site.user("eve@example.com", allow("shop:*"))
    claims = {"aud": "mail", "email": "eve@example.com"}
    assert authorize(site, site.token(**claims, email_verified=True))["allowed"]
    assert "`email_verified`" in cause(site, site.token(**claims))
    assert "`email` is missing" in cause(site, site.token(aud="mail"))


def test_a_directorys_user_is_found_by_its_own_name_and_external_id(site):
    directory = bearer(site.user("directory", allow("*")))

    def provision(name, external_id):
        schemas = ["urn:ietf:params:scim:schemas:core:2.0:User"]
        user = {"schemas": schemas, "userName": name, "externalId": external_id}
        url = f"http://{site.writer.aws}/scim/v2/Users"
        assert requests.post(url, json=user, headers=directory, timeout=60).status_code == 201
        site.writer.writ("wait")

    provision("o'neil@example.com", "7f3a")
    by_id = site.token("opaque", aud="directory", oid="7f3a")
    arn = authorize(site, by_id)["principal"]
    assert authorize(site, site.token("o'neil@example.com"))["principal"] == arn
    assert "no active user" in cause(site, site.token(arn.rpartition("/")[2]))
    provision("second", "7f3a")
    assert "no active user" in cause(site, by_id)


def test_claims_are_condition_keys_and_set_no_tag_of_a_user(site):
    site.user(
        "grace",
        allow(
            "shop:GetOrder",
            Condition={"ForAnyValue:StringEquals": {site.claim + "groups": "sales"}},
        ),
        allow("shop:Refund", Condition={"StringEquals": {"aws:PrincipalTag/team": "sales"}}),
        deny("shop:*", Condition={"StringEquals": {site.claim + "org/tier": "blocked"}}),
    )
    assert authorize(site, site.token("grace", groups=["staff", "sales"]))["allowed"]
    claimed = {site.claim + "groups": "sales"}
    assert not authorize(site, site.token("grace", groups=["staff"]))["allowed"]
    for groups in ["staff"], [], None:
        assert "cannot set a claim" in cause(
            site, site.token("grace", groups=groups), context=claimed
        )
    blocked = site.token("grace", groups=["sales"], org={"tier": "blocked"})
    assert authorize(site, blocked)["verdict"] == "explicit_deny"
    tagged = site.token("grace", **{"https://aws.amazon.com/tags/principal_tags/team": "sales"})
    assert not authorize(site, tagged, "shop:Refund")["allowed"]


def test_a_role_admits_a_token_as_its_trust_policy_says_at_each_check(site):
    def trust(**condition):
        statement = {"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity"}
        return document(
            statement | {"Principal": {"Federated": site.provider}, "Condition": condition}
        )

    engineers = {site.claim + "team": "engineering"}
    site.iam.create_role(RoleName="staff", AssumeRolePolicyDocument=trust(StringEquals=engineers))
    site.iam.put_role_policy(
        RoleName="staff", PolicyName="p", PolicyDocument=document(allow("shop:*"))
    )
    token = site.token("lin", aud="staff", team="engineering")
    reply = authorize(site, token)
    assert reply["allowed"] and reply["principal"].endswith(":assumed-role/staff/lin")
    assert authorize(site, site.token("auth0|1", aud="staff", team="engineering"))["allowed"]
    assert "Not authorized" in cause(site, site.token("lin", aud="staff", team="sales"))
    inside = trust(IpAddress={"aws:SourceIp": "192.0.2.0/24"})
    site.iam.update_assume_role_policy(RoleName="staff", PolicyDocument=inside)
    assert authorize(site, token, context={"aws:SourceIp": "192.0.2.1"})["allowed"]
    assert "Not authorized" in cause(site, token, context={"aws:SourceIp": "203.0.113.1"})
    assert "Not authorized" in cause(site, token)


def test_a_known_token_follows_the_user_the_provider_and_the_rules(tmp_path):
    with open_shop(tmp_path) as site:
        token, named = site.token(), {"OpenIDConnectProviderArn": site.provider}
        assert authorize(site, token)["allowed"]
        site.iam.update_user(UserName="ada", NewUserName="lovelace")
        assert "no active user" in cause(site, token)
        site.iam.update_user(UserName="lovelace", NewUserName="ada")
        site.iam.remove_client_id_from_open_id_connect_provider(**named, ClientID="web")
        assert "audience" in cause(site, token)
        site.iam.add_client_id_to_open_id_connect_provider(**named, ClientID="web")
        assert authorize(site, token)["allowed"]
        original = site.config.read_text()
        site.config.write_text(original.replace('audience = "web"', 'audience = "other"'))
        eventually(lambda: not authorize(site, token)["allowed"], START_SECONDS, "the new rules")
        site.config.write_text(original)
        eventually(lambda: authorize(site, token)["allowed"], START_SECONDS, "the old rules")
        site.iam.delete_open_id_connect_provider(**named)
        assert "No OpenIDConnect provider" in cause(site, token)


def test_a_replica_needs_neither_a_writer_nor_the_provider_once_it_has_the_keys(tmp_path):
    with open_shop(tmp_path, "--checks-static") as site:
        assert authorize(site, site.token())["allowed"]
        pages, withdrawn = dict(site.host.pages), site.token()

        def restart(pages):
            site.replica.kill()
            site.host.pages = pages
            site.replica.start().ready()

        site.host.pages.clear()
        site.writer.kill()
        assert authorize(site, site.token(jti="another"))["allowed"]
        restart({})
        assert authorize(site, site.token())["allowed"]

        # The provider replaces its keys while the node is down, and then fails again.
        site.host.issuer.keys = Keys()
        body = {"bearer_token": site.token(), "action": "shop:GetOrder", "resource": ORDER}
        restart(pages | {"/keys": site.host.issuer.keys.set()})
        eventually(lambda: site.post("/v1/authorize", body).ok, START_SECONDS, "the new keys")
        assert "signature" in cause(site, withdrawn)
        restart({})
        assert "signature" in cause(site, withdrawn) and authorize(site, site.token())["allowed"]

        (file,) = (site.replica.data_dir / "provider-keys").iterdir()
        file.write_bytes(file.read_bytes()[:-9])
        restart({})
        outage = site.post("/v1/authorize", body)
        assert (outage.status_code, "provider's keys" in outage.text) == (503, True)


def test_a_malformed_rule_names_its_cause(site):
    good = f'provider="{site.provider}", audience="web", services=["shop"], role="staff"'
    for old, new, words in [
        (site.provider, "https://idp.example.com", "`provider` must have the form"),
        ('["shop"]', "[]", "`services` must list"),
        ('role="staff"', 'role="staff", name_claim="sub"', "exactly one of"),
    ]:
        failed = site.servers.writ(
            "server", "config", "--gateways-tokens", f"[{{{good.replace(old, new)}}}]"
        )
        assert words in failed.stderr
    printed = site.servers.writ("server", "config", "--config", site.config).stdout
    assert 'external_id_claim = "oid"' in printed
