#!/usr/bin/env python3
"""Measures a rolling update, against replacing the same number of containers by hand with `ctr`.

Ten replicas on three nodes switch to a pre-pulled image, with no delay between steps. The clock stops when the last
new task runs. Each round alternates parallelism 1, parallelism 5 and the baseline. Prints medians and spread. The
baseline is a shell in node1 that replaces ten containers in sequence: start the new one, stop the old one. That is
the machine's lower bound, without placement, commit to disk or networking.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import statistics
import sys
import time

from group import DIR, SKEP, Engine, inside, machine, need_root, playground, wait_until_idle

IMAGES = ("httpd:2.4.34", "httpd:2.4.35")
POLL_S = 0.005
LIMIT_S = 120

# Prints the replacement time in nanoseconds. Setup and cleanup aren't timed.
CTR_REPLACE = """
ctr() { command ctr -n k8s.io "$@"; }
run() { ctr run -d --cgroup /skep/node1/$2 docker.io/library/$1 $2; }
i=0; while [ $i -lt COUNT ]; do i=$((i+1)); run OLD old$i; done
a=$(date +%s%N); i=0
while [ $i -lt COUNT ]; do
  i=$((i+1)); run NEW new$i; ctr task kill -s KILL old$i; ctr task rm -f old$i >/dev/null 2>&1
done
b=$(date +%s%N); echo $((b-a))
i=0; while [ $i -lt COUNT ]; do
  i=$((i+1)); ctr task rm -f new$i; ctr container rm old$i new$i
done >/dev/null 2>&1
"""


def up_to_date(engine, image):
    """How many replicas run with this image."""
    tasks = engine.call("GET", '/tasks?filters={%22service%22:[%22web%22],%22desired-state%22:[%22running%22]}')
    return sum(task["Status"]["State"] == "running" and task["Spec"]["ContainerSpec"]["Image"] == image
               for task in tasks)


def wait_for(engine, image, replicas):
    limit = time.monotonic() + LIMIT_S
    while up_to_date(engine, image) != replicas:
        if time.monotonic() > limit:
            sys.exit(f"bench: {replicas} replicas of {image}: not within {LIMIT_S} s")
        time.sleep(POLL_S)


def update(engine, image, parallelism, replicas):
    """Seconds from the request to the last new task running."""
    service = engine.call("GET", "/services/web")
    spec = service["Spec"]
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = image
    spec["UpdateConfig"] = {"Parallelism": parallelism, "Order": "stop-first", "Monitor": 1_000_000}
    begun = time.monotonic()
    engine.call("POST", f"/services/web/update?version={service['Version']['Index']}", spec)
    wait_for(engine, image, replicas)
    return time.monotonic() - begun


def ctr_replace(count):
    script = CTR_REPLACE.replace("COUNT", str(count)).replace("OLD", IMAGES[0]).replace("NEW", IMAGES[1])
    return int(inside(1, script).split()[-1]) / 1e9


def row(name, seconds, peer):
    ratio = statistics.median(seconds) / statistics.median(peer)
    print(f"{name:34} {statistics.median(seconds):6.2f} s  ({min(seconds):.2f}-{max(seconds):.2f})"
          f"  {ratio:5.2f} x ctr  n={len(seconds)}")


def measure(options):
    engine = Engine(1)
    # With digests, as clients deploy them. A bare tag would be pulled at every update.
    images = [tag + "@" + engine.call("GET", f"/distribution/{tag}/json")["Descriptor"]["digest"] for tag in IMAGES]
    for tag, image in zip(IMAGES, images):  # on every node, before anything is timed
        inside(1, f"DOCKER_HOST=unix://{DIR}/node1/skep.sock {SKEP} pull -q {tag}")  # ctr needs the tag
        name = tag.replace(":", "-").replace(".", "-")
        engine.call("POST", "/services/create", {
            "Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image}},
            "Mode": {"Replicated": {"Replicas": options.nodes}}})
        while engine.call("GET", f"/services/{name}?status=true") and not all(
                task["Status"]["State"] == "running"
                for task in engine.call("GET", f"/tasks?filters={{%22service%22:[%22{name}%22]}}")):
            time.sleep(POLL_S)
        engine.call("DELETE", f"/services/{name}")
    engine.call("POST", "/services/create", {
        "Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": images[0]}},
        "Mode": {"Replicated": {"Replicas": options.replicas}}})
    wait_for(engine, images[0], options.replicas)
    one, five, peer = [], [], []
    for _ in range(options.rounds):
        wait_until_idle()
        one.append(update(engine, images[1], 1, options.replicas))
        wait_until_idle()
        peer.append(ctr_replace(options.replicas))
        wait_until_idle()
        five.append(update(engine, images[0], 5, options.replicas))
    print(f"\n{machine()}, {options.nodes} nodes, {options.replicas} replicas, until the last new task runs")
    row("update, parallelism 1", one, peer)
    row("update, parallelism 5", five, peer)
    row("ctr, one after the other", peer, peer)


def main():
    parser = argparse.ArgumentParser(description="rolling updates, beside ctr")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--replicas", type=int, default=10)
    parser.add_argument("--nodes", type=int, default=3)
    options = parser.parse_args()
    need_root()
    try:
        playground("up", "--nodes", options.nodes)
        measure(options)
    finally:
        playground("down")


if __name__ == "__main__":
    main()
