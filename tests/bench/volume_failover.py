"""The failover of `./dev bench volumes`: from the end of the grace to a running task, against the same by hand.

Both sides begin with a power cut of a worker that has a Ceph volume mounted. By hand, a shell on the other worker
fences, maps and mounts, and starts no container. The grace begins when the node is shown as down; the clock takes the
last poll before that, so polling counts against skep. The rounds alternate.

SPDX-License-Identifier: Apache-2.0
"""
import statistics
import time

from harness import SKEP, all_nodes, node1, node2, node3
from measuring import machine, poll, start_cluster, wait_until_idle
from traffic import node_number

GRACE_S = 2
GOAL_S = 5
OTHER_WORKER = {node2: node3, node3: node2}

MAP = """set -e; mkdir -p /run/map /run/disk
CEPH_ARGS=--rbd-cache=false rbd-fuse -c $CEPH_CONF -r by-hand /run/map
"""
MOUNT = "mount -o loop /run/map/by-hand /run/disk\n"
UNMAP = "umount /run/disk; umount -l /run/map"


def running_on():
    """The node that runs the task, or None."""
    return next((all_nodes()[node_number(task["NodeID"]) - 1] for task in node1.running("web")), None)


def bring_back(node):
    node.playground("start")
    poll(lambda: node1.state_of(node) == "ready" and ":0/0" not in node1.shell("ceph osd blocklist ls 2>&1"))


def by_skep(old):
    polls = []

    def is_down():
        polls.append(time.monotonic())
        return node1.state_of(old) == "down"

    wait_until_idle()
    polls.append(time.monotonic())
    old.playground("crash")
    poll(is_down)
    poll(lambda: running_on() == OTHER_WORKER[old])
    seconds = time.monotonic() - (polls[-2] + GRACE_S)
    bring_back(old)
    return seconds


def by_hand(old):
    address = f"{old.address}:0/0"
    old.shell(MAP + MOUNT + "date | dd of=/run/disk/file conv=fsync status=none")
    wait_until_idle()
    old.playground("crash")
    begun, ended = OTHER_WORKER[old].shell(f"""set -e; date +%s.%N
        ceph osd blocklist add {address} 2>/dev/null
        {MAP}{MOUNT}date +%s.%N
        {UNMAP}; ceph osd blocklist rm {address} 2>/dev/null""").split()
    bring_back(old)
    return float(ended) - float(begun)


def measure_failover(rounds):
    """Prints the times. Makes a playground of its own."""
    ours, theirs = [], []
    start_cluster(3, "--ceph")
    for node in OTHER_WORKER:
        node.shell(f"{SKEP} pull -q httpd")
    node1.shell(f"""rbd create --size 1G --image-feature layering by-hand
        {MAP}mkfs.ext4 -q /run/map/by-hand; umount /run/map
        {SKEP} volume create --driver rbd --scope single --sharing none --required-bytes 1G site
        {SKEP} service create -d --name web --constraint node.role==worker --label skep.node-loss-grace={GRACE_S}s \
            --mount type=cluster,source=site,target=/usr/local/apache2/htdocs httpd""")
    poll(running_on)
    for _ in range(rounds):
        old = running_on()
        ours.append(by_skep(old))
        theirs.append(by_hand(old))
    print(f"\n{machine()}, failover of a Ceph volume through rbd-fuse")
    for name, seconds in (("end of the grace to a running task", ours), ("fence, map and mount by hand", theirs)):
        print(f"{name:36} {statistics.median(seconds):6.2f} s  ({min(seconds):.2f}-{max(seconds):.2f})  n={rounds}")
    print(f"{'difference':36} {statistics.median(ours) - statistics.median(theirs):6.2f} s  (goal: at most {GOAL_S} s)")
