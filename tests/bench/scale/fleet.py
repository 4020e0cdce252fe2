"""Gives a playground thousands of light agents, and tells what they see.

The playground's own nodes are drained, so all tasks go to the agents. Those run in the namespace of the playground's
bridge, each with its own address. main.cpp lists their commands, and light_agent.hpp their counts.

SPDX-License-Identifier: Apache-2.0
"""
import json
import subprocess
import time
import types

from harness import FROM_OUTSIDE, TREE, Engine, Lost, Node, node1
from traffic import OUTSIDE_ADDRESS

PROGRAM = TREE / "out/bin/light_agents"
SUBNET, FIRST_ADDRESS = "198.18.0.0/16", "198.18.0.1"  # reserved for benchmarks


class Missed(Exception):
    """The cluster hasn't done what was expected."""


def expiries(node):
    """How many leases have run out at this manager."""
    lines = Engine(Node(node).socket, 60).text("/metrics").splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("skep_lease_expiries_total"))


class Fleet:
    def __init__(self, nodes, managers):
        """Takes the numbers of all the playground's nodes, and of its managers. Node 1 must be one."""
        self.deadline = time.monotonic() + 60  # of all waits, until it is set again
        self.counts = None  # the last answer
        subprocess.run([*FROM_OUTSIDE, "ip", "address", "add", SUBNET, "dev", "lo"], check=True)
        self.ids = {node: Node(node).get("/info")["Swarm"]["NodeID"] for node in nodes}
        for node in nodes:
            Node(node).run("ip route add", SUBNET, "via", OUTSIDE_ADDRESS)
            self.set_role(1, node, "manager" if node in managers else "worker")
        self.until(lambda: all(self.votes(1, node) for node in managers))
        addresses = [self.manager_status(1, node)["Addr"] for node in managers]
        self.process = subprocess.Popen([*FROM_OUTSIDE, PROGRAM, FIRST_ADDRESS, *addresses], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def set_role(self, asked, node, role):
        with Node(asked).editing(f"/nodes/{self.ids[node]}") as spec:
            spec.update(Role=role, Availability="drain")

    def manager_status(self, asked, node):
        return Node(asked).get(f"/nodes/{self.ids[node]}").get("ManagerStatus") or {}

    def votes(self, asked, node):
        return self.manager_status(asked, node).get("Reachability") == "reachable"

    def ask(self, *command):
        print(*command or ["counts"], file=self.process.stdin, flush=True)
        self.counts = types.SimpleNamespace(**json.loads(self.process.stdout.readline()))
        return self.counts

    def until(self, check):
        """Returns the first true result of `check`. The pauses are a small part of the time that has passed."""
        began, error = time.monotonic(), ""
        while True:
            try:
                if result := check():
                    return result
            except Lost as lost:
                error = f"{lost}; "
            if time.monotonic() > self.deadline:
                raise Missed(f"not in time; {error}the agents have {self.counts and vars(self.counts)}")
            time.sleep(min(0.1, 0.001 + (time.monotonic() - began) / 50))

    def reach(self, **counts):
        """Waits until the agents have these counts, and all their reports are committed."""
        self.until(lambda: counts.items() <= vars(self.ask()).items() and not self.ask("reporting").reporting)

    def join(self, count):
        self.ask("join", count, node1.get("/swarm")["JoinTokens"]["Worker"])
        self.reach(synced=count)

    def received_bytes(self):
        """All that has reached the agents, with the headers of TLS, TCP and Ethernet."""
        with open(f"/proc/{self.process.pid}/net/dev") as file:
            return next(int(line.split()[1]) for line in file if "skep-br0:" in line)

    def close(self):
        self.process.kill()
        self.process.wait()
