"""The services of a Compose file keep their data, and replicas don't write over each other's.

SPDX-License-Identifier: Apache-2.0
"""
import json

from harness import BUSYBOX, eventually

IDLE = {"image": BUSYBOX, "command": "sleep 600", "stop_signal": "KILL"}


def deploy(manager, stack, services, volumes=()):
    manager.skep("stack deploy -d -c -", stack, input=json.dumps({"services": services, "volumes": dict.fromkeys(volumes)}))


def running(manager, service, count=1, other_than=()):
    """Waits until `count` tasks run that aren't among `other_than`, and returns them."""
    def probe():
        tasks = [one for one in manager.tasks(service, "running") if one["ID"] not in [old["ID"] for old in other_than]]
        assert len(tasks) == count
        return tasks
    return eventually(probe)


def container(task):
    return task["Status"]["ContainerStatus"]["ContainerID"]


def test_replicas_of_a_swarm_file_have_a_folder_each(cluster):
    manager = cluster[1]
    deploy(manager, "ring", {"etcd": {**IDLE, "volumes": ["data:/data"], "deploy": {"replicas": 3}}}, ["data"])
    for task in running(manager, "ring_etcd", 3):
        assert manager.docker("exec", container(task), "sh", "-c", f"touch /data/{task['ID']}; ls /data") == task["ID"]


def test_a_renamed_service_of_a_swarm_file_finds_its_volume(cluster):
    manager = cluster[1]
    service = {**IDLE, "volumes": ["data:/data"], "deploy": {"mode": "replicated"}}
    deploy(manager, "shop", {"old": service}, ["data"])
    [old] = running(manager, "shop_old")
    deploy(manager, "shop", {"new": service}, ["data"])  # the old service still runs, so its node is the busiest
    assert running(manager, "shop_new")[0]["NodeID"] == old["NodeID"]
