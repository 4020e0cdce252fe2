"""All that mount a name see the same files, and a task that has data never starts without it. No label is needed.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re
from subprocess import STDOUT

import pytest

import images
from harness import BUSYBOX, eventually, node1, node2, node3

pytestmark = pytest.mark.cluster(3)
CREATE = "service create -d --no-resolve-image --stop-signal KILL --restart-delay 1ms --name"
SLEEP = ["sleep", "1d"]
BOTH_CLIENTS = pytest.mark.parametrize("client", ["skep", pytest.param("docker", marks=pytest.mark.endurance)])


def push_database(name="db", files=None):
    """An image with the line VOLUME /v."""
    images.push("notes", name, {"Cmd": SLEEP, "User": None, "Healthcheck": None, "Volumes": {"/v": {}}}, files)


@pytest.fixture(autouse=True)
def tidy_up(cluster):
    yield
    for service in node1.docker("service ls -q").split():
        node1.docker("service rm", service)
    for node in cluster:
        node1.docker("node update --availability active", node.name)


def deploy(client, stack, services, volumes=None, **options):
    services = {name: {"image": BUSYBOX, "command": SLEEP, "stop_signal": "KILL"} | keys for name, keys in services.items()}
    file = json.dumps({"version": "3.8", "services": services, "volumes": volumes or {}})
    return getattr(node1, client)("stack deploy --detach=true -c -", stack, input=file, stderr=STDOUT, **options)


def running(service, count=1, other_than=()):
    def probe():
        tasks = [one for one in node1.running(service) if one["ID"] not in [old["ID"] for old in other_than]]
        assert len(tasks) == count
        return tasks
    return eventually(probe)


def inside(task, script, **options):
    return node1.exec(task["Status"]["ContainerStatus"]["ContainerID"], script, **options)


def has_its_data_after_a_drain(cluster, service, tasks):
    home = cluster.node_of(tasks[0])
    node1.docker("node update --availability drain", home.name)
    node1.wait_for_task(service, rf"waiting for {home.name} \(it is drained\)")
    node1.docker("node update --availability active", home.name)
    return all(inside(task, "ls /v") == "rows" for task in running(service, len(tasks), other_than=tasks))


@BOTH_CLIENTS
def test_replicas_see_the_same_files_and_wait_for_them(cluster, client):
    stack, web = f"shop{client}", {"web": {"volumes": ["uploads:/v"], "deploy": {"replicas": 2}}}
    note = "its replicas run on one node, because they share the volume"
    assert note in deploy(client, stack, web, {"uploads": None}) or client == "docker"
    tasks = running(f"{stack}_web", 2)
    inside(tasks[0], "touch /v/rows")
    assert inside(tasks[1], "ls /v") == "rows"
    assert note not in deploy(client, stack, web, {"uploads": None})
    assert "run on one node, because they share the volume" in node1.skep(f"service ps {stack}_web", stderr=STDOUT)
    assert has_its_data_after_a_drain(cluster, f"{stack}_web", running(f"{stack}_web", 2))


@BOTH_CLIENTS
def test_a_service_goes_to_its_volume_however_that_was_made(client):
    command, name = getattr(node1, client), f"made_{client}"
    node3.docker(f"run --rm -v {name}:/v {BUSYBOX} touch /v/rows")
    for service in "first", "second":
        command(f"{CREATE} {service} --mount src={name},dst=/v", BUSYBOX, *SLEEP)
        assert inside(running(service)[0], "ls /v") == "rows"

    for node in node2, node3:
        node.docker(f"volume create two_{client}")
    create = f"{CREATE} third --mount src=two_{client},dst=/v"
    command(create, BUSYBOX, *SLEEP, fails=rf"is on several nodes \({node2.name}, {node3.name}\).*node.hostname==NODE")
    node2.docker(f"run --rm -v two_{client}:/v {BUSYBOX} touch /v/rows")
    command(f"{create} --constraint node.hostname=={node2.name}", BUSYBOX, *SLEEP)
    assert inside(running("third")[0], "ls /v") == "rows"


@BOTH_CLIENTS
def test_an_images_volume_holds_its_replica_once_it_is_written(cluster, client):
    push_database()
    name = f"db{client}"
    getattr(node1, client)(f"{CREATE} {name} db")
    tasks = running(name)
    node1.docker("node update --availability drain", cluster.node_of(tasks[0]).name)
    [task] = running(name, other_than=tasks)  # it has had no data
    inside(task, "echo 1 >/v/rows")
    cluster.node_of(task).docker("kill", task["Status"]["ContainerStatus"]["ContainerID"])
    tasks = running(name, other_than=[task])
    assert inside(tasks[0], "ls /v") == "rows"
    assert has_its_data_after_a_drain(cluster, name, tasks)


@pytest.mark.endurance
def test_an_unwritten_volume_gets_the_files_of_the_next_image_and_goes_with_its_service(cluster):
    for version in "1", "2":
        push_database(f"static:{version}", {"/v/page": version})
    node1.docker(f"{CREATE} static --update-order start-first static:1")
    tasks = running("static")
    assert inside(tasks[0], "chown -R 7 /v; cat /v/page") == "1"
    node1.docker("service update -d --no-resolve-image --image static:2 static")
    assert inside(running("static", other_than=tasks)[0], "cat /v/page") == "2"
    node1.docker("service rm static")
    eventually(lambda: [node.docker("volume ls -q -f name=static") for node in cluster], [""] * 3)


@BOTH_CLIENTS
def test_a_new_mount_does_not_hide_written_data(cluster, client):
    push_database()
    stack = f"hide{client}"
    deploy(client, stack, {"db": {"image": "db"}})
    tasks = running(f"{stack}_db")
    inside(tasks[0], "echo 1 >/v/rows")
    [kept] = eventually(lambda: [one["Volume"] for one in node1.get("/skep/v1/volume-nodes") if one["Service"] == f"{stack}_db"])
    named = {"db": {"image": "db", "volumes": ["data:/v"]}}
    deploy(client, stack, named, {"data": None}, fails=f"/v would start empty.*`name: {kept}`")
    deploy(client, stack, named, {"data": {"name": kept}})
    tasks = running(f"{stack}_db", other_than=tasks)
    assert inside(tasks[0], "ls /v") == "rows"

    refusal = deploy(client, stack, named, {"data": None}, check=False)
    node1.skep(re.search(r"`skep (.*?)`", refusal)[1])
    deploy(client, stack, named, {"data": None})
    assert inside(running(f"{stack}_db", other_than=tasks)[0], "ls /v") == ""


@pytest.mark.endurance
def test_a_renamed_folder_does_not_start_empty(tmp_path):
    def deploy_with(folder, **options):
        (tmp_path / folder).mkdir()
        return deploy("skep", "renamed", {"db": {"volumes": [f"./{folder}:/v"]}}, cwd=tmp_path, **options)

    deploy_with("data")
    inside(running("renamed_db")[0], "touch /v/rows")
    deploy_with("db", fails="/v would start empty, because its data is in renamed_data")


@BOTH_CLIENTS
def test_a_bound_folder_is_one_tree_on_one_node(cluster, client, tmp_path):
    for node in cluster:
        node.shell(f"mount -t tmpfs none {tmp_path} && mkdir {tmp_path}/media")
    node3.shell(f"mkdir {tmp_path}/media/new && touch {tmp_path}/media/new/old")
    stack = f"media{client}"
    deploy(client, stack, {"get": {"volumes": [f"{tmp_path}/media/new:/v"]}, "show": {"volumes": [f"{tmp_path}/media:/media:ro"]}})
    tasks = running(f"{stack}_get")
    inside(tasks[0], "mv /v/old /v/rows")
    assert inside(running(f"{stack}_show")[0], "ls /media/new") == "rows"
    assert has_its_data_after_a_drain(cluster, f"{stack}_get", tasks)
