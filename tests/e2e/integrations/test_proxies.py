"""Real nginx, Caddy, Traefik and Envoy ask a read replica, configured by examples/proxies."""

import contextlib
import hashlib
import json
import tomllib

import grpc
import pytest
from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from support.cluster import eventually, metric_at
from support.gateways import (
    BALANCER,
    EXAMPLES,
    PROXIES,
    allow,
    bearer,
    deny,
    document,
    echo_backend,
    open_site,
    send,
    sign,
)

CONFIG = EXAMPLES / "proxies/writ.toml"
SHOP = "arn:aws:shop:::"
FORWARDED = {
    "X-Forwarded-Method": "GET",
    "X-Forwarded-Uri": "/orders/1",
    "X-Forwarded-Host": "shop.test",
    "X-Forwarded-Proto": "https",
    "X-Forwarded-For": "192.0.2.1",
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    flags = ("--config", CONFIG, "--gateways-s3-hosts", "127.0.0.1")
    flags += ("--trusted-proxies", f"{BALANCER},10.0.0.0/24")
    with open_site(tmp_path_factory.mktemp("site"), *flags) as site:
        yield site


@pytest.fixture(scope="module")
def ports(site):
    with echo_backend() as backend, contextlib.ExitStack() as stack:
        yield {name: stack.enter_context(site.proxy(name, backend)) for name in PROXIES}


@pytest.fixture(params=PROXIES)
def port(request, ports):
    return ports[request.param]


@pytest.fixture(scope="module")
def ada(site):
    def order(name, operator, key, value):
        return allow("shop:GetOrder", f"{SHOP}order/{name}", Condition={operator: {key: value}})

    return site.user(
        "ada",
        allow("shop:GetOrder", f"{SHOP}order/1"),
        allow("shop:ChangeOrder", f"{SHOP}order/draft"),
        allow("shop:ReadCatalog"),
        deny("shop:ReadCatalog", f"{SHOP}catalog/hidden/*"),
        order("local", "IpAddress", "aws:SourceIp", "127.0.0.1"),
        order("remote", "IpAddress", "aws:SourceIp", "192.0.2.1"),
        order("secure", "Bool", "aws:SecureTransport", "true"),
    )


def signed_get(port, credentials, uri, **options):
    return send(port, "GET", uri, sign(credentials, port, "GET", uri, **options))


def ask_directly(site, headers, source="127.0.0.1"):
    headers = {"X-Writ-Gateway-Key": site.gateway.api_key, **FORWARDED, **headers}
    headers = {name: value for name, value in headers.items() if value is not None}
    return send(site.replica.port, "GET", "/v1/forward-auth/shop", headers, source=source)


def principals(reply):
    return [value for name, value in json.loads(reply.text)["headers"] if "principal" in name]


def test_the_backend_gets_the_principal_and_not_the_gateway_key(site, port, ada):
    for uri in ["/orders/1", "/orders/local", "/catalog/caf%C3%A9%20au%20lait?b=1&a=%2F&b=2"]:
        for reply in signed_get(port, ada.credentials, uri), send(port, "GET", uri, bearer(ada)):
            assert reply.status == 200, reply.text
            assert (json.loads(reply.text)["uri"], principals(reply)) == (uri, [ada.arn])
            assert site.gateway.api_key not in reply.text


def test_denied_unrouted_and_anonymous_requests_stop_at_the_proxy(port, ada):
    for uri in ["/orders/2", "/catalog/hidden/x", "/unrouted"]:
        assert signed_get(port, ada.credentials, uri).status == 403
    anonymous = send(port, "GET", "/orders/1")
    assert anonymous.status == 401
    assert "Bearer" in anonymous.headers["WWW-Authenticate"]


def test_a_public_rule_and_a_preflight_need_no_credential(port, ada):
    reply = send(port, "GET", "/healthz")
    assert (reply.status, principals(reply)) == (200, ["anonymous"])
    assert send(port, "GET", "/healthz", {"X-Writ-Principal": ada.arn}).status == 403
    assert send(port, "DELETE", "/healthz").status == 403

    def preflight(method):
        headers = {"Origin": "https://app.example", "Access-Control-Request-Method": method}
        return send(port, "OPTIONS", "/orders/1", headers).status

    assert [preflight("PUT"), preflight("POST")] == [200, 403]


def test_an_exact_rule_applies_after_a_wider_one_for_its_subpages(port, ada):
    assert send(port, "GET", "/catalog", bearer(ada)).status == 200


def test_a_long_referer_is_an_unknown_value(site, port, ada):
    long = {"Referer": "https://example.com/" + "x" * 2100}
    assert send(port, "GET", "/orders/1", bearer(ada) | long).status == 200
    linked = deny("*", Condition={"StringLike": {"aws:Referer": "https://example.com/*"}})
    user = site.user(f"linked-{port}", allow("shop:*"), linked)
    assert send(port, "GET", "/orders/1", bearer(user)).status == 200
    assert send(port, "GET", "/orders/1", bearer(user) | long).status == 403


def test_ingress_nginx_describes_the_request_with_its_own_headers(site, ada):
    def status(url, form="ingress-nginx/", **more):
        headers = {
            "X-Original-URL": url,
            "X-Original-Method": "GET",
            "X-Forwarded-For": "127.0.0.1",
        }
        headers |= {"X-Writ-Gateway-Key": site.gateway.api_key, **bearer(ada), **more}
        return send(site.replica.port, "GET", f"/v1/forward-auth/{form}shop", headers).status

    assert (
        status("http://shop.test/orders/1?a=b") == status("https://shop.test/orders/secure") == 200
    )
    assert status("http://shop.test/orders/2", **FORWARDED) == 403
    assert status("http://shop.test/orders/secure", **FORWARDED) == 403
    assert status("/orders/1") == status("http://shop.test/orders/1", form="") == 400


def test_a_service_with_a_user_header_takes_only_that_header(tmp_path):
    services = '[{name="shop", user_header="X-Auth-Request-User"}]'
    with open_site(tmp_path, "--config", CONFIG, "--gateways-services", services) as site:
        user, named = site.user("ada", allow("shop:GetOrder")), {"X-Auth-Request-User": "ada"}
        assert ask_directly(site, named).headers["X-Writ-Principal"] == user.arn
        assert ask_directly(site, bearer(user)).status == 401
        assert ask_directly(site, named | {"X-Forwarded-Method": "PUT"}).status == 403
        assert ask_directly(site, named | {"X_Auth_Request_User": "eve"}).status == 403
        for stranger in "ADA", "nobody", user.arn, user.unique_id:
            assert ask_directly(site, {"X-Auth-Request-User": stranger}).status == 403
        site.writer.writ("user", "disable", "ada")
        assert ask_directly(site, named).status == 403


def test_route_test_shows_the_rule_or_the_refusal(site):
    def test(*arguments):
        done = site.servers.writ("route", "test", "--config", CONFIG, *arguments)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    shown = (
        f"rule: 2 (PUT,DELETE /orders/{{id}}) action: shop:ChangeOrder resource: {SHOP}order/a b"
    )
    assert test("put", "https://shop.test/orders/a%20b?x=1") == (0, shown)
    assert "needs no credential" in test("GET", "/healthz")[1]
    assert test("GET", "/orders/../x") == (
        1,
        "writ: refused: the URI is ambiguous: it has a dot segment",
    )
    s3 = "--gateways-s3-hosts=s3.test", "GET", "http://s3.test/bucket/key"
    assert test(*s3) == (1, "writ: choose a service with `--service`: s3, shop")
    assert "s3:GetObject resource: arn:aws:s3:::bucket/key" in test("--service=s3", *s3)[1]


def test_a_signature_is_bound_to_its_service_uri_and_host(port, ada):
    assert signed_get(port, ada.credentials, "/orders/1", service="billing").status == 401
    headers = sign(ada.credentials, port, "GET", "/catalog/a")
    assert send(port, "GET", "/orders/1", headers).status == 401
    headers |= {"Host": "other.test", "X-Forwarded-Host": f"127.0.0.1:{port}"}
    assert send(port, "GET", "/catalog/a", headers).status == 401


def test_a_client_cannot_forge_the_method_uri_address_or_scheme(port, ada):
    forged = {**bearer(ada), **FORWARDED, "X-Real-Ip": "192.0.2.1", "X-Original-Uri": "/orders/1"}
    assert send(port, "GET", "/orders/1", forged).status == 200
    for headers in forged, {**forged, "Connection": ", ".join(FORWARDED)}:
        assert send(port, "DELETE", "/orders/1", headers).status in (400, 403)
        for uri in ["/orders/2", "/orders/remote", "/orders/secure"]:
            assert send(port, "GET", uri, headers).status in (400, 403), uri


def test_forward_auth_skips_trusted_proxies_and_stops_at_the_first_other_address(site, ada):
    for hops, status in [
        ("192.0.2.1, 10.0.0.5", 200),
        ("192.0.2.1, 10.0.0.6, 10.0.0.5", 200),
        ("203.0.113.9, 192.0.2.1, 10.0.0.5", 403),
        ("192.0.2.1, 203.0.113.9, 10.0.0.5", 403),
        ("192.0.2.1, 203.0.113.9", 403),
        ("192.0.2.1, unknown, 10.0.0.5", 403),
    ]:
        headers = {**bearer(ada), "X-Forwarded-Uri": "/orders/remote", "X-Forwarded-For": hops}
        assert ask_directly(site, headers).status == status, hops


@pytest.mark.parametrize("name", PROXIES)
def test_a_deny_on_an_address_applies_behind_a_load_balancer(site, ports, name):
    abroad = {"IpAddress": {"aws:SourceIp": "203.0.113.0/24"}}
    user = site.user(f"traveller-{name}", allow("shop:*"), deny("*", Condition=abroad))
    for hops, status in [("203.0.113.9", 403), ("192.0.2.1", 200), ("203.0.113.9, 192.0.2.1", 403)]:
        headers = {**bearer(user), "X-Forwarded-For": hops}
        assert send(ports[name], "GET", "/orders/1", headers, source=BALANCER).status == status


def test_a_client_cannot_forge_the_method_or_uri_through_a_load_balancer(port, ada):
    forged = {**bearer(ada), **FORWARDED}
    for method, uri, status in [
        ("GET", "/orders/remote", 200),
        ("GET", "/orders/2", 403),
        ("DELETE", "/orders/1", 403),
    ]:
        assert send(port, method, uri, forged, source=BALANCER).status == status, (method, uri)


def test_the_gateways_own_permission_tests_the_gateways_address(site, ada):
    own = {"IpAddress": {"aws:SourceIp": BALANCER}, "Bool": {"aws:SecureTransport": "false"}}
    gateway = site.user("pinned", allow("writ:Check", Condition=own))
    headers = {**bearer(ada), "X-Writ-Gateway-Key": gateway.api_key}
    assert ask_directly(site, headers, BALANCER).status == 200
    with_port = {**headers, "X-Forwarded-For": "192.0.2.1:443"}
    assert ask_directly(site, with_port, BALANCER).status == 200
    assert ask_directly(site, {**headers, "X-Forwarded-For": BALANCER}).status == 403


def test_a_client_cannot_forge_or_remove_the_principal(port, ada):
    for forged in [
        {"X-Writ-Principal": "root"},
        {"X_Writ_Principal": "root"},
        {"Connection": "X-Writ-Principal"},
    ]:
        reply = send(port, "GET", "/orders/1", {**bearer(ada), **forged})
        assert reply.status == 403 or principals(reply) == [ada.arn], forged


def test_a_client_cannot_replace_the_gateway_key(port, ada):
    assert send(port, "GET", "/orders/1", {**bearer(ada), "X-Writ-Gateway-Key": "x"}).status == 200


def test_ambiguous_paths_do_not_reach_the_wider_rule(port, ada):
    for rest in [
        "../orders/2",
        "%2e%2e/orders/2",
        "..%2Forders/2",
        "..;/orders/2",
        "/hidden/x",
        "./hidden/x",
        "hidden%2Fx",
        "%68idden/x",
        "hidden\\x",
    ]:
        assert send(port, "GET", f"/catalog/{rest}", bearer(ada)).status in (400, 403), rest


@pytest.mark.parametrize("name", PROXIES)
def test_a_signed_body_cannot_be_replaced(ports, ada, name):
    def put(signed, sent, headers=None, uri="/orders/draft?a=%2F"):
        request = ports[name], "PUT", uri
        return send(*request, sign(ada.credentials, *request, data=signed, headers=headers), sent)

    declared = {"X-Amz-Content-SHA256": hashlib.sha256(b"pay 10").hexdigest()}
    # Caddy cannot send a body to Writ.
    genuine, replaced = (403, 403) if name == "caddy" else (200, 401)
    for headers in None, declared:
        assert put(b"pay 10", b"pay 10", headers).status == genuine
        assert put(b"pay 10", b"pay 99", headers).status == replaced
    assert put(b"", b"pay 99").status == put(b"", iter([b"pay 99"])).status == replaced
    if name != "traefik":
        assert put(b"pay 10", b"pay 10", {"Content-Length": "6"}).status == genuine
    unsigned = put(b"", b"pay 99", {"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"})
    for reply, body in (put(b"", b""), ""), (unsigned, "pay 99"):
        echoed = json.loads(reply.text)
        assert (echoed["uri"], echoed["method"]) == ("/orders/draft?a=%2F", "PUT")
        assert (echoed["body"], principals(reply)) == (body, [ada.arn])
        assert "x-writ-gateway-key" not in dict(echoed["headers"])
    assert put(b"", b"", uri="/orders/2").status == 403


def test_a_signed_request_without_a_body_cannot_gain_a_chunked_one(port, ada):
    request = AWSRequest("DELETE", f"http://127.0.0.1:{port}/orders/draft")
    SigV4QueryAuth(ada.credentials, "shop", "us-east-1").add_auth(request)
    presigned = "/orders/draft?" + request.url.partition("?")[2]
    for uri, headers in [
        ("/orders/draft", sign(ada.credentials, port, "DELETE", "/orders/draft")),
        (presigned, {}),
        (presigned.replace("X-Amz-Signature", "%58-Amz-Signature"), {}),
    ]:
        assert send(port, "DELETE", uri, headers).status == 200
        for body in b"9", b"pay 99":
            assert send(port, "DELETE", uri, headers, iter([body])).status in (401, 403), uri


@pytest.mark.parametrize("name", ["caddy", "traefik", "envoy"])
def test_a_large_body_passes_without_a_signature_of_it(ports, ada, name):
    request, body = (ports[name], "PUT", "/orders/draft"), b"x" * (2 << 20)
    unsigned = sign(ada.credentials, *request, headers={"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"})
    for headers in bearer(ada), unsigned:
        assert len(json.loads(send(*request, headers, body).text)["body"]) == len(body)


def test_a_subrequest_without_the_body_cannot_prove_a_signature_of_it(site, ada):
    declared = {"X-Amz-Content-SHA256": hashlib.sha256(b"pay 10").hexdigest()}
    put = {"X-Forwarded-Method": "PUT", "X-Forwarded-Uri": "/orders/draft"}
    for headers, body in (declared, b"pay 10"), (None, b""):
        signed = sign(ada.credentials, 80, "PUT", "/orders/draft", data=body, headers=headers)
        reply = ask_directly(site, signed | put | {"X-Forwarded-Host": "127.0.0.1"})
        assert (reply.status, "must send the body" in reply.text) == (403, True), reply.text


def test_another_spelling_of_an_id_needs_the_permission_on_the_plain_one(site, port):
    plain = "0b9f6c1e-7a52-4d38-9e41-5c2a8f3d6b70"
    denied = deny("shop:*", [f"{SHOP}order/17", f"{SHOP}order/{plain}"])
    user = site.user(f"speller-{port}", allow("shop:*"), denied)
    for id in "017", "+17", "%2017", "1_7", "17.0", plain.upper(), plain.replace("-", ""):
        assert send(port, "GET", f"/orders/{id}", bearer(user)).status == 403, id
    for id in "018", "17a", plain.upper()[:-1]:
        assert send(port, "GET", f"/orders/{id}", bearer(user)).status == 200, id


def test_a_rule_without_a_variable_takes_no_key_as_absent(site, port):
    secret = deny("shop:*", Condition={"StringEquals": {"aws:ResourceTag/secret": "true"}})
    user = site.user(f"reader-{port}", allow("shop:*"), secret)
    assert send(port, "GET", "/catalog", bearer(user)).status == 403


@pytest.mark.parametrize("name", ["nginx", "caddy", "envoy"])
def test_an_address_behind_an_unlisted_load_balancer_is_unknown(site, ports, ada, name):
    abroad = {"IpAddress": {"aws:SourceIp": "203.0.113.0/24"}}
    user = site.user(f"hidden-{name}", allow("shop:*"), deny("*", Condition=abroad))
    for client, uri in (user, "/orders/1"), (ada, "/orders/local"):
        assert send(ports[name], "GET", uri, bearer(client)).status == 200
        headers = {**bearer(client), "X-Forwarded-For": "203.0.113.9"}
        assert send(ports[name], "GET", uri, headers).status == 403


def test_session_policies_and_account_boundaries_apply(site, ports):
    assume = site.role("clerk", allow("shop:*"))
    session = assume(Policy=document(allow("shop:*", f"{SHOP}order/1")))
    foreign = site.foreign_root()
    for port in ports.values():
        assert principals(signed_get(port, session, "/orders/1"))[0].endswith("/clerk/work")
        assert signed_get(port, session, "/orders/2").status == 403
        assert signed_get(port, foreign, "/orders/1").status == 403


def test_a_revoked_client_key_is_refused(site, port):
    user = site.user(f"leaver-{port}", allow("shop:*"))
    both = bearer(user), sign(user.credentials, port, "GET", "/orders/1")
    assert [send(port, "GET", "/orders/1", headers).status for headers in both] == [200, 200]
    site.revoke(user)
    assert [send(port, "GET", "/orders/1", headers).status for headers in both] == [401, 401]


@pytest.mark.parametrize("name", PROXIES)
def test_the_gateway_needs_permission_and_a_valid_key(site, ada, name):
    gateway = site.user(name, allow("writ:Check"))
    with echo_backend() as backend, site.proxy(name, backend, gateway) as port:
        assert send(port, "GET", "/orders/1", bearer(ada)).status == 200
        site.iam.delete_user_policy(UserName=name, PolicyName="p")
        reply = send(port, "GET", "/orders/1", bearer(ada))
        assert reply.status == (503 if name == "envoy" else 403)
        assert gateway.arn not in reply.text
        site.revoke(gateway)
        reply = send(port, "GET", "/orders/1", bearer(ada))
        assert reply.status == (503 if name == "envoy" else 401)


@pytest.mark.parametrize(
    ("key", "value", "status"),
    [
        ("aws:RequestedRegion", "us-east-1", 403),
        ("s3:authType", "REST-HEADER", 403),
        ("s3:if-match", "all", 403),
        ("s3:if-match", "other", 200),
        ("s3:ExistingObjectTag/class", "secret", 403),
    ],
)
def test_a_deny_on_an_s3_condition_key_applies(site, key, value, status):
    user = site.user(value, allow("s3:*"), deny("s3:*", Condition={"StringEquals": {key: value}}))
    own = {"If-Match": "all", "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    headers = sign(user.credentials, 9000, "GET", "/orders/1", "s3", headers=own) | FORWARDED
    headers |= {"X-Forwarded-Host": "127.0.0.1:9000", "X-Writ-Gateway-Key": site.gateway.api_key}
    assert send(site.replica.port, "GET", "/v1/forward-auth/s3", headers).status == status


def test_a_malformed_subrequest_gets_an_error_that_names_the_field(site, ada):
    assert ask_directly(site, bearer(ada)).status == 200
    cases = [({name: None}, 400, f"`{name.lower()}` is missing") for name in FORWARDED]
    for headers, status, message in [
        *cases,
        ({"x-forwarded-uri": "/orders/1"}, 400, "`x-forwarded-uri` is repeated"),
        ({"X-Forwarded-For": "unknown"}, 400, "not an IP address"),
        ({"X-Forwarded-Uri": "/" + "a" * 17000}, 403, "`uri` is over its limit of 16384 bytes"),
        ({"X-Writ-Gateway-Key": None, **bearer(site.gateway)}, 401, "X-Writ-Gateway-Key"),
    ]:
        reply = ask_directly(site, {**bearer(ada), **headers})
        assert (reply.status, message in reply.text) == (status, True), reply.text


def ext_authz_error(site, message, caller):
    metadata = [("authorization", f"Bearer {caller.api_key}")] if caller else []
    with site.channel() as channel:
        check = channel.unary_unary("/envoy.service.auth.v3.Authorization/Check")
        with pytest.raises(grpc.RpcError) as error:
            check(message, metadata=metadata, timeout=60)
    return f"{error.value.code().name}: {error.value.details()}"


def test_ext_authz_refuses_anonymous_and_malformed_calls(site):
    assert ext_authz_error(site, b"", None).startswith("UNAUTHENTICATED")
    missing = "INVALID_ARGUMENT: `attributes.request.http` is missing"
    assert ext_authz_error(site, b"", site.gateway) == missing
    assert "4194304" in ext_authz_error(site, bytes(5 << 20), site.gateway)


def test_routes_survive_printing_and_a_bad_route_is_reported(site, tmp_path):
    printed = site.servers.writ("server", "config", "--config", CONFIG)
    routes = [
        tomllib.loads(text)["gateways"]["routes"] for text in (printed.stdout, CONFIG.read_text())
    ]
    assert routes[0] == routes[1]
    (tmp_path / "bad.toml").write_text(CONFIG.read_text().replace("{page}", "{typo}"))
    failed = site.servers.writ("server", "config", "--config", tmp_path / "bad.toml")
    assert "route /catalog/{*page}: `resource` has a variable that `path` lacks" in failed.stderr


def test_routes_reload_and_a_bad_file_keeps_the_old_rules(tmp_path):
    file, original = tmp_path / "writ.toml", CONFIG.read_text()
    file.write_text(original)
    with open_site(tmp_path, "--config", file, "--log", "info") as site:
        key = bearer(site.user("ada", allow("shop:GetOrder")))

        def routed():
            uris = ["/orders/1", "/sales/1"]
            replies = {uri: ask_directly(site, key | {"X-Forwarded-Uri": uri}) for uri in uris}
            return [uri for uri, reply in replies.items() if reply.status == 200]

        assert routed() == ["/orders/1"]
        file.write_text(original.replace("/orders/", "/sales/"))
        eventually(lambda: routed() == ["/sales/1"], 20, "the new rules")
        for text, cause in [(original.replace("{page}", "{typo}"), "`path` lacks"), ("", "empty")]:
            file.write_text(text)
            site.replica.logs(cause)
            assert routed() == ["/sales/1"]
        file.unlink()
        site.replica.logs("cannot read")
        assert routed() == ["/sales/1"]
        assert metric_at(site.replica.ops, "writ_config_reload_failing") == 1
        file.symlink_to(CONFIG)
        eventually(lambda: routed() == ["/orders/1"], 20, "the rules behind the link")
        assert metric_at(site.replica.ops, "writ_config_reload_failing") == 0


def test_a_stale_or_unreachable_writ_denies(site, ports, ada):
    def statuses():
        return {name: send(ports[name], "GET", "/orders/1", bearer(ada)).status for name in ports}

    site.make_stale()
    assert statuses() == {"nginx": 500, "caddy": 503, "traefik": 503, "envoy": 503}
    site.replica.kill()
    assert statuses() == {"nginx": 500, "caddy": 502, "traefik": 500, "envoy": 503}
