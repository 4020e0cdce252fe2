"""`skep stack` and Docker's client work on the same stacks. A refused or failed deploy leaves nothing behind.

SPDX-License-Identifier: Apache-2.0
"""
import shutil
from pathlib import Path
from subprocess import STDOUT

import pytest

import images
from harness import TREE, Matching, curl, eventually, node1, node2, node3
from traffic import get

SHOP = """
version: "3.8"
services:
  web:
    image: busybox:1.28.3
    command: sh -c 'cat /greeting; exec httpd -f'
    stop_signal: KILL
    environment: {B: 2, A: "{{.Task.Slot}}"}
    labels: [tier=front]
    cap_drop: [net_raw]
    ulimits: {nofile: 999}
    extra_hosts: ["other:10.1.1.1"]
    ports: ["8080:80"]
    volumes: [data:/data]
    configs: [greeting]
    secrets: [key]
    deploy:
      resources: {limits: {cpus: "0.5", memory: 64M}}
      update_config: {monitor: 100ms}
      rollback_config: {monitor: 100ms}
volumes: {data: {}}
configs: {greeting: {file: greeting}}
secrets: {key: {file: greeting}}
"""


def objects():
    return [node2.skep(f"{listing} -q") for listing in ("service ls", "config ls", "secret ls", "network ls -f driver=overlay")]


def stack(command, **options):
    """Through node 2, which is a follower and forwards the deploy."""
    return node2.skep(f"stack {command}", **options)


def test_both_clients_take_turns_with_a_stack(new_cluster, tmp_path, monkeypatch):
    new_cluster(2)[1].promote(node2)
    nothing = objects()
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")
    Path("compose.yaml").write_text(SHOP)
    Path("greeting").write_text("one\n")
    node2.docker("stack deploy -c compose.yaml shop")
    assert stack("ls") == Matching("^shop +1")
    first = stack("ps -q")
    stack("deploy --dry-run")
    stack("deploy")
    assert stack("ps -q") == first

    Path("greeting").write_text("two\n")
    assert stack("deploy --dry-run") == Matching(r"Configs: \+ .*shop_greeting-v2")
    assert stack("ps -q") == first
    stack("deploy")
    eventually(lambda: stack("logs"), Matching(r"shop_web.* \| two"))
    assert "Nothing to change" in node2.pipeline("skep stack export | skep stack deploy -c -")
    stack("rollback")
    assert stack("history") == Matching("^4 .*rollback to 2 +shop_web")
    eventually(lambda: node2.skep("service logs --raw", stack("ps -q -f desired-state=running")), "one")

    before = objects()
    stack("deploy second", fails="service second_web: port '8080' is already in use by service 'shop_web'")
    stack("deploy -c - second", fails="second_a: network elsewhere not found",
          input="{services: {a: {image: a, networks: [default, elsewhere]}}, networks: {elsewhere: {external: true}}}")
    stack("deploy -c - second", fails="^  last words",
          input='services: {a: {image: "busybox:1.28.3", restart: "no", command: sh -c "echo last words; exit 3"}}')
    assert objects() == before

    # Data that was brought along draws its service to the busier node.
    busy = stack("ps -f desired-state=running --format {{.Node}}")
    node2.pipeline(f"tar --zstd -c greeting | skep volume restore --node {busy} own_data -")
    Path("greeting").write_text("one\n")
    Path("compose.yaml").write_text(SHOP.replace("8080", "8081"))
    stack("deploy -d own")
    assert stack("ps --format {{.Node}} own") == busy
    assert node2.docker("stack ls") == Matching("^own +1")
    Path("compose.yaml").write_text(SHOP.replace("8080", "8081").replace("B: 2", "B: 3"))
    node2.docker("stack deploy -c compose.yaml own")
    eventually(lambda: node2.docker("service inspect -f {{.UpdateStatus.State}} own_web"), "completed")
    node2.docker("stack rm own")
    stack("rm shop")
    assert objects() == nothing


@pytest.mark.endurance
def test_a_compose_file_for_one_machine_runs_on_three_and_a_broken_deploy_is_rolled_back_whole(cluster, monkeypatch):
    def deploy(*arguments, **options):
        return node1.skep("stack deploy --timeout 4m", *arguments, stderr=STDOUT, timeout_s=500, **options)

    def tasks(options=""):
        return set(node1.skep(f"stack ps -q {options}").split())

    for app in ("postgres", "redis", "nginx"):
        images.push(app)
    images.push("notes", "notes:1")
    images.push("notes", "notes:2", files={"/app/build": "two"})
    monkeypatch.chdir(shutil.copytree(TREE / "tests/support/apps/compose", node1.folder / "project"))
    site = f"{node3.address}:8080"
    deploy()
    assert node1.skep("stack ps --format {{.Error}}") == ""  # none started too early
    assert curl(f"{site}/add") == Matching("^one .* 1$")
    assert curl(f"{site}/last") == "1"  # from the volume that two services share
    database = cluster.node_of(node1.tasks("notes_postgres")[0])
    database.shell("bash -c ': </dev/tcp/127.0.0.1/5432'")
    assert get(database.address, 5432) == "ConnectionRefusedError"

    before, app, exported = tasks(), tasks("-f name=notes_app"), node1.skep("stack export")
    assert "Nothing to change" in deploy()
    node1.pipeline("skep stack export >../exported.yaml")
    assert "Nothing to change" in deploy("-c", "../exported.yaml")
    assert tasks() == before

    monkeypatch.setenv("APP_TAG", "2")
    Path("migrations/2-seen.sql").write_text("ALTER TABLE nothing ADD seen int;\n")
    Path("compose.override.yaml").write_text("services: {cache: {environment: [A=1]}, extra: {image: redis}}")
    assert 'relation "nothing" does not exist' in deploy(fails="notes_migrate has failed.*rolled back to revision 1")
    assert (node1.skep("stack export"), tasks("-f name=notes_app")) == (exported, app)
    eventually(lambda: tasks("-f name=notes_migrate"), set())

    Path("compose.override.yaml").unlink()
    Path("migrations/2-seen.sql").write_text("ALTER TABLE notes ADD seen int;\n")
    deploy()
    assert "ALTER TABLE" in node1.skep("stack logs notes migrate", stderr=STDOUT)
    assert curl(f"{site}/add") == Matching("^two .* 2$")
