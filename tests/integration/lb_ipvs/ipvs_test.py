"""Tests lb-ipvs with real traffic: lb-ebpf's suites without their driver-specific cases, plus IPVS-specific ones.

Needs a kernel with IPVS. The first two nodes run lb-ipvs and the third lb-ebpf, so the cluster is a mixed one.
SPDX-License-Identifier: Apache-2.0
"""
import itertools
import pathlib
import re
import socket
import subprocess
import sys
import unittest
from collections import Counter

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lb_ebpf"))
import cluster
import published_ports_test
import strangers_test
import virtual_ips_test
from balancing import TCP, UDP, echoes, eventually, serve, who
from packets import SYN, segment

cluster.TIMEOUT_S = 30  # the guest is emulated
HALF_OPEN_MAX = 8192
STRANGER = "198.51.100.1"  # an address that never answers


def send_syns(namespace, source, destination, source_ports, sequence=1):
    with namespace.entered(), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        for port in source_ports:
            raw.sendto(segment((source, port), destination, SYN, sequence), destination)


class Ipvs:
    balancers = ("lb-ipvs", "lb-ipvs", "lb-ebpf")
    test_a_repeated_syn_leaves_a_dead_node = None

    def director(self, script):
        (namespace,) = self.node.balancer.folder.iterdir()
        return self.node.run(f"nsenter --net={namespace} sh -ec '{script}'")

    def drift(self):
        return self.node.balancer("check", scope=self.scope)["drift"]

    def table(self, name):
        (found,) = (one for one in self.node.balancer("stats", scope=self.scope)["tables"] if one["name"].endswith(name))
        return found

    def fill_half_open(self, run):
        """An emulated processor can't send SYNs faster than their half-open entries expire."""
        elements = ",".join(f"{STRANGER} . {port} . 1 timeout 1h" for port in range(HALF_OPEN_MAX))
        pathlib.Path("/run/elements").write_text(f"add element ip skep_ipvs half_open {{ {elements} }}\n")
        self.addCleanup(run, "nft flush set ip skep_ipvs half_open")
        run("nft flush set ip skep_ipvs half_open")
        # The kernel frees the entries of completed handshakes a moment later.
        eventually(lambda: run("nft -f /run/elements 2>/dev/null || echo full") == "")
        self.assertEqual(self.table("half-open")["used"], HALF_OPEN_MAX)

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
        self.assertGreater(self.node.balancer("stats", scope=self.scope)["services"][0]["connections"], 0)
        self.assertGreater(self.cut(self.far), 0)
        self.assertRaises(ConnectionResetError, who, connection)
        self.assertEqual(who(self.connect(TCP))[0], self.far.name)

    def test_an_idle_connection_is_kept_for_days(self):
        connection = self.connect(TCP)
        who(connection)
        port = f"{connection.getsockname()[1]:04X}"
        flows = [line.split() for line in self.director("grep ESTABLISHED /proc/net/ip_vs_conn").splitlines()]
        self.assertGreater(min(int(flow[8]) for flow in flows if flow[2] == port), 4 * 24 * 3600)

    def test_a_completed_handshake_frees_its_place(self):
        connection = self.connect(TCP)
        who(connection)
        self.assertNotIn(f" . {connection.getsockname()[1]} . ", self.rules("nft list set ip skep_ipvs half_open"))
        self.assertGreater(self.table("IPVS flows")["used"], 0)
        self.assertGreater(self.table("conntrack")["used"], 0)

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
    test_a_removed_service_leaves_none_of_its_allowed_ranges = None
    test_programs_that_the_host_no_longer_names_are_removed_after_a_restart = None

    def rules(self, script):
        return self.node.run(script)

    def send_syns(self, source_ports, **more):
        self.node.run(f"ip route replace {STRANGER} via {cluster.CLIENT}")
        self.client.run(f"ip route replace blackhole {STRANGER}")
        send_syns(self.client, STRANGER, (self.node.address, 8080), source_ports, **more)

    def states_in_ipvs(self, source_port):
        flows = map(str.split, self.director("cat /proc/net/ip_vs_conn").splitlines())
        return [flow[7] for flow in flows if flow[1:3] == [socket.inet_aton(STRANGER).hex().upper(), f"{source_port:04X}"]]

    def test_conntrack_soon_forgets_a_half_open_flow_on_both_nodes(self):
        def seconds_left():
            lines = "".join(node.run("cat /proc/net/nf_conntrack") for node in (self.node, self.far.node)).splitlines()
            return [int(line.split()[4]) for line in lines if f"src={STRANGER}" in line and "sport=1001 " in line]

        self.send_syns([1001])
        eventually(lambda: len(seconds_left()) == 3)
        self.assertLessEqual(max(seconds_left()), 5)

    def test_no_sequence_of_syns_establishes_a_flow_in_ipvs(self):
        """The backend answers the second SYN with a bare ACK."""
        self.send_syns([1002])
        self.send_syns([1002], sequence=1 << 30)
        who(self.connect(TCP))  # this connection follows the SYNs on the same path
        self.assertEqual(self.states_in_ipvs(1002), ["SYN_RECV"])

    def test_without_a_free_place_syns_cost_nothing_and_clients_still_connect(self):
        idle = self.connect(TCP)
        who(idle)
        before = self.table("half-open")["evicted"]
        self.fill_half_open(self.rules)
        self.addCleanup(self.rules, "nft flush set ip skep_ipvs flooded")
        self.send_syns(range(2000, 2100))
        for task in (self.far, self.near):
            self.balance([task], [self.far] if task is self.near else [])
            connection = self.connect(TCP)
            self.assertEqual(who(connection), (task.name, cluster.CLIENT))
            self.assertTrue(echoes(connection, 200_000))
        for client in (self.node, self.near):
            who(client.connect(self.node.address, 8080))
        self.assertEqual(who(idle)[0], self.far.name)
        self.assertEqual(self.states_in_ipvs(2099), [])
        self.assertGreaterEqual(self.table("half-open")["evicted"], before + 100)
        self.assertEqual(self.drift(), [])

    def test_what_the_tunnel_teaches_expires(self):
        who(self.connect(TCP))
        maps = self.far.node.run("nft list table ip skep_ipvs").split("\n\n")
        taught = [one for one in maps if re.search(r"\bmap .*flags dynamic.*elements", one, re.DOTALL)]
        self.assertEqual(["expires" in one for one in taught], [True, True], taught)

    def test_a_target_stays_open_while_one_of_its_services_has_it(self):
        balancer = self.far.node.balancer
        state = balancer("dump", scope="ingress")
        twin = state["services"][0] | {"service": "twin", "ports": [{"protocol": "tcp", "published": 8081, "target": 80}]}
        generation = state["generation"]
        for change in ({"upsert": [twin]}, {"remove": ["twin"]}):
            generation = balancer("apply", scope="ingress", base_generation=generation,
                                  generation=next(cluster.numbers), **change)["generation"]
        self.assertEqual(balancer("check", scope="ingress")["drift"], [])
        self.assertEqual(who(self.connect(TCP))[0], self.far.name)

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
        self.other.node.publish([self.other])
        state = self.node.balancer("dump", scope="ingress")
        service = state["services"][0] | {"backends": cluster.backends("bridge", [self.other], [])}
        service["ports"][0]["published"] = 8081
        self.node.balancer("apply", scope="ingress", base_generation=state["generation"],
                           generation=next(cluster.numbers), upsert=[service])
        self.assertEqual(who(self.client.connect(self.node.address, 8081))[0], self.other.name)
        self.assertRaises(ConnectionRefusedError, self.connect, TCP)
        self.assertEqual(self.drift(), [])

    def test_damage_to_the_node_is_named_and_repaired(self):
        tunnel = self.node.ingress_tunnel["device"]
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


class Strangers(strangers_test.Strangers):
    balancers = ("lb-ipvs",)
    test_18_the_answer_leaves_by_the_interface_of_the_request = None  # the node's routes decide
    test_5_a_closed_flow_does_not_wait_behind_a_new_one = None  # lb-ipvs has no table of closed flows

    def expect_the_flood_in_the_counters(self):
        """This flood fits into the tables. The other two suites test full tables."""
        for scope in ("ingress", "overlay"):
            self.assertGreater(self.table(scope, "half-open")["used"], 0)
            self.assertGreater(self.table(scope, "IPVS flows")["used"], 0)


class VirtualIps(Ipvs, virtual_ips_test.VirtualIps):
    test_frames_between_nodes_skip_the_bridge_while_their_task_is_attached = None
    test_a_table_of_many_pages_is_used = None
    test_a_task_is_not_served_when_detached_or_in_another_scope = None

    def rules(self, script):
        return self.director(script)

    def test_without_a_free_place_a_task_gets_only_its_share(self):
        idle = self.connect(TCP)
        who(idle)
        self.fill_half_open(self.rules)
        self.near.run("nft 'table ip deaf { chain in { type filter hook input priority 0; tcp sport 81 drop; }; }'")
        self.addCleanup(self.near.run, "nft delete table ip deaf")
        before = self.table("IPVS flows")["evicted"]
        send_syns(self.near, self.near.place("overlay")["address"], (cluster.VIP, 81), range(2000, 4000))
        self.assertGreater(self.table("IPVS flows")["evicted"], before)
        self.assertEqual(who(idle)[0], self.far.name)
        self.assertEqual(who(self.connect(TCP))[0], self.far.name)

    def shares(self, scheduler, tasks, draining=()):
        """How 8 connections, which stay open, are spread."""
        self.node.restart_balancer(scheduler=scheduler)
        self.node.balancer("ingress_tunnel_set", scope="overlay", ingress_tunnel=self.node.vxlan("ingress_tunnel", network="overlay"))
        backends = cluster.backends("overlay", tasks, draining)
        self.node.balancer.replace("apply", [{"service": "web", "vips": [cluster.VIP], "ports": [],
                                              "backends": backends}], scope="overlay")
        self.held += [self.connect(TCP) for _ in range(8)]
        counts = Counter(who(connection)[0] for connection in self.held[-8:])
        return [counts[task.name] for task in tasks]

    def test_each_scheduler_chooses_in_its_own_way(self):
        self.addCleanup(self.node.restart_balancer)
        self.held = []
        self.assertEqual(self.shares("rr", [self.far, self.other]), [4, 4])
        self.assertEqual(self.shares("rr", [self.far]), [8])  # now it has far more than the next one
        self.assertEqual(self.shares("lc", [self.far, self.near]), [0, 8])
        self.assertEqual(sorted(self.shares("sh", [self.far, self.other], [self.near])), [0, 8])


if __name__ == "__main__":
    cluster.isolate()
    subprocess.run(["modprobe", "br_netfilter"], check=True)  # some cases switch it on and off
    unittest.main(warnings="ignore")
