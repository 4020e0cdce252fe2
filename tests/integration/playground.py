"""Shared by the Python tests: an Engine API client, and inspection of a node's actual state.

lib.sh starts and stops the playground and exports SKEP and SKEP_PLAYGROUND_DIR. `Reality` queries the machine
(containerd, the kernel, the disk), never skepd, so a test can compare the two. A container's name is the SHA-256 of
its task's id.

SPDX-License-Identifier: Apache-2.0
"""
import hashlib
import http.client
import json
import os
import socket
import subprocess
import time

SKEP = os.environ.get("SKEP", "out/bin/skep")
DIR = os.environ.get("SKEP_PLAYGROUND_DIR", "/var/tmp/skep-test")
PREFIX = os.environ.get("SKEP_PLAYGROUND_PREFIX", "node")
NODES = tuple(range(1, 1 + int(os.environ.get("SKEP_PLAYGROUND_NODES", "3"))))
POLL_S = 0.05


def playground(word, *words):
    done = subprocess.run([SKEP, "playground", word, "--dir", DIR, *map(str, words)], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, f"skep playground {word} {words}: {done.stdout}"
    return done.stdout


def node_numbers():
    """Of the playground that is up."""
    with open(os.path.join(DIR, "playground.json")) as file:
        return range(1, 1 + json.load(file)["nodes"])


def folder(node):
    return os.path.join(DIR, f"{PREFIX}{node}")


def pid_of(node, label):
    for line in playground("pids", node).splitlines():
        if line.startswith(label + " "):
            return int(line.rsplit(" ", 1)[1])
    return 0


def wait_until(limit_s, what, check):
    """Polls until `check` returns no complaint. Reports the last complaint on timeout. tests/nodes uses `eventually`."""
    deadline = time.monotonic() + limit_s
    while True:
        complaint = check()
        if not complaint:
            return
        assert time.monotonic() < deadline, f"{what} not within {limit_s} s: {complaint}"
        time.sleep(POLL_S)


class Lost(Exception):
    """No reply arrived: the request may or may not have taken effect."""


class Engine(http.client.HTTPConnection):
    """Uses one connection per request, so a killed daemon leaves no stale connection."""

    def __init__(self, path, timeout=10):
        super().__init__("skep", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)

    def call(self, method, path, body=None):
        """Returns (status, answer). Raises `Lost` if the connection broke or the outcome is unknown."""
        status, text = self.exchange(method, path, body)
        answer = json.loads(text) if text.strip() else {}
        if status >= 500:
            raise Lost(f"{status}: {answer}")
        return status, answer

    def exchange(self, method, path, body=None):
        """Returns (status, bytes), whatever the status. A body is sent as JSON unless it is bytes."""
        try:
            self.request(method, "/v1.41" + path, body if isinstance(body, bytes | None) else json.dumps(body),
                         {"Content-Type": "application/json", "Connection": "close"})
            reply = self.getresponse()
            text = reply.read()
        except (OSError, http.client.HTTPException) as error:
            raise Lost(f"{type(error).__name__}: {error}") from error
        finally:
            self.close()
        return reply.status, text

    def text(self, path):
        status, text = self.exchange("GET", path)
        assert status == 200, f"GET {path}: {status} {text}"
        return text.decode()

    def get(self, path):
        status, answer = self.call("GET", path)
        assert status == 200, f"GET {path}: {status} {answer}"
        return answer


def engine(node=1, timeout=10):
    return Engine(os.path.join(folder(node), "skep.sock"), timeout)


def service_spec(name, replicas, image="httpd:2.4.34"):
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image}},
            "Mode": {"Replicated": {"Replicas": replicas}}}


def container_id(task_id):
    return hashlib.sha256(task_id.encode()).hexdigest()


# One shell per inspection, because entering the node is slow. Each line has a kind, then the object.
LOOK = r"""
ctr -n k8s.io containers ls -q | sed 's/^/container /'
ctr -n k8s.io tasks ls | awk 'NR > 1 {print "process", $1, $3, $2}'
ctr -n k8s.io snapshots ls | awk '$3 == "Active" {print "snapshot", $1}'
ctr -n k8s.io leases ls | awk 'NR > 1 {print "lease", $1}'
ip -o link | awk '{print $2}' | sed -n 's/^\(skv[^@:]*\).*/interface \1/p'
ls "$RUN/netns" 2>/dev/null | sed 's/^/namespace /'
awk '{print $5}' /proc/self/mountinfo | grep "^$RUN/netns/" | sed 's/^/mount /'
awk '{print $5}' /proc/self/mountinfo | grep '^/run/containerd/.*rootfs$' | sed 's/^/rootfs /'
ls "$DATA/containers" 2>/dev/null | sed 's/^/files /'
ls "$DATA/logs" 2>/dev/null | sed 's/^/log /'
ls "$RUN/exec" 2>/dev/null | sed 's/^/exec /'
find "$DATA" -path '*/started/*' | sed 's/^/started /'
ls -d /run/containerd/io.containerd.runtime.v2.task/k8s.io/* 2>/dev/null | sed 's/^/bundle /'
ls -d /sys/fs/cgroup/*/skep/$NODE/* /sys/fs/cgroup/skep/$NODE/* 2>/dev/null |
  while read -r one; do [ -d "$one" ] && echo "cgroup $one"; done
true
"""


class Reality:
    """The objects on one node, by kind: {"container": {...}, "namespace": {...}, ...}."""

    def __init__(self, node):
        place = folder(node)
        script = f"RUN={place}/run DATA={place}/data NODE={PREFIX}{node}\n{LOOK}"
        self.found = {}
        for line in playground("exec", node, "--", "sh", "-c", script).splitlines():
            kind, rest = line.split(" ", 1)
            self.found.setdefault(kind, set()).add(rest)

    def kind(self, kind):
        return self.found.get(kind, set())

    def running(self):
        """{container id: process id} of the containers whose process runs."""
        parts = (line.split() for line in self.kind("process"))
        return {one[0]: int(one[2]) for one in parts if one[1] == "RUNNING"}

    def complaint_if_not_empty(self):
        # A bundle alone is a few files in memory, which containerd removes at its next start.
        left = {kind: sorted(found)[:3] for kind, found in self.found.items() if found and kind != "bundle"}
        if not left and self.kind("bundle"):
            print(f"left to containerd: {len(self.kind('bundle'))} bundles without a task")
        return f"left behind: {left}" if left else ""
