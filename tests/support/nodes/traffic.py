"""Shared by the network tests: requests and lookups from inside namespaces, steady load, and the kernel's state.

A socket stays in the namespace in which it was made, so this process can act as an outside client, as a process
of a node or as a task without starting a program for each request. Every socket is made in a namespace of the
playground, which has no route to anywhere else. Functions named `wrong_...` return what is wrong, or "".

SPDX-License-Identifier: Apache-2.0
"""
import asyncio
import collections
import contextlib
import ctypes
import functools
import itertools
import socket
import struct
import threading
import time
from subprocess import STDOUT

from harness import POLL_S, PREFIX, Node, all_nodes, container_id, eventually, folder, node1, node_numbers

OUTSIDE = "/run/netns/skep-net"
OUTSIDE_ADDRESS = "10.77.0.1"
IMAGES = ("httpd:2.4.34", "httpd:2.4.35")
LIBC = ctypes.CDLL(None, use_errno=True)


def differs(got, wanted):
    return "" if got == wanted else f"got {got!r}, wanted {wanted!r}"


def address_of(node):
    return Node(node).address


def namespace_of(node):
    return Node(node).namespace


# ---- the manager's view of the cluster ----

@functools.cache
def node_number(node_id):
    return int(node1.get(f"/nodes/{node_id}")["Description"]["Hostname"].removeprefix(PREFIX))


class Replica:
    def __init__(self, task):
        self.id = task["ID"]
        self.node = node_number(task["NodeID"])
        self.hostname = container_id(self.id)[:12]
        self.addresses = {one["Network"]["Spec"]["Name"]: one["Addresses"][0].split("/")[0]
                          for one in task.get("NetworksAttachments") or [] if one.get("Addresses")}

    @functools.cached_property
    def namespace(self):
        return f"/proc/{Node(self.node).pid('init')}/root{folder(self.node)}/run/netns/{self.id}"

    def shell(self, script):
        return Node(self.node).skep(f"exec {self.hostname} sh -c", script, check=False)


def replicas(service):
    service_id = node1.get(f"/services/{service}")["ID"]
    return [Replica(task) for task in node1.get("/tasks")
            if task["ServiceID"] == service_id and task["Status"]["State"] == task["DesiredState"] == "running"]


def converged(service, limit_s=60):
    """Returns the replicas once all are running and no update is in progress."""
    def missing_replicas():
        found = node1.get(f"/services/{service}")
        assert (found.get("UpdateStatus") or {}).get("State") != "updating"
        return found["Spec"]["Mode"]["Replicated"]["Replicas"] - len(replicas(service))
    eventually(missing_replicas, 0, within_s=limit_s, every_s=POLL_S)
    return replicas(service)


def create(name, options=""):
    node1.skep(f"service create -d --name {name} --update-order start-first --update-monitor 100ms {options} {IMAGES[0]}")


def virtual_ip(service, network):
    network_id = node1.get(f"/networks/{network}")["Id"]
    return next(one["Addr"].split("/")[0] for one in node1.get(f"/services/{service}")["Endpoint"]["VirtualIPs"]
                if one["NetworkID"] == network_id)


def wait_for_nodes():
    eventually(node1.count_ready, len(node_numbers()))


# ---- clients ----

@contextlib.contextmanager
def inside(namespace):
    """Moves the calling thread into a network namespace."""
    def enter(file):
        if LIBC.setns(file.fileno(), 0) != 0:
            raise OSError(ctypes.get_errno(), f"setns {file.name}")
    with open("/proc/thread-self/ns/net", "rb") as home, open(namespace, "rb") as target:
        enter(target)
        try:
            yield
        finally:
            enter(home)


def socket_in(namespace, kind=socket.SOCK_STREAM, family=socket.AF_INET):
    with inside(namespace):
        made = socket.socket(family, kind)
    made.settimeout(2)
    return made


def get(address, port, path="/who", namespace=OUTSIDE):
    """The last word of the page (for /who the replica's host name), or the name of the error."""
    try:
        with socket_in(namespace, family=socket.AF_INET6 if ":" in address else socket.AF_INET) as client:
            client.connect((address, port))
            return request(client, path)
    except OSError as error:
        return type(error).__name__


def request(client, path="/who"):
    client.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
    words = b"".join(iter(lambda: client.recv(4096), b"")).decode().split()
    return words[-1] if words else "an empty reply"


def dns_query(name):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)


def dns_addresses(query, reply):
    """skep-dns repeats the question and adds records of 16 bytes, each ending in its address."""
    return {socket.inet_ntoa(reply[at + 12:at + 16]) for at in range(len(query), len(reply), 16)}


def lookup(replica, name):
    """The set of addresses that the task's resolver gives, or the name of the error."""
    query = dns_query(name)
    try:
        with socket_in(replica.namespace, socket.SOCK_DGRAM) as client:
            client.settimeout(0.5)
            client.connect(("127.0.0.11", 53))
            client.send(query)
            return dns_addresses(query, client.recv(4096))
    except OSError as error:
        return type(error).__name__


# With this many requests per replica, the odds of missing one are 1 in 500 million.
TRIES_PER_REPLICA = 20


def wrong_port(port, serving, nodes=None):
    """Whether the port leads to exactly these replicas through each node."""
    wanted = {one.hostname for one in serving}
    for node in nodes or node_numbers():
        seen = set()
        for _ in range(TRIES_PER_REPLICA * len(wanted)):
            seen.add(get(address_of(node), port))
            if seen - wanted:
                break
        if seen != wanted:
            return f"port {port} of node {node}: {differs(seen, wanted)}"
    return ""


def wrong_names(clients, service, network, serving):
    names = {service: {virtual_ip(service, network)}, f"tasks.{service}": {one.addresses[network] for one in serving}}
    for client, (name, wanted) in itertools.product(clients, names.items()):
        if difference := differs(lookup(client, name), wanted):
            return f"{name} on node {client.node}: {difference}"
    return ""


def wrong_virtual_ip(clients, service, serving):
    """A real process in each client requests the service by name."""
    script = (f"for _ in $(seq {TRIES_PER_REPLICA * len(serving)}); do "
              f"wget -qO- http://{service}/who || {{ echo failed; break; }}; done")
    for client in clients:
        seen = {line.split()[-1] for line in client.shell(f"timeout 20 sh -c '{script}' || echo hangs").splitlines()}
        if difference := differs(seen, {one.hostname for one in serving}):
            return f"the virtual IP of {service} on node {client.node}: {difference}"
    return ""


# ---- load ----

# Times are from time.monotonic(). `connected` is None if the connection was never established.
Failure = collections.namedtuple("Failure", "target begun connected reason")


class Load(threading.Thread):
    """Within `with`: `rate` requests a second, each on a new socket, whether or not earlier ones were answered."""

    TIMEOUT_S = 10

    def __init__(self, namespace, kind, targets, message, is_right, rate):
        super().__init__(daemon=True)
        self.namespace, self.kind, self.targets = namespace, kind, targets
        self.message, self.is_right, self.rate = message, is_right, rate
        self.over = False
        self.finished = 0
        self.slowest_s = 0
        self.failures = []

    @classmethod
    def connections(cls, port, rate, nodes=None):
        return cls(OUTSIDE, socket.SOCK_STREAM, [(address_of(node), port) for node in nodes or node_numbers()],
                   b"GET /who HTTP/1.0\r\n\r\n", lambda reply: b"\r\n\r\n2.4." in reply, rate)

    @classmethod
    def lookups(cls, client, name, addresses, rate):
        query = dns_query(name)
        return cls(client.namespace, socket.SOCK_DGRAM, [("127.0.0.11", 53)], query,
                   lambda reply: dns_addresses(query, reply) == addresses, rate)

    def __enter__(self):
        self.start()
        self.wait_for(10)
        return self

    def __exit__(self, *_):
        self.over = True
        self.join()

    def wait_for(self, more):
        goal = self.finished + more
        eventually(lambda: self.finished >= goal, within_s=more / self.rate + 2 * self.TIMEOUT_S)

    def expect_no_failure(self, what, excused=lambda failure: False):
        print(f"{what}: {self.finished} requests, {len(self.failures)} failed, slowest {self.slowest_s:.2f} s")
        assert [one for one in self.failures if not excused(one)][:10] == [], what

    def run(self):
        with inside(self.namespace):
            asyncio.run(self.generate())

    async def generate(self):
        begun = time.monotonic()
        async with asyncio.TaskGroup() as group:
            for number, target in enumerate(itertools.cycle(self.targets)):
                if self.over:
                    break
                await asyncio.sleep(begun + number / self.rate - time.monotonic())
                group.create_task(self.attempt(target))

    async def attempt(self, target):
        loop = asyncio.get_running_loop()
        begun, connected, reply = time.monotonic(), None, b""
        try:
            async with asyncio.timeout(self.TIMEOUT_S):
                with socket.socket(type=self.kind | socket.SOCK_NONBLOCK) as client:
                    await loop.sock_connect(client, target)
                    connected = time.monotonic()
                    await loop.sock_sendall(client, self.message)
                    while more := await loop.sock_recv(client, 4096):
                        reply += more
                        if self.kind == socket.SOCK_DGRAM:
                            break
            if not self.is_right(reply):
                self.failures.append(Failure(target, begun, connected, reply))
            self.slowest_s = max(self.slowest_s, time.monotonic() - begun)
        except OSError as error:
            self.failures.append(Failure(target, begun, connected, repr(error)))
        self.finished += 1


# ---- the kernel ----

# One line for each object that networks may have made on a node. Its bridge, the tunnels' guard and the probe namespaces remain.
# BPF maps are not pinned: they live as long as a filter or a descriptor holds them.
OBJECTS = r"""
for device in $(ip -o link | awk -F'[:@ ]+' '{print $2}'); do
  case $device in lo | eth0 | skep0) ;; *) echo "device $device" ;; esac
  for hook in ingress egress; do tc filter show dev $device $hook | sed "s/^/filter $device /"; done
done
ip rule | grep -vE 'from all lookup (local|main|default)' | sed 's/^/rule /'
ip -4 route show table all | grep -vE 'dev (lo|eth0|skep0) (table local )?proto kernel' | sed 's/^/route /'
nft list tables | grep -vE 'skep_(bridge|vxlan)'
find /proc/[0-9]*/fd -lname 'anon_inode:bpf-*' -printf 'bpf %p %l\n' 2>/dev/null
namespaces=$(findmnt -rn -t nsfs -o TARGET | grep -F "$1/" | grep -vE '/skp|/holders$')  # a node also sees the machine's mounts
for namespace in $namespaces; do echo "namespace $namespace"; done
for namespace in /proc/self/ns/net $namespaces; do
  nsenter --net=$namespace ip -4 neigh show nud permanent | sed 's/^/neighbour /'
  nsenter --net=$namespace bridge fdb | grep ' dst ' | sed 's/^/forwarding /'
done
"""


def kernel_objects(node):
    return Node(node).run("sh -c", OBJECTS, "sh", folder(node), stderr=STDOUT).splitlines()


def remove_everything():
    """Removes all services and overlays, and expects no leftovers on any node."""
    node1.skep("service rm", *node1.skep("service ls -q").split())
    node1.skep("network prune -f")
    assert node1.skep("network ls --filter driver=overlay --format {{.Name}}").split() == ["ingress"], "overlays"
    for node in all_nodes():
        eventually(lambda: kernel_objects(node.number) or node.leftovers() or node.pids("process:skep-dns")
                   or node.pids("process:skep-ports"), [])
