"""What tests/samples/cluster.py and the test of its samples agree on: the paths, the passwords and the clock.

A sample is a tar of ROOT: each node's data folder, the files below, and facts.json, which has what the programs that
made it have answered. Stored data names paths, so a sample is made and opened at the same ones.

SPDX-License-Identifier: Apache-2.0
"""
import json
import pathlib
import time

from clocks import DAY_S, preload_clock, set_clock
from harness import FROM_OUTSIDE, SKEP, TREE, run

SAMPLES = TREE / "tests/samples"
ROOT = pathlib.Path("/srv")
PLAYGROUND = ROOT / "playground"
ARCHIVE, CLIENT, CONTEXT, FACTS, REPOSITORY, SNAPSHOT = (
    ROOT / name for name in ("volume.tar.zst", "client", "ann.dockercontext", "facts.json", "repository", "cluster.snapshot"))
PASSWORD = "correct horse\n"  # of the repository and of the snapshot; the one that backups.py uses
CREATE = "service create -d --no-resolve-image --stop-signal KILL"


def start_at(nodes, unix_time):
    """Starts the nodes, whose skepd must be stopped, with their clocks at this time. Returns how many days that is ahead."""
    days = (unix_time - time.time()) / DAY_S
    preload_clock()
    for node in nodes:
        set_clock(node, days)
        node.playground("start")
    return days


def as_user(node, config, command):
    """Runs `skep` on another machine, with the contexts in the folder `config` and with the node's clock."""
    clock = f"LD_PRELOAD={node.folder.parent}/bin/skep_wrong_clock.so", f"SKEP_CLOCK_OFFSET={node.folder}/clock"
    return run(*FROM_OUTSIDE, "env", f"DOCKER_CONFIG={config}", *clock, SKEP, *command.split())


def whereabouts(manager, replica):
    """The name of the node on which the replica SERVICE.SLOT runs, and the text of its /data/file."""
    service, slot = replica.split(".")
    tasks = [one for one in manager.running(service) if one.get("Slot", 1) == int(slot)]
    assert len(tasks) == 1
    node = manager.get(f"/nodes/{tasks[0]['NodeID']}")["Description"]["Hostname"]
    return [node, manager.exec(tasks[0]["Status"]["ContainerStatus"]["ContainerID"], "cat /data/file")]


def timeline(manager):
    """The sentences of its timeline."""
    answer = manager.api.text("/skep/v1/timeline/node")
    return [json.loads(line)["Actor"]["Attributes"]["text"] for line in answer.splitlines()]


def figures(manager):
    """The times at which the charts of two weeks have the memory of shop_db."""
    history = manager.get("/skep/v1/stats/history?service=shop_db&span=weeks")
    return [at for at, used in zip(history["Times"], history["LargestBytes"]) if used]
