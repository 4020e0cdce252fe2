"""Working in the logs on the web page: older lines, a search and its surroundings, a moment, and a node that is down.

The last test kills node2.

SPDX-License-Identifier: Apache-2.0
"""
import time

import pytest

from harness import BUSYBOX, Matching, eventually, needs, node1, node2

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs("chromedriver")]


def create(name, node, script, options=""):
    node1.skep(f"service create -d --name {name} --stop-signal KILL --constraint node.hostname=={node.name} {options} {BUSYBOX} sh -c",
               f"{script}; exec sleep 999")


def wait_for(name, line):
    eventually(lambda: node1.skep(f"service logs --raw --tail 1 {name}"), line)


def texts(page):
    return page.text(".line > span").split("\n")


def numbers(first, last):
    return [str(number) for number in range(first, last + 1)]


@pytest.fixture(scope="module", autouse=True)
def long_log():
    create("long", node2, r"seq 1000; printf '\377 GRÖSSE ÜBERSCHRITTEN\n'; seq 1001 7000")
    wait_for("long", "7000")


def test_lines_have_dates(page):
    page.go("services/long/logs")
    page.sees("7000", ".line:last-child")
    assert page.text(".line:last-child time") == Matching(r"^[A-Z][a-z]{2} \d+, \d\d:\d\d:\d\d$")


def test_older_lines_lead_back_beyond_those_loaded_without_a_gap(page):
    page.go("services/long/logs")
    page.sees("7000", ".line:last-child")
    first = 6501
    while first > 1900:  # the view has loaded the last 5000
        assert texts(page)[0] == str(first)
        page.click("Older lines")
        eventually(lambda: texts(page), numbers(first - 249, first + 250))
        first -= 249
    page.click("Newer lines")
    eventually(lambda: texts(page), numbers(first + 250, first + 749))
    page.click("Show the newest")
    page.sees("7000", ".line:last-child")


def test_a_search_ignores_case_in_any_script_and_a_click_shows_the_surroundings(page):
    page.go("services/long/logs")
    page.paste("input[type=search]", "überschritten")
    page.click("Search the last week")
    page.sees("ÜBERSCHRITTEN", "mark")
    page.counts(1, ".line")
    page.click("ÜBERSCHRITTEN", "mark")
    eventually(lambda: texts(page), [*numbers(752, 1000), "\ufffd GRÖSSE ÜBERSCHRITTEN", *numbers(1001, 1250)])
    page.sees("ÜBERSCHRITTEN", ".marked")
    assert is_in_sight(page, ".marked")
    page.click("Back to the matches")
    page.counts(1, ".line")
    page.paste("input[type=search]", "über.*")
    page.click("Search the last week")
    page.sees("No line matches.", ".log")


def is_in_sight(page, selector):
    return page.execute_script("""const [box, row] = [".log", arguments[0]].map((one) => document.querySelector(one).getBoundingClientRect());
        return box.top <= row.top && row.bottom <= box.bottom""", selector)


def test_an_address_with_a_moment_opens_the_lines_of_a_former_task_around_it(page):
    create("night", node1, "seq 400; until [ -e /go ]; do sleep 0.1; done; seq 401 800")
    wait_for("night", "400")
    moment_ms = int(time.time() * 1000)
    node1.skep("exec night touch /go")
    wait_for("night", "800")
    node1.skep("service scale night=0")
    eventually(lambda: node1.tasks("night"), [])
    eventually(lambda: node1.skep("service logs --raw --grep 800 night"), "800")
    page.go(f"services/night/logs/{moment_ms}")
    eventually(lambda: texts(page), numbers(151, 650))
    assert page.text(".moment + .line") == Matching(r"^night\.1 \(former\)\n401$")
    assert is_in_sight(page, ".moment")
    page.click("Show the newest")
    page.sees("Nothing was written")
    assert page.current_url.endswith("/night/logs")


def test_an_answer_that_lacks_a_node_names_it_until_it_is_back(page):
    create("terminal", node2, "echo the cause", "--tty")
    eventually(lambda: node1.skep("service logs --raw terminal"), Matching("^the cause"))
    node2.playground("kill")
    for name in ("long", "terminal"):
        page.go(f"services/{name}/logs")
        page.paste("input[type=search]", "cause")
        for button in ("Search the last week", "Show the newest"):
            page.click(button)
            eventually(lambda: page.text("main .notice"), Matching(f"The logs are incomplete: node {node2.name}: "))
            page.sees("The logs that could be read have no such line", ".log")
            assert "No line matches" not in page.text()
    node2.playground("start")
    page.sees("the cause", ".line")
    page.counts(0, "main .notice")
