"""Tests encryption on two real nodes: first of one network, then of the whole cluster.

`web` has a replica on each node, on the encrypted network `secret` and the clear one `open`. `echo` publishes a UDP
port, and runs on node 2. tests/nodes/encryption/test_encryption_faults.py has power cuts and NAT.

SPDX-License-Identifier: Apache-2.0
"""
import http.server
import json
import socket
import socketserver
import threading
from subprocess import STDOUT

import pytest

from encrypted import (IN_KERNEL, PORT, WIREGUARD, Capture, Chatter, datagram_frame, forge, in_wireguard_namespace, listener, mac_of,
                       mtu_of, offer_wireguard, private_key, received_until, send, wait_for_encrypted_ingress_tunnels,
                       wait_for_repair, wrong_overlay)
from harness import SKEP, Node, after, containing, eventually, needs, node1, node2, node_numbers, run
from traffic import OUTSIDE, OUTSIDE_ADDRESS, converged, socket_in, wrong_port

pytestmark = [pytest.mark.cluster(2, "--no-cluster"), needs(*WIREGUARD)]
STACK = f"""
services:
  web:
    image: httpd:2.4.34
    stop_signal: KILL
    networks:
      secret: {{driver_opts: {{com.docker.network.endpoint.ifname: secret0}}}}
      open: {{driver_opts: {{com.docker.network.endpoint.ifname: open0}}}}
      unused:
    ports: ["8080:80"]
    deploy: {{replicas: 2, placement: {{max_replicas_per_node: 1}}}}
  echo:
    image: httpd:2.4.34
    stop_signal: KILL
    networks: [open]
    ports: ["9090:{PORT}/udp"]
    deploy: {{placement: {{constraints: [node.hostname=={node2.name}]}}}}
networks:
  secret: {{name: secret, driver_opts: {{encrypted: ""}}}}
  unused: {{name: unused, driver_opts: {{encrypted: "true"}}}}
  open: {{name: open}}
"""
CLEAR_FLOW = {}  # through the published port, from before the switch: "server", and its "client"


def web():
    return sorted(converged("s_web"), key=lambda one: one.node)


@pytest.fixture(scope="module", autouse=True)
def balancer():
    node2.use_chosen_balancer()


def tunnel_sockets():
    """Node 2's, each with its number. Between one and its successor a user could bind the port."""
    return node2.shell("ss -Hlune4 | grep -E ':(4789|4790|7946) ' | grep -o 'sk:[0-9a-f]*' | sort").split()


def overlay_forger(network):
    """Returns a function that sends to web's task on node 2, as if from node 1."""
    source, destination = (one.addresses[network] for one in web())
    tunnel_id = int(node1.get(f"/networks/{network}")["Options"]["com.docker.network.driver.overlay.vxlanid_list"])
    frame = datagram_frame(mac_of(destination) + mac_of(source), source, destination, PORT, b"forged")
    return lambda: [forge(sender, 2, 4789, tunnel_id, frame) for sender in (node1.address, "241.1.0.1", "241.1.0.2")]


def mesh_forger(echo):
    backend = echo.shell("ip -4 -o address show eth0").split()[3].split("/")[0]
    frame = datagram_frame(mac_of(backend) + mac_of("0.0.0.1"), OUTSIDE_ADDRESS, node1.address, 9090, b"forged")
    return lambda: [forge(sender, 2, port, PORT, frame, mark) for port, mark in ((4790, 0), (4789, 1))
                    for sender in (node1.address, "241.0.0.1", "241.0.0.2")]


def expect_no_forged(what, forger, server, sender, address):
    """The server gets only the datagram that the task `sender` sends to it afterwards."""
    forger()
    assert b"forged" not in received_until(server, what.encode(), lambda: send(sender.namespace, address, PORT, what.encode()))


def test_another_daemon_is_not_asked_to_encrypt(tmp_path):
    class Dockerd(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(json.dumps({"Platform": {"Name": "Docker"}}).encode())
        do_POST = do_GET
    with socketserver.UnixStreamServer(f"{tmp_path}/sock", Dockerd) as daemon:
        threading.Thread(target=daemon.serve_forever, args=(0.01,), daemon=True).start()
        for command in ("init --encrypt-networks", "update --encrypt-networks", "update --rotate-network-keys"):
            assert "\n" not in run(SKEP, "-H", f"unix://{daemon.server_address}", "swarm", *command.split(),
                                   fails="needs skepd, but this daemon is Docker")
        daemon.shutdown()


def test_a_node_without_wireguard_forms_only_a_clear_cluster():
    init = f"swarm init --dispatcher-heartbeat 20s --advertise-addr {node1.address}"  # a slow node must keep its tasks
    if not IN_KERNEL:
        assert "\n" not in node1.skep(f"{init} --encrypt-networks", fails="this node can't encrypt")
        assert node1.get("/info")["Swarm"]["LocalNodeState"] == "inactive", "the node's state"
    node1.skep(init)
    assert "\n" not in node1.skep(f"{init} --force-new-cluster --encrypt-networks", fails="keeps its settings")
    node2.join(node1)


@after(test_a_node_without_wireguard_forms_only_a_clear_cluster)
def test_a_node_without_wireguard_gets_no_task_of_an_encrypted_network():
    node1.docker("stack deploy --resolve-image=never -c - s", input=STACK)
    if not IN_KERNEL:
        eventually(lambda: node1.skep("service ps --no-trunc s_web"),
                   containing("an encrypted network needs WireGuard on 2 nodes"))
        status, answer = node1.api.exchange("POST", f"/swarm/update?version={node1.get('/swarm')['Version']['Index']}",
                                            {"EncryptionConfig": {"EncryptNetworks": True}})
        assert status >= 400 and b"can't encrypt" in answer
        offer_wireguard(*node_numbers())
        node1.skep("network create -d overlay news")  # nodes look again after any change, or after 10 s
    eventually(lambda: wrong_overlay(web(), "secret"), "")


@after(test_a_node_without_wireguard_gets_no_task_of_an_encrypted_network)
def test_the_underlay_shows_nothing_of_an_encrypted_network():
    one, other = web()
    assert (mtu_of(one, "secret0"), mtu_of(one, "open0")) == (1370, 1450), "the MTUs"
    with Capture(b"secret-marker", b"open-marker") as capture, listener(other) as server:
        for network in ("secret", "open"):
            largest = f"{network}-marker".encode().ljust(1370 - 28)
            received_until(server, largest, lambda: send(one.namespace, other.addresses[network], PORT, largest))
    assert capture.seen[b"open-marker"] > 0, "the clear network's marker is seen"
    assert (capture.seen[b"secret-marker"], capture.seen["fragments"]) == (0, 0), "markers and fragments"


@after(test_a_node_without_wireguard_gets_no_task_of_an_encrypted_network)
def test_a_forged_clear_packet_enters_a_clear_network_only():  # CVE-2023-28840
    one, other = web()
    with listener(other) as server:
        expect_no_forged("into the encrypted network", overlay_forger("secret"), server, one, other.addresses["secret"])
        received_until(server, b"forged", overlay_forger("open"))
    (echo,) = converged("s_echo")
    with listener(echo) as server:
        received_until(server, b"forged", mesh_forger(echo))


@after(test_a_node_without_wireguard_gets_no_task_of_an_encrypted_network)
def test_one_setting_encrypts_running_tasks_and_published_ports():
    tasks, (echo,) = web(), converged("s_echo")
    server = listener(echo)
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as client:
        received_until(server, b"clear", lambda: client.sendto(b"clear", (node1.address, 9090)))
        CLEAR_FLOW.update(server=server, client=(OUTSIDE_ADDRESS, client.getsockname()[1]))
    sockets = tunnel_sockets()
    assert len(sockets) == 3, "the number of sockets"
    node1.skep("swarm update --encrypt-networks")
    node1.docker("swarm update --task-history-limit 2")  # this client drops the field
    assert node1.get("/swarm")["Spec"]["EncryptionConfig"]["EncryptNetworks"], "the setting"
    assert "Encrypt Networks: true" in node1.skep("info"), "the setting in `info`"
    eventually(lambda: "the encryption of all networks was switched on" in node1.log.read_text())
    eventually(lambda: [mtu_of(one, "open0") for one in tasks], [1370, 1370])
    wait_for_encrypted_ingress_tunnels()
    eventually(lambda: wrong_port(8080, tasks), "")
    with Capture(b"mesh-marker") as capture, listener(tasks[1]) as peer:
        large = b"mesh-marker".ljust(1450)  # more than fits
        received_until(server, large, lambda: send(node1.namespace, "127.0.0.1", 9090, large))
        received_until(peer, large, lambda: send(tasks[0].namespace, tasks[1].addresses["open"], PORT, large))
        expect_no_forged("into the network that was clear", overlay_forger("open"), peer, tasks[0], tasks[1].addresses["open"])
    assert capture.seen[b"mesh-marker"] == 0, "markers"
    expect_no_forged("into the mesh", mesh_forger(echo), server, tasks[0], echo.addresses["open"])
    assert [one.id for one in web()] == [one.id for one in tasks], "the tasks"
    assert tunnel_sockets() == sockets, "the sockets"


@after(test_one_setting_encrypts_running_tasks_and_published_ports)
def test_nothing_goes_out_in_clear_while_keys_change():
    one, other = web()
    before, sockets = [private_key(node) for node in node_numbers()], tunnel_sockets()
    with Capture(b"secret-marker") as capture, Chatter(b"secret-marker", one.namespace, other.addresses["secret"]):
        node1.skep("swarm update --rotate-network-keys")
        eventually(lambda: not {private_key(node) for node in node_numbers()} & set(before))
        eventually(lambda: wrong_overlay([one, other], "secret"), "")
        assert tunnel_sockets() == sockets, "the sockets"
        if IN_KERNEL:  # with wireguard-go it takes longer, and is in test_encryption_faults.py
            in_wireguard_namespace(1, "ip link delete skepwg")
            wait_for_repair(1)
            eventually(lambda: wrong_overlay([one, other], "secret"), "")
    assert capture.seen[b"secret-marker"] == 0, "markers"


@after(test_one_setting_encrypts_running_tasks_and_published_ports)
def test_nothing_passes_in_clear_after_a_flush_of_all_rules():
    (one, other), (echo,), server = web(), converged("s_echo"), CLEAR_FLOW["server"]
    into_overlay, into_mesh = overlay_forger("secret"), mesh_forger(echo)
    wait_for_repair(1)
    for node in node_numbers():
        Node(node).playground("kill")  # so nothing is repaired
        Node(node).shell(f"nft flush ruleset && ip route replace default via {OUTSIDE_ADDRESS}")
    with Capture(b"old-flow", b"no-door") as capture, listener(other) as peer:
        server.sendto(b"old-flow", CLEAR_FLOW["client"])  # node 2 remembers node 1's own address for it
        node1.shell("ip link set $(ip -br link | grep -o '^skw[0-9a-f]*') down")
        send(node1.namespace, "127.0.0.1", 9090, b"no-door")
        expect_no_forged("into the overlay, without rules", into_overlay, peer, one, other.addresses["secret"])
        expect_no_forged("into the mesh, without rules", into_mesh, server, one, echo.addresses["open"])
    # Without its rules, lb-ipvs lets the node route the old flow's datagram to its client, like any other of a task.
    assert (capture.seen["in VXLAN"], capture.seen[b"no-door"]) == (0, 0), "markers"


@after(test_one_setting_encrypts_running_tasks_and_published_ports)
def test_ending_the_setting_warns_about_nat():
    node1.playground("start")
    warned = ["behind NAT" in node1.skep("swarm update --encrypt-networks=false", stderr=STDOUT) for _ in range(2)]
    assert warned == [True, False], "the warnings of a switch and of its repetition"
