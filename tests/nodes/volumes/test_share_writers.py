"""A single replica that writes to rclone's share, on three managers. Each of its lines is a file, named after the time.

SPDX-License-Identifier: Apache-2.0
"""
import itertools
import pathlib

import pytest

from harness import BUSYBOX, DIR, Matching, all_nodes, eventually, needs, node1, node2, node3

pytestmark = [needs("rclone", "/dev/fuse"), pytest.mark.cluster(3, "--shared-volumes")]
# A stop signal makes it write once more, as a database would.
WRITER = 'note() { echo $NODE >/share/$(cut -d" " -f1 /proc/uptime)-$NODE; }; trap "note; exit" TERM; while :; do note; sleep 0.2; done'
CLOSED_PORT = "table ip closed { chain in { type filter hook input priority 0; udp dport 2377 drop; }; }"


@pytest.fixture(scope="module", autouse=True)
def app(marked_cluster):
    node1.promote(node2, node3)
    node1.skep("service create -d --name app --label skep.node-loss-grace=10s -e NODE={{.Node.Hostname}} "
               "--mount volume-driver=rexray,source=share,target=/share --mount type=bind,source=/tmp,target=/scratch", BUSYBOX, "sh", "-c", WRITER)


def writers():
    """The names of the nodes that have written, in turn."""
    notes = sorted((float(one.name.split("-")[0]), one.name.partition("-")[2]) for one in pathlib.Path(DIR).glob("*/share/*-*"))
    return [name for name, _ in itertools.groupby(name for _, name in notes)]


def await_armed():
    eventually(lambda: node1.skep("status", check=False), Matching("^shares +ok +1 of 1 "))
    before = eventually(writers)
    return next(node for node in all_nodes() if node.name == before[-1]), before


def test_a_writer_that_is_cut_off_never_writes_beside_its_replacement():
    old, before = await_armed()
    old.playground("cut")
    after = eventually(lambda: writers() != before and writers())
    old.playground("heal")
    eventually(lambda: old.get("/containers/json"), [])
    assert writers() == after and len(after) == len(before) + 1
    node1.wait_for_managers(3)


@pytest.mark.endurance
def test_after_a_power_cut_it_is_replaced_by_itself():
    old, before = await_armed()
    old.playground("crash")
    eventually(lambda: len(writers()), len(before) + 1)
    old.playground("start")
    node1.wait_for_managers(3)


@pytest.mark.endurance
def test_with_a_closed_port_it_waits_for_a_person():
    old, before = await_armed()
    other = next(node for node in all_nodes() if node != old)
    old.run("nft", CLOSED_PORT)
    eventually(lambda: other.skep("status", check=False), Matching(f"app would wait for a person if {old} died: .* on UDP 2377"))
    old.playground("crash")
    said = eventually(lambda: other.skep("status", check=False), Matching("app isn't replaced, because it may still write to share"))
    assert writers() == before
    eventually(lambda: other.skep("service ps --no-trunc app"), Matching(f"waits until {old} is known to have stopped writing to share"))
    other.skep(said.split("is off, run `skep ")[1].split("`")[0])
    eventually(lambda: len(writers()), len(before) + 1)
