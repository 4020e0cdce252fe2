#!/usr/bin/env python3
"""Measures the CPU time of a scrape, on a leader that runs 100 containers with a published port.

It is the time of all of skepd's threads, in the kernel too, from before a request until after its answer. Scrapes are
a second apart, so that the processor's caches are cold. Fails if the containers' median is over the goal.

SPDX-License-Identifier: Apache-2.0
"""
import re
import statistics
import sys
import time

from harness import node1, service_spec
from measuring import machine, poll, start_cluster, wait_until_idle
from watch import cpu_s

CONTAINERS = 100
RUNS = 15
GOAL_MS = 20


def start_containers():
    """Ten services of ten tasks."""
    for count in range(10, CONTAINERS + 1, 10):
        node1.post("/services/create", service_spec(f"web{count}", 10) | {"EndpointSpec": {"Ports": [{"TargetPort": 80}]}})
        poll(lambda: len(node1.get("/containers/json")) == count)
    poll(lambda: node1.api.text("/metrics/cadvisor").count("container_last_seen{") == CONTAINERS)


def median_ms(path):
    pid, times = node1.pid(), []
    for _ in range(RUNS):
        time.sleep(1)
        before = cpu_s(pid)
        text = node1.api.text(path)
        times.append(1000 * (cpu_s(pid) - before))
    print(f"{path}: {statistics.median(times):.1f} ms of CPU ({min(times):.1f} to {max(times):.1f}), "
          f"{len(re.findall('^[a-z]', text, re.M))} series, {len(text) // 1000} kB")
    return statistics.median(times)


def main():
    start_cluster(1)
    start_containers()
    wait_until_idle()
    print(machine())
    median_ms("/metrics")
    if median_ms("/metrics/cadvisor") > GOAL_MS:
        sys.exit(f"bench: over the goal of {GOAL_MS} ms")


if __name__ == "__main__":
    main()
