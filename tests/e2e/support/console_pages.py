"""Helpers for the tests of console pages. Set WRIT_SCREENSHOTS to a directory to save pages."""

import json
import os

from support.browser import assert_accessible
from support.sign_in import Client, console

# If a page fails to escape this, it gains an element named `xss`.
MARKUP = "'\"></textarea></title><xss>"
DESKTOP = {"width": 1280, "height": 800}
PHONE = {"width": 360, "height": 740}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def allow(*actions, resource="*"):
    return {"Effect": "Allow", "Action": actions, "Resource": resource}


def signed_in(cluster, name):
    client = Client(cluster)
    assert client.sign_in(name).status_code == 303
    return client


def page_of(client, new_page):
    """Opens a page in a client's session."""
    page, origin = new_page(viewport=DESKTOP), console(client.cluster, 1).removesuffix("console/")
    cookies = client.http.cookies
    page.context.add_cookies([{"name": c.name, "value": c.value, "url": origin} for c in cookies])
    return page


def press(page, name, role="button", within="main"):
    with page.expect_navigation():
        page.locator(within).get_by_role(role, name=name, exact=True).click()


def inspect(page, name):
    """Checks escaping, accessibility and the layout at phone width."""
    assert page.locator("xss").count() == 0, name
    assert_accessible(page)
    if directory := os.environ.get("WRIT_SCREENSHOTS"):
        for scheme, size in [("dark", DESKTOP), ("light", DESKTOP), ("light", PHONE)]:
            page.emulate_media(color_scheme=scheme)
            page.set_viewport_size(size)
            page.screenshot(
                path=f"{directory}/{scheme}-{size['width']}/{name.replace('/', '-')}.png"
            )
    page.set_viewport_size(PHONE)
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"], name
    page.set_viewport_size(DESKTOP)
