"""Tests encryption on two real nodes: first of one network, then of the whole cluster.

`web` has a replica on each node, on the encrypted network `secret` and the clear one `open`. `echo` publishes a UDP
port, and runs on node 2. tests/endurance/encryption_faults.py has power cuts and NAT.

SPDX-License-Identifier: Apache-2.0
"""
import subprocess
import time

from encrypted import (IN_KERNEL, PORT, Capture, Chatter, datagram_frame, forge, in_vault, listener, mac_of, mtu_of,
                       offer_wireguard, private_key, received_until, send, wait_for_repair, wrong_overlay)
from playground import NODES, PREFIX, engine, playground, wait_until
from traffic import OUTSIDE_ADDRESS, address_of, converged, differs, expect, namespace_of, skep, wrong_port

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


def web():
    return sorted(converged("s_web"), key=lambda one: one.node)


def docker(*words, text=""):
    done = subprocess.run(["docker", *words], input=text, text=True, capture_output=True, timeout=60)
    expect(f"docker {words}, with {done.stdout}{done.stderr}", done.returncode, 0)


def forged_into_overlay(network):
    """What arrives on node 2 of a packet that claims to come from node 1."""
    one, other = web()
    source, destination = one.addresses[network], other.addresses[network]
    tunnel_id = int(engine().get(f"/networks/{network}")["Options"]["com.docker.network.driver.overlay.vxlanid_list"])
    frame = datagram_frame(mac_of(destination) + mac_of(source), source, destination, PORT, b"forged")
    with listener(other) as server:
        for sender in (address_of(1), "241.1.0.1", "241.1.0.2"):
            forge(sender, 2, 4789, tunnel_id, frame)
        return received_until(server, b"real", lambda: send(one.namespace, destination, PORT, b"real"))


def forged_into_mesh():
    (echo,) = converged("s_echo")
    backend = echo.shell("ip -4 -o address show eth0").split()[3].split("/")[0]
    frame = datagram_frame(mac_of(backend) + mac_of("0.0.0.1"), OUTSIDE_ADDRESS, address_of(1), 9090, b"forged")
    with listener(echo) as server:
        for sender in (address_of(1), "241.0.0.1", "241.0.0.2"):
            forge(sender, 2, 4790, PORT, frame)
            forge(sender, 2, 4789, PORT, frame, mark=1)
        return received_until(server, b"real", lambda: send(namespace_of(1), "127.0.0.1", 9090, b"real"))


@step
def a_node_without_wireguard_gets_no_task_of_an_encrypted_network():
    docker("stack", "deploy", "--resolve-image=never", "-c", "-", "s", text=STACK)
    if not IN_KERNEL:
        wait_until(10, "the reason", lambda: "an encrypted network needs WireGuard and skep 0.8 on 2 nodes"
                   not in (shown := skep("service ps --no-trunc s_web")) and shown)
        status, answer = engine().exchange("POST", f"/swarm/update?version={engine().get('/swarm')['Version']['Index']}",
                                           {"EncryptionConfig": {"EncryptNetworks": True}})
        expect(f"the refusal {answer}", (status >= 400, b"can't encrypt" in answer), (True, True))
        offer_wireguard(*NODES)
        skep("network create -d overlay news")  # nodes look again after any news, or after 10 s
    wait_until(20, "the overlay", lambda: wrong_overlay(web(), "secret"))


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
    expect("into the clear network", forged_into_overlay("open"), {b"forged"})
    expect("into the clear mesh", forged_into_mesh(), {b"forged"})
    playground("exec", 2, "--", "nft", "flush", "ruleset")
    expect("into the encrypted network, without any rule", forged_into_overlay("secret"), set())
    wait_for_repair(2)


@step
def nothing_goes_out_in_clear_while_keys_change():
    one, other = web()
    before = [private_key(node) for node in NODES]
    with Capture(b"secret-marker") as capture, Chatter(b"secret-marker", one.namespace, other.addresses["secret"]):
        skep("swarm update --rotate-network-keys")
        wait_until(10, "new keys", lambda: {private_key(node) for node in NODES} & set(before))
        wait_until(20, "the overlay with new keys", lambda: wrong_overlay([one, other], "secret"))
        if IN_KERNEL:  # with wireguard-go it takes longer, and is in tests/endurance
            in_vault(1, "ip link delete skepwg")
            wait_for_repair(1)
            wait_until(20, "the overlay with a new device", lambda: wrong_overlay([one, other], "secret"))
    expect("markers", capture.seen[b"secret-marker"], 0)


@step
def one_setting_encrypts_running_tasks_and_published_ports():
    tasks = web()
    skep("swarm update --encrypt-networks")
    docker("swarm", "update", "--task-history-limit", "2")  # this client drops the member
    expect("the setting", engine().get("/swarm")["Spec"]["EncryptionConfig"]["EncryptNetworks"], True)
    wait_until(10, "the MTUs", lambda: differs([mtu_of(one, "open0") for one in tasks], [1370, 1370]))
    wait_for_repair(1)
    wait_until(10, "the port", lambda: wrong_port(8080, tasks))
    with Capture(b"mesh-marker") as capture, listener(converged("s_echo")[0]) as server:
        large = b"mesh-marker".ljust(1450)  # more than fits
        received_until(server, large, lambda: send(namespace_of(1), "127.0.0.1", 9090, large))
        with listener(tasks[1]) as peer:
            received_until(peer, large, lambda: send(tasks[0].namespace, tasks[1].addresses["open"], PORT, large))
    expect("markers", capture.seen[b"mesh-marker"], 0)
    expect("forged into the network that was clear", forged_into_overlay("open"), set())
    expect("forged into the mesh", forged_into_mesh(), set())
    expect("the tasks", [one.id for one in web()], [one.id for one in tasks])


for run in STEPS:
    begun = time.monotonic()
    run()
    print(f"ok, {time.monotonic() - begun:.1f} s: {run.__name__.replace('_', ' ')}", flush=True)
