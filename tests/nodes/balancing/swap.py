"""Switches two nodes from lb-ebpf to lb-ipvs and back, one at a time, under load on a published port and a virtual IP.

That is done through skepd.toml, which covers all four pairs of balancers, and then with `skep plugin balancer`. No connect may fail. A connection that is open during a swap may break, and
is counted separately. Each node has one replica, which is also a client of the virtual IP.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import pathlib
import socket
import time

from harness import PREFIX, Node, containing, eventually, folder, node1, playground
from traffic import Load, converged, create, remove_everything, virtual_ip, wrong_port

RATE = 15  # of each load; an emulated processor manages little more
OPEN_MAX = 2  # connections that a load has open at one moment, which is what a swap may break
VERIFIER_STEPS_MAX = 100_000  # for one program; Linux gives up at a million
# Prints the name of each balancer that has something in any namespace of a node. A port filter has no id.
TRACES = r"""
for namespace in /proc/self/ns/net $(findmnt -rn -t nsfs -o TARGET | grep -F "$1/"); do
  nsenter --net=$namespace sh -c 'nft list tables; bpftool net'
done | sed -n 's/.*skep_ipvs.*/ipvs/p; s/.*clsact.* id [0-9].*/ebpf/p'
"""


def in_kernel(node):
    return set(Node(node).run("sh -c", TRACES, "sh", folder(node)).split())


def by_reload(node, balancers):
    Node(node).reconfigure("balancers", balancers)
    assert Node(node).skep("plugin reload") == f"lb-{balancers[0]} is the balancer in use", "the reload"


def by_restart(node, balancers):
    playground("kill", node)
    Node(node).reconfigure("balancers", balancers)
    playground("start", node)
    in_force = pathlib.Path(f"/proc/{Node(node).pid('init')}/root{folder(node)}/run/balancers")
    eventually(lambda: [one.name for one in in_force.iterdir()], [f"lb-{balancers[0]}"], within_s=30)


def swap(how, node, balancers, loads):
    """Returns the times at which the swap began and ended."""
    begun = time.monotonic()
    how(node, balancers)
    ended = time.monotonic()
    print(f"node {node} went to {balancers[0]} {how.__name__} in {ended - begun:.1f} s")
    assert in_kernel(node) == {balancers[0]}, f"the kernel of node {node}"
    eventually(lambda: node1.skep(f"node inspect {PREFIX}{node}"), containing(f'"lb-{balancers[0]}"'), within_s=5)
    loads[0].wait_for(20)
    return begun, ended


def swap_all(name, loads):
    """Returns the times at which the swap began and ended, once for each node."""
    begun = time.monotonic()
    assert node1.skep("plugin balancer --monitor 1s", name).endswith(f"2 nodes run the balancer lb-{name}."), "the command"
    ended = time.monotonic()
    print(f"both nodes went to {name} by one command in {ended - begun:.1f} s")
    assert in_kernel(1) == in_kernel(2) == {name}, "the kernels"
    loads[0].wait_for(20)
    return [(begun, ended)] * 2


def main():
    node1.skep("swarm update --dispatcher-heartbeat 20s")  # a slow restart must not move a replica
    node1.skep("network create -d overlay front")
    create("web", "--replicas 2 --network front -p 8080:80")
    web = converged("web")
    assert {one.node for one in web} == {1, 2}, "the replicas' nodes"
    eventually(lambda: wrong_port(8080, web), "", within_s=20)

    steps = node1.shell("cat /proc/[0-9]*/fdinfo/* 2>&1 | sed -n 's/^verified_insns://p'")
    assert max(map(int, steps.split())) <= VERIFIER_STEPS_MAX, "whether the verifier is quick with lb-ebpf"

    port = Load.connections(8080, 2 * RATE)
    target = (virtual_ip("web", "front"), 80)
    loads = [port] + [Load(one.namespace, socket.SOCK_STREAM, [target], port.message, port.is_right, RATE)
                      for one in web]
    with contextlib.ExitStack() as stack:
        for load in loads:
            stack.enter_context(load)
        swaps = [swap(by_reload, 1, ["ipvs", "ebpf"], loads), swap(by_restart, 2, ["ipvs"], loads),
                 swap(by_reload, 1, ["ebpf", "ipvs"], loads), swap(by_reload, 2, ["ebpf"], loads)]
        for node in (1, 2):
            Node(node).reconfigure("balancers", [])
        swaps += swap_all("ipvs", loads) + swap_all("ebpf", loads)

    def was_open_during_a_swap(failure):
        return failure.connected and any(begun - 1 <= failure.begun <= ended for begun, ended in swaps)

    for load in loads:
        name = "the published port" if load is port else "the virtual IP"
        load.expect_no_failure(name, excused=was_open_during_a_swap)
        assert load.failures[OPEN_MAX * len(swaps):] == [], f"{name}: failures beyond the open connections"
        print(f"{name}: every connect succeeded; swaps ended {len(load.failures)} open connections")
    remove_everything()


main()
