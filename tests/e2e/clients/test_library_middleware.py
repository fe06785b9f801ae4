"""The ASGI, Express and tower middleware, in front of an application that echoes."""

import asyncio
import importlib
import itertools
import uuid

import pytest
from support.check_clients import make_user
from support.client_requests import REPLICA, create_api_key, sign
from support.cluster import free_base_port
from support.guarded_app import BODY_BYTES_MAX, ORIGIN, App, rule
from support.libraries import MIDDLEWARES
from support.scripted_node import allow, refusal

ARN = "arn:aws:shop:::"


ROUTES = [
    {"methods": ["GET"], "path": "/healthz", "public": True},
    rule("/orders/{id}", resource=ARN + "order/{id}"),
    rule("/orders/{id}", "shop:Write", ARN + "order/{id}", ["POST"]),
    rule("/pairs/{one}/{other}", resource=ARN + "pair/{other}/{one}"),
    rule("/files/admin", "shop:Administer"),
    rule("/files/{*path}", resource=ARN + "file/{path}"),
]
SIGNED = [("Authorization", "AWS4-HMAC-SHA256 unverified")]


@pytest.fixture(params=MIDDLEWARES)
def driver(request, drivers):
    return drivers(request.param)


@pytest.fixture(scope="module")
def ada(cluster):
    """Her ARN and her access key."""
    connection = {"IpAddress": {"aws:SourceIp": "127.0.0.1"}, "Bool": {"aws:SecureTransport": True}}
    return make_user(
        cluster.iam(1, prefix="~all"),
        "ada",
        {"Action": ["shop:Read", "shop:Write", "shop:Again"], "Condition": connection},
        {"Effect": "Deny", "Action": "*", "Resource": [ARN + "order/13", ARN + "file/secret"]},
    )


@pytest.fixture
def app(driver, cluster, api_key):
    return App(driver.client([cluster.endpoint(REPLICA)], api_key), ROUTES)


@pytest.fixture
def permissive(driver, scripted):
    """An application whose node allows everything, and the requests to that node."""
    node = scripted(lambda _: allow())
    return App(driver.client([node.url], "key"), ROUTES), node.requests


def test_an_allowed_request_reaches_the_application(app, ada, driver):
    arn, key = ada
    for reply in [
        app.signed(key, "/orders/1"),
        app.signed(key, "/orders/a%20%C3%A9?b=%2F&a=1&a=2&c"),
        app.signed(key, "/orders/1?a=1", expires=600),
    ]:
        assert reply.status == 200, reply.text
        assert (reply.echo["principal"], reply.echo["again"]) == (arn, True)
        assert key.access_key_id not in reply.echo["text"]
    assert app.signed(key, "/orders/1", "HEAD").status == 200
    assert app.send("/healthz").echo == {"body": ""}


def test_a_deny_gets_403_and_a_bad_credential_401(app, ada):
    key = ada[1]
    for target in "/orders/13", "/files/admin", "/files/secret", "/files/secret/":
        assert app.signed(key, target).status == 403, target
    assert app.signed(key, "/files/public/").status == 200
    other_order = list(sign(key, ORIGIN + "/orders/2", "shop")["headers"].items())
    for headers in [], [("Authorization", "Bearer ")], SIGNED, other_order:
        reply = app.send("/orders/1", headers)
        assert (reply.status, reply.headers["WWW-Authenticate"]) == (401, "Bearer")


@pytest.mark.parametrize("library", ["python-async", "typescript"])
def test_rules_match_the_path_below_a_mount(library, drivers, cluster, api_key, ada):
    routes = [rule("/admin"), {"methods": ["GET"], "path": "/{*rest}", "public": True}]
    client = drivers(library).client([cluster.endpoint(REPLICA)], api_key)
    app = App(client, routes, mount="/api")
    assert app.send("/api/news").status == 200
    assert app.send("/api/admin").status == 401
    assert app.send("/api%2Fadmin").status in (400, 404)
    assert app.signed(ada[1], "/api/admin").status == 200


def test_the_host_comes_from_the_settings(app, ada):
    other = sign(ada[1], "https://other.example/orders/1", "shop")["headers"]
    assert app.send("/orders/1", [*other.items(), ("Host", "other.example")]).status == 401
    assert app.signed(ada[1], "/orders/1", origin=f"http://127.0.0.1:{app.port}").status == 401


def test_the_body_is_hashed_within_the_limit_and_passed_on(app, ada):
    key, largest = ada[1], b"x" * BODY_BYTES_MAX
    for body in b"", "é".encode(), largest, [], [b"one", b"two"], [largest[:-1], b"y"]:
        echo = app.signed(key, "/orders/1", "POST", body).echo
        assert echo["body"].encode() == (b"".join(body) if isinstance(body, list) else body)
    for body in largest + b"x", [largest, b"x"]:
        assert app.signed(key, "/orders/1", "POST", body).status == 413
    headers = sign(key, ORIGIN + "/orders/1", "shop", method="POST", data=b"one")["headers"]
    assert app.send("/orders/1", list(headers.items()), "POST", b"two").status == 401


def test_a_bearer_token_is_a_credential(app, cluster, driver):
    name = f"bearer-{driver.name}"
    token, body = create_api_key(cluster, name, ["shop:Write", "shop:Again"]), "x" * 300_000
    headers = [("Authorization", f"bearer {token}"), ("Content-Type", "text/plain")]
    echo = app.send("/orders/1", headers, "POST", body.encode()).echo
    assert echo["principal"].endswith(name) and echo["again"] and echo["body"] == body
    assert token not in echo["text"] + driver.log()
    assert app.send("/orders/1", headers).status == 403
    for bad in token[:-4], "a.b.c":
        assert app.send("/orders/1", [("Authorization", f"Bearer {bad}")]).status == 401


def test_an_outage_gets_503_and_its_cause_is_logged(driver, cluster, api_key, ada, scripted):
    lost = scripted(lambda _: refusal(400, "`consistency_token`: its writes were lost"))
    for endpoint, key, cause in [
        (f"http://127.0.0.1:{free_base_port()}", api_key, "no Writ node answered"),
        (cluster.endpoint(1), api_key[:-4], "refused the call with 401"),
        (lost.url, api_key, "its writes were lost"),
    ]:
        app = App(driver.client([endpoint], key), ROUTES)
        reply = app.signed(ada[1], "/orders/1")
        assert (reply.status, reply.text) == (503, "authorization is unavailable\n")
        assert app.send("/healthz").status == 200
        assert cause in driver.log() and key[-30:] not in driver.log()


def test_a_resource_over_the_limit_of_a_node_gets_400(app, ada):
    assert app.signed(ada[1], "/orders/" + "1" * 2048).status == 400


def test_a_rule_fills_its_resource_with_decoded_values(permissive):
    """The last request is the application's own check."""
    app, requests = permissive
    for target, resources in {
        "/orders/a%20%C3%A9+": ["order/a é+"],
        "/orders/100%25": ["order/100%"],
        "/pairs/%7Bother%7D/$&": ["pair/$&/{other}"],
        "/files/a/b.c": ["file/a/b.c"],
        "/files/a/": ["file/a/", "file/a"],
        "/files/": ["file/"],
    }.items():
        requests.clear()
        assert app.send(target + "?q=%2f..", SIGNED).status == 200, target
        assert [one["resource"] for one in requests[:-1]] == [ARN + one for one in resources]
        assert requests[0]["request"]["url"] == f"{ORIGIN}{target}?q=%2f.."


def test_a_request_without_a_rule_gets_403(permissive):
    app, requests = permissive
    for target in "/", "/orders", "/orders/", "/orders/1/items", "/healthz/x", "/x/orders/1":
        assert app.send(target, SIGNED).status == 403, target
    assert app.send("/orders/1", SIGNED, "DELETE").status == 403
    assert app.send("/healthz", SIGNED, "POST").status == 403
    assert requests == []


def test_an_ambiguous_request_gets_400(permissive):
    app, requests = permissive
    endings = r"""
        ../orders/13  ./a  a/..  a//b  /a  a\b  a;x  %2e%2e/a  a%2Fb  a%2fb  a%5Cb  %61dmin  %31
        %2D  %252F  %252e  %00  %0a  %C2%85  %ff  %C0%AF  %  %4  %zz  %+1  ..%20/a  ..%3Bx/a  ADMIN
        %5F  admin/  adm%C4%B1n  a?_method=DELETE  a?b=1;%5FMETHOD=PUT
    """.split()  # noqa: SIM905
    for target in ["/Orders/1", "/orders/1/", "/HEALTHZ", *(f"/files/{one}" for one in endings)]:
        assert app.send(target, SIGNED).status == 400, target
    for name in "X-HTTP-Method-Override", "X-Original-URL", "X_Writ_Principal", "Authorization":
        assert app.send("/orders/1", [*SIGNED, (name, "x")]).status == 400, name
    assert requests == []


def test_an_original_url_may_only_repeat_the_request(permissive):
    app, _ = permissive
    for path in "/healthz", "/orders/a%20b":
        for values, status in [
            ([path], 200),
            ([path + "?a=1"], 200),
            ([path + "?a=2"], 400),
            ([path, "/files/admin"], 400),
        ]:
            headers = [("X-Original-URL", value) for value in values]
            assert app.send(path + "?a=1", SIGNED + headers).status == status, values


def test_a_later_rule_may_spell_out_a_path_that_misses_an_earlier_one(driver, scripted):
    paths = ["/cat/{*id}", "/cat", "/admin", "/Admin", "/{page}", "/{*rest}"]
    app = App(driver.client([scripted(lambda _: allow()).url], "key"), [*map(rule, paths)])
    wanted = {"/cat": 200, "/Admin": 200, "/CAT": 400, "/ADMIN": 400, "/admin/": 400, "/a/b": 200}
    assert {path: app.send(path, SIGNED).status for path in wanted} == wanted


def test_a_rule_declares_no_key_absent_by_itself(driver, scripted):
    node = scripted(lambda _: allow())
    for resource in "*", ARN + "{id}":
        for option in {}, {"absent": ["s3:*"]}, {"absent": ["*"]}:
            app = App(driver.client([node.url], "key"), [rule("/{id}", resource=resource) | option])
            assert app.send("/1", SIGNED).status == 200
            sent = node.requests[-2]
            assert (sent["strict"], sent.get("absent", [])) == (True, option.get("absent", []))


def test_an_untyped_variable_also_needs_the_plain_spelling(app, permissive, ada):
    for id in "013", "+13", "%2013%20", "1_3", "13.", "1__3", "13.00", "+0_13.0":
        assert app.signed(ada[1], f"/orders/{id}").status == 403, id
    for id in "014", "-13", "13.5", "_", "+", "13a":
        assert app.signed(ada[1], f"/orders/{id}").status == 200, id

    app, requests = permissive
    id = uuid.UUID("abcdef01-2345-4678-9abc-def012345678")
    spellings = str(id).upper(), id.hex, id.urn, f"{{{id}}}"
    for target, resources in {
        **{f"/orders/{one}": {f"order/{one}", f"order/{id}"} for one in spellings},
        f"/orders/{id}": {f"order/{id}"},
        "/orders/-00": {"order/-00", "order/0"},
        "/orders/-07": {"order/-07", "order/-7"},
        "/pairs/01/02": {"pair/02/01", "pair/2/01", "pair/02/1", "pair/2/1"},
        "/files/07/": {"file/07/", "file/07", "file/7"},
    }.items():
        requests.clear()
        assert app.send(target, SIGNED).status == 200, target
        assert sorted(one["resource"] for one in requests[:-1]) == sorted(
            ARN + it for it in resources
        )


def test_text_has_one_reading_and_other_values_have_a_limit(driver, scripted):
    node, many = scripted(lambda _: allow()), "/{a}/{b}/{c}/{d}/{e}/{f}"
    routes = [rule(path, resource=ARN + "{id}") for path in ("/text/{id:text}", "/any/{id}")]
    app = App(driver.client([node.url], "key"), [*routes, rule(many, resource=ARN + many)])
    for target, status, checks in [
        ("/text/017", 200, 1),
        ("/text/%D9%A1", 200, 1),
        ("/any/%D9%A1", 400, 0),
        ("/01" * 5 + "/1", 200, 32),
        ("/01" * 6, 400, 0),
    ]:
        node.requests.clear()
        assert app.send(target, SIGNED).status == status, target
        assert sum(one["action"] == "shop:Read" for one in node.requests) == checks, target


def test_a_signature_covers_the_prefix_that_a_proxy_strips(driver, cluster, api_key, ada):
    client, public = driver.client([cluster.endpoint(REPLICA)], api_key), ORIGIN + "/api"
    apps = [(App(client, ROUTES, origin=public), "")]
    if driver.name == "python-async":
        # FastAPI's `root_path` leaves the path stripped, and that of uvicorn does not.
        for origin, restored in itertools.product([ORIGIN, public], ["", "/api"]):
            apps.append((App(client, ROUTES, origin=origin, root_path="/api"), restored))
    for app, restored in apps:
        for url, status in (public, 200), (ORIGIN, 401), (public + "/api", 401):
            headers = sign(ada[1], url + "/orders/1", "shop")["headers"]
            assert app.send(restored + "/orders/1", list(headers.items())).status == status, url


def test_a_bad_rule_or_origin_fails_at_the_start(driver):
    client = driver.client(["http://127.0.0.1:1"], "key")
    paths = ["a", "/a//b", "/a/../b", "/a%20", "/a*", "/a{b}", "/{}", "/{*a}/b", "/{a}/{a}"]
    paths += ["/{a:float}", "/{*a:int}", "/{a:int}/{a}"]
    resources = ["{a}", "arn:aws:shop::{a}:x", ARN + "{b}", ARN + "{a", ARN + "{*a}"]
    rules = [
        *(rule(path) for path in paths),
        *(rule("/{a}", resource=resource) for resource in resources),
        *(rule("/", methods=methods) for methods in ([], ["get"])),
        *(rule("/", action) for action in ("", "Read", "shop:*")),
    ]
    origins = ["shop.example", "https://", ORIGIN + "/shop?a", ORIGIN + "//shop"]
    for origin, routes in [*((ORIGIN, [one]) for one in rules), *((one, []) for one in origins)]:
        reply = client.serve(origin=origin, routes=routes, body_bytes_max=1)
        assert reply.get("error") == "invalid", (origin, routes)


def test_asgi_guards_a_websocket_handshake(installed, monkeypatch, scripted):
    monkeypatch.syspath_prepend(installed("python"))
    library, asgi = map(importlib.import_module, ["writ_client", "writ_client.asgi"])
    node, sent = scripted(lambda _: allow()), []

    async def send(message):
        sent.append(message["type"])

    async def accept(_scope, _receive, send):
        await send({"type": "websocket.accept"})

    async def connect():
        async with library.AsyncClient(node.url, "key") as client:
            routes = [asgi.Route("GET", "/feed", "shop:Read", "*")]
            settings = {"client": client, "origin": ORIGIN, "routes": routes}
            app = asgi.WritMiddleware(accept, **settings)
            bearer = [(b"authorization", b"Bearer token")]
            for path, headers in (b"/feed", bearer), (b"/feed", []), (b"/other", bearer):
                await app({"type": "websocket", "raw_path": path, "headers": headers}, None, send)
            app = asgi.WritMiddleware(accept, **settings, subject=lambda _: {"bearer_token": "a"})
            await app({"type": "websocket", "raw_path": b"/feed", "headers": []}, None, send)

    asyncio.run(connect())
    assert sent == ["websocket.accept", "websocket.close", "websocket.close", "websocket.accept"]
