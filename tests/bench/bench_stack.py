#!/usr/bin/env python3
"""A stack of 20 services, deployed by `skep stack deploy` on skep and by `docker stack deploy` on Swarm.

The clusters are those of bench_containers.py, with the image on each node, and take turns. Neither client looks the tag
up. The first time runs from the command's start until the manager lists all tasks as running. The second is the
whole command, for the same file; skep's also checks that all services are up.

SPDX-License-Identifier: Apache-2.0
"""
import json

from bench_containers import HEADING, compare_with_swarm, start_engines
from harness import BUSYBOX, node1
from measuring import machine, poll, timed

ROUNDS = 3
SERVICES = 20
FILE = json.dumps({"version": "3.8", "services": {
    f"s{number}": {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL"} for number in range(SERVICES)}})


def one_round(nodes, number):
    manager, deploy = nodes[0], f"stack deploy -c - --resolve-image=never round{number}"
    client, detach = (manager.skep, ["--detach"]) if manager == node1 else (manager.docker, [])
    yield timed(lambda: client(deploy, *detach, input=FILE), lambda: manager.count_running() == SERVICES)
    yield timed(lambda: client(deploy, input=FILE))
    client(f"stack rm round{number}")
    poll(lambda: not any(node.get("/containers/json?all=1") for node in nodes))


clusters = start_engines()
print(HEADING)
compare_with_swarm(clusters, ROUNDS, (f"{SERVICES} services run (goal 0.33)", "an unchanged deploy (goal 200)"), one_round)
print(machine())
