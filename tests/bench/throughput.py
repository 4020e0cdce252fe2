"""The throughput of one TCP connection through an overlay, and through the same links made by hand with `ip`.

A path is (client, server, address): two network namespaces, and the server's address.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import pathlib
import random
import sys
import threading
import time

from harness import BUSYBOX, eventually

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration/lb_ebpf"))
from cluster import Namespace

STREAM_S = 0.5  # of each path in a round


def bits_per_second(client, server, address):
    with server.listen(81) as listener:
        sender, (receiver, _) = client.connect(address, 81), listener.accept()
    block, received, begun = bytes(1 << 20), 0, time.monotonic()

    def send():
        with sender:
            while time.monotonic() < begun + STREAM_S:
                sender.sendall(block)
    threading.Thread(target=send).start()
    with receiver:
        buffer = bytearray(len(block))
        while count := receiver.recv_into(buffer):
            received += count
    return 8 * received / (time.monotonic() - begun)


def interleaved(paths, rounds):
    """For each path, a list with its bits per second in each round. A round takes the paths in random order."""
    samples = {path: [] for path in paths}
    for _ in range(rounds):
        for path in random.sample(paths, len(paths)):
            samples[path].append(bits_per_second(*path))
    return list(samples.values())


def hand_made_vxlan(rp_filter=1):
    """A path between two new machines on a switch. They have no firewall, no conntrack and no filters.

    `rp_filter` is that sysctl on the path's namespaces. It costs time, so it should be as on the compared path.
    """
    switch, ends = Namespace(), (Namespace(), Namespace())
    switch.run("ip link add switch up type bridge")
    for host, peer, end in zip((1, 2), (2, 1), ends):
        machine = Namespace()
        machine.plug(switch, f"192.168.50.{host}")
        machine.run(f"""echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables || :
            ip link add hand up type bridge
            ip link add tunnel up master hand mtu 1450 type vxlan id 1 dstport 4800 remote 192.168.50.{peer}
            ip link add port up master hand mtu 1450 type veth peer name eth1 mtu 1450 netns {end.name}""")
        end.run(f"ip address add 10.0.1.{host}/24 dev eth1; ip link set eth1 up")
        for namespace in machine, end:
            namespace.run(f"echo {rp_filter} > /proc/sys/net/ipv4/conf/all/rp_filter")
    return *ends, "10.0.1.2"


@contextlib.contextmanager
def between_tasks(manager, other):
    """Yields a path between two tasks on a new overlay, one on each of these nodes of a playground."""
    def namespace(node):
        pid = node.inspect(node.container("stream"))["State"]["Pid"]  # in the node's PID namespace
        return Namespace(pathlib.Path(f"/proc/{node.pid()}/root", f"proc/{pid}/ns/net"))

    manager.docker("network create -d overlay stream")
    manager.docker(f"service create -d --name stream --mode global --network stream --no-resolve-image --stop-signal KILL {BUSYBOX} sleep 1d")
    address = other.inspect(other.container("stream"))["NetworkSettings"]["Networks"]["stream"]["IPAddress"]
    eventually(lambda: manager.exec(manager.container("stream"), f"ping -c 1 -W 1 {address}"))
    yield namespace(manager), namespace(other), address
    manager.docker("service rm stream")
    eventually(lambda: manager.docker("network rm stream"))


def overlay_and_hand_made(manager, other, rounds=25):
    """interleaved() for an overlay between two nodes of a playground, and for a hand-made VXLAN.

    Requires: measuring.isolate(), with whose namespaces the hand-made VXLAN ends.
    """
    rp_filter = manager.run("cat /proc/sys/net/ipv4/conf/all/rp_filter")
    with between_tasks(manager, other) as overlay:
        return interleaved([overlay, hand_made_vxlan(rp_filter)], rounds)
