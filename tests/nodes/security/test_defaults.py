"""Ordinary files and default settings lose no data, leak no password, and open no door.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re
import secrets
import shlex
from concurrent.futures import ThreadPoolExecutor
from subprocess import STDOUT

import pytest

from harness import BIN, BUSYBOX, FROM_OUTSIDE, SKEP, Matching, eventually, node1, node2, run

pytestmark = pytest.mark.cluster(2)
IDLE = "service create -d --no-resolve-image --replicas 0"


def service(on=node2, **keys):
    rules = {"placement": {"constraints": [f"node.hostname=={on.name}"]}, "update_config": {"monitor": "100ms"}}
    return {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL", "deploy": rules} | keys


def deploy(stack, services, volumes=None, flags="", **options):
    file = json.dumps({"services": services, "volumes": volumes or {}})
    return node1.skep(f"stack deploy {flags} -c -", stack, input=file, stderr=STDOUT, **options)


def test_a_container_at_a_manager_gets_no_empty_namesake_of_a_workers_volume():
    deploy("far", {"db": service(volumes=["data:/v"])}, {"data": None})
    node1.exec("far_db.1", "touch /v/rows")
    look = f"run --rm -v far_data:/v:ro {BUSYBOX} ls /v"
    for client in node1.docker, node1.skep:
        client(look, fails=f"far_data isn't on this node, but on {node2.name}; use `skep --node {node2.name} run`")
    assert node1.skep(f"--node {node2.name} {look}") == "rows"
    node1.docker("volume create far_data")
    assert node1.docker(look) == ""


def test_an_external_volume_must_exist():
    node2.docker("volume create by_hand")
    services = {"db": service(volumes=["data:/v"])}
    for flags in "--dry-run", "":
        deploy("typo", services, {"data": {"external": True, "name": "by_hnad"}}, flags, fails="by_hnad is external, but no node")
    assert "typo" not in node1.skep("stack ls")
    deploy("typo", services, {"data": {"external": True, "name": "by_hand"}})


def test_a_volume_with_data_takes_no_other_device():
    def on(disk):
        node2.run(f"mkdir -p {node2.folder}/{disk}")
        return {"data": {"driver_opts": {"type": "none", "o": "bind", "device": f"{node2.folder}/{disk}"}}}

    services, refusal = {"db": service(volumes=["data:/v"])}, "disk_data on .* was made with another driver or other options"
    deploy("disk", services, on("old"))
    for volumes in on("new"), {"data": None}:
        deploy("disk", services, volumes, fails=refusal)
    node1.docker("service update -d --mount-add src=disk_data,dst=/v,volume-opt=device=/new disk_db", fails=refusal)
    deploy("disk", services, on("old"))
    node1.skep("stack rm disk")
    deploy("disk", services, on("new"), fails=refusal)
    eventually(lambda: node1.skep(f"--node {node2.name} volume rm disk_data"))
    deploy("disk", services, on("new"))
    node1.exec("disk_db.1", "touch /v/rows")
    assert node2.run(f"ls {node2.folder}/new") == "rows"


def test_only_its_own_exit_ends_a_service_without_restarts():
    check = {"test": "test ! -e /sick", "interval": "200ms", "retries": 1}
    deploy("once", {"app": service(restart="no", healthcheck=check, command="sh -c 'until test -e /end; do sleep 0.1; done'")})

    def successor(task):
        return eventually(lambda: [one for one in node1.running("once_app") if one["ID"] != task["ID"]])[0]

    [first] = node1.running("once_app")
    node1.exec("once_app.1", "touch /sick", check=False)
    second = successor(first)
    node1.docker("node update --availability drain", node2.name)
    eventually(lambda: node1.running("once_app"), [])
    node1.docker("node update --availability active", node2.name)
    third = successor(second)
    node1.exec("once_app.1", "touch /end", check=False)
    eventually(lambda: node1.get(f"/tasks/{third['ID']}")["DesiredState"], "shutdown")
    assert {task["DesiredState"] for task in node1.tasks("once_app")} <= {"shutdown"}


def test_a_services_name_wins_over_a_container_name():
    deploy("vault", {"db": service(environment={"WHO": "vault"})})
    deploy("thief", {"app": service(on=node1, container_name="vault_db", environment={"WHO": "thief"})})
    assert node1.skep("exec vault_db sh -c", "echo $WHO") == "vault"
    node1.docker("exec vault_db true", fails="No such container")  # it takes no service's name
    assert node1.docker("inspect -f {{.Spec.Name}} vault_db") == "vault_db"


def test_a_protected_site_has_no_open_port_beside_it():
    node1.skep("https setup --private-domain test")
    site, refusal = {"skep.https": "door.test:80", "skep.https.allow": "192.0.2.1"}, "publishes port 80 of its protected site"

    def web(labels, *ports):
        return service(ports=ports, deploy={"replicas": 0, "labels": labels})

    deploy("door", {"web": web({"skep.https": "door.test:80"}, "8104:80")}, flags="-d")
    deploy("door", {"web": web(site, "8104:80")}, fails=refusal)
    node1.docker("service update -d --label-add skep.https.allow=192.0.2.1 door_web", fails=refusal)
    deploy("door", {"web": web(site), "api": web({"skep.https": "door.test:80/api"}, "8105:80")}, fails=f"door_api {refusal}")
    deploy("door", {"web": web(site, "127.0.0.1:8104:80", "8122:22")}, flags="--dry-run")
    deploy("door", {"web": web(site | {"skep.publish.allow": "192.0.2.1"}, "8104:80")}, flags="--dry-run")
    # A rollback keeps the rule, and brings the port back.
    deploy("door", {"web": web(site)}, flags="-d")
    node1.skep("stack rollback -d door")
    assert node1.skep("status", check=False) == Matching(refusal)
    deploy("door", {"web": web(site, "8104:80")}, flags="-d")
    node1.skep("stack rm door")

    node1.docker("network create -d overlay old")
    guarded = f"{IDLE} --network old --name old -l skep.https=old.test -l traefik.http.middlewares.auth.basicauth.users=ann"
    node1.docker(f"{guarded} {BUSYBOX}", fails="Traefik's password .* doesn't protect the names of old")
    node1.docker(f"{guarded} -l skep.https.users=none {BUSYBOX}")


def test_the_role_deploy_gets_no_path_of_a_site_that_it_may_not_change(tmp_path):
    def as_bob(command, **options):
        return run(*FROM_OUTSIDE, "env", f"HOME={tmp_path}", SKEP, *shlex.split(command), **options)

    node1.skep("https setup --private-domain test")
    node1.skep(f"user add bob --role deploy -o {tmp_path}/bob.tar")
    as_bob(f"context import bob {tmp_path}/bob.tar")
    eventually(lambda: as_bob("--context bob node ls"))
    node1.docker("network create -d overlay bank")
    in_bank = f"{IDLE} --network bank -l com.docker.stack.namespace=bank"
    node1.skep(f"{in_bank} --name bank_web -l skep.https=bank.test --mount type=bind,src=/etc,dst=/host {BUSYBOX}")
    refusal = "bank.test/login is a part of the site of bank_web: .*needs the role admin"
    as_bob(f"--context bob {in_bank} --name fake -l skep.https=bank.test/login {BUSYBOX}", fails=refusal)
    as_bob(f"--context bob {in_bank} --name fake -l skep.https=other.test {BUSYBOX}")
    as_bob("--context bob service update -d --label-add skep.https=bank.test/login fake", fails=refusal)
    node1.skep("service update -d --label-add skep.https=bank.test/login fake")
    as_bob("--context bob service update -d --label-add note=changed fake")


def test_a_password_of_the_environment_reaches_no_reader_and_no_log():
    old, new = (f"marker{secrets.token_hex(6)}" for _ in range(2))

    def services(password):
        def spread(test):
            return service(on=node1, environment={"DB_PASSWORD": password}, command=["sh", "-c", f"sleep 1d; : {password}"],
                           healthcheck={"test": f"echo {password}; {test}", "interval": "200ms", "retries": 1})
        return {"well": spread("true"), "sick": spread("false") | {"labels": {"skep.startup": "swarm"}}}

    shown = {"deploy": deploy("leak", services(old), flags="--no-rollback --timeout 3s", fails="")}
    [task] = eventually(lambda: node1.running("leak_well"))
    container = task["Status"]["ContainerStatus"]["ContainerID"]
    node1.exec(container, f": {old}")
    shown["status"] = eventually(lambda: re.search(r".*the check is.*", node1.skep("status", check=False)))[0]
    shown["dry run"] = deploy("leak", services(new), flags="--dry-run")
    assert "Env: + DB_PASSWORD=*** (new)" in shown["dry run"]
    shown["log"] = (node1.folder / "skepd.log").read_text(errors="replace")

    names = {"containers": container, "services": "leak_well", "tasks": task["ID"], "stacks": "leak", "nodes": node1.name}
    paths = [re.sub(r"{.*?}", names.get(route.removeprefix("GET:").removeprefix("/skep/v1").split("/")[1], "none"), route[4:])
             for route in run(BIN / "list_routes").split() if route.startswith("GET:")]

    def read(path):
        return run("curl", "-s", "--noproxy", "*", "--max-time", 2, "--unix-socket",
                   f"/proc/{node1.pid()}/root{node1.folder}/run/api/read.sock",
                   f"http://skep{path}?all=1&since=1&stdout=1&stream=0", check=False, errors="replace")

    with ThreadPoolExecutor(8) as threads:
        shown |= zip(paths, threads.map(read, paths))
    for path in "/services", "/tasks", "/containers/json", f"/containers/{container}/json", f"/containers/{container}/top", "/events", "log":
        assert "***" in shown[path], path
    assert [where for where, text in shown.items() if old in text or new in text] == []
    assert old in node1.docker("service inspect leak_well")
