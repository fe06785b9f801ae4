"""Fixtures of the tests that use the demo company behind nginx."""

import pytest
from support.demo_site import demo_site


@pytest.fixture(scope="module")
def site(tmp_path_factory, nothing_from_this_machine, dev_environment):
    with demo_site(tmp_path_factory.mktemp("site"), dev_environment) as site:
        yield site


@pytest.fixture
def page(site, new_page):
    """A browser in which the demo's administrator has signed in."""
    return site.sign_in(site.visitor(new_page))


@pytest.fixture
def browser_of(site, new_page):
    return lambda user, password="": site.sign_in(site.visitor(new_page), user, password)
