"""The cluster's side of a machine's shutdown. guests_systemd.py has systemd's side, and tests/script/shutdown the rules.

SPDX-License-Identifier: Apache-2.0
"""
import os
import signal

import pytest

from harness import BUSYBOX, HTTPD, curl, eventually, node1, node2, node3

pytestmark = pytest.mark.endurance


def database(name, saving_s=0.3, image=BUSYBOX):
    """The options, image and command of a program that notes its starts and its clean stops in /data/log."""
    return (f"--name {name} --stop-signal SIGINT --mount src={name},dst=/data {image} sh -c "
            f"""'trap "sleep {saving_s}; echo saved >>/data/log; exit" INT; echo began >>/data/log; sleep 1d & wait'""")


def expect_clean_stops(node, name, count, wait=eventually):
    wait(lambda: node.skep("exec", node.container(name), "cat", "/data/log").split(), ["began", "saved"] * count + ["began"])


def test_a_shutdown_loses_no_request_and_no_data(new_cluster, load):
    new_cluster(2)
    node1.set_availability(node1, "pause")
    node1.skep(f"service create -d --name web --replicas 2 --stop-grace-period 1s -p 8080:80 {HTTPD}")
    node1.skep(f"service create -d --restart-condition none {database('db')}")
    node2.docker(f"run -d --restart on-failure {database('alone')}")
    eventually(node1.count_running, 3)
    node1.set_availability(node1, "active")
    eventually(lambda: curl(f"{node1.address}:8080/who"))
    with load(8080, [node1]) as client:
        node2.playground("shutdown")
        client.wait_for(20)
    assert not client.failures
    assert (len(node1.running("web")), len(node1.tasks("db", "shutdown"))) == (2, 1)
    assert node1.get(f"/nodes/{node2}")["Status"]["ShuttingDown"]
    node2.playground("start")
    expect_clean_stops(node2, "db", 1)
    expect_clean_stops(node2, "alone", 1)
    assert node2.inspect("alone")["RestartCount"] == 0


def test_managers_shut_down_in_turn_at_once_and_without_a_quorum(new_cluster, load):
    cluster = new_cluster(3)
    node1.promote(node2, node3)
    node1.skep(f"service create -d --name web --replicas 3 --stop-grace-period 1s -p 8080:80 {HTTPD}")
    node1.skep(f"service create -d --restart-condition none --constraint node.hostname=={node3} {database('db')}")

    def start(*nodes):
        for node in nodes:
            node.playground("start")
        node1.wait_for_managers(3)
        eventually(node1.count_running, 4)
        for node in cluster:
            eventually(lambda: curl(f"{node.address}:8080/who"))

    start()
    for node in cluster:
        with load(8080, set(cluster) - {node}) as client:
            node.playground("shutdown")
            start(node)
        assert not client.failures
    expect_clean_stops(node3, "db", 1)

    for pid in [node.pid() for node in cluster]:
        os.kill(pid, signal.SIGPWR)
    for node in cluster:
        eventually(lambda: node.pids("skepd"), [])
    start(*cluster)  # no machine went off, as after a shutdown that breaks off
    expect_clean_stops(node3, "db", 2)

    node1.playground("crash")
    node2.playground("crash")
    node3.playground("shutdown")
    start(*cluster)
    expect_clean_stops(node3, "db", 3)
    assert not node1.tasks("db", "failed")


def test_a_node_that_shut_down_after_the_managers_is_taken_to_be_rebooting(new_cluster):
    """tests/script/shutdown/unheard_with_data.txt shows how long its tasks then wait."""
    new_cluster(2)
    node1.playground("shutdown")
    node2.playground("shutdown")
    node1.playground("start")
    eventually(lambda: node1.get(f"/nodes/{node2}")["Status"].get("Message"), "it has been silent since the managers shut down")
    node2.playground("start")
    eventually(node1.count_ready, 2)
    node1.skep(f"service create --name web --mode global {HTTPD}")
    node2.playground("crash")
    eventually(lambda: node1.get(f"/nodes/{node2}")["Status"].get("Message"), "heartbeat failure")
