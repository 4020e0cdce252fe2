"""Docker volume plugins whose disks are for one node at a time: "taking" preempts, and "waiting" doesn't.

Each has a service and a volume of its own name. Both begin on node 2, which then loses its link.

SPDX-License-Identifier: Apache-2.0
"""
import re
import shutil

import pytest

import faulty_disk
from harness import BUSYBOX, TREE, after, all_nodes, containing, eventually, needs, node1, node2, run
from traffic import replicas

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]


def disks(name):
    return node1.folder / f"{name}.disks"


def link_of(name):
    """The symbolic link that names the node which has the disk."""
    return disks(name) / name / "node"


def calls(node, name, method):
    return len(re.findall(f"^{method} ", (node.folder / name / f"{name}.calls").read_text(), re.M))


def declare(node, name, preempt):
    node.configure(f"volume_drivers.{name}", f"single_node = true\npreempt = {preempt}")


def runs_on(name, *nodes):
    eventually(lambda: [one.node for one in replicas(name)], [node.number for node in nodes])


def start_on_node2(name, grace, options=""):
    node1.docker(f"service create -dq --no-resolve-image --name {name} --stop-signal KILL --label skep.node-loss-grace={grace} "
                 f"--mount volume-driver={name},source={name},target=/data {options} {BUSYBOX} sleep 900")
    runs_on(name, node2)


def asks_for_release(name):
    eventually(lambda: node1.docker("service ps --no-trunc -f desired-state=running", name),
               containing(f"volume release --force {name}"))


@pytest.fixture(scope="module", autouse=True)
def plugins(marked_cluster):
    for node in all_nodes():
        for name in ("taking", "waiting", "late"):
            own = node.folder / name
            node.shell(f"mkdir -p {own} {disks(name)} && setsid -f python3 {TREE}/tests/support/fakes/docker_volume_plugin.py "
                       f"/run/docker/plugins/{name}.sock {own} {disks(name)} </dev/null >{own}.log 2>&1")
            if name != "waiting":
                (own / f"{name}.Mount").write_text("preempt\n")
        declare(node, "taking", "true")
        declare(node, "waiting", "false")
        node.configure("volume_drivers.late", "")
        node.restart()


def test_a_second_replica_is_placed_beside_the_first():
    node1.set_availability(node1, "pause")
    for name in ("taking", "waiting"):
        start_on_node2(name, "1s")
        node2.exec(node2.container(name), "echo kept >/data/file")
    node1.set_availability(node1, "active")
    node1.docker("service scale -d taking=2")
    runs_on("taking", node2, node2)
    assert calls(node2, "taking", "Mount") == 1


@after(test_a_second_replica_is_placed_beside_the_first)
def test_with_preempt_the_volume_follows():
    node2.playground("cut")
    runs_on("taking", node1, node1)
    assert node1.exec(node1.container("taking"), "cat /data/file") == "kept"


@after(test_with_preempt_the_volume_follows)
def test_without_it_the_task_waits_for_the_operator():
    asks_for_release("waiting")
    assert calls(node1, "waiting", "Mount") == 0
    link_of("waiting").unlink()
    node1.skep("volume release --force waiting")
    runs_on("waiting", node1)
    assert node1.exec(node1.container("waiting"), "cat /data/file") == "kept"


@after(test_without_it_the_task_waits_for_the_operator)
def test_a_node_that_returns_leaves_the_disks_alone():
    node2.playground("heal")
    for name in ("taking", "waiting"):
        eventually(lambda: node2.run(f"mountpoint {node2.folder}/{name}/mounts/{name}", fails="not a mountpoint|No such file"))
        assert link_of(name).readlink() == node1.folder / name
        assert calls(node2, name, "Unmount") == 0


@after(test_a_node_that_returns_leaves_the_disks_alone)
def test_a_refused_unmount_keeps_the_volume_on_its_node():
    (node1.folder / "taking/taking.Unmount").write_text("refuse\n")
    node1.set_availability(node1, "drain")
    node1.wait_for_task("taking", "the array says no")
    assert calls(node2, "taking", "Mount") == 1
    (node1.folder / "taking/taking.Unmount").unlink()
    runs_on("taking", node2, node2)


@after(test_a_refused_unmount_keeps_the_volume_on_its_node)
def test_a_lost_disk_is_not_made_again():
    node1.docker("service scale -d waiting=0")
    eventually(link_of("waiting").is_symlink, False)
    shutil.rmtree(disks("waiting") / "waiting")
    node1.docker("service scale -d waiting=1")
    node1.wait_for_task("waiting", "plugin doesn't know the volume")
    assert run("ls", disks("waiting")) == ""


@after(test_a_refused_unmount_keeps_the_volume_on_its_node)
def test_removing_a_volume_deletes_its_disk():
    node1.docker("service rm taking")
    eventually(lambda: node1.docker("volume rm taking"))
    eventually(lambda: run("ls", disks("taking")), "")


@after(test_a_refused_unmount_keeps_the_volume_on_its_node)
def test_a_mount_from_before_the_setting_is_waited_for():
    start_on_node2("late", "10s", "--label skep.volume-overlap=allow")  # or it would wait as the only writer of a share
    for node in all_nodes():
        declare(node, "late", "true")
        node.restart()
    node1.set_availability(node1, "active")
    node2.playground("cut")
    asks_for_release("late")
    assert calls(node1, "late", "Mount") == 0
    node2.playground("heal")
    runs_on("late", node1)
    assert calls(node2, "late", "Unmount") == 1


@needs(faulty_disk.LIBRARY)
def test_a_drain_takes_a_volume_from_a_node_whose_own_disk_is_dead():
    """Regression: the node kept its lease but couldn't unmount, so the volume never moved."""
    faulty_disk.install()
    (node1.folder / "taking/db.Mount").write_text("preempt\n")
    node1.set_availability(node2, "active")
    node1.set_availability(node1, "pause")
    node1.skep(f"service create --name db --stop-signal KILL --mount volume-driver=taking,source=db,target=/data {BUSYBOX} sleep 900")
    node1.set_availability(node1, "active")
    (node2.folder / "fault").write_text("freeze")
    try:
        node1.set_availability(node2, "drain")
        eventually(lambda: node1.state_of(node2), "down", within_s=90)
        eventually(lambda: [task["NodeID"] for task in node1.running("db")], [node1.swarm()["NodeID"]])
    finally:
        (node2.folder / "fault").unlink()
    eventually(lambda: node1.state_of(node2), "ready")
