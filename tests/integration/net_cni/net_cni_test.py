"""net-cni with real and with broken CNI plugins, on two nodes and a client that share a switch.

The cases for ipvlan and VLANs skip themselves on a kernel without those; `./dev test --release` runs them in a guest.
SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import pathlib
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / one) for one in ("integration/lb_ebpf", "support/nodes")]
from cluster import CLIENT, SKIPPED, Driver, Namespace, isolate, skip
from harness import eventually

CNI = "/usr/lib/cni"
ADDRESS, MAC = "192.168.50.100", "02:00:00:00:00:64"


class Node(Namespace):
    def __init__(self, switch, address):
        super().__init__()
        self.plug(switch, address)
        self.files = pathlib.Path(f"/run/{self.name}")
        self.config = {"plugin_dirs": [str(self.files), CNI], "config_dir": str(self.files)}
        self.driver = Driver(self, "net-cni", **self.config)

    def create(self, driver="macvlan", network="lan", subnet="192.168.50", **options):
        if driver.endswith("vlan"):
            options.setdefault("parent", "eth0")
        self.driver("create", network=network, name=network, driver=driver, subnet=f"{subnet}.0/24", gateway=f"{subnet}.9",
                    options=options)

    def join(self, task=None, address=ADDRESS, mac=MAC, **more):
        task = task or Namespace()
        self.driver("endpoint_create", network="lan", endpoint=task.name, address=f"{address}/24", mac=mac)
        self.driver("join", network="lan", endpoint=task.name, netns=task.path, interface="eth1", **more)
        return task

    def leave(self, task):
        self.driver("endpoint_remove", network="lan", endpoint=task.name)

    def drift(self):
        return self.driver("check", network="lan")["drift"]

    def restart(self):
        self.driver = self.driver.restarted(**self.config)
        self.create()

    def wrap_macvlan(self, script):
        (self.files / "macvlan").write_text(f"#!/bin/sh\n{script}\n")
        (self.files / "macvlan").chmod(0o755)

    def define(self, *plugins):
        (self.files / "own.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "own", "plugins": plugins}))


def reach(source, task, address=ADDRESS):
    with task.listen(80):
        source.connect(address, 80).close()


def is_running(program):
    return subprocess.run(["pgrep", "-r", "R,S,D", "-x", program], capture_output=True).returncode == 0


class Lan(unittest.TestCase):
    def setUp(self):
        self.switch, self.client = Namespace(), Namespace()
        self.switch.run("ip link add switch up type bridge")
        self.client.plug(self.switch, CLIENT)
        self.one, self.two = self.nodes = [Node(self.switch, f"192.168.50.{number}") for number in (1, 2)]

    def refused(self, pattern, call, *arguments, **more):
        self.assertRaisesRegex(RuntimeError, pattern, call, *arguments, **more)

    def nothing_is_left(self, task):
        self.assertNotIn("link/ether", task.run("ip link"))
        self.assertEqual(os.listdir(self.one.driver.folder), [])


class Macvlan(Lan):
    def setUp(self):
        super().setUp()
        for node in self.nodes:
            node.create()

    def port_of_mac(self):
        return self.switch.run(f"bridge fdb get {MAC} br switch").split()[2]

    def test_an_address_moves_only_after_its_holder_has_left(self):
        old = self.one.join()
        self.refused(f"in use on the LAN, by {MAC}", self.two.join)
        self.refused("in use by a container on this node", self.one.join)
        self.refused("in use by the node itself", self.one.join, address=self.one.address)
        reach(self.client, old)
        self.one.leave(old)
        self.nothing_is_left(old)
        self.two.join(mac="02:00:00:00:00:65")
        self.assertIn("02:00:00:00:00:65", self.client.run(f"ip neighbour show {ADDRESS}"))

    def test_the_switch_finds_the_new_holder_when_an_unplugged_node_returns(self):
        old = self.one.join()
        self.switch.run(f"ip link set {self.one.name} nomaster")
        self.two.join()
        self.switch.run(f"ip link set {self.one.name} master switch")
        reach(old, self.client, CLIENT)
        self.assertEqual(self.port_of_mac(), self.one.name)
        self.one.leave(old)
        eventually(self.port_of_mac, self.two.name, within_s=5)

    def test_two_nodes_never_take_one_address_even_with_a_slow_plugin(self):
        self.one.wrap_macvlan(f"sleep 0.7; exec {CNI}/macvlan")
        for number, delay_s in enumerate((0, 0, 0.05, 0.25, 0.5)):
            tasks = Namespace(), Namespace()
            with ThreadPoolExecutor() as pool:
                first = pool.submit(self.one.join, tasks[0], f"192.168.50.2{number}", None)
                time.sleep(delay_s)
                second = pool.submit(self.two.join, tasks[1], f"192.168.50.2{number}", None)
            self.assertIn("in use on the LAN", str(first.exception() or second.exception()))

    def test_a_repeated_join_runs_no_plugin(self):
        task = self.one.join()
        self.one.wrap_macvlan("exit 1")
        self.one.restart()
        reach(self.client, self.one.join(task))

    def test_replies_pass_the_gateway_without_a_default_route_and_drift_is_repaired(self):
        self.client.run("ip address add 10.9.9.9/32 dev lo; ip route replace 192.168.50.0/24 dev eth0 src 10.9.9.9")
        task = self.one.join(default_route=False)
        for damage in ("rule del pref 32000", "address flush eth1", "link set eth1 down", "link del eth1"):
            task.run(f"ip {damage}")
            self.assertNotEqual(self.one.drift(), [], damage)
            reach(self.client, self.one.join(task, default_route=False))
            self.assertEqual(self.one.drift(), [])
        self.assertEqual(task.run("ip route show default; ip rule show pref 32000 | wc -l"), "1\n")

    def test_a_broken_plugin_leaves_nothing(self):
        for script, message in (("sleep 99", "took too long"), ("yes", "printed over 1 MiB"), ("echo '<'", "other than a JSON"),
                                ("echo panic >&2; kill -SEGV $$", "status 139: panic$"), ("echo {}", "didn't assign"),
                                ("""echo '{"msg": "no luck"}'; exit 1""", "status 1: no luck$")):
            self.one.wrap_macvlan(f"[ $CNI_COMMAND = DEL ] || {CNI}/macvlan >/dev/null; {script}")
            self.refused(f"the CNI plugin macvlan .*{message}", self.one.join, task := Namespace())
            self.nothing_is_left(task)
            eventually(lambda: is_running("sleep|yes"), False, within_s=5)

    def test_the_driver_is_killed_before_and_after_the_plugin_has_worked(self):
        for work in ("true", f"{CNI}/macvlan"):
            task = Namespace()
            for call in (self.one.join, self.one.leave):
                self.one.wrap_macvlan(f"{work}; kill -KILL $PPID; exec sleep 99")
                self.assertRaises(json.JSONDecodeError, call, task)
                eventually(lambda: is_running("sleep"), False, within_s=5)
                (self.one.files / "macvlan").unlink()
                self.one.restart()
                reach(self.client, self.one.join(task))
            self.one.restart()
            self.one.driver("restore_done", ids=["lan"])
            self.nothing_is_left(task)

    def test_a_parent_may_lack_its_cable_or_vanish(self):
        self.switch.run(f"ip link set {self.one.name} down")
        task = self.one.join()
        self.one.run("ip link del eth0")
        self.assertEqual(self.one.drift(), ["the parent interface eth0 is missing or down"])
        self.one.leave(task)
        self.nothing_is_left(task)


class Settings(Lan):
    def test_bad_settings_are_refused(self):
        self.one.create(network="first")
        self.one.run("ip link add idle type bridge")
        for message, options in (("eth7 doesn't exist", {"parent": "eth7"}), ("doesn't exist", {"parent": "eth0.4095"}),
                                 ("idle is down", {"parent": "idle"}), ("-o parent=eth0", {"parent": None}),
                                 ('no option "mode"', {"mode": "x"}), ('one of "bridge"', {"macvlan_mode": "x"}),
                                 ("at most 1500", {"com.docker.network.driver.mtu": "9000"}),
                                 ("in another mode", {"driver": "ipvlan"}), ("must be letters", {"driver": "../own"}),
                                 ("own.conflist: No such file", {"driver": "own"})):
            self.refused(message, self.one.create, **options)
        for message, plugins in (("at least 1", []), ("containernetworking-plugins", [{"type": "absent"}]),
                                 ('remove "ipam"', [{"type": "ptp", "ipam": {"type": "dhcp"}}])):
            self.one.define(*plugins)
            self.refused(message, self.one.create, "own")

    def test_mode_mtu_and_an_alternative_name_of_the_parent(self):
        for number, (node, mode) in enumerate(zip(self.nodes, ("private", "passthru"))):
            node.run("ip link property add dev eth0 altname lan")
            node.create(parent="lan", macvlan_mode=mode, **{"com.docker.network.driver.mtu": "1300"})
            task = node.join(address=f"192.168.50.2{number}", mac=None)
            self.assertRegex(task.run("ip -d -o link show eth1"), f"mtu 1300 .* mode {mode}")
            reach(self.client, task, f"192.168.50.2{number}")

    def test_a_file_defines_a_chain_of_other_plugins(self):
        for node, first in zip(self.nodes, ({"type": "ptp"}, {"type": "bridge", "bridge": "own0", "isGateway": True})):
            node.define(first, {"type": "tuning", "sysctl": {"net.core.somaxconn": "77"}})
            node.create("own", subnet="10.5.0")
            task, other = (node.join(address=f"10.5.0.{number}", mac=None) for number in (1, 2))
            reach(other, task, "10.5.0.1")
            self.assertEqual(task.run("ip address flush eth1; cat /proc/sys/net/core/somaxconn"), "77\n")
            reach(other, node.join(task, "10.5.0.1", None), "10.5.0.1")
            self.assertEqual(node.drift(), [])


class OtherKernel(Lan):
    def need(self, kind):
        if self.client.run(f"ip link add extra link eth0 type {kind} 2>&1 || true"):
            skip(self, f"this kernel has no {kind.split()[0]}")

    def test_ipvlan(self):
        self.need("ipvlan")
        for node in self.nodes:
            node.create("ipvlan", ipvlan_flag="private")
        self.refused("remove the fixed MAC", self.one.join)
        task = self.one.join(mac=None)
        self.assertIn("mode l2 private", task.run("ip -d link show eth1"))
        reach(self.client, task)
        self.refused("in use on the LAN", self.two.join, mac=None)
        self.one.leave(task)
        reach(self.client, self.two.join(mac=None))
        self.assertEqual(self.two.drift(), [])

    def test_ipvlan_in_layer_3(self):
        self.need("ipvlan")
        self.one.create("ipvlan", subnet="10.5.0", ipvlan_mode="l3")
        self.client.run(f"ip route add 10.5.0.0/24 via {self.one.address}")
        reach(self.client, self.one.join(address="10.5.0.1", mac=None), "10.5.0.1")

    def test_a_vlan_goes_with_its_last_network_unless_the_administrator_made_it(self):
        self.need("vlan id 10")
        self.client.run("ip address add 10.5.0.9/24 dev extra; ip link set extra up")
        self.two.run("ip link add eth0.10 up link eth0 type vlan id 10")
        for node in self.nodes:
            for network in ("lan", "second"):
                node.create(network=network, subnet="10.5.0", parent="eth0.10")
            task = node.join(address="10.5.0.1")
            node.driver("remove", network="second")
            reach(self.client, task, "10.5.0.1")
            node.leave(task)
            node.driver("remove", network="lan")
            self.assertEqual("eth0.10" in node.run("ip link"), node is self.two)


if __name__ == "__main__":
    if not os.path.isdir(CNI):
        print("MISSING: containernetworking-plugins")
        sys.exit(SKIPPED)
    isolate()
    unittest.main(warnings="ignore")
