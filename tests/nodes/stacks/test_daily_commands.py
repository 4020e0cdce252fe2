"""What a user of Compose does in a month: one-off commands, stopping a stack, old logs, helpers with the socket, GPUs.

SPDX-License-Identifier: Apache-2.0
"""
import subprocess

import pytest

from backups import Repository
from harness import BUSYBOX, HTTPD, SKEP, Matching, background, eventually, node1, node2, node3, run
from projects import project  # noqa: F401

# In the form that `nvidia-ctk cdi generate` writes.
CDI_FILE = """
---
cdiVersion: 0.5.0
containerEdits:
  deviceNodes:
  - path: /dev/nvidiactl
    hostPath: /dev/null
  env:
  - NVIDIA_VISIBLE_DEVICES=void
  hooks:
  - args: [sh, -c, touch /run/cdi/hooked]
    hookName: createRuntime
    path: /bin/sh
  mounts:
  - containerPath: /usr/lib/libcuda.so.550
    hostPath: /run/cdi/libcuda
    options: [ro, nosuid, nodev, bind]
devices:
- containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
      hostPath: /dev/zero
  name: "0"
- containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
      hostPath: /dev/zero
  name: all
kind: nvidia.com/gpu
"""


def service_names():
    return node1.skep("service ls --format {{.Name}}").split()


def test_a_command_runs_with_the_settings_and_the_data_of_a_service(project):
    project.service("web", image=HTTPD, command=None, on=node3, ports=["8080:80"])
    project.service("db", "./data:/data", environment=["WHO=db"])
    project.deploy()
    db, command = f"{project.name}_db", f"stack run {project.name} db"
    assert node1.skep(command, "sh", "-c", "cat >/data/file; echo $WHO; wget -qO- web/who; exit 3", input="rows", status=3) == Matching("^db\n2.4.34")
    assert node1.skep("exec", db, "cat", "/data/file") == "rows"
    node1.skep(command, fails="a second one would write to the same data", status=125)
    node1.skep(command, "no-such-program", fails="no-such-program")
    assert service_names() == [db, f"{project.name}_web"]

    node1.skep(f"cp {db}:/data/file copy", cwd=project.folder)
    project.write("more/süb/a", "1")
    node1.skep(f"cp ./more {db}:/data", cwd=project.folder)
    node1.skep(f"cp {db}:/data all", cwd=project.folder)
    assert [(project.folder / name).read_text() for name in ("copy", "all/more/süb/a")] == ["rows", "1"]
    node1.skep(f"cp {db}:/absent copy", cwd=project.folder, fails="Could not find|no such file")
    node1.skep(f"cp ./absent {db}:/data", cwd=project.folder, fails="absent")
    node1.skep(f"cp ./more {db}:/no/folder/", cwd=project.folder, fails="Could not find|no such file")
    assert (project.folder / "copy").read_text() == "rows"


@pytest.mark.endurance
def test_a_command_ends_with_its_client_and_needs_the_node_with_its_data(project):
    project.service("db", "./data:/data", on=None)
    project.deploy()
    home = project.node_of("db")
    with background(SKEP, "-H", node1.host, "stack", "run", project.name, "db", "sh", "-c", "echo up; sleep 600",
                    stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as client:
        assert client.stdout.readline() == b"up\n"
    eventually(lambda: len(home.get("/containers/json")), 1)
    node1.set_availability(home, "drain")
    node1.skep(f"stack run {project.name} db true", fails=f"is on {home}.*bring that node back")
    node1.set_availability(home, "active")
    eventually(service_names, [f"{project.name}_db"], within_s=90)


@pytest.mark.endurance
def test_a_command_is_for_the_service_that_the_file_names_and_goes_with_its_stack(project):
    for name in ("db", f"{project.name}_db"):
        project.service(name, environment=[f"WHO={name}"], scale=0)
    project.deploy()
    node1.skep(f"stack run {project.name} tool true", fails="has no service tool")
    with background(SKEP, "-H", node1.host, "stack", "run", project.name, f"{project.name}_db", "sh", "-c", "echo $WHO; sleep 600",
                    stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout.readline() == f"{project.name}_db\n"
        node1.skep("stack rm", project.name)
        assert client.wait(60) != 0


def test_a_stopped_stack_keeps_its_numbers_of_replicas(project):
    project.service("web", on=None)
    project.service("agent", deploy={"mode": "global", "update_config": {"monitor": "100ms"}})
    project.deploy()
    web = f"{project.name}_web"
    node1.skep(f"service scale -d {web}=2")
    eventually(node1.count_running, 5)
    node1.skep("exec", web, "true", fails=f"name one, as in {web}.1")
    for start in (lambda: node1.skep("stack start", project.name), project.deploy):
        node1.skep("stack stop", project.name)
        assert [node.get("/containers/json") for node in (node1, node2, node3)] == [[], [], []]
        assert node1.skep(f"stack run {project.name} web echo still") == "still"
        start()
        assert node1.count_running() == 5
    before = {task["ID"] for task in node1.running(web)}
    node1.skep("service restart", web)
    assert len({task["ID"] for task in node1.running(web)} - before) == 2


def test_the_cause_of_a_crash_loop_outlives_the_history(project):
    project.service("db", "./data:/data", deploy={"restart_policy": {"delay": "100ms"}, "update_config": {"monitor": "100ms"}},
                    command="sh -c 'if [ -e /data/lock ]; then echo stale lock; else touch /data/lock; echo the Cause; fi; exit 1'")
    project.deploy("-d")
    db, seen = f"{project.name}_db", set()
    eventually(lambda: seen.update(task["ID"] for task in node1.tasks(db)) or len(seen) > 9)
    assert node1.skep("service logs --raw", db).splitlines()[:2] == ["the Cause", "stale lock"]
    assert node1.skep("service ps", db, stderr=subprocess.STDOUT) == Matching("first failed task.*\n  the Cause")
    eventually(lambda: node1.skep("status", check=False), Matching("ended with: the Cause"))
    [first] = [task["ID"] for task in node1.tasks(db) if task.get("FirstFailure")]
    project.services["db"]["command"] = "sleep 600"
    project.deploy()
    node1.skep("swarm update --task-history-limit 1")
    node1.skep("service restart", db)
    eventually(lambda: first not in {task["ID"] for task in node1.tasks(db)})
    eventually(lambda: node1.skep("service logs --grep CAUSE", db), Matching(rf"\A{db}.1.{first[:12]}@node\d +\| the Cause\Z"))
    node1.skep("swarm update --task-history-limit 5")


@pytest.mark.endurance
def test_services_whose_health_checks_need_each_other_come_up(project):
    for name, other in ("ab", "ba"):
        project.services[name] = {"image": HTTPD, "stop_signal": "KILL", "healthcheck": {"test": f"wget -qO- http://{other}/who", "interval": "1s"}}
    project.deploy("--timeout 40s")


@pytest.mark.endurance
def test_a_swarms_file_restarts_all_its_services(project):
    project.service("pinned")
    project.services["plain"] = {"image": BUSYBOX, "command": "true"}
    project.deploy("-d")
    eventually(lambda: len(node1.tasks(f"{project.name}_plain", "complete")) > 1, within_s=30)


@pytest.mark.endurance
def test_a_container_name_names_the_task_on_its_node_and_at_a_manager(project):
    project.service("db", container_name="the-db", environment=["WHO=db"])
    project.deploy()
    for node in node1, node2:
        assert node.docker("exec the-db sh -c", "echo $WHO") == "db"
        assert node.docker("inspect -f {{.State.Running}} the-db") == "true"
    assert node2.docker("ps -q -f name=the-db")
    assert "Nothing to change" in node1.skep("stack deploy --dry-run -c -", project.name, input=node1.skep("stack export", project.name))
    impostor = node1.docker("run -d --name the-db", BUSYBOX, "sleep", "600")
    node1.docker("exec the-db true", fails="rename it to reach the task")
    node1.docker("rm -f", impostor)


@pytest.mark.endurance
def test_a_port_on_loopback_stays_on_its_node(project):
    homes = set()
    for version in range(4):
        project.service("db", on=None, ports=["127.0.0.1:5432:80"], environment=[f"V={version}"])
        project.deploy()
        homes.add(project.node_of("db").name)
    assert len(homes) == 1
    assert "127.0.0.1:5432->80/tcp" in node1.skep("service ls")
    node1.skep("swarm update --task-history-limit 1")
    home = project.node_of("db")
    for node in (node2 if home.name == node3.name else node3), home:
        node1.skep("service update", f"--constraint-add=node.hostname=={node}", f"{project.name}_db")
        node1.skep("service update", f"--constraint-rm=node.hostname=={node}", f"{project.name}_db")
    node1.skep("stack stop", project.name)
    eventually(lambda: node1.get("/tasks"), [])
    node1.skep("stack start", project.name)
    assert project.node_of("db").name == home.name
    node1.skep("swarm update --task-history-limit 5")


@pytest.mark.endurance
def test_a_rollback_passes_over_a_stop_and_a_start(project):
    for version in "12":
        project.service("web", environment=[f"V={version}"])
        project.deploy()
    for command in ("stop", "start", "rollback"):
        node1.skep("stack", command, project.name)
    assert project.run("web", "echo $V") == ["1"]


@pytest.mark.endurance
def test_the_end_of_a_flood_is_kept(project):
    project.service("web", logging={"options": {"max-size": "200m"}},
                    command="sh -c 'yes $(seq -s x 999) | head -c 140000000; echo; echo the cause; sleep 600'")
    project.deploy()
    web = f"{project.name}_web"
    eventually(lambda: node1.skep("service logs --raw --tail 1", web), "the cause")
    node1.skep("stack stop", project.name)
    eventually(lambda: 500 < int(run("du", "-sk", node2.folder / "data/former-logs").split()[0]) < 5000, within_s=120)
    assert node1.skep("service logs --raw --grep cause", web) == "the cause"


@pytest.mark.endurance
def test_a_backup_never_stops_a_command(project):
    project.service("db", "./data:/data", labels={"skep.backup": "stop"})
    project.deploy()
    Repository(project.folder / "backups").init()
    with background(SKEP, "-H", node1.host, "stack", "run", project.name, "db", "sh", "-c", "echo up; cat",
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        assert client.stdout.readline() == b"up\n"
        node1.skep("backup run", fails="a stop would cut it short")
        assert client.communicate(b"done", timeout=60)[0] == b"done" and client.returncode == 0
    node1.skep("backup off")


def test_a_task_goes_to_the_node_with_its_gpu(project):
    project.service("model", on=None, deploy={"resources": {"reservations": {"devices": [
        {"driver": "nvidia", "count": 1, "capabilities": ["gpu"]}]}}})
    project.deploy("-d")
    node1.wait_for_task(f"{project.name}_model", "no such CDI device on 3 nodes")
    node3.configure("", 'services_may_use = ["devices"]')
    node3.restart()
    node3.shell("mkdir /run/cdi && echo library >/run/cdi/libcuda && cat >/run/cdi/nvidia.yaml", input=CDI_FILE)
    script = "head -c 3 /dev/nvidia0 | wc -c; cat /dev/nvidiactl /usr/lib/libcuda.so.550; echo $NVIDIA_VISIBLE_DEVICES"
    assert project.run("model", script) == ["3\nlibrary\nvoid"]
    node3.shell("test -e /run/cdi/hooked")
    assert node3.docker("run --rm --gpus all", BUSYBOX, "sh", "-c", script) == "3\nlibrary\nvoid"
    assert node3.skep("run --rm --device nvidia.com/gpu=0", BUSYBOX, "sh", "-c", script) == "3\nlibrary\nvoid"
    node3.skep("run --rm --gpus 2", BUSYBOX, "true", fails="no CDI device nvidia.com/gpu=1; describe it in /etc/cdi")


@pytest.mark.endurance
def test_a_node_is_told_through_a_manager_to_leave(new_cluster):
    new_cluster(2)
    node1.skep(f"--node {node2} swarm leave")
    eventually(lambda: node2.swarm()["LocalNodeState"], "inactive")
