#!/usr/bin/env python3
"""Measures the CPU time of a scrape, on a leader that runs 100 containers with a published port.

It is the time of all of skepd's threads, in the kernel too, from before a request until after its answer. Scrapes are
a second apart, so that the processor's caches are cold. Fails if the containers' median is over the goal.

SPDX-License-Identifier: Apache-2.0
"""
import ctypes
import re
import statistics
import subprocess
import sys
import time

from group import call, machine, need_root, playground, sock, wait_for, wait_until_idle

CONTAINERS = 100
RUNS = 15
GOAL_MS = 20


def scrape(path):
    return subprocess.check_output(["curl", "-sSf", "--unix-socket", sock(1), f"http://skep{path}"], text=True)


def start_containers():
    """Ten services of ten tasks."""
    for count in range(10, CONTAINERS + 1, 10):
        call(1, "POST", "/services/create", {
            "Name": f"web{count}", "TaskTemplate": {"ContainerSpec": {"Image": "httpd:2.4.34"}},
            "Mode": {"Replicated": {"Replicas": 10}}, "EndpointSpec": {"Ports": [{"TargetPort": 80}]}})
        wait_for(f"{count} containers", lambda: len(call(1, "GET", "/containers/json")) == count)
    wait_for("their series", lambda: scrape("/metrics/cadvisor").count("container_last_seen{") == CONTAINERS)


def median_ms(path):
    pid, clock, times = int(re.search(r"^skepd (\d+)", playground("pids", 1), re.M)[1]), ctypes.c_int(), []
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        sys.exit("bench: can't read skepd's CPU time")
    for _ in range(RUNS):
        time.sleep(1)
        before = time.clock_gettime(clock.value)
        text = scrape(path)
        times.append(1000 * (time.clock_gettime(clock.value) - before))
    print(f"{path}: {statistics.median(times):.1f} ms of CPU ({min(times):.1f} to {max(times):.1f}), "
          f"{len(re.findall('^[a-z]', text, re.M))} series, {len(text) // 1000} kB")
    return statistics.median(times)


def main():
    need_root()
    playground("up", "--nodes", 1)
    try:
        start_containers()
        wait_until_idle()
        median_ms("/metrics")
        if median_ms("/metrics/cadvisor") > GOAL_MS:
            sys.exit(f"bench: over the goal of {GOAL_MS} ms")
    finally:
        print(machine())
        playground("down")


if __name__ == "__main__":
    main()
