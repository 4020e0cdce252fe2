"""A task gets its current data, or says that it doesn't: after moves, removals, failovers and interrupted restores.

SPDX-License-Identifier: Apache-2.0
"""
import os
import subprocess

import pytest

from harness import BUSYBOX, TREE, eventually, needs

pytestmark = pytest.mark.endurance


def serve(manager, name, options):
    manager.docker(f"service create -d --name {name} --stop-signal KILL --restart-delay 1s {options} {BUSYBOX} sleep 1d")


def task_in(state, manager, service):
    return eventually(lambda: [one for one in manager.tasks(service, state) if one["DesiredState"] == "running"])[0]


def scale_to_zero(manager, service):
    manager.docker(f"service scale -d {service}=0")
    eventually(lambda: manager.tasks(service), [])


def test_a_task_gets_a_spare_copy_only_if_the_operator_sends_it_there(new_cluster):
    manager, worker = new_cluster(2)
    serve(manager, "db", "--constraint node.role==manager --mount src=data,dst=/data")
    task_in("running", manager, "db")
    manager.skep("exec db.1 touch /data/old")
    scale_to_zero(manager, "db")
    manager.docker("service update -d --constraint-rm node.role==manager db")
    manager.skep(f"volume move data {worker.name}")
    serve(manager, "stray", "--label skep.volumes=pin --constraint node.role==manager --mount src=data,dst=/data")
    manager.wait_for_task("stray", f"^Pending .*a move has left a spare copy of data on {manager.name}")
    manager.docker("service rm stray")
    worker.playground("crash")
    eventually(lambda: manager.skep(f"volume move --no-copy data {manager.name}"))
    manager.docker("service scale -d db=1")
    eventually(lambda: manager.skep("exec db.1 ls /data"), "old")


def test_a_prune_on_a_worker_takes_only_what_no_service_and_no_recovery_needs(new_cluster):
    manager, worker = new_cluster(2)

    def prune():
        eventually(lambda: worker.docker("ps -aq"), "")
        dangling = worker.docker("volume ls -qf dangling=true").split()
        worker.docker("volume prune -af")
        left = worker.docker("volume ls -q").split()
        assert not set(dangling) & set(left)
        return left

    for name in "stopped", "removed", "moved", "newer":
        serve(manager, name, f"--constraint node.role==worker --mount src={name},dst=/data --mount src=of-{{{{.Task.ID}}}},dst=/own")
        task_in("running", manager, name)
        manager.skep(f"exec {name}.1 touch /data/rows")
        scale_to_zero(manager, name)
        manager.docker(f"service update -d --constraint-rm node.role==worker {name}")
    manager.docker("service rm removed")
    manager.skep(f"volume move moved {manager.name}")
    assert prune() == ["newer", "stopped"]

    worker.playground("crash")
    manager.docker("volume create newer")
    eventually(lambda: manager.skep(f"volume move --no-copy newer {manager.name}"))
    worker.playground("start")
    eventually(lambda: manager.state_of(worker), "ready")
    assert eventually(prune) == ["newer", "stopped"]
    assert "volume newer stays" in worker.skep("volume prune -af", stderr=subprocess.STDOUT)
    manager.docker("service scale -d stopped=1")
    eventually(lambda: manager.skep("exec stopped.1 ls /data"), "rows")


def test_a_task_whose_volume_was_removed_runs_and_says_so(node):
    serve(node, "db", "--mount src=reset,dst=/data --mount src=kept,dst=/kept")
    assert not task_in("running", node, "db")["Status"].get("Err")
    scale_to_zero(node, "db")
    eventually(lambda: node.docker("volume rm reset"))
    node.docker("service update -d --replicas 1 --mount-add src=added,dst=/added db")
    assert task_in("running", node, "db")["Status"].get("Err") == "volume reset is new: the former one was removed from this node"


@needs("rclone", "/dev/fuse")
def test_a_bind_ties_its_replica_unless_its_file_system_is_shared(new_cluster, tmp_path):
    node = new_cluster(1, "--shared-volumes")[1]
    node.docker(f"run -d --stop-signal KILL --mount volume-driver=rexray,src=share,dst=/share {BUSYBOX} sleep 1d")
    # Links, because the playground's own paths may be system paths.
    (tmp_path / "shared").symlink_to(node.get("/volumes/share")["Mountpoint"])
    (tmp_path / "local").symlink_to(node.folder)
    binds = " ".join(f"--mount type=bind,src={tmp_path / name},dst=/{name}" for name in ("shared", "local"))
    serve(node, "db", f"--label skep.written-for=machine {binds}")
    task_in("running", node, "db")
    assert [home["Volume"] for home in node.get("/skep/v1/volume-nodes")] == [str(tmp_path / "local")]


def with_disk_plugin(cluster):
    """Gives each node the plugin "disk", which preempts. Returns the folder of its volume "data"."""
    disks = cluster[1].folder / "disks"
    disks.mkdir()
    for node in cluster:
        (node.folder / "disk").mkdir()
        (node.folder / "disk/data.Mount").write_text("preempt")
        with open(node.folder / "skepd.toml", "a") as config:
            config.write("[volume_drivers.disk]\nsingle_node = true\npreempt = true\n")
        node.stop_skepd()
        node.shell(f"setsid -f python3 {TREE}/tests/support/fakes/docker_volume_plugin.py /run/docker/plugins/disk.sock "
                   f"{node.folder}/disk {disks} </dev/null >{node.folder}/disk.log 2>&1")
        node.playground("start")
    cluster.wait_until_ready()
    return disks / "data"


def test_the_next_mount_of_a_cluster_volume_completes_or_undoes_a_restore(new_cluster):
    cluster = new_cluster(1)
    files, node = with_disk_plugin(cluster) / "data", cluster[1]
    staging = files / f".skep-restore-{'0' * 25}"
    serve(node, "db", "--replicas 0 --mount volume-driver=disk,src=data,dst=/data")
    for left, wanted in (("../a ready/b old/former", "a b"), ("old/c new/uncommitted", "a b c")):
        for name in left.split():
            (staging / name).mkdir(parents=True)
        node.docker("service scale -d db=1")
        task_in("running", node, "db")
        assert sorted(os.listdir(files)) == wanted.split()
        scale_to_zero(node, "db")


@pytest.mark.parametrize("method", ["Mount", "Unmount"])
def test_a_disk_that_a_late_call_has_taken_returns_to_its_task(new_cluster, method):
    manager, worker = cluster = new_cluster(2)
    attached = with_disk_plugin(cluster) / "node"
    (worker.folder / f"disk/data.{method}").write_text("late")
    calls = worker.folder / "disk/data.calls"
    manager.docker(f"node update --availability pause {manager.name}")
    serve(manager, "db", "--label skep.node-loss-grace=1s --mount volume-driver=disk,src=data,dst=/data")
    if method == "Unmount":
        task_in("running", manager, "db")
        manager.docker(f"node update --availability drain {worker.name}")
    eventually(lambda: calls.exists() and method in calls.read_text())
    manager.docker(f"node update --availability active {manager.name}")
    manager.docker(f"node update --availability pause {worker.name}")
    worker.playground("cut")
    robbed = task_in("running", manager, "db")
    (worker.folder / f"disk/data.{method}").unlink()
    eventually(lambda: attached.resolve() != manager.folder / "disk")
    worker.playground("heal")
    eventually(attached.resolve, manager.folder / "disk")
    assert task_in("running", manager, "db")["ID"] != robbed["ID"]
