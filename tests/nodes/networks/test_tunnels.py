"""What keeps services reachable when a tunnel between nodes is closed, or would be.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import HTTPD, eventually

pytestmark = pytest.mark.endurance


def test_a_node_sends_no_connections_to_tasks_that_it_cannot_reach(cluster):
    manager = cluster[1]
    manager.docker(f"service create -d --name web --mode global -p 8080:80 {HTTPD}")

    def tasks_that_answer():
        # A repeated SYN, which comes after a second, may be sent to another task.
        script = f"for n in $(seq 30); do curl -sSf --connect-timeout 0.9 {manager.address}:8080/who || exit; echo; done"
        return len(set(manager.shell(script).splitlines()) - {""})

    eventually(tasks_that_answer, 3)
    cluster[3].shell("nft 'table ip closed { chain in { type filter hook prerouting priority -400; "
                     f"ip saddr {manager.address} udp dport 4789-4790 drop; }}; }}'")
    eventually(tasks_that_answer, 2)
    cluster[3].shell("nft delete table ip closed")
    eventually(tasks_that_answer, 3)


def test_a_standalone_container_cannot_take_the_port_of_encrypted_networks(cluster):
    cluster[2].docker(f"run -d -p 7946:53/udp {HTTPD}", fails="allocated to encrypted networks")
    cluster[2].docker(f"run -d --name ranged -p 7946:80 -p 7946-7947:53/udp {HTTPD}")
    assert cluster[2].docker("port ranged 53/udp") == "0.0.0.0:7947"


def test_a_forced_cluster_refuses_settings_that_it_would_ignore(node):
    for setting in ("--autolock", "--task-history-limit 9"):
        node.docker(f"swarm init --force-new-cluster {setting}", fails="keeps its settings")
    node.docker("swarm init --force-new-cluster")
