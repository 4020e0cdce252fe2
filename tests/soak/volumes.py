"""Kills a node, its daemon, the plugin's helper process or rclone while a shared volume is mounted or unmounted.

Each round creates or removes one node's service, whose two replicas use the volume, and kills something on that
node. Then the kernel and rclone are asked, not skepd: a node with the service has one mount and one holder, any
other has none. Replicas must read every line that earlier rounds wrote. In the end nothing may be left but the data.

A FUSE mount dies with its server, so skep must replace the containers that started before a kill of rclone.
The seed repeats the choices, not the timing.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import random
import signal
import sys
import time
from pathlib import Path

from playground import DIR, NODES, PREFIX, Engine, folder, pid_of, playground, wait_until
from traffic import IMAGES, differs, expect, remove_everything, replicas, skep, wait_for_nodes

DRIVER_SOCKET = "/run/docker/plugins/rexray.sock"
VOLUME = "pages"
TARGET = "/usr/local/apache2/htdocs"
VICTIMS = ("node", "skepd", "helper", "rclone")
REPLICAS = 2
SETTLE_LIMIT_S = 90


def mounts(init):
    """Where rclone's file systems are mounted on the node with this init process."""
    return [line.split()[1] for line in Path(f"/proc/{init}/mounts").read_text().splitlines() if "fuse.rclone" in line]


def holders(init):
    """{volume: number of mount ids}, as the node's rclone counts them."""
    driver = Engine(f"/proc/{init}/root{DRIVER_SOCKET}")
    driver.request("POST", "/VolumeDriver.List", "{}")
    volumes = json.load(driver.getresponse())["Volumes"] or []
    driver.close()
    return {one["Name"]: len(one["Status"]["Mounts"] or []) for one in volumes}


def helper_of(node):
    for label, pid in map(str.split, playground("pids", node).splitlines()):
        if label == "process:skep-plugin-host" and Path(f"/proc/{pid}/comm").read_text() == "skep:rexray\n":
            return int(pid)
    return 0


class Soak:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.users = set()  # the nodes that have a service
        self.lines = []  # what was written into the volume

    def toggle(self, node):
        if node in self.users:
            skep(f"service rm web{node}")
        else:
            skep(f"service create -d --name web{node} --replicas {REPLICAS} --restart-delay 100ms"
                 f" --constraint node.hostname=={PREFIX}{node}"
                 f" --mount volume-driver=rexray,source={VOLUME},target={TARGET} {IMAGES[0]}")
        self.users ^= {node}

    def toggle_and_kill(self, node, victim):
        """Kills after a random delay, or at once when the kernel's mounts change: that is inside the driver's call."""
        wait_until(SETTLE_LIMIT_S, "the helper", lambda: not helper_of(node))
        init = pid_of(node, "init")
        pid = init if victim == "node" else helper_of(node) if victim == "helper" else pid_of(node, victim)
        expect(f"{victim} runs", pid > 0, True)
        before = mounts(init)
        self.toggle(node)
        deadline = time.monotonic() + self.random.choice((self.random.uniform(0, 0.1), 10))
        while mounts(init) == before and time.monotonic() < deadline:
            time.sleep(0.001)
        time.sleep(self.random.choice((0, self.random.uniform(0, 0.3))))
        os.kill(pid, signal.SIGKILL)
        if victim == "node":
            playground("crash", node)
        else:
            wait_until(30, f"the end of {victim}", lambda: os.path.exists(f"/proc/{pid}"))

    def wrong_mounts(self, node):
        init, wanted = pid_of(node, "init"), int(node in self.users)
        found = {"mounts": len(mounts(init)), "holders": holders(init).get(VOLUME, 0)}
        expect(f"a double mount on node {node}: {found}", max(found.values()) > 1, False)
        return differs(found, {"mounts": wanted, "holders": wanted})

    def wrong_data(self, node):
        read = [one.shell(f"cd {TARGET} && grep -o works index.html && cat log").split()
                for one in replicas(f"web{node}")]
        return differs(read, [["works", *self.lines]] * REPLICAS)

    def check(self):
        for node in self.users:
            wait_until(SETTLE_LIMIT_S, f"the data on node {node}", lambda: self.wrong_data(node))
        for node in NODES:
            wait_until(SETTLE_LIMIT_S, f"the mounts of node {node}", lambda: self.wrong_mounts(node))

    def round(self, number, victim):
        node = self.random.choice(NODES)
        print(f"round {number}: {'unmount' if node in self.users else 'mount'} on node {node}, kill of {victim}")
        self.toggle_and_kill(node, victim)
        playground("start", node)
        wait_for_nodes()
        self.check()
        if node in self.users:
            self.lines.append(str(number))
            replicas(f"web{node}")[0].shell(f"echo {number} >>{TARGET}/log")

    def clear(self):
        if not self.users:
            self.toggle(NODES[0])
        self.check()
        remove_everything()
        self.users.clear()
        self.check()
        for node in NODES:
            skep(f"volume rm -f {VOLUME}", node=node)
            expect(f"skepd's volumes on node {node}", skep("volume ls -q", node=node), "")
            expect(f"rclone's volumes on node {node}", holders(pid_of(node, "init")), {})
            expect(f"files below the mount point on node {node}", list(Path(folder(node)).glob("rclone/mounts/*/*")), [])
        expect("the store", sorted(os.listdir(f"{DIR}/store/{VOLUME}")), ["cgi-bin", "index.html", "log"])


def main(rounds, seed):
    print(f"seed {seed}; again: ./dev soak volumes {rounds} {seed}")
    soak, begun = Soak(seed), time.monotonic()
    victims = [VICTIMS[number % len(VICTIMS)] for number in range(rounds)]
    soak.random.shuffle(victims)
    try:
        for number, victim in enumerate(victims, 1):
            soak.round(number, victim)
        soak.clear()
    except (SystemExit, AssertionError):
        print(skep("service ps --no-trunc", *(f"web{node}" for node in soak.users), check=False))
        raise
    print(f"volumes: ok; {rounds} rounds in {time.monotonic() - begun:.0f} s")


main(*map(int, sys.argv[1:]))
