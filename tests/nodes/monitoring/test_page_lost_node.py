"""The cards on the web page's overview mend what a lost node has left behind.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import needs
from standbys import needs_btrfs, places, serve

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("chromedriver")]


@needs_btrfs
def test_the_card_of_data_on_a_dead_node_promotes_its_copy(page):
    serve("kept")
    first, second = places("kept")
    first.playground("crash")
    page.sees(f"the data of kept.1 is on {first}", ".problems")
    page.click("Promote the copy", ".problems button")
    page.sees(f"will start on {second}", "dialog")
    page.click("Promote", "dialog button")
    second.container("kept")
    page.counts(0, "dialog")
