"""Nodes behind NAT, with a second interface, or with new addresses. Each has a task that all others must reach.

SPDX-License-Identifier: Apache-2.0
"""
import itertools

import pytest

from harness import BUSYBOX, FROM_OUTSIDE, TREE, containing, eventually, node1, node2, node3, run, run_in
from traffic import OUTSIDE, get

pytestmark = pytest.mark.endurance
ALL = (node1, node2, node3)


def add_interface(node, address):
    """Adds data0. The node answers ARP for it on eth0."""
    run_in(node.namespace, f"ip link add data0 type bridge; ip address add {address}/32 dev data0; ip link set data0 up")


def join(node, role, arguments, **options):
    return node.skep(f"swarm join --token {node1.skep('swarm join-token -q', role)} {arguments}", **options)


def create_web():
    """Each task answers with the name of its node, which is also its name on the overlay."""
    node1.skep("network create --driver overlay app")
    node1.skep("service create -d --name web --mode global --network app --hostname {{.Node.Hostname}} -p 8080:80 "
               f"--stop-grace-period 0s {BUSYBOX} sh -c 'hostname >/who; exec httpd -f'")


def reaches_all(address, namespace=OUTSIDE):
    """Whether every task answers through this address, and no request fails."""
    wanted, seen = {node.name for node in ALL}, set()
    for _ in range(60):
        if seen < wanted:
            seen.add(get(address, 8080, namespace=namespace))
    return seen == wanted


def wait_until_connected(*addresses):
    """The published port of every node leads to all tasks, and so does the overlay."""
    for address in addresses:
        eventually(lambda: reaches_all(address))
    for node, other in itertools.product(ALL, ALL):
        eventually(lambda: node.skep(f"exec {node.container('web')} timeout 2 wget -qO- http://{other.name}/who"), other.name)


def test_tunnels_pass_one_to_one_nat_and_use_a_second_interface(new_cluster):
    """Nodes 1 and 2 are behind NAT. Only Swarm's UDP port is open."""
    new_cluster(3, "--no-cluster")
    run(TREE / "tests/support/nodes/nat.sh", "one-to-one", 1, 2)
    run(*FROM_OUTSIDE, "nft", "table ip cloud { chain closed { type filter hook forward priority 0; udp dport 4790 drop; }; }")
    add_interface(node3, "10.77.0.113")
    node1.use_chosen_balancer()
    node2.use_chosen_balancer()
    node1.skep("swarm init --encrypt-networks=false --advertise-addr 198.51.100.1")
    create_web()
    eventually(lambda: get("198.51.100.1", 8080), node1.name)  # moby 27647: published ports were dead, even on one node

    join(node2, "worker", "--advertise-addr 198.51.100.2 198.51.100.1")
    join(node3, "worker", "--data-path-addr eth9 198.51.100.1", fails="'eth9' must be an IPv4 address")
    join(node3, "worker", "--data-path-addr 198.51.100.2 198.51.100.1", fails=f"198.51.100.2 belongs to node {node2.name}")
    assert node1.skep(f"node ls -q --filter name={node3.name}") == ""
    join(node3, "worker", "--data-path-addr data0 198.51.100.1")
    eventually(lambda: node1.skep("node inspect -f {{.Status.DataPathAddr}}", node3.name), "10.77.0.113")
    wait_until_connected("198.51.100.1", "198.51.100.2", "10.77.0.13")
    for address in ("127.0.0.1", "198.51.100.2"):  # a node's own clients, also by way of its public address
        eventually(lambda: reaches_all(address, node2.namespace))
    eventually(lambda: node1.skep(f"net trace {node1.name} 8080"), containing("tunnel to 10.77.0.113:4789/udp"))
    eventually(lambda: node1.skep("net check"))


def test_nodes_get_new_addresses_and_their_tasks_stay_connected(new_cluster):
    def renumber(node, interface, address):
        run_in(node.namespace, f"ip -4 address flush dev {interface}; ip address add {address} dev {interface}")

    def wait_for_manager(node, address):
        command = "node inspect -f '{{.ManagerStatus.Addr}} {{.ManagerStatus.Reachability}}'"
        eventually(lambda: node1.skep(command, node.name), f"{address}:2377 reachable")

    new_cluster(3, "--no-cluster")
    add_interface(node1, "10.77.0.101")  # `playground start` would give eth0 its old address again
    node1.skep("swarm init --advertise-addr data0 --listen-addr 10.77.0.101:2377")
    join(node2, "manager", "10.77.0.101")
    join(node3, "worker", "10.77.0.101")
    create_web()
    wait_until_connected("10.77.0.101", "10.77.0.12", "10.77.0.13")

    # A worker that was given no address.
    renumber(node3, "eth0", "10.77.0.23/24")
    wait_until_connected("10.77.0.101", "10.77.0.12", "10.77.0.23")

    # A manager without which there is no quorum (moby 41043).
    container = node2.container("web")
    renumber(node2, "eth0", "10.77.0.22/24")
    wait_for_manager(node2, "10.77.0.22")
    wait_until_connected("10.77.0.101", "10.77.0.22", "10.77.0.23")
    assert node2.container("web") == container

    # A manager that listens on its address, while its daemon is down.
    node1.playground("kill")
    renumber(node1, "data0", "10.77.0.102/32")
    node1.playground("start")
    wait_for_manager(node1, "10.77.0.102")
    assert " 10.77.0.102:2377" in node1.skep("swarm join-token worker")
    wait_until_connected("10.77.0.102", "10.77.0.22", "10.77.0.23")

    # The only manager: its workers have to be told.
    node1.skep("node demote", node2.name)
    eventually(lambda: node2.swarm()["ControlAvailable"], False)
    worker = node3.swarm()["NodeID"]
    renumber(node1, "data0", "10.77.0.103/32")
    wait_for_manager(node1, "10.77.0.103")
    for node in (node2, node3):
        eventually(lambda: join(node, "worker", "10.77.0.103"))
    assert node3.swarm()["NodeID"] == worker
    wait_until_connected("10.77.0.103", "10.77.0.22", "10.77.0.23")
    eventually(lambda: node1.skep("net check"))
