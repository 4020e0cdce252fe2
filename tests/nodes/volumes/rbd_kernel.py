"""volume-rbd with the kernel's client, on the machines of tests/nodes/volumes/test_volume_rbd.py.

Machine b stays with rbd-fuse, because two machines on one kernel would see each other's devices.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil

import test_volume_rbd as rbd
from harness import run

ceph, disk = rbd.ceph, rbd.disk  # fixtures
rbd.settings["a"] = {"client": "kernel"}


def test_a_volume_grows_while_it_is_mounted_and_a_fence_works(disk):
    assert run("findmnt", "-no", "SOURCE", "-T", rbd.data("a")) == "/dev/rbd0"
    rbd.call("b", "expand", capacity_bytes=64 << 20)
    rbd.call("a", "stage")
    assert shutil.disk_usage(rbd.data("a")).total > 48 << 20
    rbd.test_a_fenced_node_changes_nothing(disk)
    rbd.bring("a")
    assert (rbd.data("a") / "file").read_text() == "newer from b"
    rbd.call("a", "unstage")
    assert os.listdir("/sys/bus/rbd/devices") == []
