"""Tests the settings of overlay networks on two real nodes, with the stock docker client.

`db` is on the internal network `back` only. `app` is on `back` and `front`. `plain` has no overlay. All three have a
replica on node 2, where the ways out are tried. They are also tried from `app`, to show that the test would see a leak.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import select
import socket
import struct
import time

import pytest

from harness import containing, eventually, folder, node1, node2, node_numbers, run_in
from traffic import (OUTSIDE, OUTSIDE_ADDRESS, address_of, converged, dns_query, get, inside, lookup, namespace_of,
                     socket_in, virtual_ip, wait_for_nodes, wrong_port)

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]
STACK = f"""
services:
  db:
    image: httpd:2.4.34
    stop_signal: KILL
    networks: [back]
    ports: ["8080:80"]
    deploy: {{replicas: 2, placement: {{max_replicas_per_node: 1}}}}
  app:
    image: httpd:2.4.34
    stop_signal: KILL
    networks:
      back:
      front:
        driver_opts:
          com.docker.network.endpoint.ifname: front0
          com.docker.network.endpoint.sysctls: net.ipv4.conf.IFNAME.log_martians=1
    deploy: {{replicas: 2, placement: {{max_replicas_per_node: 1}}}}
  plain:
    image: httpd:2.4.34
    stop_signal: KILL
    ports: [{{target: 80, published: 8090, mode: host}}]
    networks: [bridge]
    deploy: {{placement: {{constraints: [node.hostname=={node2.name}]}}}}
networks:
  back:
    name: back
    internal: true
    ipam: {{driver: default, config: [{{subnet: 10.9.2.0/30}}, {{subnet: 10.9.1.0/29}}, {{subnet: 10.9.0.0/24}}]}}
  front:
    name: front
    attachable: true
    labels: {{tier: web}}
    driver_opts: {{com.docker.network.driver.mtu: 1300}}
  bridge: {{external: true, name: bridge}}
"""
SOL_PACKET, PACKET_QDISC_BYPASS = 263, 20


def on_node_2(service):
    return next(one for one in converged(service) if one.node == 2)


def link(namespace, name):
    """The MAC as bytes, and the address."""
    (shown,) = json.loads(run_in(namespace, f"ip -j address show {name}"))
    return bytes.fromhex(shown["address"].replace(":", "")), shown["addr_info"][0]["local"]


def send_frame(namespace, interface, macs, source, destination, port):
    """Sends a UDP datagram past the task's routes and the filter in its namespace, as root with NET_RAW can."""
    header = struct.pack("!2B3H2BH", 0x45, 0, 32, 0, 0, 64, 17, 0) + socket.inet_aton(source) + socket.inet_aton(destination)
    checksum = -sum(struct.unpack("!10H", header)) % 0xffff
    packet = header[:10] + struct.pack("!H", checksum) + header[12:] + struct.pack("!4H", 4000, port, 12, 0) + b"leak"
    with inside(namespace), socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as raw:
        raw.setsockopt(SOL_PACKET, PACKET_QDISC_BYPASS, 1)
        raw.sendto(macs + b"\x08\x00" + packet, (interface, 0))


def ways_out(task):
    """The names of the ways on which a datagram from this task arrives."""
    plain = on_node_2("s_plain")
    bridge, gateway = link(node2.namespace, "skep0")
    own, address = link(task.namespace, "eth0")
    neighbour, neighbours_address = link(plain.namespace, "eth0")
    ways = {"outside": (OUTSIDE, bridge + own, address, OUTSIDE_ADDRESS),
            "node": (node2.namespace, bridge + own, address, gateway),
            "neighbour": (plain.namespace, neighbour + own, address, neighbours_address),
            "broadcast": (plain.namespace, b"\xff" * 6 + own, address, "255.255.255.255"),
            "forged MAC": (OUTSIDE, bridge + b"\x02\x42\x00\x00\x00\x01", address, OUTSIDE_ADDRESS),
            "forged address": (OUTSIDE, bridge + own, neighbours_address, OUTSIDE_ADDRESS)}
    with contextlib.ExitStack() as stack:
        listeners = {}
        for name, (namespace, macs, source, destination) in ways.items():
            listener = stack.enter_context(socket_in(namespace, socket.SOCK_DGRAM))
            listener.bind(("0.0.0.0", 0))
            listeners[listener] = name
            send_frame(task.namespace, "eth0", macs, source, destination, listener.getsockname()[1])
        client = stack.enter_context(socket_in(task.namespace))
        client.setblocking(False)
        client.connect_ex((node2.address, 8090))
        # No event says that a packet was dropped. One that passes arrives within microseconds.
        time.sleep(0.2)
        readable, connected, _ = select.select(listeners, [client], [], 0)
        return {listeners[one] for one in readable} | ({"published port"} if connected else set())


def wait_for_answer(client, address, servers):
    wanted = {one.hostname for one in servers}
    eventually(lambda: get(address, 80, namespace=client.namespace) in wanted)


def wait_for_net_check(text):
    eventually(lambda: node1.skep("net check", check=False), containing(text))


def expect_confinement():
    assert ways_out(on_node_2("s_db")) == set(), "the ways out of db"
    assert wrong_port(8080, converged("s_db")) == "", "db's published port"


@pytest.fixture(scope="module", autouse=True)
def stack():
    for node in node_numbers():
        with open(f"{folder(node)}/resolv.conf", "w") as file:
            file.write(f"nameserver {OUTSIDE_ADDRESS}\n")
    node1.docker("stack deploy --detach --resolve-image never -c - s", input=STACK)
    eventually(lambda: wrong_port(8080, converged("s_db")), "")


def test_networks_and_attachments_have_their_settings():
    shown = node1.get("/networks/back")
    assert (shown["Internal"], [one["Gateway"] for one in shown["IPAM"]["Config"]]) == \
        (True, ["10.9.2.1", "10.9.1.1", "10.9.0.1"]), "back"
    files = "/proc/sys/net/ipv4/conf/front0/log_martians /sys/class/net/front0/mtu"
    assert on_node_2("s_app").shell(f"cat {files}").split() == ["1", "1300"], "front0"


def test_all_subnets_reach_each_other_and_the_virtual_ips():
    """docker/for-linux 548"""
    node1.docker("service create -dq --no-resolve-image --name late --stop-signal KILL --network back httpd:2.4.34")
    services = {name: converged(name) for name in ("s_db", "s_app", "late")}
    tasks = sum(services.values(), [])
    used = [one.addresses["back"] for one in tasks] + [virtual_ip(name, "back") for name in services]
    assert [sum(one.startswith(f"10.9.{n}.") for one in used) for n in (2, 1, 0)] == [1, 5, 2], "addresses in each subnet"
    for client in tasks:
        for server in tasks:
            wait_for_answer(client, server.addresses["back"], [server])
        for name, servers in services.items():
            vip = virtual_ip(name, "back")
            wait_for_answer(client, vip, servers)
            assert lookup(client, name) == {vip}, name


def test_a_confined_task_has_no_way_out():
    """A published port opens no way out either (moby 34273)."""
    assert ways_out(on_node_2("s_app")) == {"outside", "node", "published port"}, "the ways out of app"
    for bridged in (0, 1):
        run_in(node2.namespace, f"sysctl -e net.bridge.bridge-nf-call-iptables={bridged}")
        expect_confinement()


def test_a_peer_does_not_forward_for_a_confined_task():
    db, app = on_node_2("s_db"), on_node_2("s_app")
    macs = link(app.namespace, "eth1")[0] + link(db.namespace, "eth1")[0]
    assert app.shell("cd /proc/sys/net/ipv4/conf/eth1; cat forwarding rp_filter").split() == ["0", "1"], "app's settings"
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as listener:
        listener.bind(("0.0.0.0", 0))
        send_frame(db.namespace, "eth1", macs, link(db.namespace, "eth0")[1], OUTSIDE_ADDRESS, listener.getsockname()[1])
        assert select.select([listener], [], [], 0.2)[0] == [], "what arrives outside"


def expect_no_forwarded_query():
    """db asks first, and has its answer before app asks."""
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as server, socket_in(on_node_2("s_app").namespace, socket.SOCK_DGRAM) as app:
        server.bind((OUTSIDE_ADDRESS, 53))
        assert lookup(on_node_2("s_db"), "db.example") == set(), "db's answer"
        app.sendto(dns_query("app.example"), ("127.0.0.11", 53))
        query, resolver = server.recvfrom(512)
        server.sendto(query[:2] + b"\x81\x83" + query[4:], resolver)
        assert query[12:] == dns_query("app.example")[12:], "the first query outside"


def test_the_queries_of_a_confined_task_stay_inside():
    """moby's CVE-2024-29018"""
    expect_no_forwarded_query()


def test_a_task_stays_confined_after_a_restart_and_damage():
    node2.playground("kill")
    expect_confinement()
    node2.playground("start")
    wait_for_nodes()
    wait_for_net_check("No differences")
    expect_no_forwarded_query()
    db = on_node_2("s_db")
    peer = json.loads(run_in(db.namespace, "ip -j link show eth0"))[0]["link_index"]
    (port,) = [one["ifname"] for one in json.loads(run_in(node2.namespace, "ip -j link")) if one["ifindex"] == peer]
    run_in(node2.namespace, f"tc qdisc del dev {port} clsact")
    run_in(db.namespace, "ip route del 10.9.2.0/30")
    wait_for_net_check("lacks its address filter")
    wait_for_net_check("route to 10.9.2.0/30")
    eventually(lambda: not ways_out(db) and "10.9.2.0/30" in run_in(db.namespace, "ip route"), within_s=10)
    run_in(node2.namespace, "nft flush ruleset")
    node1.skep("net check", check=False)  # starts the repair now
    eventually(lambda: ways_out(db), set(), within_s=10)
    eventually(lambda: wrong_port(8080, converged("s_db")), "")


def test_ingress_is_replaced_without_a_restart():
    db, plain = converged("s_db"), on_node_2("s_plain")

    def wait_for_host_port():
        wait_for_net_check("No differences")
        eventually(lambda: get(node2.address, 8090), plain.hostname)

    node1.docker("network rm ingress", input="y\n", fails="in use by service s_db")
    node1.docker("service update -dq --no-resolve-image --publish-rm 80 s_db")
    node1.docker("network rm ingress", input="y\n")
    eventually(lambda: "ingress" not in node2.skep("network ls"))
    wait_for_host_port()
    publish = "service update -dq --no-resolve-image --publish-add 8080:80 s_db"
    node1.docker(publish, fails="without an ingress network")
    node1.docker("service create -dq --no-resolve-image --name edge -p mode=host,published=8091,target=80 httpd:2.4.34")
    (edge,) = converged("edge")
    assert get(address_of(edge.node), 8091) == edge.hostname, "a new host-mode port"
    node1.docker("network create --ingress -d overlay --subnet 10.8.0.0/16 --opt com.docker.network.driver.mtu=1200 mesh")
    node1.docker(publish)
    eventually(lambda: wrong_port(8080, db), "")
    wait_for_host_port()
    for node in node_numbers():
        tunnels = json.loads(run_in(namespace_of(node), "ip -j link show type vxlan"))
        assert [one["mtu"] for one in tunnels if one and "skx" in one["ifname"]] == [1200], "the tunnel's MTU"
