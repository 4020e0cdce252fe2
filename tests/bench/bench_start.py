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
import functools
import glob
import http.client
import json
import os
import random
import socket
import statistics
import subprocess
import sys
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SKEP = os.path.join(ROOT, "out/bin/skep")
DIR = "/var/tmp/skep-bench"
IMAGE = "docker.io/library/httpd:2.4.34"
POLL_S = 0.002
STEP_LIMIT_S = 120
NETWORK_OBJECTS = "{ ip -o link; findmnt -t nsfs; } | wc -l"
# Names of processes that belong to containers, not to skepd.
NOT_SKEPD = ("containerd-shim", "skep-log")


def playground(*words, **options):
    return subprocess.run([SKEP, "playground", words[0], "--dir", DIR, *words[1:]], check=True, text=True, **options)


def inside(node, script):
    """Runs a shell script inside the node and returns its output."""
    return playground("exec", str(node), "--", "sh", "-c", script, stdout=subprocess.PIPE).stdout


def processes(node):
    """{label: [pid...]} of the node."""
    found = {}
    for line in playground("pids", str(node), stdout=subprocess.PIPE).stdout.splitlines():
        label, pid = line.rsplit(" ", 1)
        found.setdefault(label, []).append(int(pid))
    return found


class Engine:
    """The Engine API over one connection."""

    def __init__(self, path):
        self.connection = http.client.HTTPConnection("skep", timeout=STEP_LIMIT_S)
        self.connection.sock = socket.socket(socket.AF_UNIX)
        self.connection.sock.settimeout(STEP_LIMIT_S)
        self.connection.sock.connect(path)

    def call(self, method, path, body=None):
        self.connection.request(method, "/v1.41" + path, body and json.dumps(body),
                                {"Content-Type": "application/json"} if body else {})
        answer = self.connection.getresponse()
        text = answer.read()
        if answer.status >= 300:
            sys.exit(f"bench: {method} {path}: {answer.status} {text.decode()}")
        return json.loads(text) if text else None

    def tasks(self, service):
        filters = json.dumps({"service": [service]}).replace('"', "%22").replace(" ", "")
        return self.call("GET", f"/tasks?filters={filters}")

    def running(self, service):
        return sum(task["Status"]["State"] == "running" and task["DesiredState"] == "running"
                   for task in self.tasks(service))

    @functools.cache
    def image(self):
        """With its digest, as clients deploy it. A bare tag would be pulled at every create."""
        return IMAGE + "@" + self.call("GET", f"/distribution/{IMAGE}/json")["Descriptor"]["digest"]

    def create(self, name, replicas, **template):
        self.call("POST", "/services/create", {
            "Name": name, "TaskTemplate": {"ContainerSpec": {"Image": self.image()}, **template},
            "Mode": {"Replicated": {"Replicas": replicas}}})

    def scale(self, name, replicas):
        service = self.call("GET", f"/services/{name}")
        service["Spec"]["Mode"]["Replicated"]["Replicas"] = replicas
        self.call("POST", f"/services/{name}/update?version={service['Version']['Index']}", service["Spec"])


def wait_for(what, holds, poll_s=POLL_S):
    limit = time.monotonic() + STEP_LIMIT_S
    while not holds():
        if time.monotonic() > limit:
            raise TimeoutError(f"{what}: not within {STEP_LIMIT_S} s")
        time.sleep(poll_s)


def timed(action, what, holds, poll_s=POLL_S):
    begun = time.monotonic()
    action()
    wait_for(what, holds, poll_s)
    return time.monotonic() - begun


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


def remove(engine, name):
    engine.call("DELETE", f"/services/{name}")
    wait_for("all containers gone", lambda: containers() == 0, 0.02)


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
    printed = inside(1, script if seccomp else script.replace(" --seccomp", ""))
    return int(printed.split()[-1]) / 1e9


def start_one(engine, options, seccomp):
    """(a) create to Running, one replica, image local."""
    skep_s, ctr_s = [], []
    container = {"Image": engine.image()} | ({} if seccomp else {"Privileges": {"Seccomp": {"Mode": "unconfined"}}})
    for run in range(options.runs):
        name = f"one{run}"
        skep_s.append(timed(lambda: engine.create(name, 1, ContainerSpec=container), "one replica",
                            lambda: engine.running(name) == 1))
        remove(engine, name)
        ctr_s.append(ctr_start(1, seccomp))
    return skep_s, ctr_s


def start_on_overlay(engine, options):
    """(a) on one worker, alternating: no overlay, an overlay that the node has, one that it must create."""
    def start(name, network):
        template = {"Placement": {"Constraints": [f"node.hostname==node{options.nodes}"]},
                    "Networks": [{"Target": network}] if network else []}
        return timed(lambda: engine.create(name, 1, **template), name, lambda: engine.running(name) == 1)

    for network in ("present", "absent"):
        engine.call("POST", "/networks/create", {"Name": network, "Driver": "overlay"})
    start("resident", "present")
    before = inside(options.nodes, NETWORK_OBJECTS)
    seconds = {None: [], "present": [], "absent": []}
    for _ in range(options.runs):
        for network in random.sample(list(seconds), len(seconds)):
            seconds[network].append(start("timed", network))
            engine.call("DELETE", "/services/timed")
            wait_for("its network gone", lambda: inside(options.nodes, NETWORK_OBJECTS) == before, 0.05)
    remove(engine, "resident")
    return seconds.values()


def start_with_files(engine, options):
    """(a) on one worker, alternating: without files, and with two secrets and a config."""
    def reference(noun, name):
        made = engine.call("POST", f"/{noun.lower()}s/create", {"Name": name, "Data": "A" * 4096})
        return {f"{noun}ID": made["ID"], f"{noun}Name": name, "File": {"Name": name, "UID": "0", "GID": "0", "Mode": 0o444}}

    files = {"Secrets": [reference("Secret", "one"), reference("Secret", "two")], "Configs": [reference("Config", "site")]}
    seconds = [], []
    for _ in range(20 * options.runs):  # the difference is small beside the noise
        for with_files in random.sample((False, True), 2):
            template = {"ContainerSpec": {"Image": engine.image()} | (files if with_files else {}),
                        "Placement": {"Constraints": [f"node.hostname==node{options.nodes}"]}}
            seconds[with_files].append(timed(lambda: engine.create("timed", 1, **template), "one replica",
                                             lambda: engine.running("timed") == 1))
            remove(engine, "timed")
    return seconds


def scale_many(engine, options):
    """(b) 1 to many over all nodes, and (c) back to one container."""
    up_s, down_s, ctr_s = [], [], []
    for run in range(options.scale_runs):
        name = f"many{run}"
        engine.create(name, 1)
        wait_for("the first replica", lambda: engine.running(name) == 1)
        up_s.append(timed(lambda: engine.scale(name, options.replicas), "scaling up",
                          lambda: engine.running(name) == options.replicas))
        # Count in the kernel: a task that was told to stop may still have a container.
        down_s.append(timed(lambda: engine.scale(name, 1), "scaling down",
                            lambda: containers() == 1, 0.005))
        remove(engine, name)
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


def health_checks(engine, options):
    """(e) on a worker: CPU seconds of a probe, and of `ctr task exec`; seconds from the first good probe to an answer."""
    def start(ports=(), **check):
        engine.call("POST", "/services/create", {"Name": "checked", "EndpointSpec": {"Ports": ports}, "TaskTemplate": {
            "ContainerSpec": {"Image": engine.image(), "Healthcheck": check},
            "Placement": {"Constraints": [f"node.hostname==node{options.nodes}"]}}})
        wait_for("a healthy task", lambda: engine.running("checked") == 1, 0.2)
        return engine.tasks("checked")[0]["Status"]["ContainerStatus"]

    def cost(container, work):
        script = PROBE_COST.replace("PID", str(container["PID"])).replace("WORK", work)
        ticks, probes = map(int, inside(options.nodes, script).split())
        remove(engine, "checked")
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
        state = Engine(f"{DIR}/node{options.nodes}/skep.sock").call("GET", f"/containers/{container['ContainerID']}/json")["State"]
        traffic_s.append(answered - datetime.datetime.fromisoformat(state["Health"]["Log"][0]["End"]).timestamp())
        remove(engine, "checked")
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
    pids = tree_of(processes(node)["skepd"][0])
    figures = [memory_of(pid) for pid in pids]
    return sum(pss for pss, _ in figures), sum(rss for _, rss in figures), len(pids)


def row(name, seconds, peer=None):
    def spread(values):
        return f"{statistics.median(values) * 1e3:8.0f}  ({min(values) * 1e3:.0f}-{max(values) * 1e3:.0f})"
    ratio = f"{statistics.median(seconds) / statistics.median(peer):6.2f}" if peer else "     -"
    print(f"{name:38} {spread(seconds):>24} {spread(peer) if peer else '-':>24} {ratio}  n={len(seconds)}")


def median_difference(seconds, baseline):
    """Milliseconds: the median of the differences within pairs, and the ends of its 95 % confidence interval."""
    differences = sorted((one - other) * 1e3 for one, other in zip(seconds, baseline))
    outside = max(0, int(len(differences) / 2 - 0.98 * len(differences) ** 0.5))  # by the sign test
    return statistics.median(differences), differences[outside], differences[-1 - outside]


def measure(options):
    engine = Engine(f"{DIR}/node1/skep.sock")
    for node in range(1, options.nodes + 1):
        inside(node, f"ctr -n k8s.io images pull --hosts-dir {DIR}/node{node}/certs.d {IMAGE} >/dev/null")
    engine.create("warm", options.nodes * 2)
    wait_for("warming up", lambda: engine.running("warm") == options.nodes * 2)
    remove(engine, "warm")
    ctr_start(1)
    one, one_ctr = start_one(engine, options, seccomp=True)
    unconfined, unconfined_ctr = start_one(engine, options, seccomp=False)
    plain, present, absent = start_on_overlay(engine, options)
    bare, with_files = start_with_files(engine, options)
    up, down, many_ctr = scale_many(engine, options)
    probe, ctr_exec, traffic = health_checks(engine, options)
    pss, rss, count = idle_memory(options.nodes, options.idle_minutes)
    print(f"\n{os.cpu_count()} cores, load {' '.join(f'{x:.1f}' for x in os.getloadavg())}, {options.nodes} nodes")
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
    if os.geteuid() != 0:
        sys.exit("bench: the playground needs root")
    try:
        playground("up", "--nodes", str(options.nodes), stdout=sys.stderr)
        measure(options)
    finally:
        if not options.keep:
            playground("down", stdout=sys.stderr)


if __name__ == "__main__":
    main()
