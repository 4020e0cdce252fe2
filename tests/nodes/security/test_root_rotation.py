"""The root certificate is rotated while a service runs, and a removed node's certificate is rejected.

SPDX-License-Identifier: Apache-2.0
"""
import itertools

import pytest

from harness import HTTPD, Matching, eventually, node1, node2, node3

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]
ALL = (node1, node2, node3)


def trust():
    return node1.skep("node ls --format {{.TLSStatus}}").splitlines()


def is_rotating():
    return node1.swarm()["Cluster"]["RootRotationInProgress"]


@pytest.fixture(scope="module", autouse=True)
def web():
    node1.skep(f"service create -d --name web --replicas 6 {HTTPD}")
    eventually(lambda: (node1.count_running(), trust()), (6, ["Ready"] * 3))


def test_a_rotation_changes_the_tokens_and_restarts_nothing():
    root, token = node1.skep("swarm ca"), node1.skep("swarm join-token -q worker")
    before = node1.task_states(), [node.pid() for node in ALL]
    node1.skep("swarm ca --rotate")
    assert not is_rotating() and trust() == ["Ready"] * 3
    assert node1.skep("swarm ca") != root
    assert node1.skep("swarm join-token -q worker").split("-")[2] != token.split("-")[2]
    assert (node1.task_states(), [node.pid() for node in ALL]) == before


def test_a_rotation_waits_for_a_node_that_is_down_and_outlasts_restarts():
    root = node1.skep("swarm ca")
    node3.playground("kill")
    eventually(lambda: node1.state_of(node3), "down")
    node1.skep("swarm ca --rotate --detach")
    assert is_rotating()
    eventually(lambda: trust()[1], "Needs Rotation")
    assert node1.skep("swarm ca") == root
    node1.skep("swarm ca --rotate --detach")  # the second target replaces the first
    assert is_rotating()
    node3.playground("start")
    eventually(lambda: (is_rotating(), trust()), (False, ["Ready"] * 3))
    assert node1.skep("swarm ca") != root
    for command, node in itertools.product(("kill", "start"), ALL):
        node.playground(command)
    eventually(lambda: (node1.count_running(), trust()), (6, ["Ready"] * 3))


def test_a_removed_node_is_rejected_until_it_joins_again():
    node1.skep("node rm --force", node3.name)
    eventually(lambda: node3.swarm()["Error"], Matching("removed from the cluster"))
    assert node3.swarm()["LocalNodeState"] == "error"
    node3.skep("swarm leave")
    node3.join(node1)
    eventually(trust, ["Ready"] * 3)
