"""The driver volume-btrfs gets each change onto the disk at once, without btrfs's periodic commit.

SPDX-License-Identifier: Apache-2.0
"""
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import eventually, node1
from standbys import cut_power, needs_btrfs, pool_of

pytestmark = [needs_btrfs, pytest.mark.cluster(1)]
POOL = pool_of(node1).parent / "volumes"


def create(name):
    node1.post("/volumes/create", {"Name": name, "Driver": "volume-btrfs"})


def remove(name):
    node1.delete(f"/volumes/{name}")


def test_calls_side_by_side_do_not_wait_for_the_periodic_commit_and_outlast_a_power_cut():
    create("kept")
    create("removed")
    node1.run("mount -o remount,commit=3600", POOL)  # so a call that waits for it fails
    # A later call would rescue one that waits, so each round ends before the next begins.
    with ThreadPoolExecutor(4) as threads:
        for call in (create, remove) * 25:
            list(threads.map(call, ("one", "two", "three", "four")))

    for call, name, left in ((create, "new", "kept new removed"), (remove, "removed", "kept new")):
        call(name)
        cut_power(node1)
        node1.playground("start")
        eventually(lambda: " ".join(node1.run("ls", POOL).split()), left)
