"""Signs in through each proxy of examples/sign-in, with oauth2-proxy and `oidc-provider`."""

import contextlib
import http.client
import json
import re
import secrets
import shutil

import pytest
import requests
from support import programs
from support.cluster import START_SECONDS, eventually
from support.gateways import EXAMPLES, allow, echo_backend, open_site, proxy_command, send

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")

HEADER = "X-Auth-Request-User"
ALICE, BOB = (f"arn:aws:iam::123456789012:user/{name}" for name in ("alice", "bob"))
# Each forgery, and the proxies at which it gets a signed-in user refused.
FORGERIES = {
    "once": ([(HEADER, "bob")], ""),
    "lower case": ([(HEADER.lower(), "bob")], ""),
    "repeated": ([(HEADER, "bob"), (HEADER, "bob")], ""),
    "underscores": ([("X_Auth_Request_User", "bob")], "caddy traefik envoy"),
    "in Connection": ([(HEADER, "bob"), ("Connection", HEADER)], "caddy"),
    "in a second Connection": (
        [(HEADER, "bob"), ("Connection", "keep-alive"), ("Connection", HEADER)],
        "caddy",
    ),
    "underscores and Connection": (
        [("X_Auth_Request_User", "bob"), ("Connection", HEADER)],
        "caddy traefik envoy",
    ),
    "principal": ([("X-Writ-Principal", BOB)], "caddy traefik envoy"),
    "principal in Connection": ([("Connection", "X-Writ-Principal")], "caddy"),
}


@pytest.fixture(scope="module")
def site(tmp_path_factory, nothing_from_this_machine):
    config = EXAMPLES / "sign-in/writ.toml"
    with open_site(tmp_path_factory.mktemp("writ"), "--config", config) as site:
        site.user("alice", allow("shop:ReadPage", "arn:aws:shop:::page/orders/*"))
        site.user("bob", allow("shop:*"))
        yield site


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    """The directory of the test provider of examples/documents, with its packages."""
    directory = tmp_path_factory.mktemp("sign-in") / "provider"
    shutil.copytree(EXAMPLES / "documents/provider", directory)
    programs.npm(directory, "ci", "--ignore-scripts")
    return directory


@pytest.fixture(scope="module", params=["caddy", "traefik", "envoy"])
def proxy(request, site, provider):
    """Yields the proxy's name and port."""
    name, secret = request.param, secrets.token_hex(16)
    port, provider_port, oauth2_port = (next(site.ports) for _ in range(3))
    directory = site.servers.directory / name
    oauth2_proxy = programs.from_conda("oauth2-proxy=7", "oauth2-proxy")
    with contextlib.ExitStack() as stack:
        backend = stack.enter_context(echo_backend())
        ports = {"8080": port, "8401": provider_port, "4180": oauth2_port, "9000": backend}
        ports |= {"7400": site.replica.port, "7401": site.replica.port + 1}
        shutil.copytree(EXAMPLES / "sign-in", directory)
        for path in directory.iterdir():
            path.write_text(
                re.sub("|".join(ports), lambda old: str(ports[old[0]]), path.read_text())
            )
        shutil.copy(site.replica.data_dir / "ca.pem", directory)

        def run(command, port, **env):
            stack.enter_context(programs.running(command, directory, port, env))

        run(
            ["node", provider / "provider.mjs"],
            provider_port,
            PORT=str(provider_port),
            CLIENT_ORIGIN=f"http://127.0.0.1:{port}",
            CLIENT_SECRET=secret,
        )
        run(
            [oauth2_proxy, "--config", "oauth2-proxy.cfg"],
            oauth2_port,
            OAUTH2_PROXY_CLIENT_SECRET=secret,
            OAUTH2_PROXY_COOKIE_SECRET=secrets.token_hex(16),
        )
        run(proxy_command(name, directory), port, WRIT_GATEWAY_KEY=site.gateway.api_key)
        # Traefik listens before it has loaded its routes.
        eventually(lambda: get(port, "/orders/1").status != 404, START_SECONDS, "routes")
        yield name, port


def get(port, uri, *headers):
    """Takes the headers as pairs, so that a name can repeat."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        client.putrequest("GET", uri)
        for header in headers:
            client.putheader(*header)
        client.endheaders()
        reply = client.getresponse()
        reply.text = reply.read().decode()
        return reply


def sign_in(port, account):
    """Returns the session's header, and the status of the page that began the sign-in."""
    url = f"http://127.0.0.1:{port}/orders/1?a=1&b=2"
    with requests.Session() as browser:
        form = browser.get(url, timeout=60)
        page = browser.post(form.url, {"account": account}, timeout=60)
        assert page.url == url
        return ("Cookie", f"_oauth2_proxy={browser.cookies['_oauth2_proxy']}"), page.status_code


def identity(reply):
    """The backend's headers that name a user or hold the gateway's key."""
    assert reply.status == 200, reply.text
    headers = json.loads(reply.text)["headers"]
    return sorted(value for name, value in headers if re.match("x.(writ|auth.request)", name))


def test_a_signed_in_user_passes_as_itself(proxy):
    _, port = proxy
    (alice, first_page), (bob, _) = sign_in(port, "alice"), sign_in(port, "bob")
    assert first_page == 200
    assert identity(get(port, "/orders/1", alice)) == ["alice", ALICE]
    assert identity(get(port, "/admin", bob)) == [BOB, "bob"]
    assert get(port, "/admin", alice).status == 403
    assert identity(send(port, "POST", "/orders/1", dict([bob]), "a=1")) == [BOB, "bob"]
    assert send(port, "POST", "/orders/1", dict([alice]), "a=1").status == 403
    assert sign_in(port, "stranger")[1] == 403


def test_the_backend_gets_no_credential(proxy):
    _, port = proxy
    reply = get(port, "/orders/1", sign_in(port, "alice")[0])
    assert not {"cookie", "authorization"} & dict(json.loads(reply.text)["headers"]).keys()


def test_a_clients_own_header_is_overwritten_or_refused(proxy):
    name, port = proxy
    alice, _ = sign_in(port, "alice")
    for forgery, (headers, refusing) in FORGERIES.items():
        reply = get(port, "/orders/1", alice, *headers)
        if name in refusing:
            assert reply.status == 403, forgery
        else:
            assert identity(reply) == ["alice", ALICE], forgery
        assert get(port, "/admin", alice, *headers).status == 403, forgery


def test_a_clients_own_header_is_no_session(proxy):
    _, port = proxy
    # oauth2-proxy answers 200 to /ping, /ready and /robots.txt without a session.
    for uri in "/orders/1", "/ping", "/ready", "/robots.txt", "/../ping", "/oauth2/../orders/1":
        for forgery, (headers, _) in FORGERIES.items():
            for cookie in [], [("Cookie", "_oauth2_proxy=bob")]:
                assert get(port, uri, *headers, *cookie).status in (301, 302, 403), (uri, forgery)


def test_a_disabled_user_is_refused_on_the_next_request(site, proxy):
    _, port = proxy
    alice, _ = sign_in(port, "alice")
    assert get(port, "/orders/1", alice).status == 200
    site.writer.writ("user", "disable", "alice")
    try:
        assert get(port, "/orders/1", alice).status == 403
    finally:
        site.writer.writ("user", "enable", "alice")
