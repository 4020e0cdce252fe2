#!/usr/bin/env python3
"""Measures `docker run` and `service logs` against Debian's dockerd, and streams from another node.

A playground has six nodes. Three form a skep cluster. In the others dockerd takes skepd's place, and they form a Swarm.
So each engine has its own namespaces and containerd, overlayfs on the same disk, and its default bridge. The same
`docker` client calls both in turn, and its own start is part of every time. Prints medians and spread, and fails if a
ratio of times is over its goal. If dockerd can't run, its side is skipped with the reason.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import random
import socket
import statistics
import subprocess
import sys
import time

from harness import BUSYBOX, DIR, DOCKER, SKEP, TREE, Cluster, node1, node2, node3, node4, node5, node6
from measuring import isolate, machine, poll, row, wait_until_idle

SKEP_NODES, SWARM_NODES = (node1, node2, node3), (node4, node5, node6)
ARCHIVE = node1.folder / "image.tar"
HEADING = f"{'milliseconds: median (least-most)':38} {'skep':>24} {'Swarm':>24}  ratio"
STALLED_READERS = 20  # a single one would fit into memory that the manager has freed earlier

# Runs inside a node. dockerd writes a key into /etc, so it gets its own.
DOCKERD = """
set -e; cd {dir}; exec >dockerd.log 2>&1
nft flush ruleset; mkdir bin etc etc.work; echo {{}} >daemon.json
mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=etc.work overlay /etc
ln -s {out}/iptables/usr/sbin/xtables-nft-multi bin/iptables
export PATH=$PWD/bin:{out}/dockerd/usr/sbin:{out}/dockerd/usr/bin:$PATH XTABLES_LIBDIR=$(echo {out}/iptables/usr/lib/*/xtables)
exec dockerd -H unix://{socket} --containerd $PWD/containerd.sock --data-root $PWD/docker --storage-driver overlay2 \
  --config-file daemon.json --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent /skep/node{node}
"""


def start_dockerd(node):
    """Replaces the node's skepd, and ends with the node. Raises ChildProcessError with its last words."""
    node.playground("kill")
    script = DOCKERD.format(dir=node.folder, out=TREE / "out", socket=node.socket, node=node.number)
    process = subprocess.Popen([SKEP, "playground", "exec", "--dir", DIR, str(node.number), "--", "sh", "-c", script])
    poll(lambda: process.poll() is not None or node.get("/version"))
    if process.poll() is not None:
        raise ChildProcessError((node.folder / "dockerd.log").read_text().splitlines()[-1])


def form_cluster(manager, *workers):
    manager.docker("swarm init --advertise-addr", manager.address)
    for node in workers:
        node.docker("swarm join --token", manager.get("/swarm")["JoinTokens"]["Worker"], f"{manager.address}:2377")
    for node in (manager, *workers):
        node.docker("load -i", ARCHIVE)


def create(manager, name, replicas, lines):
    """A service whose tasks have each written so many lines of 100 bytes."""
    manager.docker(f"service create -d --name {name} --replicas {replicas} --no-resolve-image --stop-signal KILL {BUSYBOX} sh -c",
                   f"yes {'x' * 99} | head -n {lines}; echo done; exec sleep 1d")
    poll(lambda: len(manager.running(name)), replicas)
    poll(lambda: manager.docker("service logs --tail 1", name).count("done"), replicas)


def alternate(runs, commands, lines=None):
    """The seconds of each (node, arguments...), after a round to warm up. Checks that each prints so many lines."""
    wait_until_idle(5)
    seconds = {command: [] for command in commands}
    for _ in range(runs + 1):
        for command in random.sample(commands, len(commands)):
            begun = time.monotonic()
            output = subprocess.run([DOCKER, "-H", command[0].host, *command[1:]], check=True,
                                    stdout=subprocess.PIPE if lines else subprocess.DEVNULL).stdout
            seconds[command].append(time.monotonic() - begun)
            if lines and output.count(b"\n") != lines:
                sys.exit(f"bench: {command} didn't print {lines} lines")
    return [values[1:] for values in seconds.values()]


def stalled_cost(path, readers):
    """Kilobytes of the manager's memory for each client that asks for `path` and stops reading. Adds them to `readers`."""
    def settled_kb():
        samples = []
        while len(samples) < 5 or samples[-1] > samples[-5]:
            time.sleep(0.25)
            samples.append(node1.memory_kb("RssAnon"))
        return samples[-1]

    before = settled_kb()
    for _ in range(STALLED_READERS):
        readers.append(reader := socket.socket(socket.AF_UNIX))
        reader.connect(str(node1.socket))
        reader.sendall(f"GET {path}?stdout=1 HTTP/1.1\r\nHost: skep\r\n\r\n".encode())
        if not reader.recv(1 << 16, socket.MSG_WAITALL).startswith(b"HTTP/1.1 200"):
            sys.exit(f"bench: {path} was refused")
    return (settled_kb() - before) / STALLED_READERS


def start_engines():
    """Returns the nodes of each cluster, the manager first: skep's, and Swarm's if dockerd runs."""
    isolate()
    Cluster(6, "--no-cluster")
    node1.docker("pull", BUSYBOX)
    node1.docker("save -o", ARCHIVE, BUSYBOX)
    form_cluster(*SKEP_NODES)
    try:
        for node in SWARM_NODES:
            start_dockerd(node)
    except ChildProcessError as error:
        print(f"skipped: the comparison with dockerd, which can't run here: {error}")
        return [SKEP_NODES]
    form_cluster(*SWARM_NODES)
    print("dockerd", node4.get("/version")["Version"])
    return [SKEP_NODES, SWARM_NODES]


def compare_with_swarm(clusters, rounds, steps, one_round):
    """Prints a row for each step. `one_round(nodes, number)` yields the seconds of each. The clusters alternate."""
    seconds = {nodes: [] for nodes in clusters}
    for number in range(rounds):
        for nodes, own in seconds.items():
            wait_until_idle(1)
            own.append(list(one_round(nodes, number)))
    for index, step in enumerate(steps):
        row(step, *([one[index] for one in own] for own in seconds.values()))


def measure(options):
    managers, missed = [nodes[0] for nodes in start_engines()], []

    def compare(name, goal, seconds, peer=None):
        row(f"{name} (goal {goal})", seconds, peer)
        if peer and statistics.median(seconds) > goal * statistics.median(peer):
            missed.append(name)

    print(f"{'milliseconds: median (least-most)':38} {'skep':>24} {'dockerd':>24}  ratio")
    compare("run --rm busybox true", 0.6, *alternate(options.runs, [(node, "run", "--rm", BUSYBOX, "true") for node in managers]))

    print(f"{'':38} {'from another node':>24} {'local':>24}")
    create(node1, "long", len(SKEP_NODES), 80_000)
    own = node1.get("/info")["Swarm"]["NodeID"]
    by_place = {task["NodeID"] == own: task["Status"]["ContainerStatus"]["ContainerID"] for task in node1.tasks("long")}
    ends, readers = (by_place[False], by_place[True]), []
    costs = {"one stream": stalled_cost(f"/containers/{ends[0]}/logs", readers),
             "service logs": stalled_cost("/services/long/logs", readers)}
    for reader in readers:
        reader.close()
    compare("logs, 8 MB", 2, *alternate(options.stream_runs, [(node1, "logs", one) for one in ends]))
    zeros = "dd if=/dev/zero bs=64k count=4096 2>/dev/null"
    compare("exec, 256 MiB", 2, *alternate(options.stream_runs, [(node1, "exec", one, "sh", "-c", zeros) for one in ends]))

    print(f"{'':38} {'skep':>24} {'Swarm':>24}")
    for node in managers:
        create(node, "many", options.tasks, 1000)
    commands = [(node, "service", "logs", "--tail", "10", "many") for node in managers]
    compare(f"service logs of {options.tasks} tasks", 0.5, *alternate(options.runs, commands, 10 * options.tasks))

    for name, kilobytes in costs.items():
        print(f"a stalled reader of {name} costs the manager {kilobytes:.0f} KB (goal 2000)")
        missed += [f"a stalled reader of {name}"] * (kilobytes >= 2000)
    print(machine())
    if missed:
        sys.exit(f"bench: over the goal: {'; '.join(missed)}")


def main():
    parser = argparse.ArgumentParser(description="docker run, service logs and streams, beside dockerd")
    parser.add_argument("--runs", type=int, default=15)
    parser.add_argument("--stream-runs", type=int, default=5)
    parser.add_argument("--tasks", type=int, default=50)
    options = parser.parse_args()
    measure(options)


if __name__ == "__main__":
    main()
