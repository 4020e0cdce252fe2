#!/usr/bin/env python3
"""skep beside Nomad and Kubernetes, with three machines each (peer_clusters.py). They get the same work in turn.

A time runs from the request until the manager lists the result. Each machine has pulled the images before. Updates have each
system's least waits. A dead worker's replica is replaced after each one's default wait, which is deliberate: Nomad allows for
late heartbeats, and Kubernetes waits five minutes, so it is only watched for one.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import math
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from harness import eventually
from measuring import isolate, machine, start_cluster, wait_until_idle
from peer_clusters import Kubernetes, Nomad, Skep

IMAGES = "httpd:2.4.34", "httpd:2.4.35"
WATCHED_S = 60
ROWS = "create one replica", "scale from 1 to 30", "update ten, least waits", "replace a dead worker's"


def seconds_until(holds, begun, limit_s):
    """The pauses grow with the time, so asking adds 2 % at most, and slows nobody down."""
    while not holds():
        if time.monotonic() - begun > limit_s:
            return math.inf
        time.sleep(max(0.005, (time.monotonic() - begun) / 50))
    return time.monotonic() - begun


def reach(system, name, count, image=IMAGES[0], **how):
    begun = time.monotonic()
    system.put(name, count, image, **how)
    seconds = seconds_until(lambda: [tag for _, tag in system.running(name)] == [image.split(":")[1]] * count, begun, 300)
    assert seconds < math.inf, f"{system.name} runs {system.running(name)}"
    return seconds


def warm_up(system):
    eventually(system.is_whole, within_s=180)
    for number, image in enumerate(IMAGES):
        reach(system, f"pull{number}", 6, image, is_new=True)
        assert len(set(system.running(f"pull{number}"))) == 3, f"a machine of {system.name} lacks the image"
        reach(system, f"pull{number}", 0, image)


def one_round(system, name):
    wait_until_idle(10)
    times = [reach(system, name, 1, is_new=True), reach(system, name, 30)]
    reach(system, name, 10)
    wait_until_idle(10)
    times.append(reach(system, name, 10, IMAGES[1]))
    reach(system, name, 0, IMAGES[1])
    return times


def lose_worker(system):
    reach(system, "survivor", 3, is_new=True)
    assert 3 in dict(system.running("survivor")), f"{system.name} has no replica on the third machine"
    time.sleep(WATCHED_S / 6)  # until all systems only wait
    begun = time.monotonic()
    system.switch_off(3)
    return seconds_until(lambda: sum(number != 3 for number, _ in system.running("survivor")) == 3, begun, WATCHED_S)


def cell(values):
    return f"over {WATCHED_S}" if math.inf in values else f"{statistics.median(values):.2f}"


KINDS = {"skep": Skep, "nomad": Nomad, "kubernetes": Kubernetes}
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--only", nargs="+", choices=KINDS, default=KINDS)
parser.add_argument("--rounds", type=int, default=3, help="of each row but the last")
options = parser.parse_args()
isolate()
start_cluster(3)
systems = [KINDS[name]() for name in options.only]
with ThreadPoolExecutor() as pool:
    list(pool.map(warm_up, systems))
    rounds = [[one_round(system, f"web{number}") for system in systems] for number in range(options.rounds)]
    columns = [[*zip(*own), [lost]] for own, lost in zip(zip(*rounds), pool.map(lose_worker, systems))]
print(f"{'seconds':26}", *(f"{name} {system.version()}".rjust(20) for name, system in zip(options.only, systems)))
for name, *values in zip(ROWS, *columns):
    print(f"{name:26}", *(cell(own).rjust(20) for own in values))
print(machine())
