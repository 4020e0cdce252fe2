#!/usr/bin/env python3
"""The README's comparison with Docker Swarm: a service starts, is updated, and loses a node.

Both clusters are those of bench_containers.py, with default settings and with the image on each node. They take turns.
A time runs from the request, or the cut of a worker's link, until the manager lists all tasks as running.

SPDX-License-Identifier: Apache-2.0
"""
from bench_containers import compare_with_swarm
from harness import BUSYBOX
from measuring import poll, timed

REPLICAS = 9
STEPS = (f"start {REPLICAS} replicas", "update them one by one", "replace those of a lost node")


def one_round(nodes, _):
    manager, worker = nodes[0], nodes[-1]

    def running():
        return {task["ID"]: task["NodeID"] for task in manager.running("web")}

    def until_running(without, action, command):
        return timed(lambda: action(command), lambda: len(running().keys() - without) == REPLICAS)

    yield until_running((), manager.docker, f"service create -d --name web --replicas {REPLICAS} --no-resolve-image "
                                            f"--stop-signal KILL {BUSYBOX} sleep 1d")
    yield until_running(running(), manager.docker, "service update -d --env-add NEW=1 web")
    lost = worker.swarm()["NodeID"]
    yield until_running([task for task, node in running().items() if node == lost], worker.playground, "cut")
    worker.playground("heal")
    manager.docker("service rm web")
    poll(lambda: manager.state_of(worker), "ready")
    poll(lambda: not any(node.get("/containers/json") for node in nodes))


compare_with_swarm(__doc__, STEPS, one_round)
