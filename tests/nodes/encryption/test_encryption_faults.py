"""Captures the underlay of an encrypted cluster while its nodes lose power, keys, devices and rules.

Node 3 is behind many-to-one NAT, which forwards only the witnesses' port. `web` has one replica on each node. Its
network `secret` is encrypted by its own option too, so its marker must stay hidden also while the cluster's setting is
off. Markers flow from every node during every fault.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import re
import socket

import pytest

from encrypted import (IN_KERNEL, PORT, WIREGUARD, Capture, Chatter, driver_file, in_wireguard_namespace, listener, offer_wireguard,
                       private_key, received_until, send, wait_for_repair, wrong_overlay)
from harness import FROM_OUTSIDE, TREE, Node, containing, eventually, needs, node1, node2, node3, playground, run
from traffic import Load, converged, differs, kernel_objects, namespace_of, replicas, wait_for_nodes, wrong_port

pytestmark = [pytest.mark.cluster(3, "--no-cluster"), pytest.mark.endurance, needs(*WIREGUARD)]
NODES = (1, 2, 3)
OVERLAY, MESH = b"overlay-marker", b"mesh-marker"
NAT = TREE / "tests/support/nodes/nat.sh"
WIREGUARD_GO_SOCKET = "/run/wireguard/skepwg.sock"


@pytest.fixture(scope="module", autouse=True)
def web(marked_cluster):
    run(NAT, "many-to-one", 3)
    run(*FROM_OUTSIDE, "nft", "table ip witness { chain arriving { type nat hook prerouting priority dstnat; "
        f"ip daddr 198.51.100.100 udp dport 2377 dnat to {node3.address}; }}; }}")
    offer_wireguard(*NODES)
    # A slow restart must not make a node count as down.
    node1.skep(f"swarm init --encrypt-networks --dispatcher-heartbeat 20s --advertise-addr {node1.address}")
    for worker in (node2, node3):
        worker.join(node1)
    node1.skep("network create -d overlay --opt encrypted secret")
    node1.skep(f"service create -d --name web --replicas 3 --replicas-max-per-node 1 --network secret -p 8080:80 -p 9090:{PORT}/udp "
               "--stop-signal KILL --restart-delay 0s httpd:2.4.34")


@pytest.fixture
def no_marker_is_seen():
    with Capture(OVERLAY, MESH) as capture:
        yield
    assert (capture.seen[OVERLAY], capture.seen[MESH]) == (0, 0)


def wait_until_connected(limit_s, among=NODES):
    def wrong_path():
        tasks = [one for one in replicas("web") if one.node in among]
        return (differs(len(tasks), len(among)) or wrong_overlay(tasks, "secret")
                or (wrong_port(8080, tasks) if among == NODES else ""))
    eventually(wrong_path, "", within_s=limit_s)


def wait_for_words(command, words):
    eventually(lambda: node1.skep(command, check=False), containing(words))


def wireguard_go_settings(node):
    with socket.socket(socket.AF_UNIX) as stream:
        stream.connect(f"/proc/{Node(node).pid('init')}/root{WIREGUARD_GO_SOCKET}")
        stream.sendall(b"get=1\n\n")
        return stream.recv(1 << 16).decode()


@contextlib.contextmanager
def markers(among=NODES):
    """Flows from these nodes to all tasks. A socket would keep the namespaces of a node without power alive."""
    tasks = converged("web")
    with contextlib.ExitStack() as flows:
        for one in (one for one in tasks if one.node in among):
            flows.enter_context(Chatter(MESH, namespace_of(one.node), "127.0.0.1", 9090))
            for other in tasks:
                flows.enter_context(Chatter(OVERLAY, one.namespace, other.addresses["secret"]))
        yield


def test_a_worker_behind_nat_takes_part(no_marker_is_seen):
    wait_until_connected(30)
    by_node = {one.node: one for one in converged("web")}
    with listener(by_node[3]) as server:
        received_until(server, OVERLAY, lambda: send(by_node[2].namespace, by_node[3].addresses["secret"], PORT, OVERLAY))


def test_a_restart_of_skepd_loses_no_request(no_marker_is_seen):  # cilium 31979
    with markers(), Load.connections(8080, rate=15) as load:
        for node in NODES:
            Node(node).restart()
            wait_for_nodes()
            wait_for_repair(node)
            load.wait_for(30)
    load.expect_no_failure("restarts")


def test_traffic_passes_after_each_power_cut(no_marker_is_seen):  # moby 30727, cilium 25492
    for node in NODES:
        key = private_key(node)
        with markers(among=set(NODES) - {node}):
            playground("crash", node)
            playground("start", node)
            run(NAT, "many-to-one", 3)
            offer_wireguard(node)
            wait_for_nodes()
            wait_until_connected(120)
        assert private_key(node) == key, "the key is the same"


def test_traffic_passes_after_a_change_of_keys_that_a_node_has_missed(no_marker_is_seen):  # cilium 35644
    before = {private_key(node) for node in NODES}
    with markers(among=(1, 3)):  # the task of node 2 may be replaced
        node2.playground("pause")
        node1.skep("swarm update --rotate-network-keys")
        eventually(lambda: {private_key(1), private_key(3)} & before, set(), within_s=10)
        wait_until_connected(40, among=(1, 3))
        node2.playground("resume")
        wait_for_nodes()
        wait_until_connected(60)
    assert len({private_key(node) for node in NODES} & before) == 0, "old keys"


def test_every_part_of_the_tunnel_is_repaired(no_marker_is_seen):
    veth = "$(ip -br link | grep -o '^skw[0-9a-f]*')"
    enter = f"nsenter --net={driver_file(2, 'run', 'wireguard-netns')}"
    damages = (f"ip link set {veth} down", f"ip link delete {veth}; nft flush ruleset", f"{enter} ip link set skepwg down",
               f"{enter} ip address flush dev skepwg", f"{enter} nft flush ruleset", f"{enter} sysctl net.ipv4.ip_forward=0",
               "ip rule delete priority 241", "ip rule delete priority 242",
               "tc filter delete dev $(ip -br link show type vxlan | cut -d' ' -f1) ingress priority 1")

    def rules_and_filters():
        return sorted(line for line in kernel_objects(2) if line.startswith("rule") or "bytecode" in line and "skx" in line)
    before = rules_and_filters()
    assert len(before) == 3, "two routing rules and a filter"
    with markers():
        for damage in damages:
            node2.run("sh -ec", damage)
            wait_for_repair(2)
            assert rules_and_filters() == before, f"rules and filters after `{damage}`"
            wait_until_connected(40)
        for node in NODES:
            in_wireguard_namespace(node, "ip link delete skepwg")
            Node(node).run("nft flush ruleset")
            shown = Node(node).skep("net check", check=False)
            assert "the WireGuard device is missing" in shown, f"the drift in {shown}"
            offer_wireguard(node)
            wait_for_repair(node)
            wait_until_connected(60)


def test_a_closed_port_is_named(no_marker_is_seen):
    rules = "table inet own { chain in { type filter hook input priority 0; udp dport 7946 drop; }; }"
    node2.run("nft", rules)
    for command in ("net check", "node ls"):
        wait_for_words(command, f"{node1.name} can't reach {node2.name} on UDP 7946")
    node2.run("nft", "delete table inet own")
    wait_for_repair(1)
    wait_until_connected(60)


def test_a_worker_behind_nat_may_advertise_its_private_address(no_marker_is_seen):
    node3.skep("swarm leave")
    node1.skep(f"node rm --force {node3.name}")
    for node in (1, 2):
        Node(node).run("ip route add blackhole", node3.address)
    token = node1.skep("swarm join-token -q worker")
    node3.skep(f"swarm join --token {token} --advertise-addr {node3.address} {node1.address}")
    wait_until_connected(60)
    if IN_KERNEL:
        return
    eventually(lambda: wireguard_go_settings(3).count("persistent_keepalive_interval=25"), 2)
    node3.playground("pause")  # its next packet would correct its address
    node1.restart()
    wait_for_words("node ls", f"{node1.name} can't reach {node3.name}")  # so its driver has all nodes again
    assert "endpoint=198.51.100.100:" in wireguard_go_settings(1), "node 1 keeps the NAT's address"
    node3.playground("resume")
    wait_for_nodes()
    wait_until_connected(60)


def test_a_network_with_its_own_option_stays_encrypted_while_the_setting_is_off():
    """Many-to-one NAT passes no clear tunnel, so node 3 is out of reach in between."""
    with Capture(OVERLAY, MESH) as capture, markers():
        node1.skep("swarm update --encrypt-networks=false")
        eventually(lambda: capture.seen[MESH], within_s=20)
        wait_until_connected(20, among=(1, 2))
        node1.skep("swarm update --encrypt-networks")
        wait_until_connected(60)
    assert capture.seen[OVERLAY] == 0, "markers of the network with its own option"


def test_nothing_is_left():
    node1.skep("service rm web")
    node1.skep("swarm update --encrypt-networks=false")
    node1.skep("network prune -f")
    for node in NODES:
        eventually(lambda: [
            line for line in kernel_objects(node) if re.search("wireguard-netns|skw|skep_veth|^rule", line)], [])
