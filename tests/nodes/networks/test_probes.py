"""Three real nodes probe each other: a closed port is named, and traffic to the dead stops without a manager.

SPDX-License-Identifier: Apache-2.0
"""
import select
import socket
from subprocess import STDOUT

import pytest

from harness import PREFIX, Node, containing, eventually, node1, node2, node3, run_in
from traffic import OUTSIDE, converged, create, get, lookup, namespace_of, socket_in, virtual_ip, wrong_port

pytestmark = pytest.mark.endurance
DEAD_S = 20  # the promise


def wait_for_words(command, words, status=0):
    eventually(lambda: node1.skep(command, status=status, stderr=STDOUT), containing(words))


def firewall(node, rule):
    """Replaces the node's own firewall."""
    rules = f"table inet own\ndelete table inet own\ntable inet own {{ chain in {{ type filter hook input priority 0; {rule}\n}}\n}}"
    run_in(namespace_of(node), "nft -f -", input=rules)


def cant_reach(source, target):
    return f"{PREFIX}{source} can't reach {PREFIX}{target} on UDP 4789"


def wait_for_calm():
    eventually(lambda: "ERROR" not in node1.skep("node ls"))


def start_web():
    node1.skep("network create -d overlay app")
    create("web", "--network app -p 8080:80 -p 53:53/udp --replicas 3 --replicas-max-per-node 1 --stop-signal KILL")


@pytest.fixture
def service(new_cluster):
    new_cluster(3)
    start_web()
    converged("web")


def remove_node_3():
    node3.skep("swarm leave")
    node1.skep(f"node rm --force {node3.name}")


def test_a_closed_port_is_named(new_cluster):
    new_cluster(3)
    remove_node_3()
    firewall(3, "udp dport 4789 drop")
    warning = f"WARNING: {node3.name} can't reach {node1.name} and other nodes on UDP 4789"
    assert warning in node3.join(node1, stderr=STDOUT)
    assert node3.get("/info")["Warnings"] == [warning], "the warnings for Docker's client"
    wait_for_words("node ls", cant_reach(1, 3))
    wait_for_words("node ls", warning.removeprefix("WARNING: "))
    start_web()
    wait_for_words("service ps --no-trunc web", "no working tunnel to other nodes on 1 node")
    wait_for_words("net check", cant_reach(2, 3), status=1)
    wait_for_words(f"net trace {node3.name} 8080", cant_reach(3, 2), status=1)
    firewall(3, "")
    wait_for_words("net check", "No differences on 3 nodes")
    wait_for_calm()
    converged("web")


def test_a_small_mtu_is_named(service):
    firewall(2, "udp dport 4789 meta length > 1400 drop")
    wait_for_words("net check", cant_reach(1, 2) + " with large packets: an MTU of 1350 works", status=1)
    wait_for_words("node ls", "an MTU of 1350 works")
    firewall(2, "")
    wait_for_calm()


def test_a_node_joins_through_a_link_that_drops_large_packets(service):
    """No ICMP error tells TCP of it."""
    set_mtu = lambda mtu: run_in(OUTSIDE, f"ip link set {node3.name} mtu {mtu}")
    remove_node_3()
    set_mtu("1400")
    assert "joined" in node3.join(node1)
    wait_for_words("net check", cant_reach(3, 1) + " with large packets: an MTU of 1350 works", status=1)
    set_mtu("1500")
    wait_for_calm()
    converged("web")


def test_a_reboot_is_no_closed_port(service):
    """The node keeps its lease for 30 s."""
    node3.stop_skepd()
    node3.playground("cut")
    wait_for_words("node ls", cant_reach(1, 3))
    assert "UNREACHABLE" not in node1.skep("net check", status=2, stderr=STDOUT)
    node3.playground("heal")
    node3.playground("start")
    wait_for_words("net check", "No differences on 3 nodes")
    wait_for_calm()


class Web:
    """What the tests need to know of the service when no manager can be asked."""

    def __init__(self):
        self.on = {one.node: one for one in converged("web")}
        self.vip = virtual_ip("web", "app")
        self.namespaces = {node: one.namespace for node, one in self.on.items()}
        eventually(lambda: self.wrong([2, 3], [1, 2, 3]), "")

    def wrong(self, clients, serving):
        """Whether names, port and virtual IP lead the clients' nodes to exactly these nodes' replicas."""
        wanted = [self.on[node] for node in serving]
        for client in clients:
            if (seen := lookup(self.on[client], "tasks.web")) != {one.addresses["app"] for one in wanted}:
                return f"tasks.web on node {client} leads to {seen}"
            seen = {get(self.vip, 80, namespace=self.namespaces[client]) for _ in range(20 * len(wanted))}
            if seen != {one.hostname for one in wanted}:
                return f"the virtual IP on node {client} leads to {seen}"
        return wrong_port(8080, wanted, clients)


def test_only_the_dead_are_dropped(service):
    """The manager's skepd and a worker's are gone, but their tasks live."""
    web = Web()
    node1.playground("kill")
    node3.playground("kill")
    node1.playground("cut")
    eventually(lambda: web.wrong([2], [2, 3]), "", within_s=DEAD_S)
    node2.playground("cut")
    eventually(lambda: lookup(web.on[2], "tasks.web"), {web.on[2].addresses["app"]}, within_s=DEAD_S)
    for node in (1, 2):
        Node(node).playground("heal")
    eventually(lambda: web.wrong([2], [1, 2, 3]), "", within_s=DEAD_S)
    for node in (1, 3):
        Node(node).playground("start")
    wait_for_words("net check", "No differences on 3 nodes")


def test_the_manager_and_a_task_die(service):
    web = Web()
    node1.playground("crash")
    node3.skep(f"kill {web.on[3].hostname}")
    eventually(lambda: web.wrong([2], [2]), "", within_s=DEAD_S)
    eventually(lambda: wrong_port(8080, [web.on[2]], [3]), "", within_s=DEAD_S)
    eventually(lambda: node2.skep("info", stderr=STDOUT), containing("this node reaches no leader"), within_s=DEAD_S)


def test_udp_clients_leave_the_dead(service):
    """The clients keep their ports, so their flows never end. busybox has no UDP server: the replicas' sockets are ours."""
    web = Web()
    servers = {node: socket_in(namespace, socket.SOCK_DGRAM) for node, namespace in web.namespaces.items()}
    for server in servers.values():
        server.bind(("0.0.0.0", 53))
    clients = [socket_in(OUTSIDE, socket.SOCK_DGRAM) for _ in range(60)]

    def ports_heard():
        """Each client sends a datagram. Returns the clients' ports, by the node that it has reached."""
        for client in clients:
            client.sendto(b"query", (node2.address, 53))
        heard = {}
        while ready := select.select(servers.values(), [], [], 0.3)[0]:
            node = next(node for node, server in servers.items() if server is ready[0])
            heard.setdefault(node, set()).add(ready[0].recvfrom(100)[1][1])
        return heard

    eventually(lambda: set(ports_heard()), {1, 2, 3})
    node1.playground("crash")
    node3.skep(f"kill {web.on[3].hostname}")
    eventually(lambda: len(ports_heard().get(2, [])), len(clients), within_s=2 * DEAD_S)
