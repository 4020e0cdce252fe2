"""The services of a Compose file keep their data, and replicas don't write over each other's.

SPDX-License-Identifier: Apache-2.0
"""
import json

import pytest

import images
from harness import BUSYBOX, eventually

pytestmark = pytest.mark.endurance
IDLE = {"image": BUSYBOX, "command": "sleep 600", "stop_signal": "KILL"}


def deploy(manager, stack, services, volumes=()):
    return manager.skep("stack deploy -d --prune -c -", stack, input=json.dumps({"services": services, "volumes": dict.fromkeys(volumes)}))


def running(manager, service, count=1, other_than=()):
    """Waits until `count` tasks run that aren't among `other_than`, and returns them."""
    def probe():
        tasks = [one for one in manager.tasks(service, "running") if one["ID"] not in [old["ID"] for old in other_than]]
        assert len(tasks) == count
        return tasks
    return eventually(probe)


def container(task):
    return task["Status"]["ContainerStatus"]["ContainerID"]


def test_replicas_that_the_file_keeps_apart_have_a_folder_each(cluster):
    manager = cluster[1]
    deploy(manager, "ring", {"etcd": {**IDLE, "volumes": ["data:/data"], "deploy": {"replicas": 3, "placement": {"max_replicas_per_node": 1}}}}, ["data"])
    for task in running(manager, "ring_etcd", 3):
        assert manager.docker("exec", container(task), "sh", "-c", f"touch /data/{task['ID']}; ls /data") == task["ID"]


def test_a_renamed_service_of_a_swarm_file_takes_over_its_volume(cluster):
    manager = cluster[1]
    service = {"image": BUSYBOX, "volumes": ["data:/data"], "deploy": {"mode": "replicated"}}
    saves_slowly = ["sh", "-c", "trap 'sleep 2; echo saved >/data/a; exit' TERM; echo ready; sleep 600 & wait"]
    deploy(manager, "shop", {"old": {**service, "command": saves_slowly}}, ["data"])
    eventually(lambda: manager.docker("service logs --raw shop_old"), "ready")
    deploy(manager, "shop", {"new": {**service, **IDLE, "command": "sh -c 'cat /data/a 2>&1; sleep 600'"}}, ["data"])
    assert eventually(lambda: manager.docker("service logs --raw shop_new")) == "saved"


def test_anonymous_volumes_outlive_a_crash_an_update_and_a_move(cluster):
    manager = cluster[1]
    images.push("redis")  # it has the line VOLUME /data
    redis = {"image": "redis", "user": "root", "volumes": ["/notes"],
             "deploy": {"restart_policy": {"delay": "1ms"}}}
    deploy(manager, "app", {"db": redis})
    tasks = running(manager, "app_db")
    manager.docker("exec", container(tasks[0]), "sh", "-c", "redis-cli set answer 42 && redis-cli save && echo kept >/notes/a")

    def next_task_has_the_data():
        tasks.extend(running(manager, "app_db", other_than=tasks))
        assert manager.docker("exec", container(tasks[-1]), "sh", "-c", "redis-cli get answer; cat /notes/a") == "42\nkept"

    home = cluster.node_of(tasks[0])
    home.docker("kill", container(tasks[0]))
    next_task_has_the_data()
    deploy(manager, "app", {"db": {**redis, "environment": ["A=1"]}})
    next_task_has_the_data()

    manager.docker("node update --availability drain", home.name)
    [waiting] = eventually(lambda: manager.tasks("app_db", "pending"))
    volume = home.docker("volume ls -q -f name=anon-data")
    assert f"waiting for {home.name} (it is drained)" in waiting["Status"]["Err"]
    manager.skep("volume move", volume, cluster[home.number % 3 + 1].name)
    next_task_has_the_data()
    manager.docker("node update --availability active", home.name)


def deploy_with_docker(manager, stack, services, volumes=(), **options):
    file = {"version": "3.8", "services": services, "volumes": dict.fromkeys(volumes)}
    manager.docker("stack deploy -c -", stack, input=json.dumps(file), **options)


def test_a_deploy_with_dockers_client_keeps_the_anonymous_volumes(cluster):
    manager = cluster[1]
    services = {"db": {**IDLE, "volumes": ["/notes", "data:/data"]}}
    deploy(manager, "mixed", services, ["data"])
    tasks = running(manager, "mixed_db")
    manager.exec(container(tasks[0]), "echo 1 >/notes/kept")
    deploy_with_docker(manager, "mixed", services, ["data"])
    manager.docker("service update -d --force mixed_db")
    assert manager.docker("exec", container(running(manager, "mixed_db", other_than=tasks)[0]), "ls", "/notes") == "kept"


def test_dockers_client_cannot_replace_the_volume_of_a_folder_with_a_bind(cluster):
    services = {"db": {**IDLE, "volumes": ["./no-such-folder:/data"]}}
    deploy(cluster[1], "folder", services)
    deploy_with_docker(cluster[1], "folder", services, fails="the data of /data is in volume folder_")


def test_a_deploy_announces_new_tasks_only_if_it_replaces_some(cluster):
    manager = cluster[1]
    service = {**IDLE, "deploy": {"update_config": {"monitor": "1h"}}}
    deploy(manager, "plan", {"db": service})
    tasks = running(manager, "plan_db")
    service["environment"] = ["A=1"]
    assert "update service plan_db, with new tasks" in deploy(manager, "plan", {"db": service})
    running(manager, "plan_db", other_than=tasks)
    service["deploy"]["labels"] = ["a=1"]
    assert "update service plan_db" in deploy(manager, "plan", {"db": service}).splitlines()


def test_the_advice_on_changing_the_label_for_anonymous_volumes_keeps_the_data(cluster, tmp_path):
    manager = cluster[1]
    manager.docker("service create -d --name notes --stop-signal KILL --constraint", f"node.hostname=={cluster[2].name}",
                   "--label", "skep.anonymous-volumes=remove", "--mount", "target=/notes", BUSYBOX, "sleep", "600")
    tasks = running(manager, "notes")
    manager.docker("exec", container(tasks[0]), "touch", "/notes/kept")

    def warnings(labels, query=""):
        service = manager.get("/services/notes")
        path = f"/services/notes/update?version={service['Version']['Index']}{query}"
        return manager.api.call("POST", path, {**service["Spec"], "Labels": labels})[1]["Warnings"]

    def files_after(*command):
        manager.skep(*command)
        tasks.extend(running(manager, "notes", other_than=tasks))
        return manager.docker("exec", container(tasks[-1]), "ls", "/notes")

    labels = {"skep.anonymous-volumes": "keep", "skep.volumes": "pin"}
    warnings(labels)
    [advice] = warnings(labels, "&rollback=previous")
    assert "volume restore --stop --replace" in warnings(labels)[0]
    assert files_after("service update -d --force notes") == ""
    old, new = (json.loads(manager.docker("inspect", container(task)))[0]["Mounts"][0]["Name"] for task in tasks)
    manager.skep("volume backup --pause", old, tmp_path / "backup")
    assert files_after("volume restore --stop --replace", new, tmp_path / "backup") == "kept"
    assert warnings({"skep.anonymous-volumes": "remove", "skep.volumes": "pin"}) == [advice]
    assert files_after("service update -d --force notes") == ""
    assert files_after(advice.split("`")[1].removeprefix("skep "), "-d") == "kept"


def test_a_replaced_machine_runs_only_the_replicas_whose_data_it_has(new_cluster, tmp_path):
    manager, worker = new_cluster(2)
    lost = ["restored", "emptied", "moved", "abandoned"]
    sources = {name: name for name in ["intact", *lost]} | {"bound": tmp_path / "bound"}
    sources["bound"].mkdir()
    backup = tmp_path / "backup"
    manager.docker("node update --availability pause", manager.name)
    deploy(manager, "s", {name: {**IDLE, "volumes": [f"{source}:/data"]} for name, source in sources.items()}, ["intact", *lost])
    tasks = {name: running(manager, f"s_{name}") for name in sources}
    manager.skep("exec s_intact.1 touch /data/rows")
    manager.skep("volume backup --pause s_intact", backup)
    worker.docker("swarm leave")
    eventually(lambda: worker.docker("ps -aq"), "")
    manager.docker("node rm --force", worker.name)
    manager.docker("node update --availability active", manager.name)
    for name in lost:
        eventually(lambda: worker.docker(f"volume rm s_{name}"))
    sources["bound"].rmdir()
    worker.docker("swarm join --token", manager.docker("swarm join-token -q worker"), manager.address)

    for name in ["bound", *lost]:
        eventually(lambda: any("lacks since it joined" in one["Status"].get("Err", "") for one in manager.tasks(f"s_{name}")))
    manager.skep(f"volume restore --stop --node {worker.name} s_restored", backup)
    manager.skep(f"--node {worker.name} volume create s_emptied")
    manager.skep(f"volume restore --node {manager.name} s_moved", backup)
    manager.skep("volume move --no-copy s_moved", manager.name)
    manager.docker("service update -d --label-add skep.volumes=move s_abandoned")
    sources["bound"].mkdir()
    for name in sources:
        [task] = running(manager, f"s_{name}", other_than=tasks[name])
        assert manager.docker("exec", container(task), "ls", "/data") == ("rows" if name in ("intact", "restored", "moved") else "")
        assert ("is new" in task["Status"].get("Err", "")) == (name == "abandoned")


def test_on_a_replaced_machine_a_replica_does_not_take_another_services_new_volume_for_its_data(new_cluster, tmp_path):
    manager, worker = new_cluster(2)
    names, backup = ("restored", "emptied"), tmp_path / "backup"
    create = "service create -d --stop-signal KILL --constraint node.role==worker"
    for name in names:
        manager.docker(f"{create} --name {name} --mount source={name},target=/data", BUSYBOX, "sleep", "600")
    tasks = {name: running(manager, name) for name in names}
    manager.skep("exec restored.1 touch /data/rows")
    manager.skep("volume backup --pause restored", backup)
    worker.docker("swarm leave")
    for name in names:
        manager.docker(f"service scale -d {name}=0")
        eventually(lambda: worker.docker("volume rm", name))
    manager.docker("node rm --force", worker.name)
    worker.docker("swarm join --token", manager.docker("swarm join-token -q worker"), manager.address)
    manager.docker(f"{create} --name tool --mode global", *(f"--mount=source={name},target=/{name}" for name in names),
                   BUSYBOX, "sleep", "600")
    running(manager, "tool")

    for name in names:
        manager.docker(f"service scale -d {name}=1")
        eventually(lambda: any("another container has created" in one["Status"].get("Err", "") for one in manager.tasks(name)))
    manager.skep(f"volume restore --stop --replace --node {worker.name} restored", backup)
    manager.skep(f"--node {worker.name} volume create emptied")
    for name in names:
        [task] = running(manager, name, other_than=tasks[name])
        assert manager.docker("exec", container(task), "ls", "/data") == ("rows" if name == "restored" else "")


def test_on_a_replaced_machine_a_new_sharing_service_waits_for_the_volume_and_follows_it(new_cluster):
    manager, worker = new_cluster(2)
    manager.docker("node update --availability pause", manager.name)
    manager.docker("service create -d --name app --stop-signal KILL --label skep.volumes=share --mount source=data,target=/data",
                   BUSYBOX, "sleep", "600")
    tasks = running(manager, "app")
    worker.docker("swarm leave")
    eventually(lambda: worker.docker("volume rm data"))
    manager.docker("node rm --force", worker.name)
    manager.docker("node update --availability active", manager.name)
    worker.docker("swarm join --token", manager.docker("swarm join-token -q worker"), manager.address)
    manager.docker("service scale -d app=2")
    eventually(lambda: sum("lacks since it joined" in one["Status"].get("Err", "") for one in manager.tasks("app")), 2)
    manager.docker("volume create data")
    manager.skep("volume move --no-copy data", manager.name)
    running(manager, "app", 2, other_than=tasks)
    assert worker.docker("volume ls -q") == ""
