"""Host-mode ports and the networks `host` and `bridge` on two nodes, with the stock docker client.

Numbers name public reports about Docker.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import socket
from subprocess import STDOUT

import pytest

from harness import HTTPD, PREFIX, Node, eventually, node1, node2
from traffic import (OUTSIDE, OUTSIDE_ADDRESS, address_of, converged, get, namespace_of, remove_everything, replicas,
                     request, socket_in, wait_for_nodes)

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]


def create(name, options, node=None):
    where = f"--constraint node.hostname=={PREFIX}{node}" if node else ""
    return node1.docker(f"service create -d --name {name} --update-monitor 100ms {where} {options} {HTTPD}", stderr=STDOUT)


def ports_of(replica):
    return {port["Protocol"]: port["PublishedPort"]
            for port in node1.get(f"/tasks/{replica.id}")["Status"]["PortStatus"]["Ports"]}


def udp_client_seen_by(replica):
    with socket_in(replica.namespace, socket.SOCK_DGRAM) as server, socket_in(OUTSIDE, socket.SOCK_DGRAM) as client:
        server.bind(("", 53))
        client.connect((address_of(replica.node), ports_of(replica)["udp"]))
        client.send(b"question")
        _, peer = server.recvfrom(100)
        server.sendto(b"answer", peer)
        assert client.recv(100) == b"answer", "the answer over UDP"
        return peer[0]


@pytest.fixture(scope="module", autouse=True)
def service():
    node1.use_chosen_balancer()
    node2.use_chosen_balancer()
    create("web", "--replicas 2 --endpoint-mode dnsrr --update-order start-first --update-parallelism 2 "
           "-p mode=host,published=8080,target=80 -p mode=host,target=53,protocol=udp")
    converged("web")


def test_a_port_leads_to_the_task_of_its_node():
    web = replicas("web")
    for one in web:
        assert {get(address_of(one.node), 8080) for _ in range(20)} == {one.hostname}, "from outside"
        assert get("127.0.0.1", 8080, namespace=namespace_of(one.node)) == one.hostname, "from the node"
        for client in web:
            assert get(address_of(one.node), 8080, namespace=client.namespace) == one.hostname, "from a container"
        assert udp_client_seen_by(one) == OUTSIDE_ADDRESS, "the client's address"
        assert Node(one.node).docker("port", one.hostname, "80") == "0.0.0.0:8080", "docker port"
        assert "0.0.0.0:8080->80/tcp" in Node(one.node).docker("ps"), "docker ps"
    node1.wait_for_task("web", r"\*:8080->80/tcp")
    assert "host-mode port of task web." in node1.skep(f"net trace {node1.name} {node2.name}:8080"), "the trace"


def test_a_taken_port_is_explained():
    create("second", "-p mode=host,published=8080,target=80")  # moby 31249
    node1.wait_for_task("second", "host-mode port already in use on 2 nodes")
    with socket_in(node1.namespace) as process:
        process.bind(("", 8081))
        process.listen()
        create("late", "--restart-condition none -p mode=host,published=8081,target=80", node=1)
        node1.wait_for_task("late", "host-mode port 8081/tcp is in use by a process on the node")
    node1.docker("service rm second late")


def test_a_port_and_its_connections_outlast_skepd():
    one, = (one for one in replicas("web") if one.node == 2)
    with socket_in(OUTSIDE) as waiting:
        waiting.connect((node2.address, 8080))
        node2.playground("kill")
        assert get(node2.address, 8080) == one.hostname, "without skepd"
        node2.playground("start")
        wait_for_nodes()
        eventually(lambda: not re.search("CHECKED|DIFFERENCE", node1.skep("net check", check=False)))
        assert request(waiting) == one.hostname, "the connection from before"
    assert get(node2.address, 8080) == one.hostname, "after the restart"
    assert node2.docker("port", one.hostname, "80") == "0.0.0.0:8080", "docker port"


def test_an_update_hands_the_port_over():
    def update(options):
        before = {one.id for one in replicas("web")}
        node1.docker(f"service update -d {options} web")
        eventually(lambda: {one.id for one in replicas("web")} & before, set())
        return converged("web")

    for one in update("--force"):  # moby 40797
        assert get(address_of(one.node), 8080) == one.hostname, "the new task"
    new = update("--publish-rm mode=host,target=80 --publish-add 8080:80 --endpoint-mode vip")
    eventually(lambda: {get(node1.address, 8080) for _ in range(40)}, {one.hostname for one in new})
    assert "Failed" not in node1.docker("service ps web"), "failed tasks"


def test_a_task_on_the_host_network_is_a_process_of_its_node():
    settings = "cat /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/sys/net/ipv4/ping_group_range"
    before = node2.shell(settings)
    said = create("agent", "--network host -p mode=host,published=9100,target=80 --host gate:host-gateway", node=2)
    assert "answer on 80, not on 9100" in said
    one, = converged("agent")
    assert get(node2.address, 80) == node2.name, "its name at its port"
    assert ports_of(one) == {"tcp": 80}, "its ports"
    assert one.shell("readlink /proc/self/ns/net") == f"net:[{os.stat(node2.namespace).st_ino}]", "its namespace"
    assert one.shell("cat /etc/hosts").split() == [*node2.shell("cat /etc/hosts").split(), "127.0.0.1", "gate"], "its hosts"
    assert node2.shell(settings) == before, "the node's settings"
    assert node2.docker("inspect -f {{.HostConfig.NetworkMode}}", one.hostname) == "host", "its mode"
    assert node2.docker("network inspect -f", "{{len .Containers}}", "host") == "1", "the network's containers"
    node1.docker("service update -d --health-interval 200ms --health-cmd", "wget -qO- http://127.0.0.1/who", "agent")
    eventually(lambda: len(node2.docker("ps -q -f health=healthy").split()), 1)
    converged("agent")
    node1.docker("service update -d --network-rm host --network-add bridge agent")
    eventually(lambda: [get(node2.address, 9100)] == [one.hostname for one in replicas("agent")])


def test_removed_services_leave_nothing_behind():
    remove_everything()
