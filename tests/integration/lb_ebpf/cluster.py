"""Nodes as network namespaces, each with the real net-bridge, net-vxlan and a balancer, called as the agent calls them.

Node N is 192.168.50.N on a switch, and the client outside is 192.168.50.9. The bridges of all nodes use the same
addresses. Reverse path filtering is strict everywhere. After isolate(), all of it ends with the process.
SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import ctypes
import itertools
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "support/nodes"))  # the tests import packets.py and damage.py from there
PLUGINS = os.environ.get("SKEP_PLUGINS", HERE.parents[2] / "out/lib/skep/plugins")
CLIENT = "192.168.50.9"
VIP = "10.0.1.2"
TIMEOUT_S = 5
SKIPPED = 77
LIBC = ctypes.CDLL(None)
numbers = itertools.count(1)  # for names and generations


def skip(case, reason):
    """Ends a unittest case as skipped. unittest doesn't print the reason, which tools/count_tests.py lists."""
    print(f"\nSKIP: {reason} [{case.id()}]", flush=True)
    case.skipTest(reason)


def isolate():
    """Re-executes this program in private network, mount and PID namespaces."""
    if os.geteuid() != 0:
        print("SKIP: needs root")
        sys.exit(SKIPPED)
    if not all(map(shutil.which, ("ip", "tc", "nft", "bpftool", "unshare"))):
        print("MISSING: iproute2, nftables and bpftool")
        sys.exit(SKIPPED)
    if "SKEP_ISOLATED" not in os.environ:
        os.environ["SKEP_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "-mnp", "--kill-child", "--mount-proc", sys.executable, "-B", *sys.argv])
    subprocess.run("mount -t tmpfs tmpfs /run".split(), check=True)


class Namespace:
    def __init__(self, existing=None):
        self.name = f"n{next(numbers)}"
        self.path = existing or f"/run/netns/{self.name}"
        if existing:
            return
        subprocess.run(["ip", "netns", "add", self.name], check=True)
        self.run("ip link set lo up; echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")

    @contextlib.contextmanager
    def entered(self):
        with open("/proc/thread-self/ns/net") as before, open(self.path) as inside:
            if LIBC.setns(inside.fileno(), 0) != 0:
                raise RuntimeError(f"can't enter {self.path}")
            try:
                yield
            finally:
                LIBC.setns(before.fileno(), 0)

    def run(self, script):
        with self.entered():
            return subprocess.check_output(["sh", "-ec", script], text=True)

    def programs(self):
        """The devices with a balancer's tc program, or with a clsact qdisc that no network driver uses."""
        hooked = self.run("tc qdisc | awk '$2 == \"clsact\" {print $5}'").split()
        filters = {one: self.run(f"tc filter show dev {one} ingress; tc filter show dev {one} egress") for one in hooked}
        return [one for one, shown in filters.items() if "skep_" in shown or "bytecode" not in shown]

    def new_socket(self, kind=socket.SOCK_STREAM, port=0, family=socket.AF_INET):
        with self.entered():
            made = socket.socket(family, kind)
        made.settimeout(TIMEOUT_S)
        if port:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            made.bind(("", port))
        return made

    def listen(self, port, backlog=128):
        listener = self.new_socket(port=port)
        listener.listen(backlog)
        return listener

    def connect(self, address, port, kind=socket.SOCK_STREAM, own_port=0):
        made = self.new_socket(kind, own_port, socket.AF_INET6 if ":" in address else socket.AF_INET)
        made.connect((address, port))
        return made

    def plug(self, switch, address):
        self.address = address
        switch.run(f"ip link add {self.name} up master switch type veth peer name eth0 netns {self.name}")
        self.run(f"ip address add {address}/24 dev eth0; ip link set eth0 up")


class Driver:
    """A driver in a process of its own; calling the object calls an operation."""

    def __init__(self, node, name, **config):
        folder = f"/run/{node.name}/{name}"
        os.makedirs(folder, exist_ok=True)
        self.node, self.folder = node, pathlib.Path(folder)
        with node.entered():
            self.process = subprocess.Popen([sys.executable, "-S", HERE / "small_host.py", f"{PLUGINS}/{name}.so"],
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self("configure", config=config, run_dir=folder, data_dir=folder, plugin_dir=str(PLUGINS), node=node.name)

    def __call__(self, operation, **request):
        return self.concurrently([(operation, request)])[0]

    def concurrently(self, calls):
        """The replies to a list of (operation, request), in completion order."""
        print(json.dumps(calls), file=self.process.stdin, flush=True)
        outcomes = [json.loads(self.process.stdout.readline()) for _ in calls]
        for status, _, error in outcomes:
            if status != 0:
                raise RuntimeError(f"{' or '.join(dict(calls))}: {error}")
        return [reply for _, reply, _ in outcomes]

    def restarted(self, **config):
        """Kills the driver, and returns a new one with the same folder."""
        self.process.kill()
        self.process.wait()
        return Driver(self.node, self.folder.name, **config)

    def replace(self, operation, entries, **request):
        self(operation, base_generation=0, generation=next(numbers), upsert=entries, **request)


class Node(Namespace):
    def __init__(self, switch, address, balancer="lb-ebpf"):
        super().__init__()
        self.plug(switch, address)
        self.run("echo 0 > /proc/sys/net/ipv4/ip_forward")  # a new namespace inherits the machine's setting
        self.bridge, self.vxlan, self.balancer = (Driver(self, name) for name in ("net-bridge", "net-vxlan", balancer))
        self.create_networks()

    def create_networks(self):
        self.bridge("create", network="bridge", name="bridge")
        self.vxlan("create", network="ingress", name="ingress", subnet="10.0.0.0/24", gateway="10.0.0.1", ingress=True,
                   tunnel={"id": 0, "port": 4790, "local": self.address})
        self.ingress_tunnel = self.vxlan("ingress_tunnel", network="ingress")

    def restart_balancer(self, **config):
        self.balancer = self.balancer.restarted(**config)

    def container_on_new_bridge(self, network, subnet):
        container = Namespace()
        self.bridge("create", network=network, name=network, subnet=subnet)
        self.bridge("endpoint_create", network=network, endpoint=container.name)
        self.bridge("join", network=network, endpoint=container.name, netns=container.path, interface="eth0")
        return container

    def serve_ports(self, services):
        self.balancer("ingress_tunnel_set", scope="ingress", ingress_tunnel=self.ingress_tunnel)
        self.balancer("endpoint_attach", scope="ingress", endpoint="node", interface="skep0",
                      addresses=["172.30.0.1/16"])
        self.balancer.replace("apply", services, scope="ingress")

    def publish(self, tasks, draining=(), port=8080, heeds_firewall=True):
        ports = [{"protocol": protocol, "published": port, "target": 80} for protocol in ("tcp", "udp")]
        self.serve_ports([{"service": "web", "ports": ports, "backends": backends("bridge", tasks, draining),
                           "heeds_firewall": heeds_firewall}])

    def serve_vip(self, tasks, draining=()):
        self.balancer("ingress_tunnel_set", scope="overlay", ingress_tunnel=self.vxlan("ingress_tunnel", network="overlay"))
        service = {"service": "web", "vips": [VIP], "ports": [], "backends": backends("overlay", tasks, draining)}
        self.balancer.replace("apply", [service], scope="overlay")


def backends(network, tasks, draining):
    return [{"task": task.name, "draining": task in draining, **task.place(network)}
            for task in (*tasks, *draining)]


class Task(Namespace):
    def __init__(self, node):
        super().__init__()
        self.node = node
        self.endpoints = {"bridge": node.bridge("endpoint_create", network="bridge", endpoint=self.name)}
        node.bridge("join", network="bridge", endpoint=self.name, netns=self.path, interface="eth0")

    def place(self, network):
        endpoint = self.endpoints[network]
        return {"address": endpoint["address"].split("/")[0], "mac": endpoint["mac"],
                "node_address": self.node.ingress_tunnel["address"]}

    def attach(self, scope="overlay"):
        self.node.balancer("endpoint_attach", scope=scope, endpoint=self.name, netns=self.path, interface="eth1",
                           addresses=[self.endpoints["overlay"]["address"]], mac=self.endpoints["overlay"]["mac"],
                           task=self.name)


class Cluster:
    """`size` nodes with one task each. They take their balancers from the list in turn."""

    def __init__(self, size, balancers=("lb-ebpf",)):
        self.switch = Namespace()
        self.switch.run("ip link add switch up type bridge")
        self.client = Namespace()
        self.client.plug(self.switch, CLIENT)
        self.nodes = [Node(self.switch, f"192.168.50.{i + 1}", balancers[i % len(balancers)])
                      for i in range(size)]
        for node in self.nodes:
            node.vxlan.replace("nodes_apply", [{"node": one.name, "address": one.address} for one in self.nodes])
        self.tasks = [Task(node) for node in self.nodes]

    def exchange_keys(self):
        """Returns the nodes' inner addresses. A kernel without WireGuard gets wireguard-go."""
        entries = []
        for number, node in enumerate(self.nodes, start=1):
            key = node.vxlan("key", name="first")
            if "encryption_error" in key:
                node.run(f"wireguard-go skepwg{node.name} </dev/null >/dev/null 2>&1")
            entries.append({"node": node.name, "address": node.address, "public_key": key["public_key"],
                            "inner_address": f"241.0.0.{number}"})
        for node in self.nodes:
            node.vxlan.replace("nodes_apply", entries)
        return {node: entry["inner_address"] for node, entry in zip(self.nodes, entries)}

    def add_overlay(self, encrypted=False):
        ends = self.exchange_keys() if encrypted else {node: node.address for node in self.nodes}
        for host, task in enumerate(self.tasks, start=11):
            vxlan = task.node.vxlan
            more = {"encryption": {"address": ends[task.node], "port": 7946}} if encrypted else {}
            vxlan("create", network="overlay", name="overlay", subnet="10.0.1.0/24", gateway="10.0.1.1",
                  tunnel={"id": 4097, "port": 4789, "local": task.node.address}, **more)
            ids = {"network": "overlay", "endpoint": task.name}
            task.endpoints["overlay"] = vxlan("endpoint_create", address=f"10.0.1.{host}/24",
                                              mac=f"02:42:0a:00:01:{host:02x}", **ids)
            vxlan("join", netns=task.path, interface="eth1", default_route=False, **ids)
        for node in self.nodes:
            peers = [{"endpoint": task.name, **task.place("overlay"), "node_address": ends[task.node]}
                     for task in self.tasks if task.node != node]
            node.vxlan.replace("peers_apply", peers, network="overlay")
            node.vxlan.replace("vips_apply", [{"service": "web", "address": VIP}], network="overlay")

    @contextlib.contextmanager
    def unplugged(self, node):
        self.switch.run(f"ip link set {node.name} nomaster")
        try:
            yield
        finally:
            self.switch.run(f"ip link set {node.name} master switch")
