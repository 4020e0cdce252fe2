"""What stack files written for Swarm rely on: templates, Docker's socket and Docker's data folder.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import BUSYBOX, Matching, containing, eventually, node1

pytestmark = [pytest.mark.cluster(1), pytest.mark.endurance]
WHO = f"files_db 02 {node1.name}"
STACK = """
version: "3.8"
services:
  db:
    image: busybox:1.28.3
    command: sh -c 'echo "$$WHO" | tee /data/who; exec sleep 600'
    stop_signal: SIGKILL
    hostname: "db{{.Task.Slot}}"
    environment: ['WHO={{.Service.Name}} {{printf "%02s" .Task.Slot}} {{.Node.Hostname}}']
    volumes: [data:/data]
    deploy: {replicas: 2}
  monitor: &monitor
    image: busybox:1.28.3
    command: sleep 600
    stop_signal: SIGKILL
    volumes: [/var/run/docker.sock:/var/run/docker.sock, /var/lib/docker/:/docker:ro]
    deploy: {labels: [traefik.enable=true]}
  runner:
    <<: *monitor
    volumes: [/run/docker.sock:/var/run/docker.sock]
    deploy: {labels: [skep.api=host]}
volumes:
  data: {name: '{{index .Service.Labels "com.docker.stack.namespace"}}-{{.Task.Slot}}'}
"""


@pytest.fixture(scope="module", autouse=True)
def stack():
    node1.shell("echo dockerd >/run/docker.sock")  # stands for the socket of a dockerd beside skep
    node1.docker("stack deploy -c - files", input=STACK)
    eventually(node1.count_running, 4)


def test_the_leader_logs_the_warnings_that_the_client_discards():
    eventually(node1.log.read_text, Matching("service files_monitor: an update stops all tasks"))


def test_templates_are_expanded_for_each_task():
    eventually(lambda: node1.exec("files_db.2", "cat /data/who"), WHO)
    assert node1.exec("files_db.2", "hostname") == node1.inspect("files_db.2")["Config"]["Hostname"] == "db2"
    assert node1.docker("volume ls -q") == "files-1\nfiles-2"
    node1.docker("volume rm files-2", fails="volume is in use")
    eventually(lambda: node1.exec("files_db.1", "nslookup -type=a db2."), containing(node1.exec("files_db.2", "hostname -i")))
    assert node1.get("/services/files_db")["Spec"]["TaskTemplate"]["ContainerSpec"]["Hostname"] == "db{{.Task.Slot}}"
    node1.docker("service update -d --env-add A={{.Task.Slots}} files_db",
                 fails="Env: A: template: line 1: can't evaluate field Slots; the fields are ID, Name, Slot")


def test_dockers_socket_and_data_folder_lead_to_skeps():
    assert node1.exec("files_monitor.1", "stat -c %d:%i /var/run/docker.sock") == node1.shell(f"stat -c %d:%i {node1.socket}")
    assert node1.exec("files_runner.1", "cat /var/run/docker.sock") == "dockerd"
    db = node1.container("files_db.2")
    eventually(lambda: node1.exec("files_monitor.1", f"cat /docker/containers/{db}/{db}-json.log"),
               Matching(rf'^{{"log":"{WHO}\\n","stream":"stdout","time":"[\dT:.-]+Z"}}$'))
    assert node1.docker("logs", db) == node1.exec("files_monitor.1", "cat /docker/volumes/files-2/_data/who") == WHO
    node1.shell(f"test -f '{node1.inspect(db)['LogPath']}'")
    node1.exec("files_monitor.1", "touch /docker/volumes/files-2/_data/new", fails="Read-only file system")
    node1.wait_for_task("files_monitor", r"skep has only containers \(the logs\) and volumes")


def test_a_second_deploy_replaces_nothing_and_the_label_for_the_socket_does():
    before = node1.task_states(), node1.processes()
    node1.docker("stack deploy -c - files", input=STACK)
    assert (node1.task_states(), node1.processes()) == before
    node1.docker("service update -d --label-rm skep.api files_runner")
    eventually(lambda: node1.exec("files_runner.1", "test -S /var/run/docker.sock"), "")
    node1.docker("stack rm files")
    eventually(lambda: node1.docker("volume rm -f files-1 files-2"))


def test_the_socket_is_mounted_inside_a_bind_of_its_folder_on_a_node_without_one():
    node1.shell("rm /run/docker.sock && mkdir /run/files")
    for name, read_only in (("reader", "true"), ("writer", "false")):
        node1.docker(f"service create -d --name {name} --mount type=bind,src=/var/run,dst=/var/run,readonly={read_only} "
                     f"--mount type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock {BUSYBOX} sleep 600")
        eventually(lambda: node1.exec(f"{name}.1", "test -S /var/run/docker.sock"), "")
        node1.wait_for_task(name, "bound one by one")
    node1.shell("test ! -e /run/docker.sock")
    node1.exec("writer.1", "echo shared >/var/run/files/note")
    assert node1.exec("reader.1", "cat /var/run/files/note") == "shared"
    for path in ("files/new", "new"):
        node1.exec("reader.1", f"touch /var/run/{path}", fails="Read-only file system")
