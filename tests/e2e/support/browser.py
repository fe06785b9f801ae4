"""Fixtures that drive the console in Chromium. `conftest.py` registers them."""

import os
import shlex
from pathlib import Path

import pytest

from support import programs

TIMEOUT_MS = 60_000
# Chromium resolves no name but localhost, so its own services cannot reach the network.
FLAGS = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"]
# A page lives too briefly to repay V8's optimizing compilers.
FLAGS += ["--js-flags=--no-turbofan --no-maglev --single-threaded-gc --min-semi-space-size=32"]
# These features prepare a process or a compositor for each navigation.
UNUSED_FEATURES = "RenderDocument,SpareRendererForSitePerProcess"


def launcher(directory: Path) -> Path:
    """Returns a script that starts Chromium's headless shell, which draws no browser window."""
    program = programs.from_system("chromium-headless-shell", "chromium-headless-shell")
    # As root, Chromium raises its own priority, and the tests beside it time out.
    limit = ["setpriv", "--bounding-set=-sys_nice"] if os.geteuid() == 0 else []
    script = directory / "chromium"
    # A second flag would replace Playwright's own list of features.
    arguments = f'"${{@/#--disable-features=/--disable-features={UNUSED_FEATURES},}}"'
    command = shlex.join([*limit, program, "--disable-gpu"])
    script.write_text(f"#!/usr/bin/env bash\nexec {command} {arguments}\n")
    script.chmod(0o755)
    return script


@pytest.fixture(scope="module")
def chromium(nothing_from_this_machine, tmp_path_factory):
    from playwright.sync_api import expect, sync_playwright

    program = launcher(tmp_path_factory.mktemp("browser"))
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=FLAGS)
        yield browser
        browser.close()


@pytest.fixture
def new_page(chromium):
    """Opens pages with separate cookies. A script error or CSP violation fails the test."""
    contexts, errors = [], []

    def note_violation(message):
        if "Content Security Policy" in message.text:
            errors.append(message.text)

    def open_page(**options):
        contexts.append(chromium.new_context(**options))
        page = contexts[-1].new_page()
        page.set_default_timeout(TIMEOUT_MS)
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", note_violation)
        return page

    yield open_page
    for context in contexts:
        context.close()
    assert not errors


def assert_accessible(page):
    """Fails if axe-core finds a serious or critical violation. The page needs JavaScript on."""
    from axe_playwright_python.sync_playwright import Axe

    if not page.evaluate("'loadAxe' in window"):
        # The page keeps the script for its later documents, which saves its transfer and parsing.
        script = f"void (window.loadAxe = function () {{ {Axe().axe_script}\n}})"
        page.add_init_script(script)
        page.evaluate(script)
    violations = page.evaluate(
        "loadAxe(), axe.run({resultTypes: ['violations']}).then(it => it.violations)"
    )
    serious = [
        (violation["id"], [node["html"] for node in violation["nodes"]])
        for violation in violations
        if violation["impact"] in ("serious", "critical")
    ]
    assert not serious, f"{page.url}: {serious}"
