"""Containers are unaffected when their daemon is killed, stopped or cut off.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import time

import pytest

from harness import HTTPD, Lost, Node, Reality, Repeated, eventually, node1, node2, node3
from traffic import converged

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]
ALL = (node1, node2, node3)


class Watcher(Repeated):
    """Collects the states in which the manager lists nodes. There are none while the manager is down."""

    def __init__(self):
        super().__init__(pause_s=0.05)
        self.states = set()

    def once(self):
        with contextlib.suppress(Lost):
            self.states.update(one["Status"]["State"] for one in node1.get("/nodes"))


def tasks_and_containers():
    return node1.task_states(), [node.processes() for node in ALL]


def wait_for_session(hostname):
    """Runs a task on that node, because the manager's view may be stale."""
    node1.skep(f"service create -d --name probe --stop-signal KILL --constraint node.hostname=={hostname} {HTTPD}")
    converged("probe")
    node1.skep("service rm probe")
    eventually(lambda: (len(node1.task_states()), sum(len(node.processes()) for node in ALL)), (9, 9))


@pytest.fixture(scope="module", autouse=True)
def web():
    node1.skep(f"service create -d --name web --replicas 9 {HTTPD}")
    converged("web")
    assert sum(len(node.processes()) for node in ALL) == 9


@pytest.mark.parametrize("number, how", [(2, "killed"), (3, "killed"), (1, "killed"), (2, "stopped"), (1, "stopped")])
def test_a_short_outage_of_a_daemon_moves_no_task(number, how):
    node = Node(number)
    before, daemon = tasks_and_containers(), node.pid()
    with Watcher() as watcher:
        if how == "killed":
            node.playground("kill")
            time.sleep(1.5)  # half a lease
        else:
            node.stop_skepd()
            time.sleep(4)  # a graceful stop extends the lease
        node.playground("start")
        assert node.pid() != daemon
        for one in ALL:
            wait_for_session(one.name)
    assert (tasks_and_containers(), watcher.states) == (before, {"ready"})


def test_a_renamed_machine_adopts_its_containers():
    """Regression: they kept running and were started again."""
    before = tasks_and_containers()
    for hostname in ("renamed", node3.name):
        node3.reconfigure("hostname", hostname)
        node3.restart()
        wait_for_session(hostname)
        assert tasks_and_containers() == before


def test_the_containers_of_a_node_that_is_cut_off_run_until_it_returns():
    before = node3.processes()
    node3.playground("cut")
    eventually(lambda: node1.state_of(node3), "down", within_s=10)
    eventually(node1.count_running, 9, within_s=20)
    assert node3.processes() == before
    node3.playground("heal")
    eventually(lambda: (node1.count_ready(), Reality(3).running(), node1.count_running()), (3, {}, 9))


def test_a_restarted_daemon_removes_the_tasks_that_are_no_longer_assigned():
    node1.skep(f"service create -d --name more --replicas 9 {HTTPD}")
    eventually(node1.count_running, 18)
    node3.playground("kill")
    node1.skep("service rm web more")
    assert Reality(3).running()
    node3.playground("start")
    for node in ALL:
        eventually(node.leftovers, "")
