"""Moves PostgreSQL and its CSI volume from node to node, as failover.py describes.

In the first test the plugin is declared to fence, but doesn't. It must find damage, which shows that the second test
can fail.

SPDX-License-Identifier: Apache-2.0
"""
import random

import pytest

import csi
import csi_plugin
from failover import Damage, move_database, run_clients
from harness import run

pytestmark = csi.NEEDS


class LoopDisks:
    driver = "csi"
    has_mapped = staticmethod(csi.mounted)

    def before_fault(self, node, fault):
        # The nodes share a kernel, which would flush what a power cut loses.
        for link in csi.links(node) if fault == "crash" else ():
            csi_plugin.sever(link)

    def export(self, copy):
        run("cp", csi.STORE / "volumes/ledger/disk", copy)


@pytest.fixture
def clients(new_cluster):
    new_cluster(4)
    csi.load_driver("unpublish_fences = true")
    csi.start_plugin()
    yield from run_clients()


def test_a_fence_that_is_only_declared_damages_data(clients, seed):
    with csi.fault("ControllerUnpublishVolume", "nothing"), pytest.raises(Damage) as damage:
        move_database(clients, LoopDisks(), moves=5, chance=random.Random(seed))
    print(f"as expected: {damage.value}")


def test_behind_a_true_fence_no_row_is_lost(clients, option, seed):
    move_database(clients, LoopDisks(), moves=option.rounds or 20, chance=random.Random(seed))
