"""The folders and files beside a Compose file reach the nodes, and what a program writes there is kept.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import pathlib
import signal
import subprocess

import pytest

from harness import BUSYBOX, DOCKER, FROM_OUTSIDE, SKEP, background, curl, eventually, node1, node2, node3, run

pytestmark = pytest.mark.endurance


class Project:
    def __init__(self, folder):
        self.folder, self.services = folder, {}
        self.name = folder.name.replace("_", "")

    def write(self, name, text="", mode=0o644):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)

    def service(self, name, *volumes, on=node2, **keys):
        placement = {"placement": {"constraints": [f"node.hostname=={on.name}"]}} if on else {}
        self.services[name] = {"image": BUSYBOX, "command": "sleep 600", "stop_signal": "KILL", "volumes": volumes,
                               "labels": {"skep.written-for": "machine"},
                               "deploy": {"update_config": {"monitor": "100ms"}, **placement}, **keys}

    def deploy(self, flags="", **options):
        self.write("compose.yaml", json.dumps({"services": self.services}))
        return node1.skep(f"stack deploy -q {flags}", self.name, cwd=self.folder, stderr=subprocess.STDOUT, **options)

    def run(self, service, script, **options):
        """Returns what the script prints in each of the service's tasks."""
        return [node1.exec(task["Status"]["ContainerStatus"]["ContainerID"], script, **options)
                for task in eventually(lambda: node1.running(f"{self.name}_{service}"))]


@pytest.fixture
def project(cluster, tmp_path):
    made = Project(tmp_path)
    yield made
    node1.skep("stack rm", made.name)
    assert node1.get("/skep/v1/images") == []


def test_settings_are_writable_only_with_rw(project):
    project.write("conf/a", "1")
    project.write("other/a", "1")
    project.service("app", "./conf:/etc/app:rw", "./other:/etc/other")
    project.deploy()
    assert project.run("app", "echo 2 >>/etc/app/a; cat /etc/app/a") == ["12"]
    project.run("app", "touch /etc/other/b", fails="Read-only")


@pytest.mark.daily
def test_a_folder_is_filled_once_and_overwritten_only_on_request(project):
    project.write("dags/süb/a", "1", 0o600)
    (project.folder / "dags/link").symlink_to("süb/a")
    project.service("reader", "./dags:/dags:ro")
    project.service("writer", "./dags:/dags", "./logs:/logs", on=None, user="nobody", depends_on=["reader"])
    assert "upload ./dags as a stored image, which isn't encrypted" in project.deploy("--dry-run")
    assert node1.get("/skep/v1/images") == []
    project.deploy()
    project.run("writer", "echo 2 >>/dags/link && touch /dags/new /logs/new")
    assert project.run("reader", "cat /dags/süb/a") == ["12"]
    os.utime(project.folder / "dags/süb/a", (1, 1))
    assert "has changed" not in project.deploy()

    project.write("dags/süb/a", "3")
    said = project.deploy()
    assert "WARNING: ./dags has changed" in said and "docker cp" in said and "Nothing to change" in said
    assert "stay, with their data" in node1.skep("stack rm", project.name)
    assert "./dags has changed" in project.deploy()
    project.deploy("--refill logs", fails="--refill takes a writable path")
    project.deploy("--refill dags --dry-run")
    assert project.run("reader", "cat /dags/link") == ["12"]

    project.deploy("--refill ./dags")
    assert project.run("writer", "echo 4 >>/dags/link && cat /dags/link && ls /dags/new /logs/new 2>&- | cat") == ["34\n/logs/new"]
    assert "has changed" not in project.deploy()
    project.run("writer", "rm -r /dags/*")
    node1.skep("service update --force", f"{project.name}_writer")
    assert project.run("writer", "ls -A /dags") == [""]


@pytest.mark.parametrize("stop_signal", ["KILL", "CONT"], ids=["stopped", "still_stopping"])
def test_a_refill_waits_for_the_sidecar_that_it_took_down(project, stop_signal):
    project.write("data/a", "1")
    project.service("app", "./data:/data")
    project.service("side", network_mode="service:app", stop_signal=stop_signal)
    project.deploy()
    [old] = node1.running(f"{project.name}_side")
    project.write("data/a", "2")
    assert "except for" not in project.deploy("--refill data")
    [new] = node1.running(f"{project.name}_side")
    assert new["ID"] != old["ID"]


def test_a_missing_or_empty_file_is_writable_and_kept(project):
    project.write("state")
    project.service("app", "./acme.json:/acme.json", "./state:/state", user="1000:50")
    project.deploy()
    assert project.run("app", "echo a >/acme.json && echo b >/state && stat -c '%a %u:%g' /acme.json") == ["600 1000:50"]
    project.services["app"]["environment"] = ["A=1"]
    project.deploy()
    assert project.run("app", "echo $A; cat /acme.json /state") == ["1\na\nb"]
    project.deploy("--refill state")
    assert project.run("app", "echo c >>/state; cat /acme.json /state") == ["a\nc"]


def test_each_node_of_a_global_service_gets_the_files(project):
    project.write("data/a", "1")
    project.service("app", "./data:/data", labels={}, deploy={"mode": "global"})
    project.deploy()
    assert project.run("app", "echo 2 >>/data/a; cat /data/a") == ["12"] * 3
    project.write("data/a", "3")
    project.deploy("--refill data")
    assert project.run("app", "cat /data/a") == ["3"] * 3


def test_large_read_only_files_follow_deploys_rollbacks_and_moves(project):
    for number in range(150):
        project.write(f"site/{number}", "old")
    project.write("big", "x" * 2_000_000, 0o600)
    mounts = ("./site:/site:ro", "./big:/big:ro")
    project.service("app", *mounts, user="nobody")
    project.deploy()
    assert project.run("app", "ls /site | wc -l; wc -c </big") == ["150\n2000000"]
    project.run("app", "touch /site/0", fails="Read-only")
    exported = node1.skep("stack export", project.name)
    assert "Nothing to change" in node1.skep("stack deploy --dry-run -c -", project.name, input=exported)
    project.write("site/0", "new")
    project.service("app", *mounts, user="nobody", on=node3)
    project.deploy()
    assert project.run("app", "cat /site/0") == ["new"]
    assert len(node1.get("/skep/v1/images")) == 3
    node1.skep("stack rollback", project.name)
    assert project.run("app", "cat /site/0") == ["old"]
    node1.skep("stack rm", project.name)
    eventually(lambda: node3.docker("volume ls -q -f label=com.docker.volume.anonymous"), "")


def test_an_upload_that_a_simultaneous_deploy_removes_is_repeated(project):
    project.write("a/file", "mine")
    project.write("b/slow", os.urandom(10 << 20).hex())
    project.service("app", "./a:/a:rw", "./b:/b:rw")
    project.write("first.yaml", json.dumps({"services": project.services}))
    with background(SKEP, "-H", node1.host, "stack", "deploy", "-c", "first.yaml", project.name,
                    cwd=project.folder, stdout=subprocess.PIPE, text=True) as first:
        assert any(line.startswith("upload ./b") for line in first.stdout)
        first.send_signal(signal.SIGSTOP)
        project.service("app")
        project.deploy()
        first.send_signal(signal.SIGCONT)
        assert "upload ./a" in first.communicate(timeout=60)[0] and first.returncode == 0
    assert project.run("app", "cat /a/file") == ["mine"]


def test_too_large_a_folder_changes_nothing(project):
    project.write("a/small")
    project.write("data/huge")
    os.truncate(project.folder / "data/huge", 2 << 30)
    project.service("app", "./a:/a", "./data:/data")
    project.deploy(fails="^./data is too large to send")
    assert node1.get("/services") == node1.get("/skep/v1/images") == []


def test_what_docker_ignores_gets_a_note(project):
    project.write("who", "me")
    project.service("app", "./who:/www/who:roz", command="httpd -f -h /www", ports=["[::1]:8081:80", "8080:80"],
                    depends_on=["of_another_stack"])
    said = project.deploy()
    for note in ("option roz is unknown", "ports on ::1 aren't published", "of_another_stack isn't in this file"):
        assert note in said
    eventually(lambda: curl(f"{node3.address}:8080/who"), "me")
    curl(f"{node2.address}:8081/who", fails="connect")


def test_a_folder_that_made_the_first_deploy_fail_can_be_refilled(project):
    project.write("bin/run", "#!/bin/sh\nsleep 600\n")
    project.service("app", "./bin:/app", command="/app/run", restart="no")
    project.deploy(fails="the new stack was removed")
    (project.folder / "bin/run").chmod(0o755)
    assert "refill volume" in project.deploy("--refill bin")


def test_from_another_machine_only_an_upload_needs_an_administrator(project, monkeypatch):
    monkeypatch.setenv("DOCKER_CONFIG", str(project.folder / "docker"))
    monkeypatch.chdir(project.folder)
    node1.configure("api", 'listen = "0.0.0.0:2376"')
    node1.restart()
    node1.wait_for_managers(1)
    for role in ("admin", "deploy"):
        node1.skep(f"user add {role} --role {role} -o {role}.tar")
        run(DOCKER, "context", "import", role, f"{role}.tar")

    def deploy(role, *flags, **options):
        return run(*FROM_OUTSIDE, SKEP, "--context", role, "stack", "deploy", *flags, project.name, stderr=subprocess.STDOUT, **options)

    project.write("data/a", "1")
    project.service("app", "./data:/data")
    project.deploy("--dry-run")
    deploy("deploy", fails="can't upload ./data.*needs the role admin")
    deploy("admin")
    project.write("data/a", "2")
    said = deploy("deploy")
    assert "./data has changed" in said and said.count("WARNING") == 1
    deploy("admin", "--refill", "data")
    assert project.run("app", "cat /data/a") == ["2"]


def test_a_crash_while_a_volume_is_filled_leaves_no_half(project):
    for number in range(5000):
        project.write(f"data/{number}", "x")
    project.service("app", "./data:/data", command="sh -c 'ls -A /data | wc -l; sleep 600'")
    skepd = node2.pid()
    project.deploy("-d")
    name = node1.get(f"/services/{project.name}_app")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"]
    volume = pathlib.Path(eventually(lambda: node2.get(f"/volumes/{name}")["Mountpoint"], every_s=0.01))
    eventually(lambda: any(volume.glob(".skep-restore-*/new/0")), every_s=0.002)
    os.kill(skepd, signal.SIGSTOP)
    assert not (volume / "0").exists()
    node2.restart("crash")
    eventually(lambda: node1.docker("service logs --raw", f"{project.name}_app"), "5000")


def test_state_from_one_machine_stays_writable(project):
    """Bug: these became read-only copies, so that no certificate could be renewed."""
    for name in ("acme.json", "traefik/acme.json", "certbot/a", "zone.db"):
        project.write(name, "{}")
    project.write("bolt.db", "\0")
    project.service("app", "./acme.json:/acme.json", "./traefik:/etc/traefik", "./certbot:/etc/letsencrypt/",
                    "./bolt.db:/bolt.db", "./zone.db:/zone.db")
    said = project.deploy("--dry-run")
    for name in ("acme.json", "traefik", "certbot", "bolt.db"):
        assert f"./{name} is writable" in said
    assert "./zone.db is sent as a read-only copy" in said


def test_a_checkout_that_lacks_files_takes_nothing_away(project):
    """Bugs: settings were replaced with an empty file, tasks restarted, and a file became a folder."""
    for name in ("app.conf", ".env.live", "certs/a", "data/a", "state"):
        project.write(name, "1")
    project.service("app", "./app.conf:/app.conf", "./.env.live:/env:ro", "./certs:/certs/:ro", "./data:/data",
                    "./state:/state:rw", "./never.conf:/never.conf:ro")
    project.deploy()
    for name in ("app.conf", ".env.live", "certs"):
        hidden = (project.folder / name).rename(project.folder / "hidden")
        project.deploy(fails=f"{name} doesn't exist, so app would lose its copy")
        hidden.rename(project.folder / name)
    for name in ("data", "state"):
        (project.folder / name).rename(project.folder / f"old-{name}")
    assert "Nothing to change" in project.deploy()


def test_files_go_to_the_user_in_puid(project):
    """Bug: they stayed root's, so a program that gives up root couldn't write to them."""
    project.write("media/a", "1")
    project.service("app", "./media:/media", environment=["PUID=1000", "PGID=100"])
    project.deploy()
    assert project.run("app", "stat -c %u:%g /media /media/a") == ["1000:100\n1000:100"]


def test_a_server_that_was_made_to_exit_with_0_starts_again(project):
    """Bug: without a restart key, it was taken for a one-off task that is done."""
    project.service("stopped", command="sh -c 'trap \"exit 0\" TERM; sleep 600 & wait'", stop_signal="TERM")
    project.service("starved", command="sh -c 'until [ -e /go ]; do sleep 0.2; done; tail /dev/zero; exit 0'",
                    mem_limit="16m", memswap_limit="16m")
    project.deploy()

    def containers(service):
        return {task["Status"]["ContainerStatus"]["ContainerID"] for task in node1.running(f"{project.name}_{service}")}

    first = {service: containers(service) for service in project.services}
    node2.docker("stop", *first["stopped"])
    node2.docker("exec -d", *first["starved"], "touch", "/go")
    eventually(lambda: all(containers(service) - old for service, old in first.items()))
    assert "a process was killed" in node1.skep("service ps --no-trunc", f"{project.name}_starved")
