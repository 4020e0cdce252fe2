"""The last copy of a stored image doesn't leave with a manager, and its loss is reported.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import BUSYBOX, Matching, eventually, node1, node2

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]


def test_a_manager_stays_until_another_has_its_images():
    node1.docker("pull -q", BUSYBOX)
    node1.docker(f"save -o {node1.folder}/app.tar {BUSYBOX}")
    node1.skep(f"image push -i {node1.folder}/app.tar app:1")
    obstacle = node2.folder / "data/stored-images"  # a file in place of this folder prevents the copy
    obstacle.touch()
    node1.promote(node2)
    node2.skep("node demote", node1.name, fails="no other manager has the stored image app:1")
    node1.skep("swarm leave --force", fails="no other manager has the stored image app:1")

    obstacle.unlink()
    node2.skep("node demote", node1.name)
    eventually(lambda: node2.skep("image ls --cluster --format {{.Copies}}"), "1/1")

    node2.playground("kill")
    obstacle.rename(node2.folder / "lost")
    node2.playground("start")
    eventually(lambda: node2.skep("status", check=False), Matching("no reachable manager has the stored image app:1"))
