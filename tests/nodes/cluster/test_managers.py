"""Three managers: writes through any of them, the loss of one, promotion and demotion.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import pathlib
import time

import pytest

from harness import HTTPD, after, eventually, node1, node2, node3

pytestmark = pytest.mark.cluster(3)
ALL = (node1, node2, node3)


def leader_and_followers():
    node1.wait_for_managers(3)
    leader = node1.leader()
    return leader, *(node for node in ALL if node != leader)


def tasks_and_containers():
    return [(node.task_states(), node.processes()) for node in ALL]


@pytest.fixture(scope="module", autouse=True)
def managers():
    """Node 2 joins with the managers' token, and node 3 is promoted."""
    node2.skep("swarm leave")
    assert "as a manager" in node2.join(node1, "manager")
    former = eventually(lambda: [one["ID"] for one in node1.get("/nodes") if one["Status"]["State"] == "down"])
    node1.skep("node rm --force", *former)
    node1.promote(node3)
    for node in ALL:
        node.wait_for_managers(3)
        eventually(lambda: node.swarm()["ControlAvailable"])
    assert node3.swarm()["Managers"] == 3


def count_sleeps(pid):
    """How often each thread of the process has gone to sleep. A busy machine adds preemptions, which don't count."""
    counts = {}
    for status in pathlib.Path(f"/proc/{pid}/task").glob("*/status"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            counts[status] = int(status.read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0])
    return counts


def test_an_idle_manager_seldom_wakes_up():
    """Regression: polling woke each manager 80 to 100 times a second. Raft's heartbeats need 10 to 30."""
    pids = [node.pid() for node in ALL]

    def check_two_seconds():
        began, before = time.monotonic(), list(map(count_sleeps, pids))
        time.sleep(2)
        for pid, earlier in zip(pids, before):
            wake_ups = sum(count - earlier.get(thread, 0) for thread, count in count_sleeps(pid).items())
            assert wake_ups / (time.monotonic() - began) < 70
        return True

    eventually(check_two_seconds)  # the work of the promotions may not be over


def test_a_write_through_a_follower_is_at_once_visible_on_the_other():
    _, follower, other = leader_and_followers()
    follower.skep(f"service create -d --name web --replicas 6 {HTTPD}")
    assert other.skep("service ls --format {{.Name}}") == "web"
    eventually(other.count_running, 6)
    other.skep(f"service create -d --name web {HTTPD}", fails="already exists")


@after(test_a_write_through_a_follower_is_at_once_visible_on_the_other)
def test_a_dead_leader_costs_nobody_a_task():
    """The old leader returns before its new lease expires, rejoins and adopts its containers."""
    leader, follower, other = leader_and_followers()
    before = tasks_and_containers()
    addresses = follower.folder / "data/membership.json"
    eventually(lambda: addresses.read_text().count('"address"'), 3)
    written = addresses.stat().st_mtime_ns
    leader.playground("kill")
    eventually(lambda: follower.leader() != leader, within_s=15)
    leader.playground("start")
    follower.skep(f"service create -d --name more --replicas 2 --stop-signal KILL {HTTPD}")
    assert "more" in other.skep("service ls --format {{.Name}}").split()
    follower.skep("service rm more")
    leader.wait_for_managers(3)
    eventually(tasks_and_containers, before)
    assert addresses.stat().st_mtime_ns == written  # an election makes no event loop wait for the disk


@pytest.mark.endurance
@after(test_a_write_through_a_follower_is_at_once_visible_on_the_other)
def test_a_leaders_upgrade_costs_nobody_a_task():
    leader, *_ = leader_and_followers()
    before = tasks_and_containers()
    leader.stop_skepd()
    time.sleep(5)  # longer than a lease, but the next leader knows of the graceful stop
    leader.playground("start")
    leader.wait_for_managers(3)
    eventually(tasks_and_containers, before)


@pytest.mark.endurance
@after(test_a_write_through_a_follower_is_at_once_visible_on_the_other)
def test_without_a_quorum_a_manager_says_so_and_recovers():
    survivor, *others = leader_and_followers()
    for node in others:
        node.playground("kill")
    survivor.skep("service ls", fails="does not have a leader")
    for node in others:
        node.playground("start")
    survivor.wait_for_managers(3)
    eventually(survivor.count_running, 6)


@after(test_a_write_through_a_follower_is_at_once_visible_on_the_other)
def test_a_demoted_leader_hands_over_and_keeps_its_tasks():
    leader, other, _ = leader_and_followers()
    before = leader.processes()
    other.skep("node demote", leader.name)
    eventually(lambda: other.leader() != leader and not leader.swarm()["ControlAvailable"])
    leader.skep("node ls", fails="not a swarm manager")
    other.wait_for_managers(2)
    assert leader.processes() == before
    eventually((leader.folder / "data/raft.db").exists, False)
    other.promote(leader)


@pytest.mark.endurance
@after(test_a_write_through_a_follower_is_at_once_visible_on_the_other)
def test_no_removal_or_demotion_may_cost_the_quorum():
    last, dead, third = leader_and_followers()
    last.skep("node rm --force", dead.name, fails="must be demoted")
    dead.playground("kill")
    eventually(lambda: last.managers()[dead.name], "Unreachable")
    last.skep("node demote", third.name, fails="quorum")
    last.skep("node demote", dead.name)
    eventually(lambda: dead.name not in last.managers())
    last.skep("node demote", third.name)
    eventually(last.managers, {last.name: "Leader"})
    last.skep("node demote", last.name, fails="last manager")
    dead.playground("start")
    eventually(lambda: (dead.swarm()["ControlAvailable"], last.count_ready(), last.count_running()), (False, 3, 6))
