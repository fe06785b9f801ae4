"""The book holds every page of the manual, its links resolve, and its search and diagrams work."""

import functools
import re
import subprocess
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
from playwright.sync_api import expect
from support import programs
from support.cluster import ROOT

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")

BUILD = ROOT / "deploy/book/build"


def test_the_contents_list_every_page_in_the_order_of_the_index(book):
    contents = Page(book / "toc.html").links
    for page in (ROOT / "docs").rglob("*.md"):
        assert str(page.relative_to(ROOT).with_suffix(".html")) in contents
    rows = re.findall(r"^\| \[.*?\]\((.*?)\.md\)", (ROOT / "docs/README.md").read_text(), re.M)
    indexed = [str((book / "docs" / f"{row}.html").resolve().relative_to(book)) for row in rows]
    assert [link for link in contents if link in indexed] == indexed


def test_every_link_resolves_inside_the_book(book):
    read, broken = functools.cache(Page), []
    # The error page has a <base> for a web server.
    for path in set(book.rglob("*.html")) - {book / "404.html"}:
        for link in read(path).links:
            url = urlsplit(link)
            if url.scheme:
                continue
            target = (path.parent / unquote(url.path)).resolve() if url.path else path
            exists = target.is_relative_to(book) and target.is_file()
            if not exists or (url.fragment and unquote(url.fragment) not in read(target).ids):
                broken.append(f"{path.relative_to(book)}: {link}")
    assert not broken


def test_the_search_finds_a_term_and_opens_its_page(book, new_page):
    page = new_page()
    page.goto((book / "index.html").as_uri() + "?search=doubted writes")
    page.locator("#mdbook-searchresults a[href*='administer/conflicts.html']").first.click()
    expect(page.locator("main h1")).to_have_text("Conflicts")


def test_a_diagram_is_drawn_without_a_network(book, new_page):
    page = new_page(offline=True)
    page.goto((book / "index.html").as_uri())
    expect(page.locator(".mermaid svg")).to_contain_text("Read replica")


def test_a_link_to_a_source_file_shows_that_file(book, new_page):
    page = new_page()
    page.goto((book / "docs/reference/security-tests.html").as_uri())
    page.locator("main a[href$='.py.html']").first.click()
    expect(page.locator("pre")).to_contain_text("def test_")


def test_the_build_keeps_a_directory_that_is_not_a_book(tmp_path):
    (tmp_path / "notes").touch()
    done = subprocess.run([BUILD, tmp_path], capture_output=True, text=True)
    assert done.returncode == 1 and "is not a book" in done.stderr
    assert (tmp_path / "notes").exists()


@pytest.fixture(scope="module")
def book(tmp_path_factory) -> Path:
    programs.require_user_installers()
    directory = tmp_path_factory.mktemp("book").resolve()
    done = subprocess.run([BUILD, directory], capture_output=True, text=True)
    # mdBook only warns about text that it drops, such as a <placeholder> outside code.
    assert done.returncode == 0 and "WARN" not in done.stderr, done.stdout + done.stderr
    return directory


class Page(HTMLParser):
    """The ids of an HTML file, and the addresses that it links to or loads."""

    def __init__(self, path: Path):
        super().__init__()
        self.ids, self.links = set(), []
        self.feed(path.read_text())

    def handle_starttag(self, tag, attrs):
        self.ids.update(value for name, value in attrs if name == "id")
        self.links += [value for name, value in attrs if name in ("href", "src")]
