"""Measures a running skepd from outside: its CPU time, its memory and the stalls of its event loop.

A high-priority process sends `/_ping` every 10 ms, which the loop answers. So a stall is seen, less at most that period,
whether it is one handler or many. The kernel tells how much of it the loop spent waiting for a core.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import multiprocessing
import os
import signal
import socket
import subprocess
import time

from harness import Node

PERIOD_S = 0.01
# One answered ping, in seconds. `own_stall` is without the wait for a core.
Sample = collections.namedtuple("Sample", "at cpu stall own_stall")


def cpu_s(pid):
    """The processor time of all threads. The clock's number is that of clock_getcpuclockid(3)."""
    return time.clock_gettime(~pid << 3 | 2)


def loop_s(pid):
    """How long the main thread has run, and how long it has waited for a core."""
    with open(f"/proc/{pid}/schedstat", "rb", buffering=0) as file:
        return [int(ns) / 1e9 for ns in file.read().split()[:2]]


def probe(node, pid, pipe):
    """Pings for ever. Sends all samples whenever the pipe asks."""
    os.nice(-20)
    api = socket.socket(socket.AF_UNIX)
    api.connect(str(Node(node).socket))
    samples = []
    while True:
        ran, waited = loop_s(pid)
        sent = time.monotonic()
        api.sendall(b"GET /_ping HTTP/1.1\r\nHost: skep\r\n\r\n")
        while not (part := api.recv(4096)).endswith(b"OK"):
            if not part:
                return
        now = time.monotonic()
        has_run, has_waited = loop_s(pid)
        stall = now - sent
        own_stall = min(stall, max(has_run - ran, stall - (has_waited - waited)))
        samples.append(Sample(now, cpu_s(pid), stall, own_stall))
        if pipe.poll(PERIOD_S) and pipe.recv():
            pipe.send(samples)


class Watch:
    """Watches the node's skepd until it is closed. With `perf_file`, also records a profile of its loop."""

    def __init__(self, node, perf_file=None):
        self.pid = Node(node).pid()
        with open(f"/proc/{self.pid}/clear_refs", "w") as file:
            file.write("5")  # resets the peak of its memory
        self.perf = perf_file and subprocess.Popen(
            ["perf", "record", "--quiet", "--no-bpf-event", "-F", "499", "-k", "monotonic", "-t", str(self.pid),
             "-o", perf_file])
        self.pipe, other_end = multiprocessing.Pipe()
        self.prober = multiprocessing.Process(target=probe, args=(node, self.pid, other_end), daemon=True)
        self.prober.start()
        other_end.close()
        self.samples()  # the first ping is answered
        self.cpu_before, self.loop_before = cpu_s(self.pid), loop_s(self.pid)[0]

    def samples(self):
        self.pipe.send(True)
        if not self.pipe.poll(120):
            raise TimeoutError("skepd answers no ping")
        return self.pipe.recv()

    def figures(self):
        samples = self.samples()
        with open(f"/proc/{self.pid}/status") as file:
            megabytes = {line[:5]: int(line.split()[1]) * 1024 / 1e6 for line in file if line.startswith("Vm")}
        longest = max(samples, key=lambda one: one.own_stall)
        window = {"stall_at": f"{longest.at - longest.stall:.3f},{longest.at:.3f}"} if self.perf else {}
        return {"cpu_s": cpu_s(self.pid) - self.cpu_before, "loop_s": loop_s(self.pid)[0] - self.loop_before,
                "rss_MB": megabytes["VmRSS"], "peak_MB": megabytes["VmHWM"],
                "stall_ms": 1e3 * max(one.stall for one in samples),
                "own_ms": 1e3 * longest.own_stall, **window}

    def close(self):
        self.prober.kill()
        self.prober.join()
        if self.perf:
            self.perf.send_signal(signal.SIGINT)
            self.perf.wait()
