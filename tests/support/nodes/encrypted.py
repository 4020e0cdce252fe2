"""Shared by the tests of encryption: a capture of the underlay, marked traffic, forged packets, and WireGuard.

A kernel without WireGuard gets wireguard-go on each node. Every check that finds nothing has a twin on a clear network,
which must find something.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import contextlib
import itertools
import json
import select
import socket
import struct
import subprocess
import time

from harness import Node, Repeated, all_nodes, containing, eventually, folder
from traffic import OUTSIDE, address_of, differs, get, inside, socket_in

IN_KERNEL = subprocess.run("unshare -n ip link add wg type wireguard".split(), capture_output=True).returncode == 0
WIREGUARD = () if IN_KERNEL else ("wireguard-go",)  # for `needs`
PORT = 9000  # UDP, in the tasks
SO_RCVBUFFORCE, IP_TRANSPARENT, SOL_PACKET, PACKET_STATISTICS, ETH_P_ALL = 33, 19, 263, 6, 3


def offer_wireguard(*nodes):
    for node in () if IN_KERNEL else nodes:
        # A wireguard-go whose device was deleted removes its socket when it ends.
        Node(node).run("timeout 60 sh -ec", """
            while test -e /run/wireguard/skepwg.sock; do sleep 0.05; done
            wireguard-go skepwg </dev/null >/dev/null 2>&1""")


def driver_file(node, place, name):
    return f"{folder(node)}/{place}/plugins/net-vxlan/{name}"


def in_wireguard_namespace(node, script):
    return Node(node).run("nsenter", f"--net={driver_file(node, 'run', 'wireguard-netns')}", "sh", "-ec", script)


def private_key(node):
    with open(driver_file(node, "data", "key"), encoding="ascii") as file:
        return file.readline()


def mtu_of(task, interface):
    with inside(task.namespace):
        return json.loads(subprocess.check_output(["ip", "-j", "link", "show", interface]))[0]["mtu"]


def wrong_overlay(tasks, network):
    """Whether each task reaches each other one."""
    for one, other in itertools.permutations(tasks, 2):
        if difference := differs(get(other.addresses[network], 80, namespace=one.namespace), other.hostname):
            return f"from node {one.node} to node {other.node}: {difference}"
    return ""


def wait_for_repair(node):
    eventually(lambda: Node(node).skep("net check", check=False), containing("No differences on"))


def wait_for_encrypted_ingress_tunnels():
    for node in all_nodes():
        eventually(lambda: node.run("ip link show type vxlan"), containing("mtu 1370"))


class Capture(Repeated):
    """Counts what passes the switch between the nodes: markers, those "in VXLAN", "wireguard" packets and "fragments"."""

    def __init__(self, *markers):
        super().__init__()
        self.markers, self.seen = markers, collections.Counter()
        with inside(OUTSIDE):
            self.tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        self.tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 256 << 20)

    def once(self):
        while select.select([self.tap], [], [], 0 if self.over.is_set() else 0.1)[0]:
            frame = self.tap.recv(1 << 17)
            self.seen.update(marker for marker in self.markers if marker in frame)
            if frame[12:14] == b"\x08\x00" and frame[23] == socket.IPPROTO_UDP:
                if int.from_bytes(frame[36:38], "big") in (4789, 4790):
                    self.seen["in VXLAN"] += any(marker in frame for marker in self.markers)
                self.seen["fragments"] += bool(frame[20] & 0x20)
                self.seen["wireguard"] += struct.pack("!H", 7946) in (frame[34:36], frame[36:38])

    def __exit__(self, *failure):
        super().__exit__()
        self.once()
        _, missed = struct.unpack("2I", self.tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        self.tap.close()
        if not failure[0]:
            assert missed == 0, "packets that the capture missed"
            assert self.seen["wireguard"] > 0, "the capture has WireGuard's packets"


class Chatter(Repeated):
    """Sends the marker from a namespace 40 times a second, in one long flow and in new ones, whatever comes of it."""

    def __init__(self, marker, namespace, address, port=PORT):
        super().__init__()
        self.marker, self.namespace, self.target = marker, namespace, (address, port)
        self.steady = socket_in(namespace, socket.SOCK_DGRAM)

    def once(self):
        with contextlib.suppress(OSError):
            self.steady.sendto(self.marker, self.target)
            with socket_in(self.namespace, socket.SOCK_DGRAM) as new:
                new.sendto(self.marker, self.target)
        self.over.wait(0.05)

    def __exit__(self, *_):
        super().__exit__()
        self.steady.close()


def listener(task):
    made = socket_in(task.namespace, socket.SOCK_DGRAM)
    made.bind(("", PORT))
    return made


def received_until(server, last, send):
    """Calls `send` until the datagram `last` arrives. Returns the others."""
    others = set()

    def arrived():
        send()
        deadline = time.monotonic() + 0.1
        while select.select([server], [], [], max(deadline - time.monotonic(), 0))[0]:
            if (datagram := server.recv(1 << 16)) == last:
                return True
            others.add(datagram)
        return False
    eventually(arrived)
    return others


def send(namespace, address, port, data):
    with socket_in(namespace, socket.SOCK_DGRAM) as client:
        client.sendto(data, (address, port))


def mac_of(address):
    return b"\x02\x42" + socket.inet_aton(address)


def forge(source, node, port, tunnel_id, frame, mark=0):
    """Sends a clear VXLAN packet to a node, from a machine beside it that uses the address `source`."""
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as neighbour:
        neighbour.setsockopt(socket.SOL_IP, IP_TRANSPARENT, 1)
        neighbour.bind((source, 0))
        neighbour.sendto(struct.pack("!2I", 8 << 24, tunnel_id << 8 | mark) + frame, (address_of(node), port))


def datagram_frame(macs, source, destination, port, data):
    addresses = socket.inet_aton(source) + socket.inet_aton(destination)
    header = struct.pack("!2B3H2BH", 0x45, 0, 28 + len(data), 0, 0, 64, socket.IPPROTO_UDP, 0) + addresses
    checksum = struct.pack("!H", -sum(struct.unpack("!10H", header)) % 0xffff)
    return macs + b"\x08\x00" + header[:10] + checksum + addresses + struct.pack("!4H", 4000, port, 8 + len(data), 0) + data
