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
import time
from pathlib import Path

import pytest

from harness import DIR, PREFIX, Engine, Node, eventually, folder, node1, playground
from traffic import IMAGES, differs, remove_everything, replicas, wait_for_nodes

pytestmark = pytest.mark.cluster(3, "--shared-volumes")
NODES = (1, 2, 3)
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
            node1.skep(f"service rm web{node}")
        else:
            node1.skep(f"service create -d --name web{node} --replicas {REPLICAS} --restart-delay 100ms"
                       f" --constraint node.hostname=={PREFIX}{node}"
                       f" --mount volume-driver=rexray,source={VOLUME},target={TARGET} {IMAGES[0]}")
        self.users ^= {node}

    def toggle_and_kill(self, node, victim):
        """Kills after a random delay, or at once when the kernel's mounts change: that is inside the driver's call."""
        helper = eventually(lambda: helper_of(node), within_s=SETTLE_LIMIT_S)
        init = Node(node).pid("init")
        pid = init if victim == "node" else helper if victim == "helper" else Node(node).pid(victim)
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
            eventually(lambda: not os.path.exists(f"/proc/{pid}"), within_s=30)

    def wrong_mounts(self, node):
        init, wanted = Node(node).pid("init"), int(node in self.users)
        found = {"mounts": len(mounts(init)), "holders": holders(init).get(VOLUME, 0)}
        if max(found.values()) > 1:
            pytest.fail(f"a double mount on node {node}: {found}")
        return differs(found, {"mounts": wanted, "holders": wanted})

    def wrong_data(self, node):
        read = [one.shell(f"cd {TARGET} && grep -o works index.html && cat log").split()
                for one in replicas(f"web{node}")]
        return differs(read, [["works", *self.lines]] * REPLICAS)

    def check(self):
        for node in self.users:
            eventually(lambda: self.wrong_data(node), "", within_s=SETTLE_LIMIT_S)
        for node in NODES:
            eventually(lambda: self.wrong_mounts(node), "", within_s=SETTLE_LIMIT_S)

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
            Node(node).skep(f"volume rm -f {VOLUME}")
            assert Node(node).skep("volume ls -q") == "", f"skepd's volumes on node {node}"
            assert holders(Node(node).pid("init")) == {}, f"rclone's volumes on node {node}"
            assert list(Path(folder(node)).glob("rclone/mounts/*/*")) == [], f"files below the mount point on node {node}"
        assert sorted(os.listdir(f"{DIR}/store/{VOLUME}")) == ["cgi-bin", "index.html", "log"], "the store"


def test_kills_around_mounts_and_unmounts(option, seed):
    soak, rounds = Soak(seed), option.rounds or 50
    victims = [VICTIMS[number % len(VICTIMS)] for number in range(rounds)]
    soak.random.shuffle(victims)
    try:
        for number, victim in enumerate(victims, 1):
            soak.round(number, victim)
        soak.clear()
    except AssertionError:
        print(node1.skep("service ps --no-trunc", *(f"web{node}" for node in soak.users), check=False))
        raise
