#!/usr/bin/env python3
"""Measures how long writes stall when the leader dies, the leader is partitioned, or a node is promoted.

Uses a temporary playground of three managers and a worker. One writer continuously updates a service label through a
surviving manager and records each acknowledgement. The gap is the longest interval between two of them around the
event. The leader is alternately killed (SIGKILL) and partitioned (link down). The baseline is the longest gap in the
two seconds before each event. Meanwhile a replicated service runs on all nodes, and its processes must not change.
The old leader is brought back before its node's lease expires; otherwise moving its tasks would be correct.

Promotion is measured with a few thousand services and a snapshot every few hundred entries, so that the new manager
needs a snapshot. --false-elections instead keeps all cores busy for some minutes and counts the terms on the
managers' disks.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import collections
import multiprocessing
import os
import shutil
import sqlite3
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from harness import DIR, UNDO, Lost, Node, Repeated, all_nodes, node1, node2, node4, service_spec
from measuring import machine, poll, start_cluster, timed

CALM_S = 2  # before an event
FORGET_S = 10  # a leader forgets one election in this time; without the pause, the election timeout would grow
WATCH_S = 1.5  # after it, or until the next acknowledgement, whichever is later
SNAPSHOT_INTERVAL = 300  # entries, while promotions are measured
refused = []  # the errors of all writes
# In seconds: the longest gap before an event, the longest one from then on, and the event's duration.
Gaps = collections.namedtuple("Gaps", "calm event took")


class Writer(Repeated):
    """Updates a label in a loop. `answered` has the times of the acknowledgements."""

    def __init__(self, node):
        super().__init__()
        self.node, self.answered = Node(node.number, keep_alive=True), []

    def once(self):
        try:
            with self.node.editing("/services/written") as spec:
                spec["Labels"] = {"count": str(len(self.answered) + len(refused))}
            self.answered.append(time.monotonic())
        except (AssertionError, Lost) as error:
            refused.append(str(error))


def longest(moments):
    return max((later - earlier for earlier, later in zip(moments, moments[1:])), default=0)


def gaps_around(node, event, is_over=lambda: True, undo=lambda: None):
    with Writer(node) as writer:
        poll(lambda: writer.answered)
        time.sleep(CALM_S)
        moment = time.monotonic()
        took = timed(event, is_over, every_s=0.02)
        poll(lambda: writer.answered[-1] >= moment + WATCH_S, every_s=0.02)
        undo()
    before = [one for one in writer.answered if one <= moment]
    gaps = Gaps(longest(before), longest(writer.answered[len(before) - 1:]), took)
    print(f"a gap of {gaps.event * 1e3:.0f} ms", file=sys.stderr)
    return gaps


def lose_leader(fault):
    old = node1.leader()
    other = node2 if old == node1 else node1
    gaps = gaps_around(other, lambda: old.playground(fault), undo=lambda: old.playground(UNDO[fault]))
    other.wait_for_managers(3)
    time.sleep(FORGET_S)
    return gaps


def promote():
    leader = node1.leader()
    gaps = gaps_around(leader, lambda: leader.skep("node promote", node4.name), lambda: (
        leader.get(f"/nodes/{node4.name}").get("ManagerStatus", {}).get("Reachability") == "reachable"))
    leader.skep("node demote", node4.name)
    leader.wait_for_managers(3)
    return gaps


def tasks_and_processes():
    return {task["ID"] for task in node1.tasks("web", "running")}, [node.processes() for node in all_nodes()]


def fill(count):
    """Creates `count` more services through all managers, and makes snapshots frequent."""
    def create(number):
        Node(number % 3 + 1).post("/services/create", service_spec(f"filler{number}", 0))
    with ThreadPoolExecutor(12) as pool:
        list(pool.map(create, range(count)))
    with node1.editing("/swarm") as spec:
        spec["Raft"] |= {"SnapshotInterval": SNAPSHOT_INTERVAL, "LogEntriesForSlowFollowers": 10}


def row(what, gaps):
    if gaps:
        spread = f"{statistics.median(gaps) * 1e3:7.0f}  ({min(gaps) * 1e3:.0f}-{max(gaps) * 1e3:.0f})"
        print(f"{what:56} {spread:>20}  n={len(gaps)}", flush=True)


def measure(options):
    node1.post("/services/create", service_spec("web", 4))
    poll(node1.count_running, 4)
    before = tasks_and_processes()
    lost = [lose_leader(fault) for _ in range(options.runs) for fault in ("kill", "cut")]
    if options.promotions:
        fill(options.services)
    promoted = [promote() for _ in range(options.promotions)]
    print(f"\n{machine()}, 3 managers and a worker on one disk")
    print("longest time without an acknowledged write, milliseconds: median (least-most)")
    row("nothing happens", [one.calm for one in lost])
    row("the leader's daemon is killed (Swarm 12-16 s)", [one.event for one in lost[::2]])
    row("the leader is cut off (Swarm 12-16 s)", [one.event for one in lost[1::2]])
    row(f"nothing happens, {options.services} services more", [one.calm for one in promoted])
    row("a fourth manager is promoted beside them (Swarm 24 s)", [one.event for one in promoted])
    row("  until it votes", [one.took for one in promoted])
    print(f"writes that were refused: {len(refused)} {refused[:1] or ''}")
    now = tasks_and_processes()
    print(f"tasks and processes: {'the same ones' if now == before else f'NOT the same: {before} {now}'}")


# ---- false elections -------------------------------------------------------------------------------------


def term_on_disk(node):
    """A manager's persisted term. Reads a copy of its log, because the daemon locks the original."""
    for _ in range(50):
        with tempfile.TemporaryDirectory() as copy:
            for name in ("raft.db", "raft.db-wal"):
                shutil.copy(f"{DIR}/node{node}/data/{name}", f"{copy}/{name}")
            try:
                database = sqlite3.connect(f"{copy}/raft.db")
                term = database.execute("SELECT term FROM hard_state").fetchone()[0]
                database.close()
                return term
            except sqlite3.Error:
                time.sleep(0.05)  # copied while it was being written
    return sys.exit(f"bench: the log of node{node} can't be read")


def burn():
    while True:
        pass


def false_elections(options):
    """Checks for spurious elections while all cores are busy and the managers handle writes."""
    nodes = (1, 2, 3)
    before = {node: term_on_disk(node) for node in nodes}
    busy = [multiprocessing.Process(target=burn, daemon=True) for _ in range(options.busy)]
    for one in busy:
        one.start()
    begun = time.monotonic()
    with Writer(Node(node1.leader().number % 3 + 1)) as writer:
        while (passed := time.monotonic() - begun) < options.false_elections * 60:
            time.sleep(min(10, options.false_elections * 60 - passed))
            print(f"{time.monotonic() - begun:.0f} s: terms {[term_on_disk(node) for node in nodes]}, "
                  f"{len(writer.answered)} writes, {machine()}", file=sys.stderr)
    for one in busy:
        one.kill()
    after = {node: term_on_disk(node) for node in nodes}
    elections = max(after.values()) - max(before.values())
    print(f"\n{machine()}, {options.busy} busy processes, {options.false_elections:g} min, 3 managers and a worker")
    print(f"elections: {elections} (terms {before} before, {after} after)")
    print(f"writes: {len(writer.answered)}, longest gap {longest(writer.answered) * 1e3:.0f} ms, "
          f"refused {len(refused)}")
    if elections:
        sys.exit(1)


def main():
    parser = argparse.ArgumentParser(description="how long writing stands still when managers change")
    parser.add_argument("--runs", type=int, default=20, help="of each of the two ways to lose the leader")
    parser.add_argument("--promotions", type=int, default=5)
    parser.add_argument("--services", type=int, default=5000, help="that are there when a manager is promoted")
    parser.add_argument("--false-elections", type=float, metavar="MINUTES", help="this instead")
    parser.add_argument("--busy", type=int, default=os.cpu_count(), help="processes that take all they get")
    parser.add_argument("--keep", action="store_true", help="leave the playground up")
    options = parser.parse_args()
    start_cluster(4, managers=3, keep=options.keep)
    node1.post("/services/create", service_spec("written", 0))
    if options.false_elections:
        false_elections(options)
    else:
        measure(options)


if __name__ == "__main__":
    main()
