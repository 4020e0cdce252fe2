"""The leader is killed while it places 20 000 tasks on 200 light agents. The next one must finish the work.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import signal
import time

import pytest

from fleet import Fleet, expiries
from harness import HTTPD, after, eventually, node1, node2, node3, node_numbers

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]
AGENTS, TASKS = 200, 20_000


def states_of_agents():
    return node3.docker("node ls --filter=role=worker --format={{.Status}}").split()


@pytest.fixture(scope="module")
def fleet():
    with contextlib.closing(Fleet(node_numbers(), managers=node_numbers())) as agents:
        agents.join(AGENTS)
        yield agents


def test_each_slot_starts_once_and_no_node_is_evicted(fleet):
    assert node1.leader() == node1
    leader = node1.pid()
    node1.docker(f"service create -d --no-resolve-image --name=large --replicas={TASKS} {HTTPD}")
    fleet.until(lambda: fleet.ask().tasks)  # polls often enough to catch the leader at work
    os.kill(leader, signal.SIGKILL)
    killed_at_ns = time.time_ns()
    fleet.reach(synced=AGENTS, running=TASKS)
    assert node2.docker("service ls --format={{.Replicas}}") == f"{TASKS}/{TASKS}"
    assert states_of_agents() == ["Ready"] * AGENTS
    # The old leader's own lease began with those of the agents. Once it has run out, theirs would have too.
    eventually(lambda: node2.state_of(node1), "down")
    assert expiries(2) + expiries(3) == 1
    seen = fleet.ask("slots")
    assert (seen.slots, seen.tasks, seen.started, seen.stopped) == (TASKS, TASKS, TASKS, 0)
    assert seen.placed_at_ns > killed_at_ns, "the decision was complete before the leader died"


@after(test_each_slot_starts_once_and_no_node_is_evicted)
def test_agents_that_go_down_together_keep_their_tasks(fleet):
    fleet.deadline = time.monotonic() + 90
    fleet.process.send_signal(signal.SIGSTOP)
    eventually(states_of_agents, ["Down"] * AGENTS)
    assert "its tasks wait up to 5 min" in node2.api.text("/skep/v1/status")
    fleet.process.send_signal(signal.SIGCONT)
    eventually(states_of_agents, ["Ready"] * AGENTS)
    fleet.reach(synced=AGENTS, running=TASKS)
    assert (fleet.counts.started, fleet.counts.stopped) == (TASKS, 0)
