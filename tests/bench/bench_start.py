#!/usr/bin/env python3
"""Measures container start and stop times in a cluster, against plain containerd on the same machine.

Uses a temporary playground of three nodes. Requests go over one persistent connection to node1's Engine API socket,
and /tasks is polled at most every 2 ms. The baseline is `ctr run -d --seccomp`, timed inside node1 so that entering
the node isn't counted. The two alternate, so background load affects both. Prints medians and spread, since a mean
hides one slow flush. skep's time includes work that `ctr` doesn't do: placement, commit to disk, naming, networking
and logging.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import datetime
import glob
import os
import random
import statistics
import subprocess
import sys
import time

from harness import DIR, Node, node1, service_spec
from measuring import machine, poll, row, start_cluster, timed, with_digest

IMAGE = "docker.io/library/httpd:2.4.34"
NETWORK_OBJECTS = "{ ip -o link; findmnt -t nsfs; } | wc -l"
# Names of processes that belong to containers, not to skepd.
NOT_SKEPD = ("containerd-shim", "skep-log")
manager = Node(1, keep_alive=True)


def until_running(name, replicas, action):
    return timed(action, lambda: len(manager.running(name)) == replicas, every_s=0.002)


def create(name, replicas=1, **template):
    """Returns the seconds until the replicas run."""
    spec = service_spec(name, replicas, with_digest(IMAGE))
    spec["TaskTemplate"] |= template
    return until_running(name, replicas, lambda: manager.post("/services/create", spec))


def containers():
    """Counts the containers with a process on all nodes. Reads cgroups: the kernel's view, and cheap to poll."""
    for hierarchy in ("", "unified/", "pids/", "cpu/", "memory/"):
        found = glob.glob(f"/sys/fs/cgroup/{hierarchy}skep/node[0-9]*/*/cgroup.procs")
        if found:
            return sum(map(holds_process, found))
    return 0


def holds_process(path):
    try:
        with open(path, encoding="ascii") as processes_file:
            return bool(processes_file.read(1))
    except OSError:  # removed meanwhile
        return False


def remove(name):
    manager.delete(f"/services/{name}")
    poll(lambda: containers() == 0, every_s=0.02)


# Runs in one shell inside the node. Prints how many nanoseconds starting took; cleanup isn't timed.
CTR_START = """
ctr() { command ctr -n k8s.io "$@"; }
a=$(date +%s%N); i=0
while [ $i -lt COUNT ]; do i=$((i+1)); ctr run -d --seccomp --cgroup /skep/node1/b$i IMAGE b$i & done; wait
b=$(date +%s%N); echo $((b-a))
i=0; while [ $i -lt COUNT ]; do i=$((i+1)); { ctr task kill -s KILL b$i; ctr task rm -f b$i; ctr container rm b$i; } >/dev/null 2>&1 & done; wait
"""


def ctr_start(count, seccomp=True):
    script = CTR_START.replace("COUNT", str(count)).replace("IMAGE", IMAGE)
    printed = node1.shell(script if seccomp else script.replace(" --seccomp", ""))
    return int(printed.split()[-1]) / 1e9


def start_one(options, seccomp):
    """(a) create to Running, one replica, image local."""
    skep_s, ctr_s = [], []
    container = {"Image": with_digest(IMAGE)} | ({} if seccomp else {"Privileges": {"Seccomp": {"Mode": "unconfined"}}})
    for run in range(options.runs):
        name = f"one{run}"
        skep_s.append(create(name, ContainerSpec=container))
        remove(name)
        ctr_s.append(ctr_start(1, seccomp))
    return skep_s, ctr_s


def start_on_overlay(options):
    """(a) on one worker, alternating: no overlay, an overlay that the node has, one that it must create."""
    def start(name, network):
        template = {"Placement": {"Constraints": [f"node.hostname==node{options.nodes}"]},
                    "Networks": [{"Target": network}] if network else []}
        return create(name, **template)

    for network in ("present", "absent"):
        manager.post("/networks/create", {"Name": network, "Driver": "overlay"})
    start("resident", "present")
    before = Node(options.nodes).shell(NETWORK_OBJECTS)
    seconds = {None: [], "present": [], "absent": []}
    for _ in range(options.runs):
        for network in random.sample(list(seconds), len(seconds)):
            seconds[network].append(start("timed", network))
            manager.delete("/services/timed")
            poll(lambda: Node(options.nodes).shell(NETWORK_OBJECTS) == before, every_s=0.05)
    remove("resident")
    return seconds.values()


def start_with_files(options):
    """(a) on one worker, alternating: without files, and with two secrets and a config."""
    def reference(kind, name):
        made = manager.post(f"/{kind.lower()}s/create", {"Name": name, "Data": "A" * 4096})
        return {f"{kind}ID": made["ID"], f"{kind}Name": name, "File": {"Name": name, "UID": "0", "GID": "0", "Mode": 0o444}}

    files = {"Secrets": [reference("Secret", "one"), reference("Secret", "two")], "Configs": [reference("Config", "site")]}
    seconds = [], []
    for _ in range(20 * options.runs):  # the difference is small beside the noise
        for with_files in random.sample((False, True), 2):
            template = {"ContainerSpec": {"Image": with_digest(IMAGE)} | (files if with_files else {}),
                        "Placement": {"Constraints": [f"node.hostname==node{options.nodes}"]}}
            seconds[with_files].append(create("timed", **template))
            remove("timed")
    return seconds


def scale_many(options):
    """(b) 1 to many over all nodes, and (c) back to one container."""
    up_s, down_s, ctr_s = [], [], []
    for run in range(options.scale_runs):
        name = f"many{run}"
        create(name, 1)
        up_s.append(until_running(name, options.replicas, lambda: manager.scale(name, options.replicas)))
        # Count in the kernel: a task that was told to stop may still have a container.
        down_s.append(timed(lambda: manager.scale(name, 1), lambda: containers() == 1, every_s=0.005))
        remove(name)
        ctr_s.append(ctr_start(options.replicas))
    return up_s, down_s, ctr_s


# Runs inside a node. Prints the clock ticks that all its processes used during WORK, and how often PROBE ran.
PROBE = "echo >>/dev/shm/probes"
PROBE_COST = """
ticks() { cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'; }
count() { cat /proc/PID/root/dev/shm/probes 2>/dev/null | wc -l; }
a=$(ticks); n=$(count); WORK; echo $(($(ticks) - a)) $(($(count) - n))
"""
# Runs outside the nodes. Prints the time of the first answer.
FIRST_ANSWER = """
import socket, time
for _ in range(20000):
    try:
        with socket.create_connection(("10.77.0.11", 8095), 0.01) as client:
            client.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
            if client.recv(1):
                print(time.time())
                break
    except OSError:
        time.sleep(0.002)
"""


def health_checks(options):
    """(e) on a worker: CPU seconds of a probe, and of `ctr task exec`; seconds from the first good probe to an answer."""
    def start(ports=(), **check):
        manager.post("/services/create", {"Name": "checked", "EndpointSpec": {"Ports": ports}, "TaskTemplate": {
            "ContainerSpec": {"Image": with_digest(IMAGE), "Healthcheck": check},
            "Placement": {"Constraints": [f"node.hostname==node{options.nodes}"]}}})
        poll(lambda: manager.running("checked"), every_s=0.2)
        return manager.tasks("checked")[0]["Status"]["ContainerStatus"]

    def cost(container, work):
        script = PROBE_COST.replace("PID", str(container["PID"])).replace("WORK", work)
        ticks, probes = map(int, Node(options.nodes).shell(script).split())
        remove("checked")
        return ticks / os.sysconf("SC_CLK_TCK") / probes

    skep_s, ctr_s, traffic_s = [], [], []
    for _ in range(options.runs):
        skep_s.append(cost(start(Test=["CMD-SHELL", PROBE], Interval=10**6), "sleep 2"))
        plain = start(Test=["NONE"])
        ctr_s.append(cost(plain, f"for i in $(seq 40); do ctr -n k8s.io task exec --exec-id e$i {plain['ContainerID']} "
                                 f"/bin/sh -c '{PROBE}' </dev/null; done"))
        with subprocess.Popen(["ip", "netns", "exec", "skep-net", sys.executable, "-c", FIRST_ANSWER],
                              stdout=subprocess.PIPE) as client:
            container = start([{"TargetPort": 80, "PublishedPort": 8095}], Test=["CMD-SHELL", PROBE],
                              StartPeriod=60 * 10**9, StartInterval=5 * 10**8)
            answered = float(client.stdout.read())
        state = Node(options.nodes).inspect(container["ContainerID"])["State"]
        traffic_s.append(answered - datetime.datetime.fromisoformat(state["Health"]["Log"][0]["End"]).timestamp())
        remove("checked")
    return skep_s, ctr_s, traffic_s


def memory_of(pid):
    def field(file, name):
        with open(f"/proc/{pid}/{file}", encoding="ascii") as lines:
            return next((int(line.split()[1]) for line in lines if line.startswith(name + ":")), 0)
    return field("smaps_rollup", "Pss"), field("status", "VmRSS")


def tree_of(pid):
    """The process and its descendants, excluding those of containers."""
    found = [pid]
    for task in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{task}/children", encoding="ascii") as children:
            for child in map(int, children.read().split()):
                with open(f"/proc/{child}/comm", encoding="ascii") as comm:
                    if not comm.read().startswith(tuple(name[:15] for name in NOT_SKEPD)):
                        found += tree_of(child)
    return found


def idle_memory(node, minutes):
    """(d) KiB of a worker's skepd and its helpers after some minutes without work: (PSS, RSS, processes)."""
    print(f"waiting {minutes:g} min for the idle figure", file=sys.stderr)
    time.sleep(minutes * 60)
    pids = tree_of(Node(node).pid())
    figures = [memory_of(pid) for pid in pids]
    return sum(pss for pss, _ in figures), sum(rss for _, rss in figures), len(pids)


def median_difference(seconds, baseline):
    """Milliseconds: the median of the differences within pairs, and the ends of its 95 % confidence interval."""
    differences = sorted((one - other) * 1e3 for one, other in zip(seconds, baseline))
    outside = max(0, int(len(differences) / 2 - 0.98 * len(differences) ** 0.5))  # by the sign test
    return statistics.median(differences), differences[outside], differences[-1 - outside]


def measure(options):
    for node in range(1, options.nodes + 1):
        Node(node).shell(f"ctr -n k8s.io images pull --hosts-dir {DIR}/node{node}/certs.d {IMAGE} >/dev/null")
    create("warm", options.nodes * 2)
    remove("warm")
    ctr_start(1)
    one, one_ctr = start_one(options, seccomp=True)
    unconfined, unconfined_ctr = start_one(options, seccomp=False)
    plain, present, absent = start_on_overlay(options)
    bare, with_files = start_with_files(options)
    up, down, many_ctr = scale_many(options)
    probe, ctr_exec, traffic = health_checks(options)
    pss, rss, count = idle_memory(options.nodes, options.idle_minutes)
    print(f"\n{machine()}, {options.nodes} nodes")
    print(f"{'milliseconds: median (least-most)':38} {'skep':>24} {'ctr run -d':>24}  ratio")
    row("create to Running, one replica", one, one_ctr)
    row("  both without seccomp", unconfined, unconfined_ctr)
    row("  on a worker, no overlay", plain)
    row("  on an overlay that the node has", present)
    row("  on an overlay new to the node", absent)
    row("  two secrets and a config; none", with_files, bare)
    row(f"scale 1 to {options.replicas}, all Running", up, many_ctr)
    row(f"scale {options.replicas} to 1, one container left", down)
    row("CPU of a health check; ctr task exec", probe, ctr_exec)
    row("first good check to traffic (goal 100)", traffic)
    added = [(statistics.median(one) - statistics.median(plain)) * 1e3 for one in (present, absent)]
    print(f"an overlay adds {added[0]:.0f} ms (goal: at most 20), and {added[1]:.0f} ms to its first task on a node")
    print("the files add {:.1f} ms (95 %: {:.1f} to {:.1f}; goal: at most 5)".format(*median_difference(with_files, bare)))
    print(f"idle worker after {options.idle_minutes:g} min: PSS {pss / 1024:.1f} MiB, RSS {rss / 1024:.1f} MiB, "
          f"{count} processes (skepd and its helpers)")
    if added[0] > 20:
        sys.exit("bench: an overlay adds more than the goal allows")


def main():
    parser = argparse.ArgumentParser(description="start and stop containers, beside ctr")
    parser.add_argument("--runs", type=int, default=9, help="of one replica, at least 7")
    parser.add_argument("--scale-runs", type=int, default=7)
    parser.add_argument("--replicas", type=int, default=50)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--idle-minutes", type=float, default=10)
    parser.add_argument("--keep", action="store_true", help="leave the playground up")
    options = parser.parse_args()
    start_cluster(options.nodes, keep=options.keep)
    measure(options)


if __name__ == "__main__":
    main()
