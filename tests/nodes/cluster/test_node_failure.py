"""Restarts and short silences of a node cost no task, and run none twice.

SPDX-License-Identifier: Apache-2.0
"""
import time

import pytest

from harness import BUSYBOX, HTTPD, eventually

pytestmark = pytest.mark.endurance

# Longer than the 4 s that a leader grants after a plain election.
SLOW_START_S = 7


def state_of(cluster, node):
    return cluster[1].docker("node inspect --format {{.Status.State}}", node.name)


def task_ids(manager, service):
    return sorted(task["ID"] for task in manager.tasks(service))


def create_on_a_worker(cluster, name, options):
    """Returns the node of the service's only task, once that runs."""
    cluster[1].docker(f"service create -d --no-resolve-image --name {name} --constraint node.role==worker {options}")
    return cluster.node_of(eventually(lambda: cluster[1].tasks(name, "running"))[0])


def silence(cluster, node):
    node.playground("kill")
    eventually(lambda: state_of(cluster, node), "down")


def test_a_slow_worker_that_restarts_along_with_its_manager_keeps_its_task(cluster, load):
    manager = cluster[1]
    worker = create_on_a_worker(cluster, "web", f"-p 8080:80 {HTTPD}")
    eventually(lambda: manager.shell(f"curl -fsm 2 http://{manager.address}:8080/who"))
    before = task_ids(manager, "web")
    with load(8080, [manager]) as client:
        manager.stop_skepd()
        worker.stop_skepd()
        manager.playground("start")
        time.sleep(SLOW_START_S)
        state = state_of(cluster, worker)
        worker.playground("start")
        cluster.wait_until_ready()
    assert (state, task_ids(manager, "web")) == ("ready", before)
    assert not client.failures


def test_the_task_of_a_job_waits_for_its_silent_node(cluster):
    worker = create_on_a_worker(cluster, "migrate", f"--mode replicated-job {BUSYBOX} sleep 600")
    before = task_ids(cluster[1], "migrate")
    silence(cluster, worker)
    during = task_ids(cluster[1], "migrate")
    worker.playground("start")
    cluster.wait_until_ready()
    assert during == before


def test_a_slot_that_has_ended_for_good_stays_so_after_an_election(cluster):
    manager = cluster[1]
    first = create_on_a_worker(cluster, "once", f"--restart-condition on-failure --stop-grace-period 1s {BUSYBOX} "
                               "sh -c 'until [ -e /done ]; do sleep 1; done'")
    [lost] = task_ids(manager, "once")
    silence(cluster, first)
    [second] = eventually(lambda: [task for task in manager.tasks("once", "running") if task["ID"] != lost])
    cluster.node_of(second).docker("exec -d", second["Status"]["ContainerStatus"]["ContainerID"], "touch", "/done")
    eventually(lambda: manager.tasks("once", "complete"))
    first.playground("start")
    eventually(lambda: manager.tasks("once", "shutdown"))
    manager.stop_skepd()
    manager.playground("start")
    # A new leader has looked at every service by the time it answers a write.
    eventually(lambda: manager.docker("node update --label-add elected=yes", manager.name))
    assert task_ids(manager, "once") == sorted([lost, second["ID"]])
