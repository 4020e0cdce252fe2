"""Fifty containers start at once, and workers lose power under their replicas.

SPDX-License-Identifier: Apache-2.0
"""
import os
import statistics
import time

import pytest

from chaos import remove_services
from harness import (POLL_S, Reality, Repeated, all_nodes, container_id, eventually, node1, node2, node3, node_numbers,
                     service_spec)

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]


def wait_for_replicas(service, count, without=None):
    """Waits until exactly that many run on the nodes whose id isn't `without`."""
    eventually(lambda: sum(task["NodeID"] != without for task in node1.running(service)), count, within_s=120, every_s=POLL_S)


def scale(service, count):
    node1.scale(service, count)
    wait_for_replicas(service, count)


def containers_unlike_tasks():
    real = {container for node in node_numbers() for container in Reality(node).running()}
    return real ^ {container_id(task["ID"]) for task in node1.running("load")}


def descriptors():
    return [len(os.listdir(f"/proc/{node.pid()}/fd")) for node in all_nodes()]


def test_busy_daemons_send_their_heartbeats_and_leak_nothing():
    node1.post("/services/create", service_spec("load", 1))
    wait_for_replicas("load", 1)
    before, ready = descriptors(), []
    with Repeated(lambda: ready.append(node1.count_ready()), 0.02):
        scale("load", 50)
        eventually(containers_unlike_tasks, set(), within_s=10)
        assert sorted(len(Reality(node).running()) for node in node_numbers()) == [16, 17, 17]
        scale("load", 1)
        eventually(containers_unlike_tasks, set())
        remove_services(["load"])
    assert len(ready) >= 10 and set(ready) == {3}
    # Allow for transient API connections. A leak from fifty containers would be larger.
    assert max(late - early for early, late in zip(before, descriptors())) <= 10


def test_the_replicas_of_a_lost_worker_run_elsewhere_within_five_seconds():
    """The time includes the 3 s lease. The median counts, to tolerate one slow run."""
    node1.post("/services/create", service_spec("heal", 6))
    wait_for_replicas("heal", 6)
    seconds = []
    for victim in (node2, node3, node2):
        lost = victim.swarm()["NodeID"]
        assert lost in [task["NodeID"] for task in node1.running("heal")]
        victim.playground("crash")
        began = time.monotonic()
        wait_for_replicas("heal", 6, without=lost)
        seconds.append(time.monotonic() - began)
        victim.playground("start")
        eventually(node1.count_ready, 3, within_s=20)
        # New replicas go to the node with the fewest, so the restarted node gets its share.
        scale("heal", 1)
        scale("heal", 6)
    assert statistics.median(seconds) <= 5
    remove_services(["heal"])
