"""Measures the per-packet cost of load balancing, with the real drivers, in private namespaces.

Each path has its own two nodes, A and B, and ends in a container on B. The baselines have no eBPF programs. All
paths have the drivers' filters on their ports, and the published port has a list of allowed clients.
  routed          client -> A -> VXLAN -> B -> container, by plain routes, on nodes with their usual netfilter rules
  routed, bare    the same without any netfilter rule, so without conntrack: less than a node can run with
  published port  client -> a port of A
  with firewall   the same, but A has a firewall, which decides about the port; its baseline has the firewall too
  past firewall   that baseline: the port bypasses the firewall
  sandbox         Docker Swarm's shape: DNAT into a namespace on A, there DNAT and SNAT (nftables in place of IPVS)
  direct          a container on A -> the overlay address of the container on B
  direct, hooked  the same with the balancer's programs on both tasks, as in a running cluster
  virtual IP      the same through the service's address
Figures are medians of shuffled rounds; ratios are taken within each round. Exits with 1 if a goal is missed.

The first table has the throughput of one TCP connection, each path beside its baseline:
  overlay         an overlay with filters and balancer; its baseline is the same links, made by hand with `ip`
  encrypted       an encrypted overlay; its baseline is plain WireGuard, between the devices of such an overlay
  firewall        a published port that A's firewall decides about; its baseline bypasses that firewall
A kernel without WireGuard needs wireguard-go, which is then the bottleneck of both.

Where the kernel has IPVS, both balanced paths are also measured with lb-ipvs. `--guest` runs in such a kernel
(tests/support/vm). Emulation distorts costs, so its figures compare only with each other, and goals aren't judged. It passes
`--emulated`, which makes fewer connections and also serves for a quick trial.
SPDX-License-Identifier: Apache-2.0
"""
import os
import pathlib
import random
import subprocess
import sys
from statistics import median

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests/integration/lb_ebpf"), str(ROOT / "tests/support/nodes")]
from cluster import CLIENT, VIP, Cluster, Namespace, backends, isolate
from throughput import hand_made_vxlan, interleaved

EMULATED = "--emulated" in sys.argv
ROUNDS = 9
TURNS = 2 if EMULATED else 10  # of each path in a round: a shared machine's speed changes within a second
CONNECTIONS = 30 if EMULATED else 200  # in a turn


def routed(cluster):
    a, b = cluster.nodes
    container = cluster.tasks[1].place("bridge")["address"]
    for node, peer, own, other, beyond in ((a, b, 1, 2, container), (b, a, 2, 1, CLIENT)):
        # The chains `forward` and `forgers` would drop this path's packets.
        node.run("set -- $(nft list tables | grep skep_bridge); nft delete chain $2 $3 forward; nft flush chain $2 $3 forgers")
        # Like the ingress tunnel, this tunnel has no UDP checksum and is not tracked.
        node.run(f"""ip link add routed up mtu 1450 type vxlan id 1 dstport 4800 remote {peer.address} noudpcsum
            ip address add 10.9.0.{own}/24 dev routed; ip route add {beyond} via 10.9.0.{other}
            nft 'table ip routed {{
              chain in {{ type filter hook prerouting priority raw; udp dport 4800 notrack; }}
              chain out {{ type filter hook output priority raw; udp dport 4800 notrack; }}
            }}'""")
    cluster.client.run(f"ip route add {container} via {a.address}")
    return cluster.client, container, 80


def routed_bare(cluster):
    way = routed(cluster)
    for node in cluster.nodes:
        node.run("nft flush ruleset")
    return way


def published_port(cluster, heeds_firewall=False):
    ports = [{"protocol": "tcp", "published": published, "target": target} for published, target in ((8080, 80), (81, 81))]
    service = {"service": "web", "ports": ports, "heeds_firewall": heeds_firewall,
               "allow": [f"{CLIENT}/32", *(f"10.{number}.0.0/16" for number in range(15))],
               "backends": backends("bridge", cluster.tasks[1:], ())}
    for node in cluster.nodes:
        node.serve_ports([service])
    return cluster.client, cluster.nodes[0].address, 8080


def past_firewall(cluster: Cluster, heeds_firewall: bool = False) -> tuple[Namespace, str, int]:
    cluster.nodes[0].run("""nft 'table inet mine { chain in {
        type filter hook input priority filter; policy drop
        iif lo accept; ct state established,related accept; ct state invalid drop
        tcp dport { 22, 2377 } accept; udp dport { 4789, 4790, 7946 } accept; tcp dport { 81, 8080 } accept
    }; }'""")
    return published_port(cluster, heeds_firewall)


def with_firewall(cluster: Cluster) -> tuple[Namespace, str, int]:
    return past_firewall(cluster, heeds_firewall=True)


def stream_to_port(heeds_firewall: bool) -> tuple[Namespace, Namespace, str]:
    cluster = Cluster(2)
    client, address, _ = past_firewall(cluster, heeds_firewall)
    return client, cluster.tasks[1], address


def sandbox(cluster):
    box, backend, _ = direct(cluster)
    for namespace, target in ((box.node, box.place("bridge")["address"]), (box, f"{backend}:80")):
        namespace.run(f"""echo 1 > /proc/sys/net/ipv4/ip_forward
            nft 'table ip sandbox {{
              chain in {{ type nat hook prerouting priority dstnat; tcp dport 8080 dnat to {target}; }}
              chain out {{ type nat hook postrouting priority srcnat; oifname eth1 masquerade; }}
            }}'""")
    return cluster.client, box.node.address, 8080


def direct(cluster):
    cluster.add_overlay()
    return cluster.tasks[0], cluster.tasks[1].place("overlay")["address"], 80


def virtual_ip(cluster):
    cluster.add_overlay()
    for task in cluster.tasks:
        task.node.serve_vip(cluster.tasks[1:])
        task.attach()
    return cluster.tasks[0], VIP, 80


def direct_hooked(cluster):
    client, _, port = virtual_ip(cluster)
    return client, cluster.tasks[1].place("overlay")["address"], port


# name: how it is built, its baseline, and the highest ratios for connect and send
PATHS = {
    "routed": (routed, "routed", None),
    "routed, bare": (routed_bare, "routed", None),
    "published port": (published_port, "routed", (1.00, 1.00)),
    "past firewall": (past_firewall, "routed", None),
    "with firewall": (with_firewall, "past firewall", (1 / 0.8, 1 / 0.9)),
    "sandbox": (sandbox, "routed", None),
    "direct": (direct, "direct", None),
    "direct, hooked": (direct_hooked, "direct", None),
    "virtual IP": (virtual_ip, "direct", (1.08, 1.05)),
}
IPVS_PATHS = {"port, IPVS": (past_firewall, "routed", None), "firewall, IPVS": (with_firewall, "port, IPVS", None),
              "virtual IP, IPVS": (virtual_ip, "direct", None)}
if os.path.exists("/proc/net/ip_vs"):
    PATHS |= IPVS_PATHS


def measure(server, client, address, port):
    words = [ROOT / "out/bin/bench_dataplane", server.path, client.path, address, str(port), str(CONNECTIONS)]
    return [float(word) for word in subprocess.check_output(words).split()]


def overlay():
    cluster = Cluster(2)
    client, address, _ = direct_hooked(cluster)
    return client, cluster.tasks[1], address


def encrypted():
    cluster = Cluster(2)
    cluster.add_overlay(encrypted=True)
    return *cluster.tasks, cluster.tasks[1].place("overlay")["address"]


def plain_wireguard():
    cluster = Cluster(2)
    cluster.add_overlay(encrypted=True)
    return *(Namespace(node.vxlan.folder / "wireguard-netns") for node in cluster.nodes), "241.1.0.2"


# name: how it is built, how its baseline is, and the lowest ratio. Both return client, server and address.
STREAMS = {"overlay": (overlay, hand_made_vxlan, 0.95), "encrypted": (encrypted, plain_wireguard, 0.85),
           "firewall": (lambda: stream_to_port(True), lambda: stream_to_port(False), 0.9)}


def compare_streams():
    """Returns whether a goal was missed."""
    print(f"{'':16}{'Mbit/s':>11}{'baseline':>11}{'ratio':>7}")
    missed = False
    for name, (*builders, goal) in STREAMS.items():
        samples = interleaved([build() for build in builders], ROUNDS)
        ratio = median(own / base for own, base in zip(*samples))
        verdict = "" if EMULATED else f"   goal {goal:.2f}: {'met' if ratio >= goal else 'MISSED'}"
        missed |= ratio < goal and not EMULATED
        print(f"{name:16}" + "".join(f"{median(column) / 1e6:11.0f}" for column in samples) + f"{ratio:7.3f}{verdict}")
    return missed


def main():
    if sys.argv[1:] == ["--guest"]:
        return subprocess.call([ROOT / "tests/support/vm/run", "--timeout", "900", sys.executable, "-B", __file__, "--emulated"])
    isolate()
    missed = compare_streams()  # on all processors
    clusters = {name: Cluster(2, ["lb-ipvs" if name in IPVS_PATHS else "lb-ebpf"]) for name in PATHS}
    ways = {name: PATHS[name][0](cluster) for name, cluster in clusters.items()}
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    times = {name: [] for name in PATHS}
    for _ in range(ROUNDS):
        turns = {name: [] for name in PATHS}
        for _ in range(TURNS):
            for name in random.sample(list(PATHS), len(PATHS)):
                turns[name].append(measure(clusters[name].tasks[1], *ways[name]))
        for name in PATHS:
            times[name].append([median(column) for column in zip(*turns[name])])
    print(f"{'':16}{'connect µs':>11}{'ratio':>7}{'send µs':>11}{'ratio':>7}")
    for name, (_, baseline, goals) in PATHS.items():
        ratios = [median(own[i] / base[i] for own, base in zip(times[name], times[baseline])) for i in (0, 1)]
        line = "".join(f"{median(own[i] for own in times[name]):11.1f}{ratios[i]:7.3f}" for i in (0, 1))
        if goals and not EMULATED:
            met = all(ratio <= goal for ratio, goal in zip(ratios, goals))
            missed |= not met
            line += f"   goals {goals[0]:.2f} and {goals[1]:.2f}: {'met' if met else 'MISSED'}"
        print(f"{name:16}{line}")
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
