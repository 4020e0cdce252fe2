"""Tests published ports with clients from unusual addresses, and with forged packets.

A number in a test's name groups it by what must not go wrong:
   4  a task begins a flow in another task's name
   5  a flood evicts a flow, or lets a stranger take it over
   6  a container passes for a client on the node's loopback
   7  a forged packet in the tunnel reaches what isn't published
  12  a neighbour passes for the node
  18  a client whose address lies in a container's subnet gets no answer
  21  a client is served wrongly: at an address that is local by a route, with large datagrams or errors, or despite a list

A packet that must not arrive is followed by one that must, on the same way, so no test waits for silence.
SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import itertools
import os
import re
import select
import socket
import struct
import unittest

from balancing import TCP, UDP, echoes, eventually, serve, verify_checksums, who
from cluster import CLIENT, LIBC, VIP, Cluster, Namespace, Task, backends, isolate
from packets import ACK, FIN, REPLY, RST, SYN, datagram, link, mac_of, segment, tunnel

KINDS = (TCP, UDP)
IP_MTU_DISCOVER = 10
TCP_REPAIR, TCP_REPAIR_QUEUE, TCP_QUEUE_SEQ, TCP_SEND_QUEUE = 19, 20, 21, 2
RESERVED_MARK, NOBODY = 0x736b6570, 65534
FLOWS = 1024  # the smallest table size that the driver accepts
AS_A_ROUTER = "echo 2 > /proc/sys/net/ipv4/conf/all/arp_announce"  # its ARP requests don't name the client


def received_before(receiver, last):
    return list(iter(lambda: receiver.recv(100), last))


class Strangers(unittest.TestCase):
    balancers = ("lb-ebpf",)

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(2, cls.balancers)
        cls.cluster.add_overlay()
        cls.client, cls.nodes, (cls.near, cls.far) = cls.cluster.client, cls.cluster.nodes, cls.cluster.tasks
        cls.node = cls.nodes[0]
        verify_checksums(cls.client, "eth0")
        cls.client.run(AS_A_ROUTER)
        for task in cls.cluster.tasks:
            verify_checksums(task, "eth0")
            serve(task)
            task.node.restart_balancer(flows=FLOWS)
            task.attach()
            task.node.serve_vip([cls.far])
        cls.node.run(f"ip route add default via {CLIENT}")

    def setUp(self):
        self.publish(self.far)
        self.to_uplink = link(self.client, "eth0", mac_of(self.node, "eth0"))

    def publish(self, task, target=80, closed_on=(), at=None, **fields):
        ports = [{"protocol": protocol, "published": 8080, "target": target, **({"address": at} if at else {})}
                 for protocol in ("tcp", "udp")]
        for node in self.nodes:
            service = {"service": "web", "ports": [], "backends": backends("bridge", [task], ()), **fields,
                       "closed_ports" if node in closed_on else "ports": ports}
            node.serve_ports([service])

    def connect_from(self, address, kind):
        self.client.run(f"ip address replace {address} dev lo")
        made = self.client.new_socket(kind)
        made.bind((address, 0))
        made.connect((self.node.address, 8080))
        return made

    def receiver(self, namespace, port):
        return self.enterContext(namespace.new_socket(UDP, port))

    def published_receiver(self, task, port):
        self.publish(task, target=port)
        return self.receiver(task, port)

    def published_listener(self, port):
        """Returns a listener of the far task, behind the published port and the virtual IP."""
        self.publish(self.far, target=port)
        return self.enterContext(self.far.listen(port, backlog=8))

    def assert_delivers(self, sender, receiver):
        sender.send(b"!")
        self.assertEqual(receiver.recv(1), b"!")

    def table(self, scope, name):
        tables = self.node.balancer("stats", scope=scope)["tables"]
        return next(table for table in tables if table["name"].endswith(name))

    def test_18_a_client_from_the_range_of_the_bridge_or_of_the_backends_overlay_gets_an_alias(self):
        seen_as = {"172.30.0.2": "242.30.0.2", "172.30.9.9": "242.30.9.9", "10.0.1.99": "242.0.1.99",
                   "10.0.2.99": "10.0.2.99"}
        for task in (self.near, self.far):
            self.publish(task)
            for (address, alias), kind in itertools.product(seen_as.items(), KINDS):
                with self.subTest(backend=task.name, address=address, kind=kind):
                    self.assertEqual(who(self.connect_from(address, kind)), (task.name, alias))

    def test_18_so_does_a_client_of_a_port_that_has_one_address(self):
        self.publish(self.near, at=self.node.address)
        for kind in KINDS:
            self.assertEqual(who(self.connect_from("10.0.1.99", kind)), (self.near.name, "242.0.1.99"))

    def test_18_the_range_of_a_user_defined_bridge_has_strangers_and_containers(self):
        ids, container = {"network": "user"}, Namespace()
        self.node.bridge("create", name="user", subnet="172.20.0.0/20", **ids)
        for one, interface in ((container, "eth0"), (self.near, "eth2")):
            self.node.bridge("endpoint_create", endpoint=f"user-{one.name}", **ids)
            self.node.bridge("join", endpoint=f"user-{one.name}", netns=one.path, interface=interface,
                             default_route=False, **ids)
        for task, kind in itertools.product((self.near, self.far), KINDS):
            self.publish(task, allow=[f"{self.node.address}/32"])
            self.assertEqual(who(container.connect("172.20.0.1", 8080, kind)), (task.name, self.node.address))
            self.publish(task)
            self.assertEqual(who(self.node.connect("172.20.0.1", 8080, kind)), (task.name, self.node.address))
            seen_as = "242.20.0.99" if task is self.near else "172.20.0.99"
            self.assertEqual(who(self.connect_from("172.20.0.99", kind)), (task.name, seen_as))

    def test_18_the_answer_leaves_by_the_interface_of_the_request(self):
        other = Namespace()
        self.node.run(f"""ip link add eth1 up type veth peer name eth0 netns {other.name}
            ip address add 192.168.80.1/24 dev eth1""")
        self.addCleanup(self.node.run, "ip link del eth1")
        other.run("""ip address add 192.168.80.2/24 dev eth0; ip address add 198.51.100.7 dev lo; ip link set eth0 up
            ip route replace 192.168.80.0/24 dev eth0 src 198.51.100.7""")
        other.run(AS_A_ROUTER)
        self.node.run("ip route add default via 192.168.80.2 metric 10")
        eventually(lambda: not self.node.balancer("check", scope="ingress")["drift"])
        for kind in KINDS:
            self.assertEqual(who(other.connect("192.168.80.1", 8080, kind)), (self.far.name, "198.51.100.7"))

    def test_21_an_address_that_is_local_by_a_route_only_answers(self):
        self.node.run("ip route add local 203.0.113.0/28 dev eth0")
        self.client.run(f"ip route add 203.0.113.0/28 via {self.node.address}")

        def answers():
            try:
                return who(self.client.connect("203.0.113.5", 8080)) == (self.far.name, CLIENT)
            except ConnectionRefusedError:  # the driver hasn't seen the route yet
                return False

        eventually(answers)
        for client in (self.client, self.node, self.near):
            self.assertEqual(who(client.connect("203.0.113.5", 8080, UDP))[0], self.far.name)

    def test_21_large_datagrams_pass_from_everywhere(self):
        ways = ((self.node, "127.0.0.1"), (self.near, self.node.address), (self.client, self.node.address))
        for on, task in itertools.product((0, 1), (self.near, self.far)):
            self.bridge_netfilter(on)
            self.publish(task)
            for (client, address), size in itertools.product(ways, (8000, 60_000)):
                with self.subTest(bridge_netfilter=on, backend=task.name, client=client.name, size=size):
                    flow, data = client.connect(address, 8080, UDP), os.urandom(size)
                    flow.send(data)
                    self.assertEqual(flow.recv(size), data)

    def bridge_netfilter(self, value):
        if value:
            self.addCleanup(self.bridge_netfilter, 0)
        for node in self.nodes:
            node.run(f"file=/proc/sys/net/bridge/bridge-nf-call-iptables; [ ! -e $file ] || echo {value} > $file")

    def test_21_errors_pass_in_both_directions(self):
        for task in (self.near, self.far):
            self.publish(task, target=81)
            flows = [client.connect(self.node.address, 8080, UDP) for client in (self.client, self.node, self.near)]
            for flow in (*flows, self.connect_from("172.30.9.9", UDP)):
                self.assertRaises(ConnectionRefusedError, who, flow)
            with task.new_socket(UDP, 81) as server:
                with self.client.connect(self.node.address, 8080, UDP) as gone:
                    gone.send(b"hello")
                server.connect(server.recvfrom(100)[1])
                self.assertRaises(ConnectionRefusedError, who, server)

    def test_21_a_list_closes_the_port_to_other_clients_also_on_an_open_flow(self):
        receiver = self.receiver(self.far, 82)
        senders = {b"listed": self.connect_from("192.0.2.200", UDP), b"unlisted": self.connect_from("192.0.2.9", UDP),
                   b"localhost": self.node.connect("127.0.0.1", 8080, UDP),
                   b"container": self.near.connect(self.node.address, 8080, UDP)}
        lists = {(): set(senders), ("192.0.2.0/24", "172.30.0.0/16"): {b"listed", b"unlisted"},
                 ("192.0.2.128/25", "127.0.0.1/32"): {b"listed", b"localhost"},
                 ("192.0.2.200/32", f"{self.node.address}/32"): {b"listed", b"container"}}
        for allow, admitted in lists.items():
            self.publish(self.far, target=82, allow=allow)
            for name, sender in senders.items():
                with contextlib.suppress(PermissionError):  # nftables tells a local sender
                    sender.send(name)
            senders[b"listed"].send(b"end")
            self.assertEqual(set(received_before(receiver, b"end")), admitted, allow)
            self.assertEqual(self.node.balancer("check", scope="ingress")["drift"], [])

    def test_a_node_serves_a_closed_port_for_the_others_only(self):
        self.publish(self.far, closed_on=[self.far.node])
        self.assertEqual(who(self.client.connect(self.node.address, 8080))[0], self.far.name)
        self.assertRaises(ConnectionRefusedError, self.client.connect, self.far.node.address, 8080)

    def test_5_no_flood_of_forged_segments_evicts_a_connection(self):
        listener = self.published_listener(83)
        idle = [(client.connect(*to), listener.accept()[0]) for client, to in (
            (self.client, (self.node.address, 8080)), (self.node, ("127.0.0.1", 8080)), (self.near, (VIP, 83)))]
        vip_mac = self.near.run(f"ip neighbour show {VIP} dev eth1").split()[2]
        to_vip = link(self.near, "eth1", bytes.fromhex(vip_mac.replace(":", "")))
        own = self.near.place("overlay")["address"]
        for flags, number in itertools.product((SYN, ACK, ACK | FIN, RST, SYN), range(3 * FLOWS)):  # the first SYNs may expire
            self.to_uplink(segment((f"198.18.0.{number % 200}", 2000 + number), (self.node.address, 8080), flags))
            to_vip(segment((own, 20_000 + number), (VIP, 83), flags))
        for client, server in idle:
            self.assert_delivers(server, client)
        self.expect_the_flood_in_the_counters()

    def expect_the_flood_in_the_counters(self):
        for scope in ("ingress", "overlay"):
            self.assertEqual(self.table(scope, "connections")["evicted"], 0)
            self.assertGreater(self.table(scope, "connections")["used"], 0)
            self.assertGreater(self.table(scope, "half-open")["evicted"], FLOWS)

    def flood(self, listener, sender, *to):
        for _ in range(FLOWS * 3 // 2):
            with sender.connect(*to) as client, listener.accept()[0] as server:
                client.send(b"!")  # the table prefers to keep an entry that was used
                server.recv(1)
                for end in (client, server):
                    end.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)  # the socket then closes without a packet

    def test_5_no_flood_of_complete_handshakes_evicts_an_earlier_connection_or_another_clients(self):
        listener = self.published_listener(82)
        idle = [(self.near.connect(VIP, 82), listener.accept()[0])]
        self.flood(listener, self.near, VIP, 82)
        self.flood(listener, self.client, self.node.address, 8080)
        idle.append((self.connect_from("198.18.2.1", TCP), listener.accept()[0]))
        self.flood(listener, self.client, self.node.address, 8080)
        for client, server in idle:
            self.assert_delivers(server, client)

    def expect_no_takeover(self, number):
        """A container and a process of its node have the same address. The backend's ACK would tell the sequence numbers."""
        # On an overloaded machine, vm_ipvs once saw a bare ACK here. It was probably another connection's, but wasn't reproduced.
        port = (self.node.address, 8080)
        with self.near.entered(), socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_TCP) as raw:
            raw.settimeout(10)
            raw.sendto(segment((self.near.place("bridge")["address"], number), port, ACK)[20:], port)
            self.enterContext(self.near.connect(*port))
            while (seen := struct.unpack_from("!22xH9xB", raw.recv(100)))[1] != SYN | ACK:
                self.assertNotEqual(seen, (number, ACK))  # the socket also gets other connections' segments

    def test_5_nobody_takes_over_a_connection_that_a_flood_has_evicted(self):
        listener, port = self.published_listener(82), (self.node.address, 8080)
        self.flood(listener, self.near, *port)
        self.enterContext(self.node.new_socket(port=61_001)).connect(port)
        self.enterContext(listener.accept()[0])
        for _ in range(2):
            self.flood(listener, self.near, *port)
        self.expect_no_takeover(61_001)

    def test_5_a_half_closed_connection_is_not_taken_over_either(self):
        listener, victim = self.published_listener(82), self.enterContext(self.node.new_socket(port=61_002))
        victim.connect((self.node.address, 8080))
        victim.shutdown(socket.SHUT_WR)
        self.enterContext(listener.accept()[0]).recv(1)
        for number in range(16 * FLOWS):
            self.to_uplink(datagram(("198.18.1.1", 2000 + number // 2), (self.node.address, 8080), b""))
        self.expect_no_takeover(61_002)

    def test_5_a_closed_flow_does_not_wait_behind_a_new_one(self):
        """The closed flow would get the new connection's replies after a flood evicts the new flow."""
        listener = self.published_listener(82)

        def connect():
            client = self.enterContext(self.client.new_socket(port=61_004))
            client.connect((self.node.address, 8080))
            return client, self.enterContext(listener.accept()[0])

        def closed_flows():
            return self.far.node.balancer("stats", scope="ingress")["tables"][-1]["used"]

        client, server = connect()
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("2i", 1, 0))
        client.close()
        self.assertRaises(ConnectionResetError, server.recv, 1)
        before = closed_flows()
        connect()
        self.assertLess(closed_flows(), before)

    def test_5_a_datagram_for_one_client_of_a_node_reaches_no_other(self):
        """Only the entry node is flooded, so the backend's node keeps the first client's flow."""
        server, port = self.receiver(self.far, 97), (self.node.address, 8080)
        self.publish(self.far, target=97)
        victim, thief = self.receiver(self.node, 61_003), self.receiver(self.near, 61_003)
        victim.sendto(b"", port)
        session = server.recvfrom(1)[1]
        self.publish(self.near, target=98, closed_on=[self.far.node])
        for number in range(16 * FLOWS):
            self.to_uplink(datagram(("198.18.1.1", 2000 + number // 2), port, b""))
        self.publish(self.far, target=97)
        thief.sendto(b"", port)
        self.assertNotEqual(server.recvfrom(1)[1], session)

    def test_4_a_task_begins_no_flow_in_anothers_name(self):
        """The flow would claim the packets of that other task's clients."""
        self.near.connect(VIP, 80).close()
        vip_mac = bytes.fromhex(self.near.run(f"ip neighbour show {VIP} dev eth1").split()[2].replace(":", ""))
        before = self.table("overlay", "half-open")["used"]
        for kind in (b"\x08\x00", b"\x08\x06"):  # the second frame says ARP, but is sent as IPv4
            with self.near.new_socket(socket.SOCK_RAW, family=socket.AF_PACKET) as raw, contextlib.suppress(OSError):
                raw.sendto(vip_mac + mac_of(self.near, "eth1") + kind + segment(("10.0.1.98", 81), (VIP, 80), SYN), ("eth1", 0x0800))
        self.assertLessEqual(self.table("overlay", "half-open")["used"], before)

    def test_5_datagrams_to_a_published_port_evict_no_flow_of_an_overlay(self):
        server, client = self.receiver(self.far, 84), self.near.connect(VIP, 84, UDP)
        client.send(b"hello")
        server.connect(server.recvfrom(100)[1])
        self.publish(self.far, target=85)
        for number in range(8 * FLOWS):
            self.to_uplink(datagram(("198.18.1.1", 2000 + number), (self.node.address, 8080), b""))
        self.assert_delivers(server, client)

    def test_6_a_container_is_no_client_from_loopback(self):
        receiver = self.published_receiver(self.near, 86)
        for line in self.node.run("ip -o link show master skep0").splitlines():  # as with a driver without port filters
            self.node.run(f"tc qdisc del dev {line.split()[1].split('@')[0]} clsact 2>&1 || :")
        send = link(self.near, "eth0", mac_of(self.node, "skep0"))
        for source in ("127.0.0.1", self.far.node.address, self.near.place("bridge")["address"]):
            send(datagram((source, 4000), (self.node.address, 8080), source.encode()))
        self.assertEqual(received_before(receiver, source.encode()), [])

    def test_7_a_tunnelled_reply_needs_a_flow(self):
        own, outside = self.receiver(self.node, 4001), self.receiver(self.client, 4001)
        self.publish(self.far, target=87)
        ingress_tunnel = mac_of(self.node, self.node.ingress_tunnel["device"])
        self.node.run(f"cd /proc/sys/net/ipv4/conf; echo 0 | tee all/rp_filter {self.node.ingress_tunnel['device']}/rp_filter")
        self.addCleanup(self.node.run, "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")
        for source, victim in itertools.product((self.node.address, "192.0.2.1", "240.0.1.1"),
                                                ("127.0.0.1", "172.30.0.1", self.node.address, CLIENT)):
            tunnel(self.far.node, self.node, REPLY, datagram((source, 8080), (victim, 4001), b"forged"), to_mac=ingress_tunnel)
        with self.far.new_socket(UDP, 87) as server:
            for receiver in (own, outside):
                receiver.sendto(b"hello", (self.node.address, 8080))
                server.sendto(b"end", server.recvfrom(100)[1])
                self.assertEqual(received_before(receiver, b"end"), [])

    def test_7_a_tunnelled_request_reaches_only_a_published_target(self):
        hidden, published, bound = (self.receiver(self.far, port) for port in (88, 89, 92))
        ports = [{"protocol": "udp", "published": 8080, "target": 89},
                 {"protocol": "udp", "published": 8081, "target": 92, "address": "127.0.0.1"}]
        self.far.node.serve_ports([{"service": "web", "ports": ports, "backends": backends("bridge", [self.far], ())}])
        backend = self.far.place("bridge")["address"]
        for port in (88, 92, 89):
            tunnel(self.node, self.far.node, port, datagram((CLIENT, 4002), (self.node.address, 8080), b"x"), backend)
        self.assertEqual(published.recv(100), b"x")
        for receiver in (hidden, bound):
            receiver.setblocking(False)
            self.assertRaises(BlockingIOError, receiver.recv, 100)

    def test_12_a_neighbour_is_not_taken_for_the_node(self):
        receiver = self.published_receiver(self.near, 90)
        local = self.node.connect(self.node.address, 8080, UDP)
        local.send(b"local")
        others = (self.node.address, "172.30.0.1", "127.0.0.1", "241.0.0.2")
        for source in (local.getsockname(), *((one, 4003) for one in others)):
            self.to_uplink(datagram(source, (self.node.address, 8080), b"forged"))
        self.to_uplink(datagram((CLIENT, 4003), (self.node.address, 8080), b"end"))
        self.assertEqual(received_before(receiver, b"end"), [b"local"])

    def test_a_neighbour_is_not_taken_for_a_backend(self):
        server = self.published_receiver(self.near, 94)
        self.node.run("cd /proc/sys/net/ipv4/conf; echo 0 | tee all/rp_filter eth0/rp_filter")
        self.addCleanup(self.node.run, "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")
        witness = self.receiver(self.node, 4005)
        for client in (self.node.connect("127.0.0.1", 8080, UDP), self.client.connect(self.node.address, 8080, UDP)):
            client.send(b"hello")
            _, seen = server.recvfrom(100)
            for source in ((self.near.place("bridge")["address"], 94), ("240.0.0.2", 8080)):
                self.to_uplink(datagram(source, seen, b"forged"))
            self.to_uplink(datagram((CLIENT, 4005), (self.node.address, 4005), b""))
            witness.recv(1)
            server.sendto(b"end", seen)
            self.assertEqual(received_before(client, b"end"), [])

    def test_nobody_opens_a_containers_port_by_a_flow_in_its_name(self):
        """A neighbour forges flows to broadcast and the node; a Docker container, to a neighbour."""
        self.bridge_netfilter(1)
        victim, dockers = (self.near.place("bridge")["address"], 96), Namespace()
        receiver, witness = self.receiver(self.near, 96), self.receiver(self.client, 4014)
        self.node.run(f"""ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0
            ip link add dockers up master docker0 type veth peer name eth0 netns {dockers.name}
            cd /proc/sys/net/ipv4/conf; echo 0 | tee all/rp_filter eth0/rp_filter docker0/rp_filter""")
        self.addCleanup(self.node.run, "ip link del docker0; ip link del dockers; echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")
        dockers.run("ip link set eth0 up")
        eventually(lambda: "forwarding" in self.node.run("bridge link show dev dockers"))
        self.to_uplink(datagram(victim, ("192.168.50.255", 4014), b"forged"))
        self.to_uplink(datagram(("192.168.50.255", 4014), victim, b"by broadcast"))
        own = self.receiver(self.node, 4016)
        self.to_uplink(datagram(victim, (self.node.address, 4016), b"forged"))
        self.to_uplink(datagram((CLIENT, 96), (self.node.address, 4016), b"end"))
        self.assertEqual(received_before(own, b"end"), [])
        for mac in (mac_of(self.node, "docker0"), b"\xff" * 6):
            link(dockers, "eth0", mac)(datagram(victim, (CLIENT, 4015), b"forged"))
        receiver.sendto(b"", (CLIENT, 4014))
        witness.sendto(b"end", witness.recvfrom(100)[1])
        self.assertEqual(received_before(receiver, b"end"), [])
        self.assertNotIn("dport=4015 ", self.node.run("cat /proc/net/nf_conntrack"))

    def test_a_user_passes_no_list_by_the_address_that_lb_ipvs_has_for_a_backend(self):
        receiver = self.receiver(self.far, 95)
        self.publish(self.far, target=95, allow=[f"{CLIENT}/32"])
        aliases = {"240.0.0.2", *re.findall(r"240\.\d+\.\d+\.\d+", self.node.run("nft list ruleset"))}
        with self.node.entered():
            LIBC.setfsuid(NOBODY)  # the owner of a new socket
            user = self.enterContext(socket.socket(type=UDP))
            LIBC.setfsuid(0)
        for destination in itertools.product(aliases, (95, 8080, 4789, 4790)):
            with contextlib.suppress(PermissionError):
                user.sendto(b"user", destination)
        self.client.connect(self.node.address, 8080, UDP).send(b"end")
        self.assertEqual(received_before(receiver, b"end"), [])

    def reserve_and_publish(self, port, address=""):
        """Reserves the port with a marked socket, as skepd does, and publishes it."""
        reserving = self.enterContext(self.node.new_socket(UDP))
        reserving.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, RESERVED_MARK)
        reserving.bind((address, port))
        for node in self.nodes:
            node.publish([self.far], port=port)

    def test_a_container_keeps_only_a_high_source_port_that_the_node_does_not_need(self):
        peers = [self.receiver(self.client, port) for port in (4006, 4007)]
        send = link(self.near, "eth0", mac_of(self.node, "skep0"))

        def seen_from(port):
            with self.near.new_socket(UDP, port) as own:
                seen = set()
                for peer in peers:  # the datagram has no checksum, and NAT must not add one
                    send(datagram((self.near.place("bridge")["address"], port), (CLIENT, peer.getsockname()[1]), b""))
                    seen.add(source := peer.recvfrom(1)[1])
                    peer.sendto(b"reply", source)
                    self.assertEqual(own.recv(100), b"reply")
                self.assertEqual(len(seen), 1)
                return source[1]

        for on in (0, 1):
            self.bridge_netfilter(on)
            for port in (700 + on, 5060 + on):
                self.assertGreaterEqual(seen_from(port), 32768)
            self.assertEqual(seen_from(41_000 + on), 41_000 + on)
            for port in (42_000 + on, 62_000 + on):
                self.reserve_and_publish(port)
                self.assertNotEqual(seen_from(port), port)
                self.receiver(self.node, port + 2)
                self.assertNotEqual(seen_from(port + 2), port + 2)

    def test_a_containers_flow_gives_way_to_a_port_that_is_published_later(self):
        container = self.node.container_on_new_bridge("thieves", "172.21.0.0/20")
        self.receiver(self.client, 4008)
        bystander = self.near.connect(CLIENT, 4008, UDP)
        bystander.send(b"")
        for on, namespace, port, address in ((0, self.near, 45_080, ""), (1, container, 43_000, ""),
                                             (0, container, 45_081, self.node.address)):
            self.bridge_netfilter(on)
            client = self.client.connect(self.node.address, port, UDP)
            thief = namespace.connect(*client.getsockname(), UDP, own_port=port)
            thief.send(b"")
            client.recv(1)
            self.reserve_and_publish(port, address)
            client.send(b"secret")
            eventually(lambda: "elements" in self.node.run("nft list sets | sed -n '/set disputes/,/}/p'") or
                       select.select([thief, client], [], [], 0)[0])
            self.assertNotIn("nftables", str(self.node.bridge("check", network="bridge")["drift"]))
            self.assertEqual(select.select([thief], [], [], 0)[0], [])
            thief.send(b"")
            client.send(b"end")
            self.assertIn(received_before(client, b"end"), ([], [b"secret"]))  # the backend echoes
        self.assertIn(f"sport={bystander.getsockname()[1]} ", self.node.run("cat /proc/net/nf_conntrack"))

    def send_from_near(self, port, clients_port, flags):
        source = (self.near.place("bridge")["address"], port)
        link(self.near, "eth0", mac_of(self.node, "skep0"))(segment(source, (CLIENT, clients_port), flags))

    def test_a_containers_tcp_flow_begins_with_a_syn_and_keeps_only_a_clients_number(self):
        listener = self.enterContext(self.client.listen(4011))
        self.send_from_near(45_091, 4011, ACK)
        for port, numbers in ((993, range(916, 953)), (8443, range(32768, 65536)), (45_092, [45_092])):
            with self.near.connect(CLIENT, 4011, own_port=port):
                self.assertIn(listener.accept()[1][1], numbers)
        self.assertNotIn("sport=45091 ", self.node.run("cat /proc/net/nf_conntrack"))

    def test_flows_that_clash_draw_no_low_number(self):
        peer, second = self.receiver(self.client, 4013), Task(self.node)
        for port, container in itertools.product(range(46_000, 46_040), (self.near, second)):
            with container.connect(CLIENT, 4013, UDP, own_port=port) as flow:
                flow.send(b"")
                self.assertGreaterEqual(peer.recvfrom(1)[1][1], 32768)

    def test_a_container_has_no_low_number_as_a_published_ports_client_either(self):
        """The container would get what the backend sends to that port of the node."""
        second = Task(self.node)
        for task, first in ((self.near, 8300), (self.far, 8310)):
            server = self.published_receiver(task, 99)
            for port, container, node in itertools.product(range(first, first + 5), (self.near, second), self.nodes):
                with container.connect(node.address, 8080, UDP, own_port=port) as flow:
                    flow.send(b"")
                    source = server.recvfrom(1)[1]
                    self.assertGreaterEqual(source[1], 32768)
                    server.sendto(b"!", source)
                    self.assertEqual(flow.recv(1), b"!")

    def test_a_container_takes_no_connection_by_a_simultaneous_open(self):
        """The node later listens on the second port, from which the thief repeats its SYN."""
        self.client.run("nft 'table ip mute { chain input { type filter hook input priority 0; "
                        "tcp flags == syn drop; }; }'")
        self.addCleanup(self.client.run, "nft delete table ip mute")
        for port, own_port, server in ((8080, 4009, self.far), (45_090, 4010, self.node)):
            thief, client = self.near.new_socket(port=port), self.client.new_socket(port=own_port)
            self.enterContext(thief).setblocking(False)
            thief.connect_ex((CLIENT, own_port))
            eventually(lambda: f"dport={own_port} " in self.node.run("cat /proc/net/nf_conntrack"))
            if server is self.node:
                serve(self.node, port)
            client.setblocking(False)
            client.connect_ex((self.node.address, port))
            if server is self.node:
                self.client.run("nft flush table ip mute")
                self.send_from_near(port, own_port, SYN)
            eventually(lambda: self.node.bridge("check", network="bridge") and select.select([], [client], [], 0.2)[1])
            client.settimeout(10)
            self.assertEqual(who(client)[0], server.name)


class EbpfStrangers(Strangers):
    """lb-ipvs leaves these cases to the node's routes and to conntrack."""

    def test_a_containers_syn_that_overtakes_the_backends_answer_takes_no_client(self):
        for node in self.nodes:
            node.publish([self.far], port=45_093)
        self.client.run("nft 'table ip late { chain input { type filter hook input priority 0; "
                        "tcp flags == syn | ack drop; }; }'")
        self.addCleanup(self.client.run, "nft delete table ip late")
        thief = self.enterContext(self.near.new_socket(port=45_093))
        client = self.enterContext(self.client.new_socket(port=4012))
        for one, peer in ((client, (self.node.address, 45_093)), (thief, (CLIENT, 4012))):
            one.setblocking(False)
            one.connect_ex(peer)
        eventually(lambda: "SYN-SENT" not in self.client.run("ss -Htan sport 4012"))
        self.assertEqual(select.select([], [thief], [], 1)[1], [])

    def connect_with(self, sequence, port=0):
        client = self.enterContext(self.client.new_socket(port=port))
        for option in ((TCP_REPAIR, 1), (TCP_REPAIR_QUEUE, TCP_SEND_QUEUE), (TCP_QUEUE_SEQ, sequence), (TCP_REPAIR, 0)):
            client.setsockopt(socket.IPPROTO_TCP, *option)
        client.connect((self.node.address, 8080))
        return client

    def test_a_long_connection_closes_its_flow_also_one_that_was_left_open(self):
        listener = self.published_listener(93)

        def used():
            tables = self.node.balancer("stats", scope="ingress")["tables"]
            return sum(table["used"] for table in tables if table["name"].endswith(("connections", "excess")))

        before = used()
        for end in (self.connect_with(1 << 29, port=5093), listener.accept()[0]):
            end.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)  # the socket then closes without a packet
            end.close()
        with self.connect_with(1 << 30, port=5093) as client, listener.accept()[0] as server:
            for _ in range(200):
                client.sendall(bytes(30_000))
                self.assertEqual(len(server.recv(30_000, socket.MSG_WAITALL)), 30_000)
        eventually(lambda: used() <= before)

    def test_no_forged_segment_takes_a_connection_from_its_backend(self):
        """The forger knows the client's address and port, but not its sequence number."""
        tasks = (self.near, self.far)
        listeners = [self.enterContext(task.listen(92)) for task in tasks]
        self.publish(self.far, target=92, backends=backends("bridge", tasks, ()))
        for forged in ((SYN, SYN), (SYN | ACK,), (RST, SYN, SYN), (SYN, ACK | FIN, SYN, SYN)):
            with self.subTest(forged):
                client = self.connect_with(sequence=1 << 30)
                server = self.enterContext(select.select(listeners, [], [], 10)[0][0].accept()[0])
                server.settimeout(10)
                for flags in forged:
                    self.to_uplink(segment(client.getsockname(), client.getpeername(), flags))
                for sender, receiver in ((server, client), (client, server)):
                    self.assert_delivers(sender, receiver)

    def test_a_forged_syn_does_not_silence_a_half_closed_connection(self):
        listener, client = self.published_listener(82), self.connect_with(1 << 30)
        server = self.enterContext(listener.accept()[0])
        client.shutdown(socket.SHUT_WR)
        server.recv(1)
        self.to_uplink(segment(client.getsockname(), client.getpeername(), SYN))
        self.assert_delivers(server, client)

    def test_a_neighbour_turns_no_containers_flow_to_the_uplink(self):
        container = self.node.container_on_new_bridge("victims", "172.22.0.0/20")
        listener = self.published_listener(82)
        client, server = self.enterContext(container.connect("172.22.0.1", 8080)), self.enterContext(listener.accept()[0])
        self.to_uplink(segment(client.getsockname(), client.getpeername(), RST))
        self.assert_delivers(server, client)

    def test_18_no_container_gets_an_answer_that_is_too_large_for_the_uplink(self):
        containers_address = self.near.place("bridge")["address"]
        receiver, server = self.receiver(self.near, 4004), self.receiver(self.near, 91)
        self.node.run("ip link set eth0 mtu 1450")
        self.addCleanup(self.node.run, "ip link set eth0 mtu 1500")
        self.client.run(f"ip route add {self.node.address} dev eth0 mtu 1450 advmss 1460")
        self.addCleanup(self.client.run, f"ip route del {self.node.address}")
        self.publish(self.near)
        self.assertTrue(echoes(self.connect_from(containers_address, TCP), 100_000))
        self.publish(self.near, target=91)
        self.to_uplink(datagram((containers_address, 4004), (self.node.address, 8080), b""))
        server.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, 0)
        server.sendto(bytes(1470), server.recvfrom(100)[1])
        self.node.connect(containers_address, 4004, UDP).send(b"end")
        self.assertEqual(received_before(receiver, b"end"), [])


if __name__ == "__main__":
    isolate()
    unittest.main(defaultTest="EbpfStrangers", warnings="ignore")
