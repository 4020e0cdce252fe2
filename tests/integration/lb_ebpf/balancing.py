"""The tests and echo servers that the suites of published ports and virtual IPs share.

Checksum offload is switched off, because a veth would otherwise accept packets with wrong checksums.
SPDX-License-Identifier: Apache-2.0
"""
import array
import contextlib
import fcntl
import socket
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import TIMEOUT_S

TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
SIOCETHTOOL, ETHTOOL_SRXCSUM, ETHTOOL_STXCSUM = 0x8946, 0x15, 0x17


def verify_checksums(namespace, device):
    for command in (ETHTOOL_SRXCSUM, ETHTOOL_STXCSUM):
        off = array.array("I", [command, 0])
        fcntl.ioctl(namespace.new_socket(), SIOCETHTOOL, struct.pack("16sP16x", device.encode(), off.buffer_info()[0]))


def in_background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def serve(namespace, port=80):
    """Answers "who" with the server's name and the client's address, closes on "bye", and echoes all else."""
    def answer(data, peer):
        return f"{namespace.name} {peer[0]}".encode() if data == b"who" else data

    def talk(connection, peer):
        with connection, contextlib.suppress(OSError):
            while (data := connection.recv(65536)) not in (b"", b"bye"):
                connection.sendall(answer(data, peer))

    def accept():
        while True:
            in_background(talk, *listener.accept())

    def receive():
        while True:
            data, peer = datagrams.recvfrom(65536)
            datagrams.sendto(answer(data, peer), peer)

    listener, datagrams = namespace.new_socket(TCP, port), namespace.new_socket(UDP, port)
    listener.listen()
    for server, loop in ((listener, accept), (datagrams, receive)):
        server.settimeout(None)
        in_background(loop)


def who(connection):
    connection.send(b"who")
    return tuple(connection.recv(100).decode().split())


def echoes(connection, size):
    data = b"0123456789" * (size // 10)
    in_background(connection.sendall, data)
    return connection.makefile("rb").read(size) == data


def eventually(condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, "the condition did not come true in time"


class Balancing:
    """A suite adds `cluster`, `scope`, balance(tasks, draining) and connect(kind), which asks the first node."""

    balancers = ("lb-ebpf",)

    def setUp(self):
        self.nodes, self.tasks = self.cluster.nodes, self.cluster.tasks
        self.node = self.nodes[0]
        self.near, self.far, self.other = self.tasks
        self.balance([self.far])

    def servers(self, kind=TCP):
        return {who(self.connect(kind))[0] for _ in range(60)}

    def cut(self, task):
        return self.node.balancer("cut", scope=self.scope, task=task.name)["cut"]

    def test_flows_are_spread_over_all_backends(self):
        self.balance(self.tasks)
        for kind in (TCP, UDP):
            self.assertEqual(self.servers(kind), {task.name for task in self.tasks})

    def test_large_transfers_and_fragmented_datagrams_pass(self):
        for task in (self.near, self.far):
            self.balance([task])
            self.assertTrue(echoes(self.connect(TCP), 1_000_000))
            for size in (1470, 5000):
                self.assertTrue(echoes(self.connect(UDP), size))

    def test_a_draining_backend_keeps_its_flows_and_gets_no_new_ones(self):
        flows = [self.connect(TCP), self.connect(UDP)]
        before = list(map(who, flows))
        self.balance([self.other], [self.far])
        self.assertEqual(list(map(who, flows)), before)
        self.assertEqual(self.servers(), {self.other.name})

    def test_a_service_without_active_backends_refuses(self):
        self.balance([], [self.far])
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)

    def test_a_removed_backend_resets_tcp_and_moves_udp(self):
        talking, waiting, datagrams = flows = [self.connect(kind) for kind in (TCP, TCP, UDP)]
        list(map(who, flows))
        waiting.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        self.balance([self.other])
        self.assertRaises(ConnectionResetError, who, talking)
        self.assertEqual(who(datagrams)[0], self.other.name)
        self.assertGreater(self.cut(self.far), 0)
        self.assertRaises(ConnectionResetError, waiting.recv, 1)
        self.assertEqual(self.cut(self.far), 0)

    def test_a_repeated_syn_leaves_a_dead_node(self):
        self.balance([self.far, self.other])
        with self.cluster.unplugged(self.far.node), ThreadPoolExecutor(20) as pool:
            servers = set(pool.map(lambda _: who(self.connect(TCP))[0], range(20)))
        self.assertEqual(servers, {self.other.name})

    def test_no_connection_fails_while_backends_change(self):
        with ThreadPoolExecutor() as pool:
            load = pool.submit(lambda: [self.servers() for _ in range(5)])
            while not load.done():
                self.balance([self.other], [self.far])
                self.balance([self.far], [self.other])
            load.result()

    def test_a_killed_driver_costs_no_connection(self):
        connection = self.connect(TCP)
        for node in self.nodes[:2]:
            node.restart_balancer()
            node.balancer("restore", id=self.scope, handle=None)
            node.balancer("restore_done", ids=[self.scope])
        self.assertEqual(self.servers(), {self.far.name})
        self.balance([self.other], [self.far])
        self.assertEqual(who(connection)[0], self.far.name)
        self.assertEqual(self.servers(), {self.other.name})
        self.assertEqual(self.node.balancer("check", scope=self.scope)["drift"], [])

    def test_release_leaves_nothing(self):
        prefix = "ports-" if self.scope == "ingress" else ""
        table = int((self.node.balancer.folder / f"{prefix}open-flows.id").read_text())
        self.node.balancer("release", scope=self.scope)
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)
        self.assertEqual(self.node.programs() + self.near.programs(), [])
        self.assertEqual(self.node.run("cd /proc/sys/net/ipv4/conf/lo; cat route_localnet accept_local"), "0\n0\n")
        self.assertEqual(list(self.node.balancer.folder.iterdir()), [])
        eventually(lambda: "lru_hash" not in self.node.run(f"bpftool map show id {table} 2>&1 || true"))
