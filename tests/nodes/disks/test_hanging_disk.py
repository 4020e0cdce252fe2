"""Every read, write and flush of skepd in a node's data folder hangs.

Regression: the event loop waited for the disk, so the node lost its lease and its tasks were replaced.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib

import pytest

import faulty_disk
from harness import HTTPD, background, container_id, containing, eventually, needs, node1, node2, node3

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs(faulty_disk.LIBRARY)]
ON_NODE_2 = f"--stop-signal KILL --constraint node.hostname=={node2.name} {HTTPD}"


@pytest.fixture(scope="module", autouse=True)
def web():
    faulty_disk.install()
    node1.skep(f"service create --name web {ON_NODE_2}")
    return node1.running("web")[0]["ID"]


@contextlib.contextmanager
def frozen(node):
    """Freezes the node's disk. Checks that its lease holds, and that `web` isn't touched."""
    tasks = node1.tasks("web")
    (node.folder / "fault").write_text("freeze")
    try:
        yield
        assert node.api.text("/_ping") == "OK"
        assert (node1.state_of(node), node1.tasks("web")) == ("ready", tasks)
    finally:
        (node.folder / "fault").unlink()


def start_a_task_in_vain(name):
    """Returns when node 2 has reported its hanging disk, which takes longer than a lease."""
    containers = node2.processes()
    node1.skep(f"service create -d --name {name} {ON_NODE_2}")
    eventually(lambda: node1.skep("node ls"), containing("doesn't answer"), within_s=30)
    assert node2.processes() == containers  # nothing starts before it is recorded


def test_a_worker_keeps_its_tasks_and_gives_up_those_that_it_cannot_start(web):
    logs = ("curl", "-sf", "--unix-socket", node2.socket, f"http://skep/containers/{container_id(web)}/logs?stdout=1")
    with frozen(node2), background(*logs):
        start_a_task_in_vain("late")
        node1.wait_for_task("late", "Rejected.*doesn't answer")
    eventually(lambda: len(node1.running("late")), 1)


def test_a_new_certificate_and_a_new_list_of_managers_wait_for_the_disk():
    with frozen(node2):
        node1.promote(node3)
        node1.skep("node promote", node2.name)
        start_a_task_in_vain("later")
        assert not node2.swarm()["ControlAvailable"]
    node1.wait_for_managers(3)
    assert node3.swarm()["NodeID"] in (node2.folder / "data/membership.json").read_text()
    eventually(lambda: len(node1.running("later")), 1)
