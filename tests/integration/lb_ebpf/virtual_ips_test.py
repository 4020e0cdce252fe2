"""Tests an overlay's virtual IP across three nodes, from a task that may itself be a backend.

SPDX-License-Identifier: Apache-2.0
"""
import unittest

from balancing import TCP, UDP, Balancing, serve, verify_checksums, who
from cluster import VIP, Cluster, Task, isolate


class VirtualIps(Balancing, unittest.TestCase):
    scope = "overlay"

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, cls.balancers)
        cls.cluster.add_overlay()
        for task in cls.cluster.tasks:
            verify_checksums(task, "eth1")
            serve(task)

    def balance(self, tasks, draining=()):
        for task in self.tasks:
            task.attach()
            task.node.serve_vip(tasks, draining)

    def connect(self, kind):
        return self.near.connect(VIP, 80, kind)

    def test_every_port_is_balanced_also_for_ipv6_sockets_and_the_client_keeps_its_address(self):
        serve(self.far, 5432)
        for address in (VIP, f"::ffff:{VIP}"):
            self.assertEqual(who(self.near.connect(address, 5432)),
                             (self.far.name, self.near.place("overlay")["address"]))

    def test_one_port_reaches_a_backend_directly_and_through_the_virtual_ip(self):
        for kind in (TCP, UDP):
            flows = [self.near.connect(address, 80, kind, own_port=61000)
                     for address in (VIP, self.far.place("overlay")["address"])]
            self.assertEqual({who(flow)[0] for flow in flows * 2}, {self.far.name})

    def test_frames_between_nodes_skip_the_bridge_while_their_task_is_attached(self):
        sandbox = self.far.node.vxlan("ingress_tunnel", network="overlay")["netns"]

        def bridged_frames():
            flow = self.connect(UDP)
            self.far.run(f"""nsenter --net={sandbox} nft 'flush ruleset; table bridge test {{
                chain count {{ type filter hook forward priority 0; meta l4proto udp counter; }}; }}'""")
            self.assertEqual(who(flow)[0], self.far.name)
            return self.far.run(f"nsenter --net={sandbox} nft list ruleset")

        self.assertIn("packets 0", bridged_frames())
        self.far.node.balancer("endpoint_detach", scope="overlay", endpoint=self.far.name)
        self.assertIn("packets 1", bridged_frames())

    def test_an_address_that_was_seen_on_another_node_is_reached_on_this_one(self):
        who(self.connect(TCP))
        heir = Task(self.node)
        old, ids = self.far.endpoints["overlay"], {"network": "overlay", "endpoint": heir.name}
        self.addCleanup(self.cluster.add_overlay)
        self.node.vxlan.replace("peers_apply", [], network="overlay")
        heir.endpoints["overlay"] = self.node.vxlan("endpoint_create", address=old["address"], mac=old["mac"], **ids)
        self.addCleanup(self.node.vxlan, "endpoint_remove", **ids)
        self.node.vxlan("join", netns=heir.path, interface="eth1", default_route=False, **ids)
        heir.attach()
        self.addCleanup(self.node.balancer, "endpoint_detach", scope="overlay", endpoint=heir.name)
        serve(heir)
        self.assertEqual(who(self.near.connect(heir.place("overlay")["address"], 80))[0], heir.name)

    def test_a_table_of_many_pages_is_used(self):
        many = [{"task": f"t{i}", **self.tasks[i % 3].place("overlay")} for i in range(300)]
        self.node.balancer.replace("apply", [{"service": "big", "vips": [VIP], "ports": [], "backends": many}],
                                   scope="overlay")
        self.assertEqual(self.servers(), {task.name for task in self.tasks})

    def test_a_task_is_not_served_when_detached_or_in_another_scope(self):
        self.node.balancer("endpoint_detach", scope="overlay", endpoint=self.near.name)
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)
        self.addCleanup(self.node.balancer, "release", scope="another")
        self.node.balancer.replace("apply", [], scope="another")
        self.near.attach("another")
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)


if __name__ == "__main__":
    isolate()
    unittest.main(warnings="ignore")
