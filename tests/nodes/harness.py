"""A playground's cluster and nodes as objects, and the one way to wait for a state.

Every command either succeeds and returns its output, or fails the test. A test that expects a failure names the
message, as in `node.docker("rm web", fails="is running")`, so that a typing mistake can't pass for the refusal.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import time

from playground import DIR, POLL_S, PREFIX, SKEP, Lost, engine, folder, pid_of
from traffic import address_of

TREE = pathlib.Path(__file__).resolve().parents[2]
# `./dev test` unpacks the client if the machine has none.
DOCKER = shutil.which("docker") or TREE / "out/docker-cli/usr/bin/docker"
# The playground's images. Both are busybox; the first serves /who on port 80.
HTTPD = "httpd:2.4.34"
BUSYBOX = "busybox:1.28.3"
LOG_LINES_SHOWN = 40


def run(*arguments, fails=None, timeout_s=120, **options):
    """Returns the program's standard output without the surrounding white space. `options` are subprocess.run's.

    With `fails`, the program must fail, and this regular expression must match in what it printed, which is returned.
    """
    __tracebackhide__ = True
    arguments = [str(one) for one in arguments]
    done = subprocess.run(arguments, text=True, capture_output=True, timeout=timeout_s, **options)
    printed = done.stdout + done.stderr
    outcome = f"`{shlex.join(arguments)}` ended with {done.returncode}: {printed}"
    if fails is None:
        assert done.returncode == 0, outcome
        return done.stdout.strip()
    assert done.returncode != 0 and re.search(fails, printed), outcome
    return printed.strip()


def eventually(probe, *wanted, within_s=60):
    """Calls `probe` until it returns `wanted`, or any true value if none is given. Returns that value.

    A failed assertion, command or request in `probe` means "not yet". At the deadline it fails the test.
    """
    __tracebackhide__ = True
    deadline = time.monotonic() + within_s
    while True:
        try:
            found = probe()
            assert (found == wanted[0] if wanted else found), f"still {found!r} after {within_s} s"
            return found
        except (AssertionError, Lost):
            if time.monotonic() > deadline:
                raise
        time.sleep(2 * POLL_S)


def playground(command, *arguments, **options):
    return run(SKEP, "playground", command, "--dir", DIR, *arguments, **options)


def log_tails():
    """(title, last lines) of each node's skepd.log."""
    return [(f"the log of {log.parent.name}", "\n".join(log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]))
            for log in sorted(pathlib.Path(DIR).glob("*/skepd.log"))]


class Node:
    """One machine. A `command` is split as a shell would, further arguments are not, and `options` are those of run()."""

    def __init__(self, number):
        self.number = number
        self.name = f"{PREFIX}{number}"
        self.address = address_of(number)
        self.folder = pathlib.Path(folder(number))  # holds skepd.toml, skepd.log, data/ and run/
        self.host = f"unix://{self.folder}/skep.sock"
        self.api = engine(number, timeout=30)

    def docker(self, command, *arguments, **options):
        return run(DOCKER, "-H", self.host, *shlex.split(command), *arguments, **options)

    def skep(self, command, *arguments, **options):
        return run(SKEP, "-H", self.host, *shlex.split(command), *arguments, **options)

    def shell(self, script, **options):
        """Runs a script as root on the node, with its network, mounts and processes."""
        return playground("exec", self.number, "--", "sh", "-c", script, **options)

    def get(self, path):
        """The Engine API's answer, which must be 200."""
        status, answer = self.api.call("GET", path)
        assert status == 200, answer
        return answer

    def tasks(self, service, state=None):
        """The service's tasks as this manager lists them, optionally only those that are in `state`."""
        tasks = self.get("/tasks?filters=" + json.dumps({"service": [service]}, separators=",:"))
        return [task for task in tasks if state in (None, task["Status"]["State"])]

    def playground(self, command, *arguments, **options):
        """`skep playground COMMAND` for this node: crash, kill, start, pause, resume, cut or heal."""
        return playground(command, self.number, *arguments, **options)

    def stop_skepd(self):
        """Stops skepd as systemd does. The containers go on."""
        pid = pid_of(self.number, "skepd")
        assert pid, f"{self.name} runs no skepd"
        os.kill(pid, signal.SIGTERM)
        eventually(lambda: pid_of(self.number, "skepd"), 0)


class Cluster:
    """A new playground, which replaces the last one. `options` are those of `skep playground up`."""

    def __init__(self, nodes=3, *options):
        self.remove()
        playground("up", "--hostname-prefix", PREFIX, "--nodes", nodes, *options)
        self.nodes = [Node(number) for number in range(1, nodes + 1)]

    @staticmethod
    def remove():
        playground("down")

    def __getitem__(self, number):
        """Nodes count from 1, as their names do."""
        return self.nodes[number - 1]

    def __iter__(self):
        return iter(self.nodes)

    def node_of(self, task):
        name = self[1].get(f"/nodes/{task['NodeID']}")["Description"]["Hostname"]
        return self[int(name.removeprefix(PREFIX))]

    def wait_until_ready(self):
        eventually(lambda: [one["Status"]["State"] for one in self[1].get("/nodes")], ["ready"] * len(self.nodes))
