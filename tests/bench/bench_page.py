#!/usr/bin/python3
"""Measures the web page with a large cluster: its first load, how soon a change shows, and what open pages cost.

Chromium and one drained skepd (bench_api.py) share this machine. No container runs, so every task is pending and every
service is a problem. Times end with the first frame that has the expected text. A load begins with an empty cache and
includes the login; a change begins before its request is sent.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import contextlib
import os
import statistics
import time

from bench_api import Side, spec
from browser import Browser
from harness import BIN, SKEP, run
from measuring import isolate

PAGES = 10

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


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--services", type=int, default=1000)
    parser.add_argument("--replicas", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=int, default=30, help="of each measurement of processor time")
    options = parser.parse_args()
    tasks, rounds = options.services * options.replicas, range(1, options.rounds + 1)
    isolate()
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


if __name__ == "__main__":
    main()
