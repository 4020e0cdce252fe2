"""All that mount a name see the same files, and a task that has data never starts without it. No label is needed.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re
from subprocess import STDOUT

import pytest

import images
from harness import BUSYBOX, containing, eventually, node1, node2, node3

pytestmark = pytest.mark.cluster(3)
CREATE = "service create -d --no-resolve-image --stop-signal KILL --restart-delay 1ms --name"
SLEEP = ["sleep", "1d"]
BOTH_CLIENTS = pytest.mark.parametrize("client", ["skep", pytest.param("docker", marks=pytest.mark.endurance)])


def push_database(name="db", files=None, volume="/v"):
    """An image with a VOLUME line."""
    images.push("notes", name, {"Cmd": SLEEP, "User": None, "Healthcheck": None, "Volumes": {volume: {}}}, files)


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
    [kept] = cluster.node_of(tasks[0]).docker(f"volume ls -q -f name={stack}_db").split()
    named = {"db": {"image": "db", "volumes": ["data:/v"]}}
    deploy(client, stack, named, {"data": None}, fails=f"/v would start empty.*`name: {kept}`")
    deploy(client, stack, named, {"data": {"name": kept}})
    tasks = running(f"{stack}_db", other_than=tasks)
    assert inside(tasks[0], "ls /v") == "rows"

    refusal = deploy(client, stack, named, {"data": None}, check=False)
    node1.skep(re.search(r"`skep (.*?)`", refusal)[1])
    deploy(client, stack, named, {"data": None})
    assert inside(running(f"{stack}_db", other_than=tasks)[0], "ls /v") == ""


def test_no_other_change_leaves_written_data_for_an_empty_volume():
    push_database("inner:1", volume="/v/data")
    push_database("inner:2")
    deploy("skep", "left", {"db": {"image": "inner:1"}})
    inside(running("left_db")[0], "echo 1 >/v/data/rows")
    refusal = "would start empty, because its data is in left_db.1.anon-v-data"
    deploy("skep", "left", {"db": {"image": "inner:2"}}, fails=f"/v {refusal}")
    node1.docker("service update -d --no-resolve-image --image inner:2 left_db", fails=f"/v {refusal}")
    deploy("skep", "left", {"pg": {"image": "inner:1"}}, fails=f"left_pg: /v/data {refusal}")

    def with_volume(service, name, **options):
        deploy("skep", "named", {service: {"image": "inner:2", "volumes": [f"{name}:/v"]}}, {name: None}, **options)

    with_volume("db", "data")
    inside(running("named_db")[0], "touch /v/rows")
    deploy("skep", "named", {"web": {"volumes": ["new:/v"]}, "job": {}}, {"new": None}, fails="named_web: /v would start empty")
    refusal = "/v would start empty, because its data is in named_data"
    deploy("skep", "named", {"db": {"image": "inner:2"}}, fails=refusal)
    deploy("skep", "named", {"db": {"image": "inner:2", "volumes": ["data:/elsewhere"]}}, {"data": None}, fails=refusal)
    with_volume("pg", "other", fails=refusal)
    node1.skep("stack rm named")
    with_volume("db", "other", fails=refusal)
    with_volume("db", "data")
    assert inside(running("named_db")[0], "ls /v") == "rows"


@BOTH_CLIENTS
@pytest.mark.parametrize("mount", ["--mount src=rows,dst=/v", ""])
def test_a_database_gets_no_second_replica(client, mount):
    push_database()
    command, name = getattr(node1, client), f"pg{client}{len(mount)}"
    command(f"{CREATE} {name} {mount.replace('rows', name)} db")
    inside(running(name)[0], "mkdir -p /v/18/docker/base; echo 18 >/v/18/docker/PG_VERSION")
    command(f"service scale -d {name}=2", fails="has a database, whose files can't serve several replicas")
    command(f"service update -d --replicas 2 --replicas-max-per-node 1 --label-add skep.volumes=pin {name}")
    eventually(lambda: sorted(inside(task, "ls /v") for task in running(name, 2)), ["", "18"])


@pytest.mark.endurance
def test_each_of_several_replicas_waits_for_the_anonymous_volume_that_it_has_written():
    push_database()
    node1.docker(f"{CREATE} cms db")
    (first,) = running("cms")
    inside(first, "echo 1 >/v/upload")
    node1.docker("service scale -d cms=2", fails="anonymous volume cms.1.anon-v-.*, which further replicas wouldn't see")
    node1.docker(f"{CREATE} two --replicas 2 db")
    writer, other = running("two", 2)
    inside(writer, "echo 1 >/v/upload")
    for task in writer, other:
        node1.docker("node update --availability drain", task["NodeID"])
    eventually(lambda: node1.docker("service ps --no-trunc two"), containing("where volume two."))
    assert running("two", other_than=[writer, other])[0]["Slot"] == other["Slot"]
    node1.docker("node update --availability active", writer["NodeID"])
    eventually(lambda: sorted(inside(task, "ls /v") for task in running("two", 2)), ["", "upload"])


@BOTH_CLIENTS
def test_a_placement_that_contradicts_the_data_is_refused_with_its_line(client):
    def deploy_with(placement, **options):
        web = {"volumes": ["up:/v"], "deploy": {"replicas": 2, "placement": placement}}
        deploy(client, f"odd{client}", {"web": web}, {"up": None}, **options)

    line = r":1:\d+: .*" if client == "skep" else ""
    deploy_with({"preferences": [{"spread": "node.labels.zone"}]}, fails=line + "the preference to spread would give each node other files")
    members = {"volumes": ["db:/var/lib/mysql"], "deploy": {"replicas": 2}}
    deploy(client, f"galera{client}", {"db": members}, {"db": None}, fails=line + "/var/lib/mysql has a database")
    members["deploy"]["placement"] = {"preferences": [{"spread": "node.id"}]}
    deploy(client, f"galera{client}", {"db": members}, {"db": None})
    assert len({task["NodeID"] for task in running(f"galera{client}_db", 2)}) == 2
    deploy_with({})
    elsewhere = {"constraints": [f"node.id!={running(f'odd{client}_web', 2)[0]['NodeID']}"]}
    eventually(lambda: node1.get(f"/skep/v1/volume-nodes?volume=odd{client}_up")[0])
    deploy_with(elsewhere, fails=line + f"which the new constraints rule out; run `skep volume move odd{client}_up NODE` first")


@BOTH_CLIENTS
def test_replicas_that_share_are_not_spread_by_accident(client):
    def deploy_with(placement, **options):
        web = {"volumes": ["up:/v"], "deploy": {"replicas": 2, "placement": placement}}
        deploy(client, f"part{client}", {"web": web}, {"up": None}, **options)

    deploy_with({})
    running(f"part{client}_web", 2)
    deploy_with({"preferences": [{"spread": "node.labels.zone"}]}, fails="its replicas share /v, and this would spread them")
    if client == "skep":
        web = {"volumes": ["up:/v"], "deploy": {"mode": "global"}}
        deploy(client, "partskep", {"web": web}, {"up": None}, fails="this would spread them")
        web["deploy"] = {"replicas": 2, "labels": {"skep.volumes": "share"}, "placement": {"max_replicas_per_node": 1}}
        deploy(client, "partskep", {"web": web}, {"up": None}, fails="allows fewer there")
        node1.skep("stack stop partskep")
        deploy_with({"max_replicas_per_node": 1}, fails="this would spread them")


@pytest.mark.endurance
def test_dockers_client_does_not_rename_a_service_away_from_its_data():
    deploy("docker", "pruned", {"old": {"volumes": ["old:/v"]}}, {"old": None})
    running("pruned_old")
    node1.docker("service rm pruned_old")  # as --prune does
    deploy("docker", "pruned", {"new": {"volumes": ["new:/v"]}}, {"new": None}, fails="/v would start empty")


@pytest.mark.endurance
def test_a_service_that_is_renamed_after_stack_rm_does_not_start_empty():
    push_database()
    deploy("skep", "gone", {"db": {"image": "db"}})
    inside(running("gone_db")[0], "echo 1 >/v/rows")
    node1.skep("stack rm gone")
    said = deploy("skep", "gone", {"pg": {"image": "db"}}, fails="/v would start empty")
    name = re.search(r"`name: (\S+)`", said)[1]
    deploy("skep", "gone", {"pg": {"image": "db", "volumes": ["old:/v"]}}, {"old": {"name": name}})
    assert inside(running("gone_pg")[0], "ls /v") == "rows"


def test_a_reader_meets_a_pinned_writer_and_hears_of_one_that_it_cannot_meet():
    def on(node):
        return {"volumes": ["apart:/v"], "deploy": {"placement": {"constraints": [f"node.hostname=={node.name}"]}}}

    pinned = {"volumes": ["up:/v"], "deploy": {"labels": {"skep.volumes": "pin"}}}
    services = {"a": {"volumes": ["up:/v:ro"]}, "db": pinned, "dump": {"volumes": ["up:/v:ro"]}, "x": on(node2), "y": on(node3)}
    assert "meet_x: it has other files in volume meet_apart than meet_y" in deploy("skep", "meet", services, {"up": None, "apart": None})
    inside(running("meet_db")[0], "touch /v/rows")
    assert [inside(running(f"meet_{name}")[0], "ls /v") for name in ("a", "dump")] == ["rows"] * 2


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
        node.shell(f"mount -t tmpfs none {tmp_path} && mkdir -p {tmp_path}/media/new/.empty/folders")
    node3.shell(f"touch {tmp_path}/media/new/old")
    stack = f"media{client}"
    get = {"volumes": [f"{tmp_path}/media/new:/v"], "deploy": {"placement": {"constraints": ["node.role==worker"]}}}
    if client == "docker":  # it creates the services one by one in any order, and a reader that runs already stays
        deploy(client, stack, {"get": get})
    deploy(client, stack, {"get": get, "show": {"volumes": [f"{tmp_path}/media:/media:ro"]}})
    tasks = running(f"{stack}_get")
    inside(tasks[0], "mv /v/old /v/rows")
    assert inside(running(f"{stack}_show")[0], "ls /media/new") == "rows"
    assert has_its_data_after_a_drain(cluster, f"{stack}_get", tasks)


def test_a_task_waits_for_a_folder_whose_disk_is_not_mounted(cluster):
    for node in cluster:
        node.shell("mount -t tmpfs none /mnt && mkdir /mnt/disk && mount -t tmpfs none /mnt/disk")
    bind = {"type": "bind", "source": "/mnt/disk/db", "target": "/v", "bind": {"create_host_path": True}}
    deploy("skep", "disk", {"db": {"volumes": [bind]}})
    tasks = running("disk_db")
    inside(tasks[0], "touch /v/rows")
    node = cluster.node_of(tasks[0])
    node.shell("mount -t tmpfs none /mnt/disk")
    node1.docker("service update -d --force disk_db")
    node1.wait_for_task("disk_db", f"waiting for /mnt/disk/db, which has vanished from {node.name}")
    node.shell("umount /mnt/disk")
    assert inside(running("disk_db", other_than=tasks)[0], "ls /v") == "rows"


@BOTH_CLIENTS
def test_replicas_that_read_a_bind_run_only_where_its_files_are(cluster, client, tmp_path):
    def deploy_with(constraints, **options):
        show = {"volumes": [f"{tmp_path}/media:/v:ro"], "deploy": {"replicas": 3, "placement": {"constraints": constraints}}}
        deploy(client, f"read{client}", {"show": show}, **options)

    for node in cluster:
        node.shell(f"mount -t tmpfs none {tmp_path} && mkdir {tmp_path}/media")
    node3.shell(f"touch {tmp_path}/media/rows")
    deploy_with(["node.role==manager"], fails=f"media has files only on {node3.name}")
    deploy_with([])
    service = f"read{client}_show"
    tasks = running(service, 3)
    assert [inside(task, "ls /v") for task in tasks] == ["rows"] * 3
    assert f"the tasks of {service} stop until" in node1.skep("node update --availability drain", node3.name, stderr=STDOUT)
    node1.wait_for_task(service, f"no files in {tmp_path}/media on 2 nodes; if you have copied them there, deploy again")
    node2.shell(f"touch {tmp_path}/media/rows")
    deploy_with([])
    assert {cluster.node_of(task) for task in running(service, 3, other_than=tasks)} == {node2}
    node1.shell(f"touch {tmp_path}/media/rows")
    deploy_with([])
    assert not node1.get(f"/skep/v1/volume-records?name={tmp_path}/media")  # so a node that joins takes replicas too


@pytest.mark.endurance
def test_a_new_writer_of_a_path_that_two_nodes_have_goes_to_one_of_those(cluster, tmp_path):
    for node in cluster:
        node.shell(f"mount -t tmpfs none {tmp_path}")
    bind = f"--mount type=bind,src={tmp_path},dst=/v"
    node1.docker(f"{CREATE} members --replicas 2 --replicas-max-per-node 1 --constraint node.role==worker {bind}", BUSYBOX, *SLEEP)
    for task in running("members", 2):
        inside(task, "touch /v/rows")
    node1.docker(f"{CREATE} late {bind}", BUSYBOX, *SLEEP)
    assert inside(running("late")[0], "ls /v") == "rows"


@pytest.mark.endurance
def test_replicas_with_their_own_data_get_no_volume_to_share():
    node1.docker(f"{CREATE} own --replicas 2 --label skep.volumes=pin --mount src=own,dst=/v", BUSYBOX, *SLEEP)
    tasks = running("own", 2)
    node1.docker("service update -d --label-rm skep.volumes own")
    add = "service update -d --mount-add src=own_logs,dst=/logs own"
    node1.docker(add, fails="they can't share /logs; .* skep.volumes=pin")
    node1.docker(add, "--label-add", "skep.volumes=pin")
    assert len({task["NodeID"] for task in running("own", 2, other_than=tasks)}) == 2

    push_database()
    node1.docker(f"{CREATE} mixed --replicas 2 --label skep.volumes=pin db")
    for task in running("mixed", 2):
        inside(task, "echo 1 >/v/rows")
    eventually(lambda: sum(one["Name"].startswith("mixed.") for one in node1.get("/skep/v1/volume-records")), 2)
    node1.docker("service update -d --mount-add src=mixed,dst=/up --label-rm skep.volumes mixed", fails="they can't share /up")


@pytest.mark.endurance
def test_replicas_that_a_path_would_crowd_onto_one_node_are_refused(tmp_path):
    memory = node1.get("/info")["MemTotal"] * 2 // 3
    (tmp_path / "app.conf").touch()
    rules = {"replicas": 2, "resources": {"reservations": {"memory": str(memory)}}}
    deploy("skep", "big", {"work": {"volumes": [f"{tmp_path}/app.conf:/conf"], "deploy": rules}},
           fails=r":1:\d+: .*no node has room for all their reservations; mount a path :ro")
    deploy("skep", "big", {"work": {"volumes": [f"{tmp_path}/app.conf:/conf:ro"], "deploy": rules}})
    running("big_work", 2)


@pytest.mark.endurance
def test_a_new_service_gets_no_second_replica_on_the_volume_of_a_database():
    node3.docker(f"run --rm -v handmade:/v {BUSYBOX} touch /v/ibdata1")
    node1.docker(f"{CREATE} maria --replicas 3 --mount src=handmade,dst=/var/lib/mysql", BUSYBOX, *SLEEP, fails="has a database")


@pytest.mark.endurance
def test_replicas_of_a_database_do_not_meet_on_a_share(tmp_path):
    share = {"driver_opts": {"type": "none", "o": "bind", "device": str(tmp_path)}, "labels": {"skep.shared": "true"}}
    members = {"volumes": ["db:/var/lib/mysql"], "deploy": {"replicas": 2, "labels": {"skep.volumes": "pin"}}}
    deploy("skep", "nfs", {"db": members}, {"db": share}, fails="all would get the same ones from its share; .* use a local volume")
    members["deploy"]["replicas"] = 1
    deploy("skep", "nfs", {"db": members}, {"db": share})
    node1.docker("service scale -d nfs_db=2", fails="all would get the same ones from its share")
    members["deploy"]["replicas"] = 2
    deploy("skep", "local", {"db": members}, {"db": None})
    inside(running("local_db", 2)[0], "touch /var/lib/mysql/rows")
    assert sorted(inside(task, "ls /var/lib/mysql") for task in running("local_db", 2)) == ["", "rows"]


def test_a_share_that_a_mount_only_names_has_its_files_on_every_node(cluster, tmp_path):
    (tmp_path / "rows").touch()
    options = f"-o type=none -o o=bind -o device={tmp_path} --label skep.shared=true"
    node1.docker(f"volume create {options} known")
    node1.docker(f"{CREATE} all --mode global --mount src=known,dst=/v", BUSYBOX, *SLEEP)
    assert [inside(task, "ls /v") for task in running("all", 3)] == ["rows"] * 3

    # A worker's word leads no other node to a server.
    node2.docker(f"volume create {options} told")
    node1.docker(f"{CREATE} one --constraint node.hostname=={node3.name} --mount src=told,dst=/v", BUSYBOX, *SLEEP)
    node1.wait_for_task("one", f"waiting for volume told, which is a share on {node2.name}; create it on {node3.name}")
    node3.docker(f"volume create {options} told")
    assert inside(running("one")[0], "ls /v") == "rows"


def test_no_node_gives_a_container_an_empty_namesake():
    look = f"run --rm -v apart:/v {BUSYBOX} ls /v"
    refusal = f"apart isn't on this node, but on {node3.name}"
    node3.docker(f"run --rm -v apart:/v {BUSYBOX} touch /v/rows")
    node1.docker(look, fails=refusal)
    node1.docker(f"{CREATE} user --mount src=apart,dst=/v", BUSYBOX, *SLEEP)
    running("user")
    node2.docker(look, fails=refusal)
    node1.skep(f"--node {node2.name} {look}", fails=refusal)


@pytest.mark.endurance
def test_a_service_goes_to_a_volume_that_a_task_of_a_former_cluster_has_written():
    node1.docker(f"{CREATE} old --constraint node.hostname=={node3.name} --mount src=former,dst=/v", BUSYBOX, *SLEEP)
    inside(running("old")[0], "touch /v/rows")
    node1.docker("service rm old")
    node3.docker("swarm leave")
    eventually(lambda: node1.docker("node rm", node3.name))
    node1.skep(f"volume forget former@{node3.name}")
    node3.join(node1)
    node1.docker(f"{CREATE} new --mount src=former,dst=/v", BUSYBOX, *SLEEP)
    assert inside(running("new")[0], "ls /v") == "rows"


def test_volumes_from_includes_the_volume_of_an_image():
    push_database()
    services = {"db": {"image": "db"}}
    deploy("skep", "from", services)
    tasks = running("from_db")
    inside(tasks[0], "echo 1 >/v/rows")
    services |= {"saver": {"volumes_from": ["db:ro"]}, "third": {"volumes_from": ["saver"]}}
    deploy("skep", "from", services)
    inside(running("from_db", other_than=tasks)[0], "echo 2 >/v/more")
    for name in "saver", "third":
        assert inside(running(f"from_{name}")[0], "ls /v; touch /v/new 2>/dev/null || echo refused").split() == ["more", "rows", "refused"]
    assert "Nothing to change" in deploy("skep", "from", services)
    deploy("skep", "from", services | {"new": {"image": "missing"}, "user": {"volumes_from": ["new"]}},
           fails="volumes_from needs the image of from_new on this manager")
