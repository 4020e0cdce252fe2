"""`skep status` names what is wrong, and a watcher's differences add up to the cluster's state.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import signal

import pytest

from harness import BUSYBOX, Matching, background, eventually, node1, node2, run

pytestmark = pytest.mark.cluster(2)
WATCH = ("curl", "-sN", "--unix-socket", node1.socket, "http://skep/skep/v1/watch")


def wait_for_status(pattern):
    eventually(lambda: node1.skep("status", check=False), Matching(pattern))


def rows(stream):
    """What the complete lines of a watch add up to."""
    changes = [json.loads(line) for line in stream.split("\n")[:-1] if line]
    latest = {key: row for one in changes for kind in ("Nodes", "Services", "Tasks") for key, row in one.get(kind, {}).items()}
    return {key: row for key, row in latest.items() if row is not None}


def test_a_manager_reports_a_healthy_cluster():
    for pattern in ("networks +ok +no drift on 2 of 2", "nodes +ok", r"disks .* \d+ %"):
        wait_for_status(pattern)
    node2.skep("status", fails="UNKNOWN: .*not a swarm manager", status=3)


def test_a_broken_service_and_a_stuck_update_are_named_and_watched(tmp_path):
    lines, fresh = tmp_path / "lines", tmp_path / "fresh"

    def a_new_watcher_agrees():
        run(*WATCH, "--max-time", 0.5, "-o", fresh, status=28)  # the stream lasts until curl times out
        return fresh.exists() and rows(fresh.read_text()) == rows(lines.read_text())

    with background(*WATCH, output=lines):
        eventually(lines.read_text)
        node1.skep(f"service create -d --name web --replicas 2 --stop-signal KILL {BUSYBOX} sleep 900")
        node1.skep(f"service create -d --name broken --restart-condition none {BUSYBOX} sh -c 'exit 7'")
        wait_for_status("services +critical +broken runs 0 of 1 task: its program ended with exit code 7")
        node1.skep("status", status=2)
        node1.skep(f"service create -d --name unplaced --constraint node.hostname==nowhere {BUSYBOX}")
        wait_for_status("unplaced runs 0 of 1 task")  # the check's second problem
        node1.skep("service rm broken unplaced")
        eventually(lambda: len(node1.running("web")), 2)
        node1.skep("service update -d --env-add A=1 --constraint-add node.hostname==nowhere web")
        wait_for_status("updates +warning +the update of web is stuck: no suitable node")
        eventually(a_new_watcher_agrees)
    assert '"Outdated": true' in json.dumps(rows(lines.read_text()))
    assert lines.read_text().count('"Reset"') == 1


@pytest.mark.endurance
def test_a_node_without_containerd_is_named():
    os.kill(node2.pid("containerd"), signal.SIGKILL)
    wait_for_status(f"nodes +warning +{node2.name} (has a driver that doesn't work|takes no new tasks)")
