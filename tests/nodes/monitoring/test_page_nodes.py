"""What the page and `node ls` tell of nodes, tasks, data and drivers, and that each role gets only views that work.

The stack `shop` has a database on node2, and the last test kills that node.

SPDX-License-Identifier: Apache-2.0
"""
import datetime
import json
import re
import time

import pytest

from backups import share
from harness import BUSYBOX, Matching, eventually, needs, node1, node2
from standbys import needs_btrfs, places, standby, taken_at

Select = pytest.importorskip("selenium.webdriver.support.select", reason="Debian's python3-selenium is not installed").Select
from browser import link, soon  # noqa: E402

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs("chromedriver")]
LOAD = r"CPU\s+\d+ % of \d+ cores?\s+Memory\s+[1-9]\d* % of [\d.]+ GiB"
SERVER_TIME = re.compile(r"\d{4}-\d\d-\d\d|UTC")


def deploy(stack, **services):
    sleeper = {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL"}
    file = {"services": {name: sleeper | one for name, one in services.items()},
            "volumes": {mount.split(":")[0]: {} for one in services.values() for mount in one.get("volumes", [])}}
    node1.skep(f"stack deploy -q -c - {stack}", input=json.dumps(file))


@pytest.fixture(scope="module", autouse=True)
def shop(marked_cluster, tmp_path_factory):
    node1.set_availability(node1, "pause")
    deploy("shop", db={"volumes": ["rows:/rows"]})
    node1.set_availability(node1, "active")
    deploy("vault", app={"volumes": ["keys:/keys"]})
    node1.skep(f"user add ci --role deploy --stack shop -o {tmp_path_factory.mktemp('keys')}/ci")


def test_each_task_shows_its_own_cpu_and_memory(page):
    script = "[ $SLOT = 1 ] && exec sleep 1d; head -c 30000000 /dev/zero >/dev/shm/ballast; while :; do :; done"
    node1.skep("service create -d --name uneven --replicas 2 --stop-signal KILL --limit-cpu 0.2 -e SLOT={{.Task.Slot}}",
               BUSYBOX, "sh", "-c", script)
    page.go("services/uneven")
    busy = Matching(r"^uneven\.2\t.*\t[12]\d(\.\d+)? % CPU, (2[89]|3\d)(\.\d)? MiB")  # the ballast is 28.6 MiB
    soon(lambda: page.text("tr"), busy)
    soon(lambda: page.text("tr"), Matching(r"^uneven\.1\t.*\t0 % CPU, ([\d.]+ KiB|\d(\.\d+)? MiB)"))
    page.click("uneven.2")
    page.sees("A task of")
    soon(lambda: page.text("tr"), busy)
    node1.skep("service rm uneven")


def test_the_terminals_selector_names_the_task_of_its_screen(page):
    def selected():
        return page.execute_script("return document.querySelector('select[aria-label=Task]').selectedOptions[0].text")

    def open_in(slot):
        page.sees("#", ".xterm-rows")
        page.execute_script("document.querySelector('.xterm textarea').focus()")
        page.type("echo slot-$SLOT\n")
        page.sees("slot-", ".xterm-rows")
        soon(lambda: re.findall(r"slot-(\d)", page.text(".xterm-rows"))[-1:], [str(slot)])
        assert selected().startswith(f"pair.{slot} on ")

    node1.skep("service create -q --name pair --replicas 2 --stop-signal KILL -e SLOT={{.Task.Slot}}", BUSYBOX, "sleep", "1d")
    page.go("services/pair/terminal")
    page.click("Open a shell")
    open_in(1)
    Select(page.find_element("css selector", "select[aria-label=Task]")).select_by_index(1)
    soon(lambda: "slot-1" not in page.text(".xterm-rows"))
    open_in(2)
    node1.scale("pair", 1)
    soon(selected, Matching(r"^pair\.2 on .*no longer runs"))
    node1.skep("service rm pair")


def test_the_data_of_a_removed_service_is_still_not_covered(page, tmp_path):
    node1.skep(f"service create -q --name old --stop-signal KILL --mount source=old_share,target=/share,{share(tmp_path)} "
               f"--mount source=old_data,target=/data {BUSYBOX} sleep 1d")
    node1.skep("service rm old")
    soon(lambda: "old" not in node1.skep("service ls -q --filter name=old"))
    page.go("backups")
    uncovered = "section:has(> .notice) tbody"
    page.sees("old_data", uncovered)
    page.sees("old_share\tshared volume\told (removed)\tNo service uses it", uncovered)


def test_a_driver_has_one_state_in_the_summary_and_on_its_node(page):
    def states():
        return set(re.findall(r"^(\S+)[^\t]*\t([^\t]*)\t", page.text("tbody tr"), re.M))

    page.go("drivers")
    page.counts(3, "table")
    soon(states, {(one["Name"], one["Health"]) for one in node1.get("/skep/v1/drivers")})
    page.counts(0, "td .badge.warning, td .badge.critical")


def test_node_ls_and_the_page_show_each_nodes_load(page):
    assert node1.skep("node ls") == Matching(r"ENGINE VERSION +CPU +MEMORY\n(.* \d+% of \d+ +[1-9]\d*% of [\d.]+GiB\n?){2}")
    with open("/proc/meminfo") as file:  # the playground's nodes share this machine
        kib = {line.split(":")[0]: int(line.split()[1]) for line in file}
    used = int(node1.skep("node ls --filter role=worker --format {{.Memory}}").split("%")[0])
    assert used == pytest.approx(100 - 100 * kib["MemAvailable"] / kib["MemTotal"], abs=10)
    for view, part in ("", ".hive [aria-label=node2]"), ("nodes", "tbody tr:last-child"), ("nodes/node2", ".heading"):
        page.go(view)
        soon(lambda: page.text(part), Matching(LOAD))


def test_node_ls_waits_only_a_moment_for_a_node_that_hangs():
    node2.playground("pause")
    try:
        began = time.monotonic()
        lines = node1.skep("node ls --format '{{.Status}} {{.CPU}}'").splitlines()
        assert time.monotonic() - began < 4  # a connection to a node may take 5 s
        assert lines == [Matching(r"Ready \d+% of "), "Ready -"]
    finally:
        node2.playground("resume")


def test_the_nodes_views_show_addresses_and_what_a_death_would_take_down(page):
    node1.skep("address add front --ip 10.77.0.100 --lan")
    (address,) = node1.get("/skep/v1/addresses")
    page.go("nodes")
    row = f"front\t10.77.0.100 by lan\t{address['Nodes']}\tok"
    page.sees(row, "tr")
    soon(lambda: page.text("tbody tr:last-child"), Matching("would take down .*shop_db"))
    page.sees("would take down the cluster's control")
    page.go("nodes/node2")
    soon(lambda: page.text("section"), Matching("would stay down: .*shop_db.*, as its data"))
    page.go(f"nodes/{address['Nodes']}")
    page.sees(row, "tr")
    node1.skep("address rm front")


@pytest.mark.parametrize("login", ["--role admin", "--role deploy", "--role read", "--user ci"])
def test_every_view_that_a_login_is_offered_works(page, login):
    def links(selector):
        return page.execute_script("return [...document.querySelectorAll(arguments[0])].map((one) => one.hash.slice(2))", selector)

    page.log_in(link(*login.split()))
    page.get_log("browser")
    task = node1.running("shop_db")[0]["ID"]
    views = [*links(".top nav a"), "nodes/node2", "services/shop_db", "stacks/shop", f"tasks/{task}"]
    assert "volumes" in views
    views += ["backups", "drivers"]  # by a bookmark
    for view in views:
        page.go(view)
        page.counts(0, ".loading")
        views += [one for one in links(".tabs a") if one not in views]
        text = page.text("main")
        assert not re.search("NaN|undefined|needs the role|`", text) and not SERVER_TIME.search(text), view
        assert page.text(".notice[role=alert]") == "", view
        assert "ci" not in login or "vault" not in text, view
        assert [one["message"] for one in page.get_log("browser") if "403" in one["message"] or one["source"] != "network"] == [], view
    assert (f"tasks/{task}/terminal" in views) == ("read" not in login)


@needs_btrfs
def test_a_standby_is_shown_as_a_copy_and_its_time_has_one_form(page):
    node1.set_availability(node1, "pause")
    deploy("shop", db={"volumes": ["rows:/rows"]}, kept={"volumes": ["kept:/data"], "deploy": {"labels": {"skep.standby": "5s"}}})
    node1.set_availability(node1, "active")
    assert places("shop_kept") == (node2, node1)
    for login in ("--user", "ci"), ():
        page.log_in(link(*login))
        page.go("volumes")
        soon(lambda: page.text("tr"), Matching(r"^shop_kept\tshop_kept\ton node2\s+standby copy on node1"))
    page.sees("standby copy of the data on node2", ".aligned section:first-child")

    page.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    node2.playground("crash")
    eventually(lambda: standby("shop_kept")["State"], "down")
    taken = datetime.datetime.fromtimestamp(taken_at(standby("shop_kept")), datetime.timezone(datetime.timedelta(hours=9)))
    moment = f"{taken:%b} {taken.day}, {taken:%T}"
    page.sees("on node2 out of reach", "tr")
    soon(lambda: page.text("td"), Matching(f"^down\nThe data of shop_kept.1 is on node2.* is from {moment},"))
    page.sees("skep standby promote shop_kept.1", "td code")
    page.click("Promote")
    page.sees(f"from its copy of {moment}.", "dialog")
    for view in "volumes", "":
        page.go(view)
        page.sees(moment, "main")
        assert not SERVER_TIME.search(page.text()) and "`" not in page.text()
    assert node1.skep("node ls --format {{.Memory}} --filter role=worker") == "-"
