"""A locked manager keeps its lease for as long as its tasks need nothing from it.

SPDX-License-Identifier: Apache-2.0
"""
import time

import pytest

from harness import HTTPD, container_id, containing, eventually, node1, node2, node3

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]
LEASE_S = 9


@pytest.fixture(scope="module")
def key():
    node1.promote(node2, node3)
    node1.skep(f"swarm update --autolock=true --dispatcher-heartbeat {LEASE_S // 3}s")
    eventually(lambda: "BEGIN PRIVATE KEY" in (node2.folder / "data/pki/node.pem").read_text(), False)
    node1.skep(f"service create --name web --stop-signal KILL --constraint node.hostname=={node2.name} {HTTPD}")
    return node1.skep("swarm unlock-key -q")


@pytest.fixture(autouse=True)
def task(key):
    """Locks node 2 during the test. Returns its task."""
    running, = eventually(lambda: node1.running("web"))
    node2.restart()
    eventually(lambda: node1.skep("node ls"), containing("it is locked: run `skep swarm unlock`"), within_s=2 * LEASE_S)
    yield running
    node2.skep("swarm unlock", input=f"{key}\n")
    eventually(lambda: node1.state_of(node2) == "ready" and "locked" not in node1.skep("node ls"))


def test_its_tasks_stay_and_new_ones_go_elsewhere(task):
    """Regression: they were replaced when the lease ended."""
    end = time.monotonic() + 2 * LEASE_S
    node1.skep(f"service create --name more --replicas 3 {HTTPD}")
    assert "it is locked" in node1.skep("status", check=False)
    assert node2.shell(f"cat {node2.folder}/run/presence-token") not in node1.api.text("/nodes")
    eventually(lambda: time.monotonic() > end or node1.state_of(node2) != "ready")
    assert (node1.state_of(node2), node1.tasks("web")) == ("ready", [task])


@pytest.mark.parametrize("event", ["exit", "reboot", "drain"])
def test_it_goes_down_when_a_task_needs_it(task, event):
    if event == "exit":
        node2.shell(f"ctr -n k8s.io tasks kill -s KILL {container_id(task['ID'])}")
    elif event == "drain":
        node1.set_availability(node2, "drain")
    else:
        node2.restart("crash")
    eventually(lambda: node1.state_of(node2), "down")
    assert "swarm unlock" in node1.skep("status", check=False)
