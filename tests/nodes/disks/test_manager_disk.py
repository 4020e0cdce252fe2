"""Fills a manager's disk, first nearly and then completely, and frees it again: see docs/reference/disk-failures.md.

Node 1's data is on a small ext4, which a large file next to the log fills. No acknowledged write may be lost.

SPDX-License-Identifier: Apache-2.0
"""
import time

import pytest

from harness import DIR, HTTPD, Cluster, Lost, Matching, eventually, needs, node1, node2, node3, run, service_spec
from traffic import converged, wait_for_nodes

pytestmark = [pytest.mark.cluster(3), needs("mkfs.ext4", "losetup", "fallocate"), pytest.mark.endurance]
DATA = node1.folder / "data"
BALLAST_BYTES = 64 << 20
NOTICED_S = 12  # the storage thread checks free space every five seconds and after each job


def free_bytes():
    return int(node1.shell(f"echo $(($(stat -f -c '%a * %S' {DATA})))"))


def fill_nearly():
    node1.shell(f"fallocate -l {free_bytes() - (100 << 20)} {DATA}/filler")


def fill_to_the_last_byte():
    """dd uses up what fallocate leaves (a large file's block map needs space too). A sync may free a last block."""
    node1.shell(f"""fallocate -l {free_bytes()} {DATA}/filler.$$
        for size in 4k 1k; do dd if=/dev/zero of={DATA}/filler.$size.$$ bs=$size; sync -f {DATA}; done""")


def ballast_bytes():
    return int(node1.shell(f"stat -c %s {DATA}/raft.ballast || echo 0"))


def create(node, name, label=""):
    return node.api.exchange("POST", "/services/create", service_spec(name, 0) | {"Labels": {"big": label}})


def services(node):
    return {service["Spec"]["Name"] for service in node.get("/services")}


def wait_until_writable(new_service):
    status, text = eventually(lambda: b"read-only" not in (reply := create(node1, new_service))[1] and reply, within_s=NOTICED_S)
    assert status == 201, text
    eventually(lambda: node1.swarm()["Error"], "", within_s=NOTICED_S)
    eventually(ballast_bytes, BALLAST_BYTES, within_s=2 * NOTICED_S)


@pytest.fixture(scope="module", autouse=True)
def small_disk():
    """The mount is in the node's namespace and the loop device is released with it, so nothing leaks however the node dies."""
    if not run("losetup", "-f", check=False):
        pytest.skip("no loop devices here")
    node1.playground("kill")
    node1.shell(f"""set -e; cd {node1.folder}
        truncate -s 400M disk.img
        mkfs.ext4 -q -m 0 disk.img
        mv data data.before
        mkdir -m 0711 data
        mount -o loop disk.img data
        cp -a data.before/. data/""")
    node1.playground("start")
    wait_for_nodes()
    node1.skep(f"service create -d --name web --constraint node.hostname=={node1.name} {HTTPD}")
    converged("web")
    container = node1.processes()
    wait_until_writable("before")
    yield
    assert node1.processes() == container
    Cluster.remove()
    eventually(lambda: DIR not in run("losetup", "-a"))


def test_the_only_manager_turns_read_only_restarts_on_a_full_disk_and_recovers():
    fill_nearly()
    eventually(lambda: node1.swarm()["Error"], Matching("read-only"), within_s=NOTICED_S)
    node1.skep("service create -d --replicas 0 httpd", fails="read-only: the disk of this manager is nearly full")
    assert (node1.swarm()["LocalNodeState"], services(node1)) == ("active", {"web", "before"})

    fill_to_the_last_byte()
    assert free_bytes() == 0
    node3.playground("crash")  # what happens to nodes is still recorded
    eventually(lambda: node1.state_of(node3), "down")
    node1.restart()
    eventually(lambda: services(node1), {"web", "before"})
    assert node1.state_of(node3) == "down"
    fill_to_the_last_byte()  # the start has released the ballast
    eventually(lambda: node1.swarm()["Error"], Matching("read-only"), within_s=NOTICED_S)
    node1.shell(f"rm {DATA}/filler*")
    wait_until_writable("after")
    assert services(node1) == {"web", "before", "after"}
    node3.playground("start")
    wait_for_nodes()


def test_a_leader_on_a_full_disk_hands_over_stops_acknowledging_and_recovers():
    acknowledged, unanswered = services(node1) | {"through-the-full-one", "while-one-is-full", "in-the-end"}, set()
    node1.promote(node2, node3)
    eventually(node1.leader, node1)
    fill_nearly()
    eventually(lambda: node2.leader() != node1, within_s=NOTICED_S)
    assert create(node1, "through-the-full-one")[0] == 201

    # Frees the reserve beyond the file's end, which would take minutes to use up. test_full_disk.py tests it.
    node1.shell(f"truncate -s +0 {DATA}/raft.db-wal")
    fill_to_the_last_byte()
    deadline = time.monotonic() + 90
    while (swarm := node1.swarm())["LocalNodeState"] != "error":
        assert time.monotonic() < deadline
        name = f"big{len(acknowledged | unanswered)}"
        try:
            assert create(node2, name, "x" * 50_000)[0] == 201
            acknowledged.add(name)
        except Lost:
            unanswered.add(name)
        if not ballast_bytes():
            fill_to_the_last_byte()
    assert swarm["Error"] == Matching("the raft log can't be written|full")
    assert ballast_bytes() == 0
    assert create(node2, "while-one-is-full")[0] == 201

    node1.shell(f"rm {DATA}/filler*")
    eventually(lambda: node1.swarm()["LocalNodeState"], "active")
    node1.wait_for_managers(3)
    wait_until_writable("in-the-end")
    for node in (node1, node2, node3):
        eventually(lambda: services(node) - unanswered, acknowledged)
