"""Random faults while the users of chaos.py work. `./dev soak managers` has more rounds.

The chaos tests don't slow down with the machine. On a node that they overloaded, skepd took up to 21 s to restart.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import itertools
import random
import time

import pytest

from chaos import User, machines_match, remove_services, three_managers, working
from harness import UNDO, Lost, Repeated, eventually, node1

pytestmark = pytest.mark.endurance
LEASE_SAFE_S = 1.7  # the 3 s lease, minus a heartbeat and the time to reconnect


def test_daemons_that_restart_within_their_lease_lose_no_node_and_no_task(new_cluster, option, seed):
    nodes, chance, rounds = new_cluster(3).nodes, random.Random(seed), option.rounds or 30
    down = [set()]  # the nodes that were down, at each poll
    late = 0  # restarts that a busy machine has delayed beyond the lease

    def poll():
        with contextlib.suppress(Lost):  # the manager is killed too
            down.append({one["ID"] for one in node1.get("/nodes") if one["Status"]["State"] == "down"})

    with Repeated(poll, 0.05):
        with working([User(number, seed, [node1], services=4, pause_max_s=0.5) for number in range(2)], rounds) as promised:
            for _ in range(rounds):
                time.sleep(chance.uniform(0.2, 1.5))
                victim = chance.choice(nodes)
                victim.playground("kill")
                died = time.monotonic()
                time.sleep(chance.uniform(0, 1.2))
                victim.playground("start")
                away_s = time.monotonic() - died
                late += away_s > LEASE_SAFE_S
                print(f"{victim} had no daemon for {away_s:.1f} s")
        eventually(lambda: machines_match(promised, tasks_may_fail=False))
    assert len(down) > 10 * rounds
    assert sum(len(now - before) for before, now in itertools.pairwise(down)) <= late
    remove_services(promised)


def test_three_managers_keep_their_promises_through_any_fault(new_cluster, option, seed):
    """Some rounds affect two machines, so the managers may lose their quorum for a while."""
    nodes, chance, rounds = new_cluster(5).nodes, random.Random(seed), option.rounds or 20
    managers = three_managers()
    with working([User(number, seed, managers) for number in range(3)], rounds) as promised:
        for _ in range(rounds):
            time.sleep(chance.uniform(0.2, 2))
            faults = {node: chance.choice(list(UNDO)) for node in chance.sample(nodes, 2 if chance.random() < 0.2 else 1)}
            print(faults)
            for node, fault in faults.items():
                node.playground(fault)
            time.sleep(chance.uniform(0.2, 6))
            for node, fault in faults.items():
                node.playground(UNDO[fault])
    eventually(lambda: machines_match(promised), within_s=120)
    remove_services(promised, within_s=120)
