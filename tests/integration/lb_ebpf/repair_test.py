"""The repair contract of net-bridge, net-vxlan and lb-ebpf: check names the damage, and repeated calls undo it.

SPDX-License-Identifier: Apache-2.0
"""
import subprocess
import unittest

from balancing import serve, who
from cluster import VIP, Cluster, Namespace, isolate
from damage import KINDS, Victim


class Repair(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(2)
        self.near, self.far = self.cluster.tasks
        self.node = self.near.node
        for task in self.cluster.tasks:
            serve(task)
        self.far.node.publish([self.near], draining=[self.far])
        self.repeat_calls()
        self.victim = Victim(self.node.path, self.node.vxlan("ingress_tunnel", network="overlay")["netns"], self.near.path,
                             self.far.place("overlay")["address"], VIP)

    def repeat_calls(self):
        self.node.create_networks()
        self.node.bridge("join", network="bridge", endpoint=self.near.name, netns=self.near.path, isolated=True)
        self.cluster.add_overlay()
        self.near.attach()
        self.node.serve_vip([self.far])
        self.node.publish([self.far], draining=[self.near])

    def drift(self):
        replies = [self.node.bridge("check", network="bridge")]
        for name in ("ingress", "overlay"):
            replies += [self.node.vxlan("check", network=name), self.node.balancer("check", scope=name)]
        return [sentence for reply in replies for sentence in reply["drift"]]

    def connect(self):
        return [self.near.connect(VIP, 80), self.node.connect("127.0.0.1", 8080),
                *(self.cluster.client.connect(node.address, 8080) for node in self.cluster.nodes)]

    def test_each_kind_of_damage_is_named_and_repaired_and_idle_connections_survive(self):
        state, old = self.victim.state(), self.connect()
        answers = [who(flow) for flow in old]
        self.assertEqual(self.drift(), [])
        for kind, (script, sentence) in KINDS.items():
            with self.subTest(kind):
                self.victim.run(script)
                first, second = self.drift(), self.drift()
                self.repeat_calls()
                self.assertRegex("\n".join(first), sentence)
                self.assertEqual(second, first, "check only reads")
                self.assertEqual(self.drift(), [])
                self.assertEqual(self.victim.state(), state)
                self.assertEqual([who(flow) for flow in self.connect()], answers)
        self.assertEqual([who(flow) for flow in old], answers)

    def test_a_repair_keeps_the_links_that_can_be_corrected(self):
        links = "{ ip -o link; overlay ip -o link; } | cut -d: -f1,2"
        before = self.victim.run(links)
        self.victim.run(KINDS["VXLAN's MTU wrong"][0])
        self.repeat_calls()
        self.assertEqual(self.victim.run(links), before)

    def test_no_step_of_a_tasks_life_is_drift(self):
        """A bridge whose MTU was only given at its creation would return to 1500 with its last port."""
        self.node.bridge("create", network="small", name="small", subnet="10.0.1.0/24", mtu=1400)
        for driver, network in ((self.node.bridge, "small"), (self.node.vxlan, "overlay")):
            task = Namespace()
            for operation in ("endpoint_create", "join", "leave", "join", "namespace ends", "endpoint_remove"):
                if operation == "namespace ends":
                    subprocess.run(["ip", "netns", "del", task.name], check=True)
                else:
                    driver(operation, network=network, endpoint=task.name, address="10.0.1.50/24", netns=task.path,
                           interface="eth0")
                self.assertEqual(driver("check", network=network)["drift"], [], operation)


if __name__ == "__main__":
    isolate()
    unittest.main(warnings="ignore")
