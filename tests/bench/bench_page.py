#!/usr/bin/python3
"""Measures the web page with a large cluster: its first load, how soon a change shows, and what open pages cost.

Chromium and one drained skepd (bench_api.py) share this machine. No container runs, so every task is pending and every
service is a problem. Times end with the first frame that has the expected text. A load begins with an empty cache and
includes the login; a change begins before its request is sent.

The history is measured first, on a real node with 200 running services. Its file is filled with two weeks of random figures, and with
as many events as it keeps. Fails if the history misses a goal.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import contextlib
import json
import os
import pathlib
import random
import sqlite3
import statistics
import sys
import time

from bench_api import Side, spec
from browser import Browser, link
from harness import BIN, HTTPD, SKEP, Cluster, node1, run, service_spec
from measuring import isolate, poll, start_cluster, with_digest

PAGES = 10
HISTORY_SERVICES = 200
FILE_GOAL_MIB, CPU_GOAL, CHART_GOAL_MS = 64, 0.005, 300

# shown(text) resolves to the time at which the overview of the nodes was first painted with that text.
SHOWN = """window.shown = (text) => new Promise((resolve) => new MutationObserver((_, observer) => {
  if (!document.querySelector(".hive")?.textContent.includes(text)) return;
  observer.disconnect();
  requestAnimationFrame(() => setTimeout(() => resolve(Date.now())));
}).observe(document, {subtree: true, childList: true, characterData: true}));
window.next = shown("tasks running");"""


def load_ms(page, side):
    link = run(SKEP, "-H", "unix://" + side.path, "ui")
    page.get("about:blank")
    page.execute_cdp_cmd("Network.clearBrowserCache", {})
    page.get(link)
    return page.execute_script("return next.then((time) => time - performance.timeOrigin)")


def add_task(side):
    service = side.engine.get("/services/bench_0")
    service["Spec"]["Mode"]["Replicated"]["Replicas"] += 1
    side.post(f"/services/bench_0/update?version={service['Version']['Index']}", service["Spec"])


def change_ms(page, side, tasks):
    page.execute_script("next = shown(arguments[0])", f"{tasks} tasks waiting")
    begin = time.time()
    add_task(side)
    return page.execute_script("return next") - begin * 1000


def print_cost(what, side, seconds):
    for when, step in (("at rest", lambda: None), ("with a change each second", lambda: add_task(side))):
        begin, used = time.monotonic(), side.processor_s()
        for _ in range(seconds):
            step()
            time.sleep(1)
        print(f"skepd, {what}, {when}: {(side.processor_s() - used) / (time.monotonic() - begin):.2%} of a core")


def print_times(what, times):
    print(f"{what}: median {statistics.median(times):.0f} ms, at most {max(times):.0f} ms", flush=True)


def fill_history(path):
    """Gives each series of the file two weeks, and each type of events more than its share."""
    now = int(time.time())
    with contextlib.closing(sqlite3.connect(path)) as file, file:
        series = [one for (one,) in file.execute("SELECT DISTINCT series FROM fine ORDER BY 1")]
        assert len(series) == HISTORY_SERVICES + 1, len(series)
        file.execute("DELETE FROM coarse")
        file.executemany("INSERT INTO coarse VALUES(?, ?, ?, ?, ?, ?, ?)", (
            (step, one, *(random.randrange(top) for top in (3_000_000, 60_000_000, 1_000_000, 30_000, 100)))
            for step in range(now // 300 - 4032, now // 300) for one in series))
        for number in range(60_000):
            kind, name = ("timeline", "audit", "service")[number % 3], f"s{random.randrange(HISTORY_SERVICES)}"
            at = (now - 20 * (60_000 - number)) * 10**9
            attributes = {"kind": "crash", "level": "critical", "name": name, "service": name, "text": f"{name} crashed: {'x' * 150}"}
            body = json.dumps({"Type": kind, "Action": "create", "Actor": {"ID": str(number), "Attributes": attributes},
                               "scope": "swarm", "timeNano": at})
            if number >= 60_000 - 3 * ((8 if kind == "timeline" else 4) << 20) // (len(body) + 100):
                file.execute("INSERT INTO events VALUES(?, ?, ?, 1, ?, ?, '', ?)", (number, at, at, kind, name, body.encode()))


def history_cpu_s():
    """The processor time of the thread that samples the tasks and uses the file."""
    (thread,) = (one for one in pathlib.Path(f"/proc/{node1.pid()}/task").iterdir() if (one / "comm").read_text() == "skepd-history\n")
    return int((thread / "schedstat").read_text().split()[0]) / 1e9


def chart_ms(page, service):
    page.go(f"services/{service}")
    page.counts(2, ".charts canvas")
    return page.execute_async_script("""const done = arguments[0], begin = performance.now(), old = document.querySelector("canvas");
        const look = () => [null, old].includes(document.querySelector("canvas"))
            ? requestAnimationFrame(look) : setTimeout(() => done(performance.now() - begin));
        [...document.querySelectorAll(".spans button")].at(-1).click();
        look();""")


def measure_history(seconds, rounds):
    """Returns whether all goals are met."""
    start_cluster(1)
    for number in range(HISTORY_SERVICES):
        node1.post("/services/create", service_spec(f"s{number}", 1, with_digest(HTTPD)))
    poll(node1.count_running, HISTORY_SERVICES)
    poll(lambda: any(node1.get(f"/skep/v1/stats/history?service=s{HISTORY_SERVICES - 1}")["MemoryBytes"]), every_s=2)
    time.sleep(10)  # one more sample has them all
    node1.stop_skepd()
    fill_history(node1.folder / "data/history.db")
    node1.playground("start")
    poll(lambda: any(node1.get("/skep/v1/stats/history?service=s0")["MemoryBytes"][-2:]), every_s=2)
    begin, used = time.monotonic(), history_cpu_s()
    time.sleep(max(seconds, 60))  # it writes each minute
    share = (history_cpu_s() - used) / (time.monotonic() - begin)
    with Browser() as page:
        page.log_in(link())
        times = [chart_ms(page, f"s{number}") for number in rounds]
    mib = sum(file.stat().st_size for file in node1.folder.glob("data/history.db*")) / 2**20
    days = sum(map(bool, node1.get("/skep/v1/stats/history?service=s0&span=weeks")["MemoryBytes"])) / 288
    print(f"history of {HISTORY_SERVICES} services: {mib:.1f} MiB for {days:.1f} days, and {share:.2%} of a core")
    print_times("until the charts of two weeks show", times)
    Cluster.remove()
    return mib < FILE_GOAL_MIB and share < CPU_GOAL and statistics.median(times) < CHART_GOAL_MS


def measure_overview(options, tasks, rounds):
    with contextlib.ExitStack() as stack:
        side = Side("ours", BIN, stack)
        with Browser() as page:
            page.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": SHOWN})
            print_times("until the overview of an empty cluster shows", [load_ms(page, side) for _ in rounds])
            for number in range(options.services):
                side.post("/services/create", spec(number, options.replicas))
            print(f"{options.services} services, {tasks} tasks; load {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")
            print_times("until the overview shows", [load_ms(page, side) for _ in rounds])
            sizes = page.execute_script("return performance.getEntries().map((one) => one.transferSize ?? 0)")
            print(f"first load, without the cluster's state: {sum(sizes) / 1000:.0f} kB")
            print_times("until a change shows", [change_ms(page, side, tasks + added) for added in rounds])
            address = page.current_url
            for _ in range(PAGES - 1):
                page.switch_to.new_window()
                page.log_in(address)
            print_cost(f"{PAGES} pages", side, options.seconds)
        print_cost("no page", side, options.seconds)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--services", type=int, default=1000)
    parser.add_argument("--replicas", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=int, default=30, help="of each measurement of processor time")
    parser.add_argument("--history", action="store_true", help="measure only the history")
    options = parser.parse_args()
    tasks, rounds = options.services * options.replicas, range(1, options.rounds + 1)
    isolate()
    is_met = measure_history(options.seconds, rounds)
    if not options.history:
        measure_overview(options, tasks, rounds)
    return None if is_met else "bench: the history misses a goal"


if __name__ == "__main__":
    sys.exit(main())
