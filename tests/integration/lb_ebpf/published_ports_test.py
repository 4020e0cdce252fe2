"""Tests published ports on three nodes, from outside, from the nodes and from their containers.

SPDX-License-Identifier: Apache-2.0
"""
import fcntl
import itertools
import os
import socket
import struct
import unittest

from balancing import TCP, UDP, Balancing, echoes, eventually, in_background, serve, verify_checksums, who
from cluster import CLIENT, Cluster, Namespace, Task, backends, isolate, skip

TCP_CLOSE = 7
TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001


def tun(namespace, address):
    with namespace.entered():
        device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"tun0", TUN_WITHOUT_HEADER))
    namespace.run(f"ip link set tun0 up; ip address add {address}/24 dev tun0")
    return device


def relay(source, sink):
    while True:
        os.write(sink, os.read(source, 2000))


class PublishedPorts(Balancing, unittest.TestCase):
    scope = "ingress"

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, cls.balancers)
        cls.client = cls.cluster.client
        for namespace in (cls.client, *cls.cluster.tasks):
            verify_checksums(namespace, "eth0")
            serve(namespace)

    def balance(self, tasks, draining=()):
        for node in self.nodes:
            node.publish(tasks, draining)

    def connect(self, kind):
        return self.client.connect(self.node.address, 8080, kind)

    def set_firewall(self, rule):
        """A firewall like ufw's, on the first node. It refuses what neither the tunnels nor `rule` need."""
        self.node.run(f"""nft 'add table inet mine; flush table inet mine; table inet mine {{
            chain in {{
                type filter hook input priority filter + 10; policy drop
                ct state established,related accept; ct state invalid drop; iif lo accept; udp dport {{ 4789, 4790 }} accept
                {rule}
                reject with icmp port-unreachable
            }}
            chain out {{
                type filter hook output priority filter; policy drop
                ct state established,related accept; oif lo accept; udp dport {{ 4789, 4790 }} accept
            }}
        }}'""")

    def test_the_nodes_firewall_decides_about_new_flows(self):
        self.addCleanup(self.node.run, "nft delete table inet mine")
        self.node.run("sysctl -qw net.ipv4.icmp_ratelimit=0")
        for task, kind in itertools.product((self.near, self.far), (TCP, UDP)):
            with self.subTest(backend=task.node.address, kind=kind):
                self.balance([task])
                self.set_firewall(f"iifname eth0 ip saddr {CLIENT} ip daddr {self.node.address} ct state new th dport 8080 counter accept")
                flow = self.connect(kind)
                self.assertTrue(echoes(flow, 5000))  # a first datagram in fragments
                self.assertEqual(who(flow), (task.name, CLIENT))
                self.assertIn("packets 1 ", self.node.run("nft list chain inet mine in"))
                self.set_firewall("ip saddr 192.168.50.8 th dport 8080 accept")
                self.assertRaises(ConnectionRefusedError, lambda: who(self.connect(kind)))
                self.assertEqual(who(flow)[0], task.name)
                self.assertEqual(who(self.client.connect(self.nodes[1].address, 8080, kind))[0], task.name)
                self.assertEqual(who(self.near.connect(self.node.address, 8080, kind))[0], task.name)
                self.node.publish([task], heeds_firewall=False)
                self.assertEqual(who(self.connect(kind))[0], task.name)

    def test_old_backends_keep_their_target_and_their_connections_while_the_port_gets_another(self):
        # Both are new, because a client's port may be that of an earlier test's UDP flow, which keeps its backend.
        old, new = Task(self.nodes[1]), Task(self.nodes[2])
        serve(old)
        serve(new, 81)

        def apply(target, targets):
            ports = [{"protocol": protocol, "published": 8080, "target": target} for protocol in ("tcp", "udp")]
            listed = [{"task": task.name, **task.place("bridge"),
                       "targets": [{**port, "target": own} for port, own in zip(ports, targets[task])]}
                      for task in targets]
            for node in self.nodes:
                node.serve_ports([{"service": "web", "ports": ports, "backends": listed}])

        def answering(kind):
            return {who(self.connect(kind))[0] for _ in range(40)}

        apply(80, {old: ()})
        established, datagrams = self.connect(TCP), self.connect(UDP)
        self.assertEqual(who(datagrams)[0], old.name)
        apply(81, {old: (80, 0), new: ()})
        self.assertEqual(who(datagrams)[0], new.name)
        self.assertEqual(answering(TCP), {old.name, new.name})
        self.assertEqual(answering(UDP), {new.name})
        self.assertEqual(who(established)[0], old.name)
        apply(80, {old: (), new: (81, 81)})  # a rollback
        self.assertEqual(answering(UDP), {old.name, new.name})
        self.assertEqual(who(established)[0], old.name)

    def test_a_repeated_syn_leaves_a_draining_backend_also_on_the_same_node(self):
        successor = Task(self.far.node)
        serve(successor)
        client = self.cluster.client.new_socket()
        client.setblocking(False)
        self.far.run("""nft 'table ip deaf {
            chain in { type filter hook input priority 0; tcp flags == syn counter drop; };
        }'""")
        self.addCleanup(self.far.run, "nft delete table ip deaf")
        client.connect_ex((self.node.address, 8080))
        eventually(lambda: "packets 0" not in self.far.run("nft list table ip deaf"))
        self.balance([successor], [self.far])
        client.settimeout(10)
        self.assertEqual(who(client)[0], successor.name)

    def test_one_client_port_reaches_a_backend_through_all_nodes_with_its_address_kept(self):
        for kind in (TCP, UDP):
            flows = [self.client.connect(node.address, 8080, kind, own_port=5000) for node in self.nodes]
            self.assertEqual(set(map(who, flows * 2)), {(self.far.name, CLIENT)})

    def test_client_ports_are_reused_while_the_backend_is_in_time_wait(self):
        for _, port, node in itertools.product(range(4), range(6000, 6040), self.nodes):
            with self.client.connect(node.address, 8080, own_port=port) as connection:
                connection.send(b"bye")
                self.assertEqual(connection.recv(1), b"")
                # The port is free once our FIN is acknowledged, which may take a retransmission.
                connection.shutdown(socket.SHUT_WR)
                eventually(lambda: connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == TCP_CLOSE)

    def test_the_node_and_its_containers_are_seen_as_the_node(self):
        anywhere = (self.node.address, "172.30.0.1", self.nodes[2].address)
        ways = [*itertools.product((self.node, self.near), anywhere),
                (self.node, "127.0.0.1"), (self.node, "::ffff:127.0.0.1")]
        for task in (self.near, self.far):
            self.balance([task])
            for (client, address), kind in itertools.product(ways, (TCP, UDP)):
                with self.subTest(backend=task.name, client=client.name, address=address, kind=kind):
                    connection = client.connect(address, 8080, kind)
                    self.assertEqual(who(connection), (task.name, self.node.address))
                    self.assertTrue(echoes(connection, 100_000 if kind == TCP else 1400))

    def test_a_single_node_may_have_a_loopback_address(self):
        self.addCleanup(self.node.ingress_tunnel.update, address=self.node.address)
        self.node.ingress_tunnel["address"] = "127.0.0.1"
        self.node.publish([self.near])
        self.assertEqual(who(self.connect(TCP)), (self.near.name, CLIENT))
        self.assertEqual(who(self.node.connect("127.0.0.1", 8080)), (self.near.name, "172.30.0.1"))

    def test_a_device_that_appears_later_is_served_even_without_link_headers(self):
        if not os.path.exists("/dev/net/tun"):
            skip(self, "needs /dev/net/tun")
        ends = tun(self.node, "192.168.60.1"), tun(self.client, "192.168.60.9")
        in_background(relay, *ends)
        in_background(relay, *reversed(ends))
        eventually(lambda: not self.node.balancer("check", scope="ingress")["drift"])
        self.assertEqual(who(self.client.connect("192.168.60.1", 8080)), (self.far.name, "192.168.60.9"))
        self.balance([self.near])
        self.assertTrue(echoes(self.client.connect("192.168.60.1", 8080), 100_000))

    def test_a_process_of_the_node_keeps_its_port(self):
        serve(self.node, 2222)
        self.node.publish([self.far], port=2222)
        for client, kind in (*itertools.product((self.client, self.node), (TCP, UDP)), (self.near, TCP)):
            self.assertEqual(who(client.connect(self.node.address, 2222, kind))[0], self.node.name)

    def test_a_port_leaves_out_its_exceptions(self):
        ports = [{"protocol": "tcp", "published": 2224, "target": 80, "except": [self.node.address, "127.0.0.2"]}]
        service = {"service": "web", "ports": ports, "backends": backends("bridge", [self.far], ())}
        self.node.balancer.replace("apply", [service], scope="ingress")
        for client, address in ((self.client, self.node.address), (self.node, self.node.address), (self.node, "127.0.0.2")):
            self.assertRaises(ConnectionRefusedError, client.connect, address, 2224)
        self.assertEqual(who(self.node.connect("127.0.0.1", 2224))[0], self.far.name)
        self.assertEqual(self.node.balancer("check", scope="ingress")["drift"], [])

    def test_the_socket_that_reserves_a_port_gets_no_datagram(self):
        with self.node.new_socket(UDP, 2223) as reserving:
            reserving.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, 0x736b6570)
            self.node.publish([self.far], port=2223)
            for client in (self.client, self.node, self.near):
                self.assertEqual(who(client.connect(self.node.address, 2223, UDP))[0], self.far.name)
            self.node.publish([], port=2223)
            self.assertRaises(ConnectionRefusedError, who, self.client.connect(self.node.address, 2223, UDP))

    def test_replies_to_a_connection_masqueraded_to_a_published_port_reach_their_container(self):
        if not os.path.exists("/sys/kernel/btf/vmlinux"):
            skip(self, "needs a kernel with BTF")
        self.node.publish([self.far], port=40000)
        for kind in (TCP, UDP):
            self.assertEqual(who(self.near.connect(CLIENT, 80, kind, own_port=40000))[0], self.client.name)

    def test_without_conntrack_only_ephemeral_ports_are_refused(self):
        self.addCleanup(self.node.restart_balancer)
        self.node.restart_balancer(conntrack=False)
        self.balance([self.other])
        self.assertRaisesRegex(RuntimeError, "32768", self.node.publish, [self.far], port=40000)
        self.assertEqual(self.servers(), {self.other.name})

    def test_segments_fit_into_the_tunnel(self):
        segment_bytes = self.connect(TCP).getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)
        self.assertLessEqual(segment_bytes + 40, self.node.ingress_tunnel["mtu"])

    def test_a_backend_learns_of_a_narrow_link_on_the_way_to_its_client(self):
        distant = Namespace()
        self.client.run(f"""echo 1 > /proc/sys/net/ipv4/ip_forward
            ip link add narrow up type veth peer name eth0 netns {distant.name}
            ip address add 192.168.70.1/24 dev narrow; ip route add 192.168.70.2 dev narrow mtu lock 1000""")
        distant.run("ip address add 192.168.70.2/24 dev eth0; ip link set eth0 up")
        distant.run("ip route add default via 192.168.70.1")
        self.node.run(f"ip route add 192.168.70.0/24 via {CLIENT}")
        for task in (self.near, self.far):
            self.balance([task])
            self.assertTrue(echoes(distant.connect(self.node.address, 8080), 100_000))
            self.assertIn("mtu 1000", task.run("ip route get 192.168.70.2"))

    def test_a_backend_that_does_not_listen_refuses(self):
        self.balance([Task(self.far.node)])
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)
        self.assertRaises(ConnectionRefusedError, who, self.connect(UDP))

    def test_a_removed_filter_is_reported_and_repaired(self):
        self.node.run("tc qdisc del dev eth0 clsact")
        self.assertEqual(len(self.node.balancer("check", scope="ingress")["drift"]), 1)
        self.balance([self.far])
        self.assertEqual(self.servers(), {self.far.name})

    def test_a_removed_service_leaves_none_of_its_allowed_ranges(self):
        def ranges():
            return self.node.run(f"""for id in $(awk '$1 == "map_type:" {{type = $2}} $1 == "map_id:" && type == 11 {{print $2}}' \
                /proc/{self.node.balancer.process.pid}/fdinfo/*); do bpftool map dump id $id; done""")  # 11: a trie

        before = ranges()
        self.node.serve_ports([{"service": "new", "ports": [], "backends": [], "allow": ["192.0.2.0/24"]}])
        self.assertNotEqual(ranges(), before)
        self.balance([self.far])
        self.assertEqual(ranges(), before)

    def test_programs_that_the_host_no_longer_names_are_removed_after_a_restart(self):
        self.node.restart_balancer()
        self.node.balancer("restore_done", ids=[])
        self.assertEqual(self.node.programs(), [])


if __name__ == "__main__":
    isolate()
    unittest.main(warnings="ignore")
