#!/usr/bin/env python3
"""skep and Docker Swarm side by side, each with three managers.

Both clusters are those of bench_containers.py, with default settings and with the image on each node. They take turns.
A time runs from the request, or the cut of a node's link, until the leader lists the result. A ratio is skep's figure
divided by Swarm's, so the goal 0.25 means four times as fast.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import pathlib
import time

from bench_containers import HEADING, compare_with_swarm, start_engines
from harness import BUSYBOX, Node, run, service_spec
from measuring import machine, poll, row, timed
from throughput import overlay_and_hand_made

REPLICAS = 9
SCALED_REPLICAS = 50
SERVICES = 1000
CREATE_ROUNDS = 10
LIST_ROUNDS = 15
IDLE_WINDOW_S = 20


def reachable_managers(manager):
    return sum(one.get("ManagerStatus", {}).get("Reachability") == "reachable" and one["Status"]["State"] == "ready"
               for one in manager.get("/nodes"))


def leader_and_follower(nodes):
    """Waits until all nodes are managers that work. The leader's client keeps its connection."""
    for node in nodes:
        poll(lambda: reachable_managers(node), len(nodes))
    name = next(one["Description"]["Hostname"] for one in nodes[0].get("/nodes") if one["ManagerStatus"].get("Leader"))
    leader, *_, follower = sorted(nodes, key=lambda node: node.name != name)
    return Node(leader.number, keep_alive=True), follower


def processes(node, pattern):
    """The folders in /proc of the node's programs whose name matches."""
    pids = run("pgrep", "--ns", node.pid("containerd"), "--nslist", "net", "-x", pattern).split()
    return [pathlib.Path("/proc", pid) for pid in pids]


def idle(clusters, rounds):
    """The leaders, at the same time. Processor time includes skepd's helper processes, and neither side's containerd.

    PSS divides the program's code among the three nodes, which share this machine. RSS is what a node on its own would have.
    """
    leaders = [leader_and_follower(nodes)[0] for nodes in clusters]

    def used(node):
        threads = [path.read_text().split() for process in processes(node, "dockerd|skepd|skep-.*") for path in process.glob("task/*/schedstat")]
        return sum(int(one[0]) for one in threads) / 1e9, sum(int(one[2]) for one in threads)

    def memory_mb(node, field):
        return int((processes(node, "dockerd|skepd")[0] / "smaps_rollup").read_text().split(f"\n{field}:")[1].split()[0]) / 1024

    def window():
        before = list(map(used, leaders))
        time.sleep(IDLE_WINDOW_S)
        return [[*((new - old) / IDLE_WINDOW_S for old, new in zip(earlier, used(node))), memory_mb(node, "Pss"), memory_mb(node, "Rss")]
                for node, earlier in zip(leaders, before)]

    window()  # the joins have just ended
    windows = [window() for _ in range(rounds)]
    for index, (name, factor) in enumerate((("idle: µs of CPU a second (goal 0.5)", 1e6), ("idle: wake-ups a second", 1),
                                            ("idle: MB, PSS (goal 30 MB)", 1), ("idle: MB, RSS", 1))):
        row(name, *([one[index] for one in own] for own in zip(*windows)), factor=factor)


def tasks(clusters, rounds):
    def one_round(nodes, _):
        leader, follower = leader_and_follower(nodes)

        def running():
            return {task["ID"]: task["NodeID"] for task in leader.running("web")}

        def until_running(action, command, without=(), replicas=REPLICAS):
            return timed(lambda: action(command), lambda: len(running().keys() - without) == replicas)

        def create(replicas):
            return until_running(leader.docker, f"service create -d --name web --replicas {replicas} --no-resolve-image "
                                                f"--stop-signal KILL {BUSYBOX} sleep 1d", replicas=replicas)

        def remove():
            leader_and_follower(nodes)[0].docker("service rm web")
            poll(lambda: not any(node.get("/containers/json?all=1") for node in nodes))

        create(1)
        yield until_running(leader.docker, f"service scale -d web={SCALED_REPLICAS}", replicas=SCALED_REPLICAS)
        remove()
        yield create(REPLICAS)
        yield until_running(leader.docker, "service update -d --env-add NEW=1 web", running())
        lost = follower.swarm()["NodeID"]
        yield until_running(follower.playground, "cut", [task for task, node in running().items() if node == lost])
        follower.playground("heal")
        remove()

    compare_with_swarm(clusters, rounds, (f"scale from 1 to {SCALED_REPLICAS} (goal 0.2)", f"start {REPLICAS} replicas",
                                          "update them one by one", "replace those of a lost node"), one_round)


def join(clusters, rounds):
    def one_round(nodes, _):
        leader, node = leader_and_follower(nodes)
        leader.docker("node demote", node.name)
        poll(lambda: not node.swarm()["ControlAvailable"] and "ManagerStatus" not in leader.get(f"/nodes/{node.name}"))
        poll(lambda: node.docker("swarm leave"))
        poll(lambda: leader.docker("node rm --force", node.name))
        request = {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": node.address, "RemoteAddrs": [f"{leader.address}:2377"],
                   "JoinToken": leader.get("/swarm")["JoinTokens"]["Manager"]}
        yield timed(lambda: node.post("/swarm/join", request), lambda: reachable_managers(leader) == len(nodes), every_s=0.005)

    compare_with_swarm(clusters, 2 * rounds + 1, ["a manager joins (goal 0.33)"], one_round)


def overlay(clusters, _):
    ours, by_hand = overlay_and_hand_made(*clusters[0][:2], rounds=25)
    row("Mbit/s: overlay, bare VXLAN (goal 0.95)", ours, by_hand, factor=1e-6)


def services(clusters, _):
    """The services have no replicas, and the client doesn't parse the lists, so only the managers' work counts."""
    each = SERVICES // CREATE_ROUNDS

    def create(nodes, number):
        leader = leader_and_follower(nodes)[0]
        yield timed(lambda: [leader.post("/services/create", service_spec(f"s{number}_{one}", 0)) for one in range(each)])

    def list_all(nodes, _):
        leader = leader_and_follower(nodes)[0]
        for path in ("/services", "/services?status=true"):
            yield timed(lambda: leader.api.text(path))

    compare_with_swarm(clusters, CREATE_ROUNDS, [f"create {each} services (goal 0.25)"], create)
    compare_with_swarm(clusters, LIST_ROUNDS, [f"list {SERVICES} services (goal 0.33)", "with their status (goal 0.33)"], list_all)


def main():
    parts = {part.__name__: part for part in (idle, overlay, tasks, join, services)}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    options = parser.parse_args()
    clusters = start_engines()
    for manager, *others in clusters:
        manager.docker("node promote", *(node.name for node in others))
    print(HEADING)
    for name in options.only:
        parts[name](clusters, options.rounds)
    print(machine())


if __name__ == "__main__":
    main()
