"""The morning after a night with a bad release, a leak of memory and a power cut: what the page alone tells.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import BUSYBOX, Matching, all_nodes, eventually, needs, node1, node2, node3
from sites import Sites
from standbys import armed, cut_power, needs_btrfs

ActionChains = pytest.importorskip("selenium.webdriver", reason="Debian's python3-selenium is not installed").ActionChains
from browser import link, soon  # noqa: E402

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("chromedriver"), needs_btrfs]
HTML = "<img/src=x/onerror=alert(1)>"
SHOP = f"""
services:
  web:
    image: {BUSYBOX}
    init: true
    command: sh -c "%s"
    labels: {{skep.https: "shop.test:80"}}
    deploy: {{update_config: {{monitor: 2s}}, placement: {{constraints: [node.hostname==node1]}}}}
  db:
    image: {BUSYBOX}
    init: true
    command: sleep 1d
    volumes: ["data:/data"]
    labels: {{skep.standby: 5s, skep.standby.promote-after: 10s}}
    deploy: {{placement: {{constraints: [node.hostname!=node1]}}}}
volumes: {{data: {{}}}}
"""
GOOD = "echo hello >/tmp/index.html; httpd -f -h /tmp"
LEAK = "for n in $(seq 99); do echo cache has $n parts; head -c 1m /dev/zero >/dev/shm/$n; sleep 1; done"


@pytest.fixture(scope="module")
def night(marked_cluster):
    """Returns the node that has died."""
    node1.promote(node2, node3)
    node1.skep("https setup --private-domain test")
    node1.skep(f"service create -d --name leaky --limit-memory 24M --restart-delay 1h --constraint node.hostname==node1 {BUSYBOX} sh -c", LEAK)
    node1.skep("stack deploy -c - shop", input=SHOP % GOOD)
    node1.skep("stack deploy -c - --message", HTML, "shop", input=SHOP % "echo no such table; exit 3", fails="rolled back")
    dead, _ = armed("shop_db")
    node1.skep("address add shop --ip 10.77.0.100 --lan")
    node1.skep("address move shop", dead.name)
    eventually(lambda: node1.tasks("leaky", "failed"))
    cut_power(dead)
    eventually(lambda: node1.running("shop_db") and node1.state_of(dead) == "down", within_s=120)
    return dead


def test_crashes_are_events_and_events_outlast_a_restart(night, page):
    node1.restart()
    eventually(node1.leader)
    page.log_in(link())
    page.go("events")
    page.sees("deployed stack shop")
    page.sees("leaky was killed for lack of memory on node1: its limit is 24 MiB")
    page.sees("shop_web crashed on node1: exit code 3")


def test_the_overview_tells_the_night_and_a_crash_leads_to_its_log(night, page):
    heir = next(node for node in all_nodes() if node not in (node1, night))
    page.sees(f"shop_db.1 went on from its copy on {heir}. Up to", ".timeline")
    page.sees("Show all")
    next(one for one in page.find_elements("css selector", "button") if one.text.startswith("Show all")).click()
    soon(lambda: page.text(".timeline"), Matching(
        rf"(?s){HTML[:10]}.*Revision 2 of shop failed.*\d\d:\d\d:\d\d\s+{night} fell silent. It ran shop_db.*"
        rf"The address shop moved to node\d, because {night} is down.*went on from its copy"))
    page.click("shop_web crashed on node1: exit code 3.")
    page.sees("no such table", ".line")


def test_the_news_begin_at_the_last_visit_and_outlast_a_reload(night, page):
    def reload_with(script):
        overview = page.current_url
        page.get(overview.partition("/ui/")[0].partition("/#")[0] + "/ui/icon.svg")
        page.execute_script(script)
        page.get(overview)
    page.sees("fell silent", ".timeline")
    page.refresh()
    page.sees("fell silent", ".timeline")
    reload_with("localStorage.since = Date.now()")
    node1.skep("service scale -d leaky=0")
    page.sees("leaky was scaled from 1 to 0", ".timeline")
    assert "fell silent" not in page.text(".timeline")
    reload_with("localStorage.seen = Date.now() - 3_600_000")
    page.sees("fell silent", ".timeline")


def test_charts_have_three_spans_name_the_dead_node_and_lead_to_the_log(night, page):
    page.go("services/leaky")
    page.sees("killed for lack of memory", ".usage")
    page.sees(f"The charts lack what these nodes may have: node {night}", ".usage")
    for span in ("Two weeks", "A day", "An hour"):
        page.click(span)
        page.counts(2, ".charts canvas")
    history = node1.get("/skep/v1/stats/history?service=leaky")
    peak = max(range(len(history["Times"])), key=lambda at: history["LargestBytes"][at] or 0)
    assert history["LargestBytes"][peak] > 10 << 20
    chart = page.find_elements("css selector", ".charts .u-over")[1]
    ActionChains(page).move_to_element(chart).click().perform()
    soon(lambda: page.current_url, Matching(r"#/services/leaky/logs/\d{13}$"))
    page.sees("cache has", ".line")


def test_a_site_has_a_chart_of_its_requests(night, page):
    sites = Sites()

    def visit():
        sites.wait_for("shop.test")
        return sum(node1.get("/skep/v1/stats/history?service=shop_web&span=day")["Requests"])
    eventually(visit, within_s=90)
    page.go("services/shop_web")
    page.sees("Requests in 10 s", ".charts")
    page.sees("Revision 2 of shop failed", ".usage")


def test_a_user_of_one_stack_sees_only_its_history(night, page, tmp_path):
    node1.skep("user add ann --role read --stack shop -o", tmp_path / "ann")
    page.log_in(link("--user", "ann"))
    page.go("events")
    page.sees("went on from its copy")
    assert not any(word in page.text() for word in ("leaky", "fell silent", "The address"))
