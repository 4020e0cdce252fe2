"""The browser for the tests of the web page.

SPDX-License-Identifier: Apache-2.0
"""
import pytest


@pytest.fixture(scope="module")
def chromium():
    with pytest.importorskip("browser", reason="Debian's python3-selenium is not installed").Browser() as browser:
        yield browser


@pytest.fixture
def page(chromium):
    """A new login as admin. The test fails if the page throws."""
    chromium.emulate(1280, 900)
    chromium.log_in(pytest.importorskip("browser").link())
    yield chromium
    assert chromium.errors() == []
