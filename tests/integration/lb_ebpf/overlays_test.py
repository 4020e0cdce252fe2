"""Tests net-vxlan across two nodes, without a balancer: connectivity, isolation and cleanup.

SPDX-License-Identifier: Apache-2.0
"""
import socket
import unittest

from cluster import VIP, Cluster, Namespace, Task, isolate, numbers

PING = "busybox ping -c 1 -W 5 "


class Overlays(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(2)
        self.cluster.add_overlay()
        self.near, self.far = self.cluster.tasks
        self.node = self.near.node

    def inside(self, command):
        (sandbox,) = self.node.vxlan.folder.glob("skx*")
        return self.node.run(f"nsenter --net={sandbox} sh -ec '{command}'")

    def entries(self):
        return self.inside("bridge fdb show; ip neighbour show nud permanent; ip -4 address")

    def create(self, name="overlay", number=4097, port=4789):
        self.node.vxlan("create", network=name, name=name, subnet="10.0.1.0/24",
                        tunnel={"id": number, "port": port, "local": self.node.address})

    def test_an_address_passes_to_another_peer_and_goes_with_the_last(self):
        def change(base, **fields):
            return self.node.vxlan("peers_apply", network="overlay", base_generation=base, generation=next(numbers),
                                   **fields)["generation"]

        place = self.far.place("overlay")
        first = change(0, upsert=[{"endpoint": "old", **place}])
        second = change(first, upsert=[{"endpoint": "new", **place}], remove=["old"])
        self.near.run(PING + "-s 1422 " + place["address"])
        self.assertEqual(self.inside("ip link").count("mtu 1450"), 3)
        self.assertRaisesRegex(RuntimeError, "generation", change, first, remove=["new"])
        change(second, remove=["new"])
        self.assertNotIn(place["mac"], self.entries())

    def test_a_driver_without_handles_adopts_corrects_and_clears_away(self):
        self.create("unwanted", 5000)
        self.node.vxlan = self.node.vxlan.restarted()
        self.node.vxlan("restore_done", ids=["overlay", self.near.name])
        links = self.inside("ip -o link | cut -d: -f1,2")
        self.inside("ip link set br0 down")
        self.create()
        self.assertEqual(self.inside("ip -o link | cut -d: -f1,2"), links)
        self.near.run(PING + self.far.place("overlay")["address"] + ";" + PING + VIP)
        for operation in ("peers_apply", "vips_apply"):
            self.node.vxlan.replace(operation, [], network="overlay")
        self.assertNotIn(self.far.place("overlay")["mac"], self.entries())
        self.assertNotIn(VIP + "/", self.entries())
        self.node.vxlan = self.node.vxlan.restarted()
        self.node.vxlan("restore_done", ids=[])
        self.assertEqual(list(self.node.vxlan.folder.iterdir()), [])
        self.assertNotRegex(self.node.run("nft list tables; ip -d link"), "vxlan")

    def test_fifty_tasks_join_and_leave_at_once_and_checks_between_them_see_no_drift(self):
        tasks = {f"10.0.1.{100 + i}": Namespace() for i in range(50)}

        def for_all(operation):
            calls = []
            for address, task in tasks.items():
                calls.append((operation, {"network": "overlay", "endpoint": task.name, "address": f"{address}/24",
                                          "netns": task.path, "interface": "eth0"}))
                if len(calls) % 5 == 0:
                    calls.append(("check", {"network": "overlay"}))
            self.assertEqual([reply for reply in self.node.vxlan.concurrently(calls) if reply.get("drift")], [])

        for_all("endpoint_create")
        for_all("join")
        self.near.run(";".join(PING + address for address in tasks))
        for_all("leave")
        self.assertEqual(self.inside("ip link").count("skv"), 1)

    def test_only_nodes_send_into_a_tunnel(self):
        protocol = 0x88b5  # the EtherType for experiments
        with self.near.entered():
            listener = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))  # ETH_P_ALL, unfiltered
        listener.settimeout(5)
        head = bytes.fromhex(f"08000000 {4097:06x}00 ffffffffffff 020000000001 {protocol:x}")
        for sender in (self.cluster.client, self.near, self.far, self.far.node):
            sender.run(PING + self.node.address)
            sender.new_socket(socket.SOCK_DGRAM).sendto(head + sender.name.encode(), (self.node.address, 4789))
        while (arrived := listener.recvfrom(100))[1][1] != protocol:
            pass
        self.assertEqual(arrived[0].decode(), self.far.node.name)

    def test_a_port_in_use_is_named_and_nothing_is_left(self):
        with self.node.new_socket(socket.SOCK_DGRAM, 5555):
            self.assertRaisesRegex(RuntimeError, "UDP port 5555 is in use", self.create, "second", 5000, 5555)
        self.assertEqual(len(list(self.node.vxlan.folder.glob("skx*"))), 1)

    def test_isolated_tasks_do_not_meet_on_the_bridge(self):
        other = Task(self.node)
        listener = self.near.new_socket(socket.SOCK_DGRAM, 7)
        address = self.near.place("bridge")["address"]
        other.run(PING + address)
        for task in (self.near, other):
            self.node.bridge("join", network="bridge", endpoint=task.name, netns=task.path, isolated=True)
        for sender in (other, self.node):
            sender.new_socket(socket.SOCK_DGRAM).sendto(sender.name.encode(), (address, 7))
        self.assertEqual(listener.recv(100).decode(), self.node.name)


if __name__ == "__main__":
    isolate()
    unittest.main(warnings="ignore")
