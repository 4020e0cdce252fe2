"""A full disk never prevents what makes room on it, nor the restart of what can only run there.

SPDX-License-Identifier: Apache-2.0
"""
import os
import signal

import pytest

from harness import BUSYBOX, eventually

pytestmark = pytest.mark.endurance
CREATE = "service create -d --stop-signal KILL --restart-delay 100ms"


def set_full_below(node, size):
    with open(node.folder / "skepd.toml", "a") as config:
        config.write(f'[images]\nfull_below = "{size}"\n')


def use_small_disk(node, options):
    """Moves the data of skepd and of containerd to one tmpfs, which ends with the node."""
    node.stop_skepd()
    set_full_below(node, "1m")
    os.kill(node.pid("containerd"), signal.SIGTERM)
    eventually(lambda: node.pids("containerd"), [])
    node.shell(f"""set -e; cd {node.folder}; mkdir disk; mount -t tmpfs -o {options} small disk
        for name in data containerd; do cp -a $name disk; mount --bind disk/$name $name; done""")
    node.playground("start")


def error_of(manager, node):
    return manager.get(f"/nodes/{node.name}")["Status"].get("Message", "")


def wait_until_full(node):
    eventually(lambda: node.get("/info")["Swarm"]["Error"].partition(":")[0], "read-only", within_s=30)


def test_a_service_that_keeps_the_only_managers_disk_full_can_be_saved_and_removed(new_cluster, tmp_path):
    node = new_cluster(1)[1]
    use_small_disk(node, "size=300m")
    node.docker(f"run -d --name db -v kept:/data {BUSYBOX} sh -c 'echo rows >/data/file; sleep 900'")
    node.docker(f"{CREATE} --name idle --replicas 0 {BUSYBOX}")
    node.docker(f"{CREATE} --name filler --mount source=junk,target=/junk {BUSYBOX} sh -c",
                "while :; do cat /dev/zero >>/junk/file; sleep 0.05; done 2>/dev/null")
    wait_until_full(node)
    node.stop_skepd()
    node.playground("start")  # deletes the ballast, whose space goes to the service
    wait_until_full(node)
    eventually(lambda: node.shell(f"stat -f -c %a {node.folder}/disk"), "0")

    # 6 MB are more than the write-ahead log holds between two checkpoints.
    for number in range(60):
        idle = node.get("/services/idle")
        spec = idle["Spec"] | {"Labels": {"text": str(number) + "x" * 100_000}}
        status, answer = node.api.call("POST", f"/services/idle/update?version={idle['Version']['Index']}", spec)
        assert status == 200, answer
    for growth in (f"{CREATE} {BUSYBOX}", "service scale -d filler=2", "network create -d overlay new"):
        node.docker(growth, fails="remove or scale down")
    node.skep("volume backup --pause kept", tmp_path / "volume")
    node.skep("snapshot save --plain", tmp_path / "snapshot")

    node.docker("service scale -d filler=0")
    eventually(lambda: node.docker("ps --format {{.Names}}"), "db")
    node.docker("service rm filler")
    eventually(lambda: node.docker("volume rm junk"))
    eventually(lambda: node.docker("network create -d overlay new"))
    assert node.docker("exec db cat /data/file") == "rows"


def test_a_disk_without_inodes_counts_as_full_and_its_tasks_wait(new_cluster):
    node = new_cluster(1)[1]
    use_small_disk(node, "size=4g,nr_inodes=3000")
    node.shell(f"cd {node.folder}/disk; touch $(seq -f spare%g 8)")  # too few for a container
    node.docker(f"run --name filler -v junk:/junk {BUSYBOX} sh -c 'cd /junk; ! seq 3000 | xargs touch'")
    node.stop_skepd()
    node.shell(f"cd {node.folder}/disk; ! seq 100 | xargs touch && rm spare*")
    node.playground("start")
    eventually(lambda: "no space or inodes left" in error_of(node, node), within_s=30)
    wait_until_full(node)
    node.docker(f"{CREATE} --name job --mode replicated-job --restart-condition none {BUSYBOX} true")
    assert node.tasks("job", "pending")
    node.docker("rm filler")
    node.docker("volume rm junk")
    eventually(lambda: node.tasks("job", "complete"))


def test_a_nearly_full_node_restarts_its_database_and_runs_global_jobs_but_is_chosen_last(new_cluster):
    manager, worker = cluster = new_cluster(2)
    manager.docker(f"{CREATE} --name db --constraint node.role==worker --mount source=db,target=/db {BUSYBOX} sleep 900")
    [first] = eventually(lambda: manager.tasks("db", "running"))
    worker.stop_skepd()
    set_full_below(worker, "1000000g")
    worker.playground("start")
    eventually(lambda: "is full" in error_of(manager, worker))

    worker.shell(f"kill -KILL {first['Status']['ContainerStatus']['PID']}")
    eventually(lambda: [task["ID"] != first["ID"] for task in manager.tasks("db", "running")], [True], within_s=30)
    manager.docker(f"{CREATE} --name clean --mode global-job {BUSYBOX} true")
    eventually(lambda: len(manager.tasks("clean", "complete")), 2)
    manager.docker(f"{CREATE} --name web --replicas 2 {BUSYBOX} sleep 900")
    assert [cluster.node_of(task) for task in manager.tasks("web")] == [manager, manager]
