#!/usr/bin/env python3
"""Measures `docker run` and `service logs` against Debian's dockerd, and streams from another node.

A playground has six nodes. Three form a skep cluster. In the others dockerd takes skepd's place, and they form a Swarm.
So each engine has its own namespaces and containerd, overlayfs on the same disk, and its default bridge. The same
`docker` client calls both in turn, and its own start is part of every time. Prints medians and spread, and fails if a
ratio of times is over its goal. If dockerd can't run, its side is skipped with the reason.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import os
import random
import socket
import statistics
import subprocess
import sys
import time

import group
from bench_start import row
from group import ROOT, SKEP, call, inside, machine, need_root, playground, sock, wait_for, wait_until_idle

SKEP_NODES, SWARM_NODES = (1, 2, 3), (4, 5, 6)
IMAGE = "busybox:1.28.3"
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


def docker(node, *words, **options):
    options = {"stdout": subprocess.PIPE} | options
    return subprocess.run(["docker", "-H", f"unix://{sock(node)}", *words], check=True, **options).stdout


def start_dockerd(node):
    """Replaces the node's skepd, and ends with the node. Raises ChildProcessError with its last words."""
    folder = os.path.dirname(sock(node))
    playground("kill", node)
    script = DOCKERD.format(dir=folder, out=f"{ROOT}/out", socket=sock(node), node=node)
    process = subprocess.Popen([SKEP, "playground", "exec", "--dir", group.DIR, str(node), "--", "sh", "-c", script])
    wait_for("dockerd", lambda: process.poll() is not None or call(node, "GET", "/version"))
    if process.poll() is not None:
        with open(f"{folder}/dockerd.log") as log:
            raise ChildProcessError(log.readlines()[-1].strip())


def form_cluster(nodes, archive):
    address = f"10.77.0.{10 + nodes[0]}"
    docker(nodes[0], "swarm", "init", "--advertise-addr", address)
    token = call(nodes[0], "GET", "/swarm")["JoinTokens"]["Worker"]
    for node in nodes[1:]:
        docker(node, "swarm", "join", "--token", token, f"{address}:2377")
    for node in nodes:
        docker(node, "load", input=archive)


def create(manager, name, replicas, lines):
    """A service whose tasks have each written so many lines of 100 bytes."""
    docker(manager, "service", "create", "-d", "--name", name, "--replicas", str(replicas), "--no-resolve-image",
           "--stop-signal", "KILL", IMAGE, "sh", "-c", f"yes {'x' * 99} | head -n {lines}; echo done; exec sleep 1d")
    wait_for(name, lambda: sum(task["Status"]["State"] == "running" for task in tasks(manager, name)) == replicas)
    wait_for("its lines", lambda: docker(manager, "service", "logs", "--tail", "1", name).count(b"done") == replicas)


def tasks(manager, service):
    return call(manager, "GET", f"/tasks?filters={{%22service%22:[%22{service}%22]}}")


def alternate(runs, commands, lines=None):
    """The seconds of each (node, words...), after a round to warm up. Checks that each prints so many lines."""
    wait_until_idle(5)
    seconds = {command: [] for command in commands}
    for _ in range(runs + 1):
        for command in random.sample(commands, len(commands)):
            begun = time.monotonic()
            output = docker(*command, stdout=subprocess.PIPE if lines else subprocess.DEVNULL)
            seconds[command].append(time.monotonic() - begun)
            if lines and output.count(b"\n") != lines:
                sys.exit(f"bench: {command} didn't print {lines} lines")
    return [values[1:] for values in seconds.values()]


def stalled_cost(path, readers):
    """Kilobytes of the manager's memory for each client that asks for `path` and stops reading. Adds them to `readers`."""
    pid = next(line.split()[-1] for line in playground("pids", 1).splitlines() if line.startswith("skepd "))

    def settled_kb():
        samples = []
        while len(samples) < 5 or samples[-1] > samples[-5]:
            time.sleep(0.25)
            with open(f"/proc/{pid}/status") as status:
                samples.append(next(int(line.split()[1]) for line in status if line.startswith("RssAnon")))
        return samples[-1]

    before = settled_kb()
    for _ in range(STALLED_READERS):
        readers.append(reader := socket.socket(socket.AF_UNIX))
        reader.connect(sock(1))
        reader.sendall(f"GET {path}?stdout=1 HTTP/1.1\r\nHost: skep\r\n\r\n".encode())
        if not reader.recv(1 << 16, socket.MSG_WAITALL).startswith(b"HTTP/1.1 200"):
            sys.exit(f"bench: {path} was refused")
    return (settled_kb() - before) / STALLED_READERS


def start_engines():
    """Returns the managers: skep's, and Swarm's if dockerd runs."""
    playground("up", "--nodes", 6, "--no-cluster")
    docker(1, "pull", IMAGE)
    archive = docker(1, "save", IMAGE)
    form_cluster(SKEP_NODES, archive)
    try:
        for node in SWARM_NODES:
            start_dockerd(node)
    except ChildProcessError as error:
        print(f"skipped: the comparison with dockerd, which can't run here: {error}")
        return [1]
    form_cluster(SWARM_NODES, archive)
    print("dockerd", call(4, "GET", "/version")["Version"])
    return [1, 4]


def measure(options):
    managers, missed = start_engines(), []

    def compare(name, goal, seconds, peer=None):
        row(f"{name} (goal {goal})", seconds, peer)
        if peer and statistics.median(seconds) > goal * statistics.median(peer):
            missed.append(name)

    print(f"{'milliseconds: median (least-most)':38} {'skep':>24} {'dockerd':>24}  ratio")
    compare("run --rm busybox true", 0.6, *alternate(options.runs, [(node, "run", "--rm", IMAGE, "true") for node in managers]))

    print(f"{'':38} {'from another node':>24} {'local':>24}")
    create(1, "long", len(SKEP_NODES), 80_000)
    own = call(1, "GET", "/info")["Swarm"]["NodeID"]
    by_place = {task["NodeID"] == own: task["Status"]["ContainerStatus"]["ContainerID"] for task in tasks(1, "long")}
    ends, readers = (by_place[False], by_place[True]), []
    costs = {"one stream": stalled_cost(f"/containers/{ends[0]}/logs", readers),
             "service logs": stalled_cost("/services/long/logs", readers)}
    for reader in readers:
        reader.close()
    compare("logs, 8 MB", 2, *alternate(options.stream_runs, [(1, "logs", one) for one in ends]))
    zeros = "dd if=/dev/zero bs=64k count=4096 2>/dev/null"
    compare("exec, 256 MiB", 2, *alternate(options.stream_runs, [(1, "exec", one, "sh", "-c", zeros) for one in ends]))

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


def enter_namespaces():
    need_root()
    if os.getppid() != 1 or "SKEP_PLAYGROUND_DIR" not in os.environ:
        # Whatever dockerd leaves behind ends with these namespaces.
        os.execv(f"{ROOT}/tests/isolated.sh", ["isolated.sh", sys.executable, *sys.argv])
    group.DIR = os.environ["SKEP_PLAYGROUND_DIR"]
    os.environ["PATH"] += f":{ROOT}/out/docker-cli/usr/bin"


def main():
    parser = argparse.ArgumentParser(description="docker run, service logs and streams, beside dockerd")
    parser.add_argument("--runs", type=int, default=15)
    parser.add_argument("--stream-runs", type=int, default=5)
    parser.add_argument("--tasks", type=int, default=50)
    options = parser.parse_args()
    enter_namespaces()
    measure(options)


if __name__ == "__main__":
    main()
