#!/usr/bin/env python3
"""A stack of 20 services, deployed by `skep stack deploy` on skep and by `docker stack deploy` on Swarm.

The clusters are those of bench_containers.py, with the image on each node, and take turns. Neither client looks the tag
up. The first time runs from the command's start until the manager lists all tasks as running. The second is the
whole command, for the same file; skep's also checks that all services are up.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import json
import subprocess
import time

from bench_containers import IMAGE, enter_namespaces, start_engines
from bench_start import row
from group import SKEP, call, machine, sock, wait_for

SERVICES = 20
FILE = json.dumps({"version": "3.8", "services": {
    f"s{number}": {"image": IMAGE, "command": "sleep 1d", "stop_signal": "KILL"} for number in range(SERVICES)}})


def one_round(manager, name):
    """Yields the seconds of both deploys."""
    def stack(*words):
        subprocess.run([SKEP if manager == 1 else "docker", "-H", f"unix://{sock(manager)}", "stack", *words, name],
                       input=FILE, text=True, capture_output=True, check=True)

    begun = time.monotonic()
    stack("deploy", "-c", "-", "--resolve-image=never", *["--detach"] * (manager == 1))
    wait_for("the tasks", lambda: sum(task["Status"]["State"] == task["DesiredState"] == "running"
                                      for task in call(manager, "GET", "/tasks")) == SERVICES)
    yield time.monotonic() - begun
    begun = time.monotonic()
    stack("deploy", "-c", "-", "--resolve-image=never")
    yield time.monotonic() - begun
    stack("rm")
    wait_for("their end", lambda: not any(call(node, "GET", "/containers/json?all=1") for node in range(manager, manager + 3)))


parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--rounds", type=int, default=3)
options = parser.parse_args()
enter_namespaces()
rounds = {manager: [] for manager in start_engines()}
for number in range(options.rounds):
    for manager, own in rounds.items():
        own.append(list(one_round(manager, f"round{number}")))
print(f"{'milliseconds: median (least-most)':38} {'skep':>24} {'Swarm':>24}  ratio")
for index, step in enumerate((f"{SERVICES} services run (goal 0.33)", "an unchanged deploy (goal 200)")):
    row(step, *([one[index] for one in own] for own in rounds.values()))
print(machine())
