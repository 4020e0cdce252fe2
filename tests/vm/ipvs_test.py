"""Tests lb-ipvs with real traffic: lb-ebpf's suites without their driver-specific cases, plus IPVS-specific ones.

Needs a kernel with IPVS. The first two nodes run lb-ipvs and the third lb-ebpf, so the cluster is a mixed one.
SPDX-License-Identifier: Apache-2.0
"""
import itertools
import pathlib
import sys
import unittest
from collections import Counter

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration/lb_ebpf"))
import cluster
import published_ports_test
import virtual_ips_test
from balancing import TCP, UDP, echoes, serve, who

cluster.TIMEOUT_S = 30  # the guest is emulated


class Ipvs:
    balancers = ("lb-ipvs", "lb-ipvs", "lb-ebpf")
    test_a_repeated_syn_leaves_a_dead_node = None

    def director(self, script):
        (namespace,) = self.node.balancer.folder.iterdir()
        return self.node.run(f"nsenter --net={namespace} sh -ec '{script}'")

    def drift(self):
        return self.node.balancer("check", scope=self.scope)["drift"]

    def expect_repair(self, run, damages):
        for damage, words in damages.items():
            with self.subTest(damage):
                run(damage)
                self.assertIn(words, " ".join(self.drift()))
                self.balance([self.far])
                self.assertEqual(self.drift(), [])
                self.assertEqual(who(self.connect(TCP))[0], self.far.name)

    def test_a_removed_backend_resets_tcp_and_moves_udp(self):
        talking, datagrams = flows = [self.connect(TCP), self.connect(UDP)]
        list(map(who, flows))
        self.balance([self.other])
        self.assertRaises(ConnectionResetError, who, talking)
        self.assertEqual(who(datagrams)[0], self.other.name)

    def test_cut_ends_the_flows_of_a_backend_that_stays(self):
        connection = self.connect(TCP)
        who(connection)
        self.assertGreater(self.node.balancer("connections", scope=self.scope, service="web")["connections"], 0)
        self.assertGreater(self.cut(self.far), 0)
        self.assertRaises(ConnectionResetError, who, connection)
        self.assertEqual(who(self.connect(TCP))[0], self.far.name)

    def test_an_idle_connection_is_kept_for_days(self):
        connection = self.connect(TCP)
        who(connection)
        port = f"{connection.getsockname()[1]:04X}"
        flows = [line.split() for line in self.director("grep ESTABLISHED /proc/net/ip_vs_conn").splitlines()]
        self.assertGreater(min(int(flow[8]) for flow in flows if flow[2] == port), 4 * 24 * 3600)

    def test_damage_to_the_table_is_named_and_repaired(self):
        self.expect_repair(self.director, {"ipvsadm --clear": "service web",
                                           "ipvsadm -A -t 10.9.9.9:1 -s rr": "no service",
                                           "echo 0 > /proc/sys/net/ipv4/ip_forward": "ip_forward"})

    def test_release_leaves_nothing(self):
        self.node.restart_balancer()
        self.node.balancer("release", scope=self.scope)
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)
        self.assertNotRegex(self.node.run("nft list tables; ip link; ip route; ip neighbour"), r"ipvs|240\.0")
        self.assertEqual(list(self.node.balancer.folder.iterdir()), [])


class PublishedPorts(Ipvs, published_ports_test.PublishedPorts):
    test_a_repeated_syn_leaves_a_draining_backend_also_on_the_same_node = None
    test_without_conntrack_only_ephemeral_ports_are_refused = None
    test_a_removed_filter_is_reported_and_repaired = None
    test_programs_that_the_host_no_longer_names_are_removed_after_a_restart = None

    def test_every_node_leads_to_every_backend_whatever_their_balancers(self):
        for task in self.tasks:
            self.balance([task])
            for node, kind in itertools.product(self.nodes, (TCP, UDP)):
                with self.subTest(asked=node.address, backend=task.node.address, kind=kind):
                    connection = self.client.connect(node.address, 8080, kind)
                    self.assertEqual(who(connection), (task.name, cluster.CLIENT))
                    self.assertTrue(echoes(connection, 5000))
                    self.assertEqual(who(task.connect(node.address, 8080, kind)), (task.name, task.node.address))

    def test_a_process_of_the_node_keeps_its_port(self):
        serve(self.node, 2222)
        self.node.publish([self.far], port=2222)
        for kind in (TCP, UDP):
            self.assertEqual(who(self.client.connect(self.node.address, 2222, kind))[0], self.node.name)

    def test_a_udp_flow_that_was_refused_is_served_once_the_port_is_published(self):
        flow = self.client.connect(self.node.address, 5353, UDP)
        self.assertRaises(ConnectionRefusedError, who, flow)
        self.node.publish([self.far], port=5353)
        self.assertEqual(who(flow)[0], self.far.name)

    def test_a_difference_changes_ports_and_backends_on_other_nodes(self):
        state = self.node.balancer("dump", scope="ingress")
        service = state["services"][0] | {"backends": cluster.backends("bridge", [self.other], [])}
        service["ports"][0]["published"] = 8081
        self.node.balancer("apply", scope="ingress", base_generation=state["generation"],
                           generation=next(cluster.numbers), upsert=[service])
        self.assertEqual(who(self.client.connect(self.node.address, 8081))[0], self.other.name)
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)
        self.assertEqual(self.drift(), [])

    def test_damage_to_the_node_is_named_and_repaired(self):
        tunnel = self.node.fabric["device"]
        self.expect_repair(self.node.run, {"nft delete table ip skep_ipvs": "is missing",
                                           "nft flush chain netdev skep_ipvs arrivals": "other rules",
                                           "nft flush map ip skep_ipvs nodes": "other elements",
                                           "ip link delete skep-ipvs": "skep-ipvs",
                                           "ip link set skep-ipvs down": "skep-ipvs",
                                           "ip route delete 240.0.0.0/8": "route",
                                           f"ip neighbour flush dev {tunnel} nud all": "neighbour"})

    def test_a_scope_that_the_host_no_longer_names_is_removed_after_a_restart(self):
        self.node.restart_balancer()
        self.node.balancer("restore_done", ids=[])
        self.assertNotIn("ipvs", self.node.run("nft list tables; ip link"))


class VirtualIps(Ipvs, virtual_ips_test.VirtualIps):
    test_frames_between_nodes_skip_the_bridge_while_their_task_is_attached = None
    test_a_table_of_many_pages_is_used = None
    test_a_task_is_not_served_when_detached_or_in_another_scope = None

    def shares(self, scheduler, tasks, draining=()):
        """How 8 connections, which stay open, are spread. The first backend has the weight 3."""
        self.node.restart_balancer(scheduler=scheduler)
        self.node.balancer("fabric_set", scope="overlay", fabric=self.node.vxlan("fabric", network="overlay"))
        backends = cluster.backends("overlay", tasks, draining)
        backends[0]["weight"] = 3
        self.node.balancer.replace("apply", [{"service": "web", "vips": [cluster.VIP], "ports": [],
                                              "backends": backends}], scope="overlay")
        self.held += [self.connect(TCP) for _ in range(8)]
        counts = Counter(who(connection)[0] for connection in self.held[-8:])
        return [counts[task.name] for task in tasks]

    def test_each_scheduler_chooses_in_its_own_way(self):
        self.addCleanup(self.node.restart_balancer)
        self.held = []
        self.assertEqual(self.shares("rr", [self.far, self.other]), [4, 4])
        self.assertEqual(self.shares("wrr", [self.far, self.other]), [6, 2])
        self.assertEqual(self.shares("lc", [self.far, self.near]), [0, 8])
        self.assertEqual(sorted(self.shares("sh", [self.far, self.other], [self.near])), [0, 8])


if __name__ == "__main__":
    cluster.isolate()
    unittest.main(warnings="ignore")
