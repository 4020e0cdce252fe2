#!/usr/bin/env python3
"""Measures what a standby costs PostgreSQL, and how long a switch stops it, against `skep volume move`.

Three databases of one size take turns: on ext4, on btrfs in a loop file, and on the same with a standby. Only one runs at a time.
All nodes share the processors and one disk, so the standby's node takes from the database what a second machine wouldn't.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import re
import statistics

from failover import push_postgres
from harness import eventually, node1, node2, node3
from measuring import isolate, machine, start_cluster, wait_until_idle
from standbys import Ledger, await_copy, node_named, start_postgres

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--rounds", type=int, default=5)
parser.add_argument("--megabytes", type=int, default=1000)
parser.add_argument("--seconds", type=int, default=60, help="of each pgbench; it is also the standby's period")
options = parser.parse_args()
KINDS = {"ext4": "", "btrfs": "", "standby": f"--label skep.standby={options.seconds}s"}


def scale(name, replicas):
    node1.skep(f"service scale -d {name}={replicas}")
    eventually(lambda: len(node1.tasks(name, "running")), replicas)
    if replicas:
        eventually(lambda: node1.skep(f"exec {name}.1 pg_isready -h 127.0.0.1"))
    elif name == "standby":
        await_copy(name, within_s=600)


def commits_a_second(name):
    wait_until_idle()
    printed = node1.skep(f"exec {name}.1 pgbench -n -c 4 -T {options.seconds}", timeout_s=None)
    return float(re.search(r"tps = ([\d.]+)", printed)[1])


def downtime(name):
    """The seconds between the last commit on one node and the first on the other."""
    old = node_named(node1.get(f"/nodes/{node1.running(name)[0]['NodeID']}")["Description"]["Hostname"])
    new = node3 if old == node2 else node2
    clients = {node: Ledger(node) for node in (old, new)}
    clients[old].wait_for_rows()
    node1.skep(f"volume move {name} {new}", timeout_s=None)
    clients[new].wait_for_rows()
    for client in clients.values():
        client.over = True
    return clients[new].times[0] - clients[old].times[-1]


isolate()
print(machine())
start_cluster(3)
push_postgres()
for node in node2, node3:
    node.skep("pull -q postgres")
    node.skep("volume create -d volume-btrfs btrfs")
for name, labels in KINDS.items():
    start_postgres(name, labels, options.megabytes)
    scale(name, 0)
rates, stops = ({name: [] for name in KINDS} for _ in range(2))
for _ in range(options.rounds):
    for name in KINDS:
        scale(name, 1)
        rates[name].append(commits_a_second(name))
        if name != "btrfs":
            stops[name].append(downtime(name))
        scale(name, 0)
    print(*(f"{name} {rates[name][-1]:.0f}/s" for name in KINDS), *(f"{name} {one[-1]:.1f} s" for name, one in stops.items() if one), sep=", ", flush=True)
ext4, btrfs, standby = (statistics.median(rates[name]) for name in KINDS)
move, switch = statistics.median(stops["ext4"]), statistics.median(stops["standby"])
print(f"PostgreSQL with {options.megabytes} MB, medians of {options.rounds}")
print(f"without a commit: move {move:.1f} s, switch {switch:.1f} s, {move / switch:.1f} times as short (goal: 5)")
print(f"commits a second: ext4 {ext4:.0f}, btrfs {btrfs:.0f}, standby {standby:.0f}: {standby / btrfs:.2f} of btrfs (goal: 0.9), {standby / ext4:.2f} of ext4")
