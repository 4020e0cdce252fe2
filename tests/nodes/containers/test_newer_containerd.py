"""A node's containerd is replaced by version 2 while its containers run, as by a new archive.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil
import signal

import pytest

from harness import BUSYBOX, TREE, Matching, eventually, needs, node1, run

NEWER = TREE / "out/containerd2/path"
pytestmark = [pytest.mark.endurance, pytest.mark.cluster(1), needs(NEWER / "containerd")]
COUNTER = f"--init --health-cmd true --health-interval 1s {BUSYBOX} sh -c 'while sleep 0.2; do echo tick; done'"


def test_containers_outlive_the_change():
    if " 1." not in run("containerd", "--version").replace(" v1.", " 1."):
        pytest.skip("the nodes have containerd 2 already")
    node1.skep(f"service create -q --name old {COUNTER}")
    container = node1.container("old")
    pid = node1.inspect(container)["State"]["Pid"]
    for program in NEWER.iterdir():
        node1.run("mount --bind", program, shutil.which(program.name))
    os.kill(node1.pid("containerd"), signal.SIGTERM)
    eventually(lambda: node1.pids("containerd"), [])
    node1.restart()
    eventually(lambda: node1.shell("ctr version"), Matching(r"Server:\s+Version: +2"))

    node1.skep(f"service create -q --name new {COUNTER}")
    assert node1.exec(container, "echo inside") == "inside"
    lines = len(node1.skep("logs", container))
    eventually(lambda: len(node1.skep("logs", container)) > lines)
    assert (node1.container("old"), node1.inspect(container)["State"]["Pid"]) == (container, pid)
    node1.skep("service update -q --force old")
    assert node1.inspect(container)["State"]["ExitCode"] == 143
    node1.skep("service rm old new")
    eventually(lambda: node1.shell("ctr -n k8s.io containers ls -q"), "")
