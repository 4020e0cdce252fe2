#!/usr/bin/env python3
"""Measures services created per second by three managers through the Engine API, against the disk's flush rate.

Uses a temporary playground. The load generator is tests/bench/service_create. Each row shows the median of rounds
that interleave all rows and the disk. The disk's rate is for sequential 4 KiB fdatasync calls on a preallocated
file. A single client can't exceed it, since a service is durable before the reply. All three managers share that
disk. Docker Swarm's numbers are quoted from elsewhere, not measured here.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time

from harness import BIN, DIR, Node, node1
from measuring import machine, start_cluster

LOAD = BIN / "bench_service_create"
FLUSH_S = 0.3  # before each row of each round


def flush_rate():
    """4 KiB fdatasync calls per second on the disk that holds the managers' logs."""
    with tempfile.NamedTemporaryFile(dir=DIR) as file:
        os.posix_fallocate(file.fileno(), 0, 16 << 20)
        block = os.urandom(4096)
        count, begun = 0, time.monotonic()
        while time.monotonic() - begun < FLUSH_S:
            os.pwrite(file.fileno(), block, count % 4096 * 4096)
            os.fdatasync(file.fileno())
            count += 1
        return count / (time.monotonic() - begun)


def load(run, clients, nodes, unplaceable, length_ms):
    arguments = [LOAD, "--clients", str(clients), "--length-ms", str(length_ms), "--prefix", f"run{run}"]
    for node in nodes:
        arguments += ["--socket", Node(node).socket]
    done = subprocess.run(arguments + ["--unplaceable"] * unplaceable, check=True, text=True, stdout=subprocess.PIPE)
    results = json.loads(done.stdout)
    if results["failures"]:
        sys.exit(f"bench: {results['failures']} requests failed")
    return results


def measure(options):
    start_cluster(3, managers=3, keep=options.keep)
    led = node1.leader().number
    other = led % 3 + 1
    rows = []
    for unplaceable in (False, True):
        what = "one unplaceable task each" if unplaceable else "no replicas"
        rows += [(f"{what}, 1 client at the leader", 1, (led,), unplaceable, 280),
                 (f"{what}, 1 client at another manager", 1, (other,), unplaceable, 280),
                 (f"{what}, {options.clients} clients over all", options.clients, (led, other, other % 3 + 1),
                  unplaceable, 350)]
    seen = [[] for _ in rows]
    flushes = []
    for run in range(options.rounds):
        for results, (what, clients, nodes, unplaceable, _) in zip(seen, rows):
            flushes.append(flush_rate())
            results.append(load(run, clients, nodes, unplaceable, options.length_ms))
            print(f"round {run + 1}: {what}: {results[-1]}", file=sys.stderr)
    flush = statistics.median(flushes)
    print(f"\n{machine()}, 3 managers on one disk, leader node{led}")
    print(f"the disk alone: {flush:.0f} flushes/s ({min(flushes):.0f}-{max(flushes):.0f})")
    print(f"{'services created, medians of ' + str(options.rounds) + ' rounds':54} {'per s':>7} {'p50 ms':>7} "
          f"{'p99 ms':>7}  {'Swarm':>5}  ratio  of flush rate")
    for results, (what, _, _, unplaceable, swarm) in zip(seen, rows):
        rate, middle, worst = (statistics.median(one[key] for one in results)
                               for key in ("per_second", "p50_ms", "p99_ms"))
        print(f"{what:54} {rate:7.0f} {middle:7.2f} {worst:7.2f}  {swarm:5}  {rate / swarm:5.2f}  {rate / flush:5.2f}")


def main():
    parser = argparse.ArgumentParser(description="service create through the Engine API of three managers")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--length-ms", type=int, default=2000, help="of a row in a round")
    parser.add_argument("--keep", action="store_true", help="leave the playground up")
    measure(parser.parse_args())


if __name__ == "__main__":
    main()
