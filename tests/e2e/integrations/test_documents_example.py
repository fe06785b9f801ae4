"""Starts examples/documents with its one command, and follows its guide in Chromium.

The tests share one run, which the last one stops. Only the test of the guide changes alice.
"""

import contextlib
import os
import re
import signal
import stat
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest
from playwright.sync_api import expect
from support import nodes, programs
from support.browser import assert_accessible
from support.cluster import ROOT, STOP_SECONDS, binary, end, eventually, free_base_port, is_free
from support.gateways import deny, document, send
from support.shell_blocks import blocks, paste

EXAMPLE = ROOT / "examples/documents"
GUIDE = "docs/start/web-application.md"
INSTALL_SECONDS = 600
REFUSED = "Writ refused this request"
# The test data: each fourth document is alice's or carol's, and each seventh is confidential.
ALL = set(range(1, 49))
OF_ALICE, OF_BOB, OF_CAROL = set(range(1, 49, 4)), set(range(2, 49, 2)), set(range(3, 49, 4))
CONFIDENTIAL = set(range(7, 49, 7))
ARN = "arn:aws:iam::123456789012:user/{}"


@dataclass
class Demo:
    process: subprocess.Popen
    directory: Path
    port: int

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    @property
    def data(self):
        return self.directory / "documents-demo"

    def shell(self, commands):
        done = paste(f"set +x; . documents-demo/writ/env\n{commands}", self.directory)
        assert done.returncode == 0, done.stdout


@contextlib.contextmanager
def running(directory, port):
    programs.require_user_installers()
    (command,) = blocks(GUIDE, "Run it")
    log = directory / "run.log"
    log.unlink(missing_ok=True)
    env = {"PATH": f"{binary().parent}:{os.environ['PATH']}"}
    process = nodes.start([ROOT / command.strip(), "--port", str(port)], log, env, directory)
    demo = Demo(process, directory, port)

    def prints_its_url():
        assert process.poll() is None, log.read_text()
        return f"Open {demo.url} " in log.read_text()

    try:
        eventually(prints_its_url, INSTALL_SECONDS, "the example starts")
        nodes.watch(demo.data / "writ.log").writers.append(process)
        yield demo
    finally:
        end(process)


@pytest.fixture(scope="module")
def demo(tmp_path_factory, nothing_from_this_machine):
    with running(tmp_path_factory.mktemp("documents"), free_base_port()) as demo:
        yield demo


def sign_in(page, demo, account, path="/"):
    page.goto(demo.url + path)
    page.get_by_role("button", name=account).click()
    page.wait_for_url(demo.url + path)
    return page


def cookie(page):
    pairs = (f"{one['name']}={one['value']}" for one in page.context.cookies())
    return {"Cookie": "; ".join(pairs)}


def post(page, demo, path, body, origin=None):
    headers = cookie(page) | {"Origin": demo.url if origin is None else origin}
    return send(demo.port, "POST", path, {k: v for k, v in headers.items() if v}, body).status


def assert_lists(page, demo, expected):
    """Follows the links through all pages, and compares the rows and the counts."""
    newest_first = sorted(expected, reverse=True)
    pages = [newest_first[first : first + 10] for first in range(0, len(expected), 10)]
    page.goto(demo.url)
    for number, rows in enumerate(pages, 1):
        if number > 1:
            page.get_by_role("link", name="Next").click()
            page.wait_for_url(f"{demo.url}/?page={number}")
        assert page.locator("h1").inner_text() == f"{len(expected)} documents"
        assert page.locator("nav span").inner_text() == f"Page {number} of {len(pages)}"
        links = page.locator("tbody a").evaluate_all("links => links.map(link => link.pathname)")
        assert links == [f"/documents/{row}" for row in rows]
    assert page.get_by_role("link", name="Next").count() == 0


def test_the_guide_changes_the_list_and_then_locks_the_user_out(demo, new_page):
    def follow(section):
        (commands,) = blocks(GUIDE, section)
        demo.shell(commands)

    page = sign_in(new_page(), demo, "alice")
    for section, shared in (None, OF_BOB), ("Change a team", OF_CAROL), ("Change a policy", ALL):
        if section:
            follow(section)
        expected = OF_ALICE | (shared - CONFIDENTIAL)
        assert re.search(rf"(sees|has) {len(expected)} ", (ROOT / GUIDE).read_text())
        assert_lists(page, demo, expected)
        opens = {
            n for n in ALL if send(demo.port, "GET", f"/documents/{n}", cookie(page)).status == 200
        }
        assert opens == expected

    follow("Disable a user")
    assert page.reload().status == 403
    assert page.locator("h1").inner_text() == REFUSED
    assert send(demo.port, "GET", "/oauth2/auth", cookie(page)).status == 202
    assert post(page, demo, "/documents/1/edit", "title=late") == 403

    demo.shell("writ user enable alice")
    assert page.reload().status == 200


def test_a_policy_on_a_tag_that_documents_lack_changes_nothing(demo, new_page):
    archived = {"StringEquals": {"aws:ResourceTag/state": "archived"}}
    policy = f"--policy-name archive --policy-document '{document(deny('*', Condition=archived))}'"
    demo.shell(f"aws iam put-user-policy --user-name bob {policy}; writ wait")
    assert_lists(sign_in(new_page(), demo, "bob"), demo, OF_BOB | (OF_ALICE - CONFIDENTIAL))


def test_the_guide_quotes_the_example():
    sources = {"python": "*.py", "toml": "writ.toml", "json": "account.json"}
    excerpts = re.findall(r"```(python|toml|json)\n(.*?)```", (ROOT / GUIDE).read_text(), re.DOTALL)
    assert {language for language, _ in excerpts} == set(sources)
    for language, excerpt in excerpts:
        source = "".join(path.read_text() for path in EXAMPLE.glob(sources[language]))
        for line in excerpt.splitlines():
            assert line.strip() in source


def test_forged_headers_change_nothing(demo, new_page):
    forged = {
        "X-Auth-Request-User": "carol",
        "X_Auth_Request_User": "carol",
        "X-Writ-Principal": ARN.format("carol"),
        "X_Writ_Principal": ARN.format("carol"),
    }
    # Without a session, the browser still arrives at the provider.
    page = sign_in(new_page(extra_http_headers=forged), demo, "bob")
    assert page.locator("#user").inner_text() == "bob"
    assert_lists(page, demo, OF_BOB | (OF_ALICE - CONFIDENTIAL))
    for more in {}, {"Connection": "X-Auth-Request-User, X-Writ-Principal"}:
        for path, status in ("/documents/2", 200), ("/documents/3", 404):
            assert send(demo.port, "GET", path, forged | more).status == 302
            reply = send(demo.port, "GET", path, forged | more | cookie(page))
            assert reply.status == status


def test_only_the_sign_in_has_a_port(demo):
    assert stat.S_IMODE(demo.data.stat().st_mode) == 0o700
    sockets = {path.stem for path in demo.data.iterdir() if path.is_socket()}
    assert sockets == {"application", "oauth2-proxy", "permission"}
    for path in "/gateway-key.conf", "/static/../gateway-key.conf", "/static/..%2fapplication.key":
        assert send(demo.port, "GET", path).status == 302


def test_a_user_that_writ_lacks_is_refused_and_can_switch_accounts(demo, new_page):
    page = sign_in(new_page(), demo, "stranger", "/?page=2&from=link")
    assert page.locator("h1").inner_text() == REFUSED
    page.get_by_role("link", name="Sign out").click()
    assert_accessible(page)
    page.get_by_role("button", name="bob").click()
    expect(page.locator("#user")).to_have_text("bob")


def test_an_owner_creates_and_edits_and_markup_stays_text(demo, new_page):
    markup = '"></textarea><script>throw 1</script><b>bold</b>'
    page = sign_in(new_page(), demo, "carol")
    page.get_by_role("link", name="New document").click()
    expect(page.locator("option")).to_have_text(["acme/sales"])
    page.get_by_label("Title").fill(markup)
    page.get_by_label("Text").fill(markup)
    page.get_by_label("Confidential").check()
    page.get_by_role("button", name="Save").click()
    expect(page.locator("h1, article")).to_have_text([markup, markup])
    assert_accessible(page)

    page.get_by_role("link", name="Edit").click()
    expect(page.get_by_label("Title")).to_have_value(markup)
    expect(page.get_by_label("Text")).to_have_value(markup)
    assert_accessible(page)
    page.get_by_label("Text").fill("changed")
    page.get_by_role("button", name="Save").click()
    expect(page.locator("article")).to_have_text("changed")
    expect(page.locator(".confidential")).to_be_visible()

    page.goto(demo.url)
    assert page.locator("tbody a").first.inner_text() == markup
    assert_accessible(page)


def test_a_write_needs_the_permission_and_the_applications_own_form(demo, new_page):
    page = sign_in(new_page(), demo, "bob", "/documents/1")
    assert page.locator("article").inner_text() == "This is test document 1."
    assert page.get_by_role("link", name="Edit").count() == 0
    assert post(page, demo, "/documents/1/edit", "title=x") == 403
    assert post(page, demo, "/documents/3/edit", "title=x") == 404
    for team in "acme/sales", "globex/design":
        assert post(page, demo, "/new", f"title=x&team={team}") == 403
    assert post(page, demo, "/documents/2/edit", "title=+") == 400
    for origin in "", "null", f"http://127.0.0.1:{demo.port + 1}":
        assert post(page, demo, "/documents/2/edit", "title=x", origin) == 403
    assert post(page, demo, "/documents/2/edit", "title=x") == 303
    for path, status in ("/?page=x", 400), ("/?page=99", 200), (f"/documents/{2**63}", 404):
        assert send(demo.port, "GET", path, cookie(page)).status == status


def test_an_owner_moves_a_document_only_within_the_tenant(demo, new_page):
    bob, carol = sign_in(new_page(), demo, "bob"), sign_in(new_page(), demo, "carol")
    for team, status, for_carol in [
        ("acme/sales", 200, 200),
        ("globex/design", 403, 200),
        ("acme/design", 200, 404),
    ]:
        bob.goto(f"{demo.url}/documents/10/edit")
        bob.get_by_label("Team").select_option(team)
        with bob.expect_navigation() as navigation:
            bob.get_by_role("button", name="Save").click()
        assert navigation.value.status == status
        assert send(demo.port, "GET", "/documents/10", cookie(carol)).status == for_carol


def test_a_share_reaches_a_user_or_a_group_of_the_same_tenant(demo, new_page):
    bob, carol, dave = (sign_in(new_page(), demo, name) for name in ("bob", "carol", "dave"))

    def get(page, path):
        return send(demo.port, "GET", path, cookie(page))

    for grantee in "user/carol", "group/reviewers", "":
        for number in 6, 14:
            body = f"grantees=user/dave+{grantee}"
            assert post(bob, demo, f"/documents/{number}/share", body) == 303
        listed = re.findall(r"/documents/(\d+)", get(carol, "/shared").text)
        assert listed == (["6"] if grantee else [])
        assert get(carol, "/documents/6").status == (200 if grantee else 404)
        assert post(carol, demo, "/documents/6/share", "public=on") == (403 if grantee else 404)
    assert "<h1>0 documents" in get(dave, "/").text
    assert get(dave, "/documents/6").status == 404
    assert post(bob, demo, "/documents/6/share", "grantees=carol") == 400


def test_a_public_link_works_until_it_is_withdrawn_or_confidential(demo, new_page):
    page = sign_in(new_page(), demo, "bob", "/documents/8")
    page.get_by_label("Public link").check()
    page.get_by_role("button", name="Share").click()
    link = page.locator("#link").get_attribute("href")
    assert "This is test document 8." in send(demo.port, "GET", link).text
    assert send(demo.port, "GET", "/public/8").status == 404
    for form, body, status in [
        ("edit", "title=x&confidential=on", 404),
        ("edit", "title=x", 200),
        ("share", "grantees=", 404),
    ]:
        assert post(page, demo, f"/documents/8/{form}", body) == 303
        forged = {"X-Writ-Principal": ARN.format("bob")}
        assert send(demo.port, "GET", link, forged).status == status
    assert link not in (demo.data / "application.log").read_text()


def test_a_signal_stops_every_server_and_the_next_run_keeps_the_data(demo, new_page):
    def assert_stops(run, number):
        assert processes_in(run.data)
        run.process.send_signal(number)
        assert run.process.wait(STOP_SECONDS) == 0
        assert not processes_in(run.data)
        assert all(map(is_free, range(run.port, run.port + 24)))

    assert post(sign_in(new_page(), demo, "bob"), demo, "/documents/4/edit", "title=Kept") == 303
    assert_stops(demo, signal.SIGTERM)
    logs = "".join(path.read_text() for path in demo.directory.rglob("*.log"))
    root_key = re.search("SECRET_ACCESS_KEY=(.*)", (demo.data / "writ/env").read_text())[1]
    gateway_key = (demo.data / "gateway-key.conf").read_text().split()[-1].rstrip(";")
    keys = root_key, gateway_key, (demo.data / "application.key").read_text()
    assert not any(key in logs for key in keys)

    with running(demo.directory, demo.port) as again:
        page = sign_in(new_page(), again, "bob", "/documents/4")
        assert page.locator("h1").inner_text() == "Kept"
        assert_stops(again, signal.SIGINT)


def processes_in(directory):
    """The processes that have the directory as their working directory."""
    found = []
    for link in Path("/proc").glob("[0-9]*/cwd"):
        with contextlib.suppress(OSError):
            if link.readlink() == directory:
                found.append(link.parent.name)
    return found
