#!/usr/bin/env python3
"""Measures long lists: their time, skepd's processor time and memory, and the event loop's longest stall.

One skepd of each build runs on loopback in a private network namespace, without containerd and drained, so all tasks
stay pending. Each gets 1 000 services as the docker client sends them, on one overlay network; then they are scaled to
100 000 tasks. The builds alternate within each round. The client discards what it reads, and parses nothing.

The stall is the longest that a second client, in its own process, waited for /_ping during a list; on a busy machine
that includes waiting for a processor. Memory is the largest growth of the resident size during one list.

    ./dev bench api --against OTHER_CLONE/out/bin

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import contextlib
import glob
import multiprocessing
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from harness import BIN, Engine, eventually
from measuring import isolate

TIMEOUT_S = 120
SERVICE_ROUNDS = 10  # for each round of tasks, since they are quick


def spec(number, replicas):
    update = {"Parallelism": 1, "Delay": 0, "FailureAction": "pause", "Monitor": 5 * 10**9, "MaxFailureRatio": 0,
              "Order": "stop-first"}
    container = {"Image": "httpd:2.4.34@sha256:" + "5" * 64, "Env": ["MODE=bench", f"NUMBER={number}"], "Init": False,
                 "DNSConfig": {}, "Labels": {"com.docker.stack.namespace": "bench"}}
    return {"Name": f"bench_{number}", "Labels": {"com.docker.stack.namespace": "bench"},
            "TaskTemplate": {"ContainerSpec": container, "Resources": {"Limits": {}, "Reservations": {}},
                             "Placement": {}, "Networks": [{"Target": "bench"}], "ForceUpdate": 0},
            "Mode": {"Replicated": {"Replicas": replicas}}, "UpdateConfig": update, "EndpointSpec": {"Mode": "vip"}}


def connect(path):
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(TIMEOUT_S)
    client.connect(path)
    return client


def ping_until_told(path, pipe):
    longest = 0
    with connect(path) as client:
        pipe.send("ready")
        while not pipe.poll(0.001):
            begin = time.perf_counter()
            client.sendall(b"HEAD /_ping HTTP/1.1\r\nHost: skep\r\n\r\n")
            client.recv(4096)
            longest = max(longest, time.perf_counter() - begin)
    pipe.send(longest)


class Side:
    def __init__(self, name, programs, stack):
        self.name = name
        place = stack.enter_context(tempfile.TemporaryDirectory(prefix="skep-bench-api-", dir="/var/tmp"))
        self.path = place + "/run/skep.sock"
        number = 1 + (name != "ours")
        with open(place + "/skepd.toml", "w") as out:
            out.write(f'[plugins.runtime-containerd]\npath = "runtime-containerd.so"\n'
                      f'config.address = "{place}/no-containerd.sock"\n[plugins.net-bridge]\npath = "net-bridge.so"\n'
                      f'config.bridge = "skep{number}"\nconfig.subnet = "172.30.{number}.0/24"\n'
                      '[plugins.net-vxlan]\nenabled = false\n')  # the daemons share one network namespace
        # Audit lines are written at any log level, and would bury the results.
        log = stack.enter_context(subprocess.Popen(["grep", "--line-buffered", "-vF", "[audit]"], stdin=subprocess.PIPE))
        stack.callback(log.terminate)  # skepd's helpers may hold the pipe open
        self.daemon = stack.enter_context(subprocess.Popen(
            [f"{programs}/skepd", "--config", place + "/skepd.toml", "--data-dir", place + "/data", "--run-dir",
             place + "/run", "--log-level", "error"], stdout=log.stdin, stderr=log.stdin))
        stack.callback(self.daemon.terminate)
        eventually(lambda: os.path.exists(self.path), within_s=TIMEOUT_S)
        self.engine = Engine(self.path, TIMEOUT_S)
        address = f"127.0.0.1:{2370 + number}"
        self.post("/swarm/init", {"ListenAddr": address, "AdvertiseAddr": address, "Availability": "drain"})
        self.post("/networks/create", {"Name": "bench", "Driver": "overlay",
                                       "IPAM": {"Config": [{"Subnet": "10.128.0.0/11"}]}})

    def post(self, path, body):
        self.engine.change("POST", path, body)

    def scale(self, replicas):
        for service in self.engine.get("/services"):
            service["Spec"]["Mode"]["Replicated"]["Replicas"] = replicas
            self.post(f"/services/{service['ID']}/update?version={service['Version']['Index']}", service["Spec"])

    def processor_s(self, thread="*"):
        paths = glob.glob(f"/proc/{self.daemon.pid}/task/{thread}/schedstat")
        return sum(int(open(path).read().split()[0]) for path in paths) / 1e9

    def peak_mb(self):
        with open(f"/proc/{self.daemon.pid}/status") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) / 1024

    def fetch(self, target):
        """Returns the answer's size."""
        buffer = bytearray(1 << 20)
        with connect(self.path) as client:
            client.sendall(f"GET {target} HTTP/1.1\r\nHost: skep\r\nConnection: close\r\n\r\n".encode())
            size = client.recv_into(buffer)
            if not buffer.startswith(b"HTTP/1.1 200"):
                sys.exit(f"bench: {self.name}: GET {target}: {bytes(buffer[:size])}")
            while count := client.recv_into(buffer):
                size += count
        return size

    def measure(self, target):
        """Lists twice, so that the pings don't count as the list's processor time."""
        with open(f"/proc/{self.daemon.pid}/clear_refs", "w") as out:
            out.write("5")  # resets the peak
        memory, used, on_loop = self.peak_mb(), self.processor_s(), self.processor_s(self.daemon.pid)
        begin = time.perf_counter()
        size = self.fetch(target)
        got = {"time": time.perf_counter() - begin, "size": size, "processor": self.processor_s() - used,
               "loop": self.processor_s(self.daemon.pid) - on_loop, "memory": self.peak_mb() - memory}
        pipe, other_end = multiprocessing.Pipe()
        pinger = multiprocessing.Process(target=ping_until_told, args=(self.path, other_end), daemon=True)
        pinger.start()
        other_end.close()
        pipe.recv()
        self.fetch(target)
        pipe.send("stop")
        got["stall"] = pipe.recv()
        pinger.join()
        return got


def compare(what, target, sides, rounds):
    results = {side.name: [] for side in sides}
    for number in range(rounds):
        for side in sides if number % 2 == 0 else reversed(sides):
            results[side.name].append(side.measure(target))
    print(f"{what}: medians of {rounds} rounds; load {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")
    medians = []
    for name, rows in results.items():
        median = {key: statistics.median(row[key] for row in rows) for key in rows[0]}
        medians.append(median)
        print(f"  {name:5} {median['size'] / 1e6:6.1f} MB in {median['time'] * 1e3:7.1f} ms   "
              f"processor {median['processor'] * 1e3:7.1f} ms, of it on the loop {median['loop'] * 1e3:7.1f}   "
              f"stall {median['stall'] * 1e3:6.1f} ms, at most {max(row['stall'] for row in rows) * 1e3:6.1f}   "
              f"memory +{max(row['memory'] for row in rows):.0f} MB", flush=True)
    if len(medians) == 2:
        print("  ratio", *(f"{key} {medians[0][key] / medians[1][key]:.2f}" for key in ("time", "processor")))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--against", metavar="FOLDER", help="the out/bin of another commit's build")
    parser.add_argument("--services", type=int, default=1000)
    parser.add_argument("--tasks", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    isolate()
    with contextlib.ExitStack() as stack:
        sides = [Side(name, programs, stack) for name, programs in (("ours", BIN), ("other", options.against))
                 if programs]
        for side in sides:
            for number in range(options.services):
                side.post("/services/create", spec(number, 1))
        compare(f"{options.services} services", "/services?status=true", sides, options.rounds * SERVICE_ROUNDS)
        replicas = options.tasks // options.services
        for side in sides:
            side.scale(replicas)
        compare(f"{replicas * options.services} tasks", "/tasks", sides, options.rounds)


if __name__ == "__main__":
    main()
