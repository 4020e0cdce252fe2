"""The failover of `./dev bench volumes`: from the end of the grace to a running task, against the same by hand.

Both sides begin with a power cut of a worker that has a Ceph volume mounted. By hand, a shell on the other worker
fences, maps and mounts, and starts no container. The grace begins when the node is shown as down; the clock takes the
last poll before that, so polling counts against skep. The rounds alternate.

SPDX-License-Identifier: Apache-2.0
"""
import statistics
import time

from group import SKEP, call, inside, machine, playground, wait_for, wait_until_idle

GRACE_S = 2
GOAL_S = 5
OTHER_WORKER = {2: 3, 3: 2}

MAP = """set -e; mkdir -p /run/map /run/disk
CEPH_ARGS=--rbd-cache=false rbd-fuse -c $CEPH_CONF -r by-hand /run/map
"""
MOUNT = "mount -o loop /run/map/by-hand /run/disk\n"
UNMAP = "umount /run/disk; umount -l /run/map"


def running_on():
    """The number of the node that runs the task, or None."""
    for task in call(1, "GET", "/tasks"):
        if task["Status"]["State"] == task["DesiredState"] == "running":
            return int(call(1, "GET", f"/nodes/{task['NodeID']}")["Description"]["Hostname"].removeprefix("node"))
    return None


def state_of(node):
    return call(1, "GET", f"/nodes/node{node}")["Status"]["State"]


def bring_back(node):
    playground("start", node)
    wait_for("the node's return", lambda: state_of(node) == "ready" and ":0/0" not in inside(1, "ceph osd blocklist ls 2>&1"))


def by_skep(old):
    polls = []

    def is_down():
        polls.append(time.monotonic())
        return state_of(old) == "down"

    wait_until_idle()
    polls.append(time.monotonic())
    playground("crash", old)
    wait_for("the node's loss", is_down)
    wait_for("the task on the other worker", lambda: running_on() == OTHER_WORKER[old])
    seconds = time.monotonic() - (polls[-2] + GRACE_S)
    bring_back(old)
    return seconds


def by_hand(old):
    address = f"10.77.0.{10 + old}:0/0"
    inside(old, MAP + MOUNT + "date | dd of=/run/disk/file conv=fsync status=none")
    wait_until_idle()
    playground("crash", old)
    begun, ended = inside(OTHER_WORKER[old], f"""set -e; date +%s.%N
        ceph osd blocklist add {address} 2>/dev/null
        {MAP}{MOUNT}date +%s.%N
        {UNMAP}; ceph osd blocklist rm {address} 2>/dev/null""").split()
    bring_back(old)
    return float(ended) - float(begun)


def measure_failover(rounds):
    """Prints the figures. Makes and removes a playground of its own."""
    ours, theirs = [], []
    try:
        playground("up", "--ceph")
        for node in OTHER_WORKER:
            inside(node, f"{SKEP} pull -q httpd")
        inside(1, f"""rbd create --size 1G --image-feature layering by-hand
            {MAP}mkfs.ext4 -q /run/map/by-hand; umount /run/map
            {SKEP} volume create --driver rbd --scope single --sharing none --required-bytes 1G site
            {SKEP} service create -d --name web --constraint node.role==worker --label skep.node-loss-grace={GRACE_S}s \
                --mount type=cluster,source=site,target=/usr/local/apache2/htdocs httpd""")
        wait_for("the first task", running_on)
        for _ in range(rounds):
            old = running_on()
            ours.append(by_skep(old))
            theirs.append(by_hand(old))
    finally:
        playground("down")
    print(f"\n{machine()}, failover of a Ceph volume through rbd-fuse")
    for name, seconds in (("end of the grace to a running task", ours), ("fence, map and mount by hand", theirs)):
        print(f"{name:36} {statistics.median(seconds):6.2f} s  ({min(seconds):.2f}-{max(seconds):.2f})  n={rounds}")
    print(f"{'difference':36} {statistics.median(ours) - statistics.median(theirs):6.2f} s  (goal: at most {GOAL_S} s)")
