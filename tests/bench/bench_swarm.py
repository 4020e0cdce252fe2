#!/usr/bin/env python3
"""The README's comparison with Docker Swarm: a service starts, is updated, and loses a node.

Both clusters are those of bench_containers.py, with default settings and with the image on each node. They take turns.
A time runs from the request, or the cut of a worker's link, until the manager lists all tasks as running.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import time

from bench_containers import IMAGE, docker, enter_namespaces, start_engines, tasks
from bench_start import row
from group import call, machine, playground, wait_for

REPLICAS = 9
STEPS = (f"start {REPLICAS} replicas", "update them one by one", "replace those of a lost node")


def running(manager):
    return {task["ID"]: task["NodeID"] for task in tasks(manager, "web")
            if task["Status"]["State"] == task["DesiredState"] == "running"}


def one_round(manager):
    """Yields the seconds of each step."""
    def until_running(without, action, *words):
        begun = time.monotonic()
        action(*words)
        wait_for("the tasks", lambda: len(running(manager).keys() - without) == REPLICAS)
        return time.monotonic() - begun

    yield until_running((), docker, manager, *f"service create -d --name web --replicas {REPLICAS} --no-resolve-image "
                                              f"--stop-signal KILL {IMAGE} sleep 1d".split())
    yield until_running(running(manager), docker, manager, *"service update -d --env-add NEW=1 web".split())
    worker = manager + 2
    lost = call(worker, "GET", "/info")["Swarm"]["NodeID"]
    yield until_running([task for task, node in running(manager).items() if node == lost], playground, "cut", worker)
    playground("heal", worker)
    docker(manager, "service", "rm", "web")
    wait_for("the node", lambda: call(manager, "GET", f"/nodes/{lost}")["Status"]["State"] == "ready")
    wait_for("their end", lambda: not any(call(node, "GET", "/containers/json") for node in range(manager, worker + 1)))


parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--rounds", type=int, default=3)
options = parser.parse_args()
enter_namespaces()
rounds = {manager: [] for manager in start_engines()}
for _ in range(options.rounds):
    for manager, own in rounds.items():
        own.append(list(one_round(manager)))
print(f"{'milliseconds: median (least-most)':38} {'skep':>24} {'Swarm':>24}  ratio")
for index, step in enumerate(STEPS):
    row(step, *([one[index] for one in own] for own in rounds.values()))
print(machine())
