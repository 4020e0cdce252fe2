#!/usr/bin/env python3
"""Measures a rolling update, against replacing the same number of containers by hand with `ctr`.

Ten replicas on three nodes switch to a pre-pulled image, with no delay between steps. The clock stops when the last
new task runs. Each round alternates parallelism 1, parallelism 5 and the baseline. Prints medians and spread. The
baseline is a shell in node1 that replaces ten containers in sequence: start the new one, stop the old one. That is
the machine's lower bound, without placement, commit to disk or networking.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import itertools
import statistics
import time

from harness import Node, all_nodes, node1, service_spec
from measuring import machine, poll, start_cluster, wait_until_idle, with_digest
from traffic import IMAGES

manager = Node(1, keep_alive=True)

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


def wait_for_image(image, replicas):
    path = '/tasks?filters={"service":["web"],"desired-state":["running"]}'
    poll(lambda: sum(task["Status"]["State"] == "running" and task["Spec"]["ContainerSpec"]["Image"] == image
                     for task in manager.get(path)), replicas, every_s=0.005)


def update(image, parallelism, replicas):
    """Seconds from the request to the last new task running."""
    with manager.editing("/services/web") as spec:
        spec["TaskTemplate"]["ContainerSpec"]["Image"] = image
        spec["UpdateConfig"] = {"Parallelism": parallelism, "Order": "stop-first", "Monitor": 1_000_000}
        begun = time.monotonic()
    wait_for_image(image, replicas)
    return time.monotonic() - begun


def ctr_replace(count):
    script = CTR_REPLACE.replace("COUNT", str(count)).replace("OLD", IMAGES[0]).replace("NEW", IMAGES[1])
    return int(node1.shell(script).split()[-1]) / 1e9


def row(name, seconds, peer):
    ratio = statistics.median(seconds) / statistics.median(peer)
    print(f"{name:34} {statistics.median(seconds):6.2f} s  ({min(seconds):.2f}-{max(seconds):.2f})"
          f"  {ratio:5.2f} x ctr  n={len(seconds)}")


def measure(options):
    images = [with_digest(tag) for tag in IMAGES]
    for node, image in itertools.product(all_nodes(), (*IMAGES, *images)):  # ctr needs the tags
        node.skep("pull -q", image)
    manager.post("/services/create", service_spec("web", options.replicas, images[0]))
    wait_for_image(images[0], options.replicas)
    one, five, peer = [], [], []
    for _ in range(options.rounds):
        wait_until_idle()
        one.append(update(images[1], 1, options.replicas))
        wait_until_idle()
        peer.append(ctr_replace(options.replicas))
        wait_until_idle()
        five.append(update(images[0], 5, options.replicas))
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
    start_cluster(options.nodes)
    measure(options)


if __name__ == "__main__":
    main()
