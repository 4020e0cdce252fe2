"""Captures the underlay of an encrypted cluster while its nodes lose power, keys, devices and rules.

Node 3 is behind many-to-one NAT. `web` has one replica on each node. Its network `secret` is encrypted by its own
option too, so its marker must stay hidden also while the cluster's setting is off. Markers flow from every node during
every fault.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import re
import socket
import subprocess
import time

import playground as nodes
from encrypted import (IN_KERNEL, PORT, Capture, Chatter, driver_file, in_vault, listener, offer_wireguard, private_key,
                       received_until, send, wait_for_repair, wrong_overlay)
from playground import NODES, PREFIX, pid_of, playground, wait_until
from traffic import (Load, address_of, converged, differs, expect, kernel_objects, namespace_of, replicas, skep,
                     wait_for_nodes, wrong_port)

OVERLAY, MESH = b"overlay-marker", b"mesh-marker"
NAT = os.path.join(os.path.dirname(nodes.__file__), "nat.sh")
WIREGUARD_GO_SOCKET = "/run/wireguard/skepwg.sock"
STEPS = []
step = STEPS.append


def wait_until_connected(limit_s, among=NODES):
    def complaint():
        tasks = [one for one in replicas("web") if one.node in among]
        return (differs(len(tasks), len(among)) or wrong_overlay(tasks, "secret")
                or (among == NODES and wrong_port(8080, tasks)))
    wait_until(limit_s, "the overlay and the published port", complaint)


def wait_for_words(command, words):
    wait_until(60, f"`{words}` in `{command}`", lambda: words not in (shown := skep(command, check=False)) and [shown])


def wireguard_go_settings(node):
    with socket.socket(socket.AF_UNIX) as stream:
        stream.connect(f"/proc/{pid_of(node, 'init')}/root{WIREGUARD_GO_SOCKET}")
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


@step
def a_worker_behind_nat_takes_part():
    wait_until_connected(30)
    by_node = {one.node: one for one in converged("web")}
    with listener(by_node[3]) as server:
        received_until(server, OVERLAY, lambda: send(by_node[2].namespace, by_node[3].addresses["secret"], PORT, OVERLAY))


@step
def a_restart_of_skepd_loses_no_request():  # cilium 31979
    with markers(), Load.connections(8080, rate=15) as load:
        for node in NODES:
            playground("kill", node)
            playground("start", node)
            wait_for_nodes()
            wait_for_repair(node)
            load.wait_for(30)
    load.expect_no_failure("restarts")


@step
def traffic_passes_after_each_power_cut():  # moby 30727, cilium 25492
    for node in NODES:
        key = private_key(node)
        with markers(among=set(NODES) - {node}):
            playground("crash", node)
            playground("start", node)
            subprocess.run([NAT, "many-to-one", "3"], check=True)
            offer_wireguard(node)
            wait_for_nodes()
            wait_until_connected(120)
        expect("the key is the same", private_key(node) == key, True)


@step
def traffic_passes_after_a_change_of_keys_that_a_node_has_missed():  # cilium 35644
    before = {private_key(node) for node in NODES}
    with markers(among=(1, 3)):  # the task of node 2 may be replaced
        playground("pause", 2)
        skep("swarm update --rotate-network-keys")
        wait_until(10, "new keys", lambda: {private_key(1), private_key(3)} & before)
        wait_until_connected(40, among=(1, 3))
        playground("resume", 2)
        wait_for_nodes()
        wait_until_connected(60)
    expect("old keys", len({private_key(node) for node in NODES} & before), 0)


@step
def every_part_of_the_tunnel_is_repaired():
    door = "$(ip -br link | grep -o '^skw[0-9a-f]*')"
    vault = f"nsenter --net={driver_file(2, 'run', 'vault')}"
    damages = (f"ip link set {door} down", f"ip link delete {door}; nft flush ruleset", f"{vault} ip link set skepwg down",
               f"{vault} ip address flush dev skepwg", f"{vault} nft flush ruleset", f"{vault} sysctl net.ipv4.ip_forward=0",
               "ip rule delete priority 241", "ip rule delete priority 242",
               "tc filter delete dev $(ip -br link show type vxlan | cut -d' ' -f1) ingress priority 1")

    def rules_and_filters():
        return sorted(line for line in kernel_objects(2) if line.startswith("rule") or "bytecode" in line and "skx" in line)
    before = rules_and_filters()
    expect("two routing rules and a filter", len(before), 3)
    with markers():
        for damage in damages:
            playground("exec", 2, "--", "sh", "-ec", damage)
            wait_for_repair(2)
            expect(f"rules and filters after `{damage}`", rules_and_filters(), before)
            wait_until_connected(40)
        for node in NODES:
            in_vault(node, "ip link delete skepwg")
            playground("exec", node, "--", "nft", "flush", "ruleset")
            shown = skep("net check", node=node, check=False)
            expect(f"the drift in {shown}", "the WireGuard device is missing" in shown, True)
            offer_wireguard(node)
            wait_for_repair(node)
            wait_until_connected(60)


@step
def a_closed_port_is_named():
    rules = "table inet own { chain in { type filter hook input priority 0; udp dport 7946 drop; }; }"
    playground("exec", 2, "--", "nft", rules)
    for command in ("net check", "node ls"):
        wait_for_words(command, f"{PREFIX}1 can't reach {PREFIX}2 on UDP 7946")
    playground("exec", 2, "--", "nft", "delete table inet own")
    wait_for_repair(1)
    wait_until_connected(60)


@step
def a_worker_behind_nat_may_advertise_its_private_address():
    skep("swarm leave", node=3)
    skep(f"node rm --force {PREFIX}3")
    for node in (1, 2):
        playground("exec", node, "--", "ip", "route", "add", "blackhole", address_of(3))
    token = skep("swarm join-token -q worker").strip()
    skep(f"swarm join --token {token} --advertise-addr {address_of(3)} {address_of(1)}", node=3)
    wait_until_connected(60)
    if IN_KERNEL:
        return
    wait_until(60, "keepalives", lambda: differs(wireguard_go_settings(3).count("persistent_keepalive_interval=25"), 2))
    playground("pause", 3)  # its next packet would correct its address
    playground("kill", 1)
    playground("start", 1)
    wait_for_words("node ls", f"{PREFIX}1 can't reach {PREFIX}3")  # so its driver has all nodes again
    expect("node 1 keeps the NAT's address", "endpoint=198.51.100.100:" in wireguard_go_settings(1), True)
    playground("resume", 3)
    wait_for_nodes()
    wait_until_connected(60)


def switch_off_and_on():
    """Many-to-one NAT passes no clear tunnel, so node 3 is out of reach in between."""
    with Capture(OVERLAY, MESH) as capture, markers():
        skep("swarm update --encrypt-networks=false")
        wait_until(20, "a clear mesh", lambda: not capture.seen[MESH] and "no marker")
        wait_until_connected(20, among=(1, 2))
        skep("swarm update --encrypt-networks")
        wait_until_connected(60)
    expect("markers of the network with its own option", capture.seen[OVERLAY], 0)


def nothing_is_left():
    skep("service rm web")
    skep("swarm update --encrypt-networks=false")
    skep("network prune -f")
    for node in NODES:
        wait_until(60, f"an empty node {node}", lambda: [
            line for line in kernel_objects(node) if re.search("vault|skw|skep_door|^rule", line)])


def timed(run):
    begun = time.monotonic()
    run()
    print(f"ok, {time.monotonic() - begun:.1f} s: {run.__name__.replace('_', ' ')}")


offer_wireguard(*NODES)
# A slow restart must not make a node count as down.
skep(f"swarm init --encrypt-networks --dispatcher-heartbeat 20s --advertise-addr {address_of(1)}")
for worker in (2, 3):
    skep(f"swarm join --token {skep('swarm join-token -q worker').strip()} {address_of(1)}", node=worker)
skep("network create -d overlay --opt encrypted secret")
skep(f"service create -d --name web --replicas 3 --replicas-max-per-node 1 --network secret -p 8080:80 -p 9090:{PORT}/udp "
     "--stop-signal KILL --restart-delay 0s httpd:2.4.34")
with Capture(OVERLAY, MESH) as whole:
    for one_step in STEPS:
        timed(one_step)
        expect("markers so far", (whole.seen[OVERLAY], whole.seen[MESH]), (0, 0))
expect("markers", (whole.seen[OVERLAY], whole.seen[MESH]), (0, 0))
timed(switch_off_and_on)
timed(nothing_is_left)
