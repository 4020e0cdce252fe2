"""Tests encryption on two real nodes: first of one network, then of the whole cluster.

`web` has a replica on each node, on the encrypted network `secret` and the clear one `open`. `echo` publishes a UDP
port, and runs on node 2. tests/endurance/encryption_faults.py has power cuts and NAT.

SPDX-License-Identifier: Apache-2.0
"""
import http.server
import json
import os
import pathlib
import socket
import socketserver
import subprocess
import threading
import time

from encrypted import (IN_KERNEL, PORT, Capture, Chatter, datagram_frame, forge, in_vault, listener, mac_of, mtu_of,
                       offer_wireguard, private_key, received_until, send, wait_for_encrypted_fabrics, wait_for_repair,
                       wrong_overlay)
from playground import DIR, NODES, PREFIX, SKEP, engine, folder, playground, wait_until
from traffic import (OUTSIDE, OUTSIDE_ADDRESS, address_of, converged, differs, expect, namespace_of, skep, socket_in,
                     wrong_port)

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
    deploy: {{placement: {{constraints: [node.hostname=={PREFIX}2]}}}}
networks:
  secret: {{name: secret, driver_opts: {{encrypted: ""}}}}
  unused: {{name: unused, driver_opts: {{encrypted: "true"}}}}
  open: {{name: open}}
"""
STEPS = []
step = STEPS.append
CLEAR_FLOW = {}  # through the published port, from before the switch: "server", and its "client"


def web():
    return sorted(converged("s_web"), key=lambda one: one.node)


def docker(*words, text=""):
    done = subprocess.run(["docker", *words], input=text, text=True, capture_output=True, timeout=60)
    expect(f"docker {words}, with {done.stdout}{done.stderr}", done.returncode, 0)


def refusal(command, path=f"{folder(1)}/skep.sock"):
    """The lines that a command prints as it fails."""
    done = subprocess.run([SKEP, *command.split()], text=True, capture_output=True, timeout=60,
                          env={**os.environ, "DOCKER_HOST": f"unix://{path}"})
    expect(f"`{command}` fails", done.returncode != 0, True)
    return (done.stdout + done.stderr).splitlines()


def on(node, script):
    return playground("exec", node, "--", "sh", "-ec", script)


def tunnel_sockets():
    """Node 2's, each with its number. Between one and its successor a user could bind the port."""
    return on(2, "ss -Hlune4 | grep -E ':(4789|4790|7946) ' | grep -o 'sk:[0-9a-f]*' | sort").split()


def overlay_forger(network):
    """Returns a function that sends to web's task on node 2, as if from node 1."""
    source, destination = (one.addresses[network] for one in web())
    tunnel_id = int(engine().get(f"/networks/{network}")["Options"]["com.docker.network.driver.overlay.vxlanid_list"])
    frame = datagram_frame(mac_of(destination) + mac_of(source), source, destination, PORT, b"forged")
    return lambda: [forge(sender, 2, 4789, tunnel_id, frame) for sender in (address_of(1), "241.1.0.1", "241.1.0.2")]


def mesh_forger(echo):
    backend = echo.shell("ip -4 -o address show eth0").split()[3].split("/")[0]
    frame = datagram_frame(mac_of(backend) + mac_of("0.0.0.1"), OUTSIDE_ADDRESS, address_of(1), 9090, b"forged")
    return lambda: [forge(sender, 2, port, PORT, frame, mark) for port, mark in ((4790, 0), (4789, 1))
                    for sender in (address_of(1), "241.0.0.1", "241.0.0.2")]


def expect_no_forged(what, forger, server, sender, address):
    """The server gets only the datagram that the task `sender` sends to it afterwards."""
    forger()
    expect(what, received_until(server, what.encode(), lambda: send(sender.namespace, address, PORT, what.encode()))
           & {b"forged"}, set())


@step
def another_daemon_is_not_asked_to_encrypt():
    class Dockerd(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(json.dumps({"Platform": {"Name": "Docker"}}).encode())
        do_POST = do_GET
    with socketserver.UnixStreamServer(f"{DIR}/scratch.sock", Dockerd) as daemon:
        threading.Thread(target=daemon.serve_forever, args=(0.01,), daemon=True).start()
        for command in ("init --encrypt-networks", "update --encrypt-networks", "update --rotate-network-keys"):
            (line,) = refusal(f"swarm {command}", daemon.server_address)
            expect(line, "needs skepd, but this daemon is Docker" in line, True)
        daemon.shutdown()


@step
def a_node_without_wireguard_forms_only_a_clear_cluster():
    init = f"swarm init --dispatcher-heartbeat 20s --advertise-addr {address_of(1)}"  # a slow node must keep its tasks
    if not IN_KERNEL:
        (line,) = refusal(f"{init} --encrypt-networks")
        expect(line, "this node can't encrypt" in line, True)
        expect("the node's state", engine().get("/info")["Swarm"]["LocalNodeState"], "inactive")
    skep(init)
    (line,) = refusal(f"{init} --force-new-cluster --encrypt-networks")
    expect(line, "keeps its settings" in line, True)
    skep(f"swarm join --token {skep('swarm join-token -q worker').strip()} {address_of(1)}:2377", node=2)


@step
def a_node_without_wireguard_gets_no_task_of_an_encrypted_network():
    docker("stack", "deploy", "--resolve-image=never", "-c", "-", "s", text=STACK)
    if not IN_KERNEL:
        wait_until(60, "the reason", lambda: "an encrypted network needs WireGuard on 2 nodes"
                   not in (shown := skep("service ps --no-trunc s_web")) and shown)
        status, answer = engine().exchange("POST", f"/swarm/update?version={engine().get('/swarm')['Version']['Index']}",
                                           {"EncryptionConfig": {"EncryptNetworks": True}})
        expect(f"the refusal {answer}", (status >= 400, b"can't encrypt" in answer), (True, True))
        offer_wireguard(*NODES)
        skep("network create -d overlay news")  # nodes look again after any news, or after 10 s
    wait_until(60, "the overlay", lambda: wrong_overlay(web(), "secret"))


@step
def the_underlay_shows_nothing_of_an_encrypted_network():
    one, other = web()
    expect("the MTUs", (mtu_of(one, "secret0"), mtu_of(one, "open0")), (1370, 1450))
    with Capture(b"secret-marker", b"open-marker") as capture, listener(other) as server:
        for network in ("secret", "open"):
            largest = f"{network}-marker".encode().ljust(1370 - 28)
            received_until(server, largest, lambda: send(one.namespace, other.addresses[network], PORT, largest))
    expect("the clear network's marker is seen", capture.seen[b"open-marker"] > 0, True)
    expect("markers and fragments", (capture.seen[b"secret-marker"], capture.seen["fragments"]), (0, 0))


@step
def a_forged_clear_packet_enters_a_clear_network_only():  # CVE-2023-28840
    one, other = web()
    with listener(other) as server:
        expect_no_forged("into the encrypted network", overlay_forger("secret"), server, one, other.addresses["secret"])
        received_until(server, b"forged", overlay_forger("open"))
    (echo,) = converged("s_echo")
    with listener(echo) as server:
        received_until(server, b"forged", mesh_forger(echo))


@step
def one_setting_encrypts_running_tasks_and_published_ports():
    tasks, (echo,) = web(), converged("s_echo")
    server = listener(echo)
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as client:
        received_until(server, b"clear", lambda: client.sendto(b"clear", (address_of(1), 9090)))
        CLEAR_FLOW.update(server=server, client=(OUTSIDE_ADDRESS, client.getsockname()[1]))
    sockets = tunnel_sockets()
    expect("the number of sockets", len(sockets), 3)
    skep("swarm update --encrypt-networks")
    docker("swarm", "update", "--task-history-limit", "2")  # this client drops the member
    expect("the setting", engine().get("/swarm")["Spec"]["EncryptionConfig"]["EncryptNetworks"], True)
    expect("the setting in `info`", "Encrypt Networks: true" in skep("info"), True)
    wait_until(60, "the line in the log", lambda: differs(True, "the encryption of all networks was switched on"
                                                          in pathlib.Path(folder(1), "skepd.log").read_text()))
    wait_until(60, "the MTUs", lambda: differs([mtu_of(one, "open0") for one in tasks], [1370, 1370]))
    wait_for_encrypted_fabrics()
    wait_until(60, "the port", lambda: wrong_port(8080, tasks))
    with Capture(b"mesh-marker") as capture, listener(tasks[1]) as peer:
        large = b"mesh-marker".ljust(1450)  # more than fits
        received_until(server, large, lambda: send(namespace_of(1), "127.0.0.1", 9090, large))
        received_until(peer, large, lambda: send(tasks[0].namespace, tasks[1].addresses["open"], PORT, large))
        expect_no_forged("into the network that was clear", overlay_forger("open"), peer, tasks[0], tasks[1].addresses["open"])
    expect("markers", capture.seen[b"mesh-marker"], 0)
    expect_no_forged("into the mesh", mesh_forger(echo), server, tasks[0], echo.addresses["open"])
    expect("the tasks", [one.id for one in web()], [one.id for one in tasks])
    expect("the sockets", tunnel_sockets(), sockets)


@step
def nothing_goes_out_in_clear_while_keys_change():
    one, other = web()
    before, sockets = [private_key(node) for node in NODES], tunnel_sockets()
    with Capture(b"secret-marker") as capture, Chatter(b"secret-marker", one.namespace, other.addresses["secret"]):
        skep("swarm update --rotate-network-keys")
        wait_until(60, "new keys", lambda: {private_key(node) for node in NODES} & set(before))
        wait_until(60, "the overlay with new keys", lambda: wrong_overlay([one, other], "secret"))
        expect("the sockets", tunnel_sockets(), sockets)
        if IN_KERNEL:  # with wireguard-go it takes longer, and is in tests/endurance
            in_vault(1, "ip link delete skepwg")
            wait_for_repair(1)
            wait_until(60, "the overlay with a new device", lambda: wrong_overlay([one, other], "secret"))
    expect("markers", capture.seen[b"secret-marker"], 0)


@step
def nothing_passes_in_clear_after_a_flush_of_all_rules():
    (one, other), (echo,), server = web(), converged("s_echo"), CLEAR_FLOW["server"]
    into_overlay, into_mesh = overlay_forger("secret"), mesh_forger(echo)
    wait_for_repair(1)
    for node in NODES:
        playground("kill", node)  # so nothing is repaired
        on(node, f"nft flush ruleset; ip route replace default via {OUTSIDE_ADDRESS}")
    with Capture(b"old-flow", b"no-door") as capture, listener(other) as peer:
        server.sendto(b"old-flow", CLEAR_FLOW["client"])  # node 2 remembers node 1's own address for it
        on(1, "ip link set $(ip -br link | grep -o '^skw[0-9a-f]*') down")
        send(namespace_of(1), "127.0.0.1", 9090, b"no-door")
        expect_no_forged("into the overlay, without rules", into_overlay, peer, one, other.addresses["secret"])
        expect_no_forged("into the mesh, without rules", into_mesh, server, one, echo.addresses["open"])
    # Without its rules, lb-ipvs lets the node route the old flow's datagram to its client, like any other of a task.
    expect("markers", (capture.seen["in VXLAN"], capture.seen[b"no-door"]), (0, 0))


@step
def ending_the_setting_warns_about_nat():
    playground("start", 1)
    command = [SKEP, "swarm", "update", "--encrypt-networks=false"]
    warned = ["behind NAT" in subprocess.check_output(command, text=True, stderr=subprocess.STDOUT) for _ in range(2)]
    expect("the warnings of a switch and of its repetition", warned, [True, False])


for run in STEPS:
    begun = time.monotonic()
    run()
    print(f"ok, {time.monotonic() - begun:.1f} s: {run.__name__.replace('_', ' ')}", flush=True)
