"""Nodes that return after a power cut, or with a call to the storage that has outlasted their absence.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

import csi
from harness import eventually, node1, node2, node3
from traffic import converged, replicas

pytestmark = pytest.mark.endurance


def test_after_a_power_cut_the_first_node_takes_only_its_share(new_cluster):
    """Regression: it got all replicas, and kept them."""
    def places():
        return sorted(one.node for one in replicas("web"))

    new_cluster(3)
    node1.skep("service create -d --name web --replicas 6 --stop-signal KILL httpd")
    converged("web")
    for node in (node1, node2, node3):
        node.playground("crash")
    node1.playground("start")
    eventually(node1.count_ready, 1, within_s=120)
    node1.wait_for_task("web", "nodes are returning from an outage")
    eventually(places, [1, 1])
    for node in (node2, node3):
        node.playground("start")
        eventually(lambda: len(node.processes()), 2)
    eventually(places, [1, 1, 2, 2, 3, 3])


@csi.NEEDS
@pytest.mark.parametrize("restarts", [False, True])
def test_a_disk_that_a_lost_manager_has_detached_late_returns_to_its_task(new_cluster, restarts):
    """Regression: the task kept running without its disk."""
    managers = (node1, node2, node3)
    new_cluster(4)
    csi.load_driver()
    node1.promote(node2, node3)
    csi.start_plugin()
    node1.skep("service create -d --name db --constraint node.role==worker --stop-signal KILL "
               "--mount volume-driver=csi,source=data,target=/data httpd")
    converged("db", limit_s=120)
    (csi.STORE / "faults/ControllerUnpublishVolume.late").touch()
    node1.skep("service scale -d db=0")
    held, = eventually(lambda: list(csi.STORE.glob("faults/node*")))
    lost, other, _ = sorted(managers, key=lambda node: node.name != held.name)
    lost.playground("cut")
    eventually(csi.links, [], within_s=120)
    other.skep("service scale -d db=1")
    eventually(lambda: other.exec("db.1", "echo one | dd of=/data/file conv=fsync"), "")
    held.unlink()
    eventually(csi.links, [])
    if restarts:
        lost.restart("kill")
    lost.playground("heal")
    eventually(lambda: other.exec("db.1", "dd if=/data/file of=/data/copy conv=fsync && cat /data/copy"), "one")
    assert csi.writers() == ["node4"]
