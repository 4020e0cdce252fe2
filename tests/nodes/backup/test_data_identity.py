"""A restore finds a volume by who uses it now, and a service that a backup stops starts again where it was.

The tests share a cluster, and the last three do lasting damage.

SPDX-License-Identifier: Apache-2.0
"""
import json

import pytest

from backups import Repository, back_up, clear, held_backup, nodes_of, remove_services, start_service
from harness import BUSYBOX, Matching, eventually, needs, node1, node2, node3
from volume_files import ends, start

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("restic")]


@pytest.fixture(autouse=True)
def repository(tmp_path):
    yield Repository(tmp_path / "repository").init()
    clear()


def deploy_shop(service, node):
    file = {"volumes": {"data": None}, "services": {service: {
        "image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL", "volumes": ["data:/data"],
        "deploy": {"labels": {"skep.backup": "pause"}, "update_config": {"monitor": "100ms"},
                   "placement": {"constraints": [f"node.hostname=={node}"]}}}}}
    node1.skep("stack deploy --prune -c - shop", input=json.dumps(file))


def save_shop():
    deploy_shop("db", node2)
    node1.exec("shop_db.1", "echo saved >/data/file")
    back_up()


@pytest.mark.daily
def test_a_restore_gives_the_data_to_a_renamed_service_and_creates_no_second_writer():
    save_shop()
    deploy_shop("store", node2)
    node1.exec("shop_store.1", "echo spoiled >/data/file")
    client = start("backup restore --stack shop --replace")
    client.wait(timeout=120)
    assert (node1.skep("service ls --format {{.Name}}"), node1.exec("shop_store.1", "cat /data/file")) == ("shop_store", "saved")
    ends(client, 1, "Not restored: service shop_db: service shop_store writes to shop_data")


def test_a_restore_fills_the_volume_with_which_a_renamed_service_has_started_elsewhere():
    save_shop()
    node1.skep("stack rm --volumes shop")
    remove_services()
    deploy_shop("store", node3)
    node1.skep("backup restore --volume shop_data --replace")
    assert (nodes_of("shop_store"), node1.exec("shop_store.1", "cat /data/file")) == ([node3], "saved")


def comes_back_after_a_backup(node, mode, hinder):
    start_service("db", f"--mode {mode} --label skep.backup=stop --constraint node.hostname=={node} --mount source=rows,target=/data")
    node.exec(node.container("db"), "echo kept >/data/file")
    before = node1.running("db")[0]["ID"]
    with held_backup(node, "capture") as client:  # the backup has made its plan, and stopped nothing yet
        hinder()
    ends(client, 0)
    eventually(lambda: [task["ID"] != before for task in node1.running("db")], [True], within_s=30)
    assert node.exec(node.container("db"), "cat /data/file") == "kept"


@pytest.mark.parametrize("mode", [pytest.param("replicated", marks=pytest.mark.daily), "global"])
def test_a_service_that_a_backup_stops_starts_again_on_its_paused_node(mode):
    comes_back_after_a_backup(node2, mode, lambda: node1.set_availability(node2, "pause"))


def test_a_service_that_a_backup_stops_starts_again_on_its_nearly_full_node():
    def fill():
        node3.shell(f"cd {node3.folder}/data; fallocate -l $(($(stat -f -c '%a * %S' .) - 900 * 1024)) filler")
        eventually(lambda: node1.get(f"/nodes/{node3}")["Status"].get("Message", ""), Matching("no space or inodes left"))

    node3.use_small_disk("300m")
    comes_back_after_a_backup(node3, "replicated", fill)


def test_a_reinstalled_machine_gets_its_volumes_back_and_does_without_one_that_has_no_backup():
    start_service("db", f"--label skep.backup=pause --constraint node.hostname=={node2} --mount source=rows,target=/data "
                        "--mount source=log,target=/log --mount source=cache,target=/cache,volume-label=skep.backup=off")
    node1.exec("db.1", "echo saved | tee /data/file /log/file")
    back_up()
    former = node2.swarm()["NodeID"]
    node2.skep("swarm leave")
    eventually(lambda: node2.skep("volume rm -f rows log cache"))
    node1.skep("node rm --force", former)
    node2.join(node1)
    node1.wait_for_task("db", "waiting for volume")
    node1.skep(f"backup restore --volume rows --substitute {node2}={node2} --timeout 30s")
    assert node1.exec("db.1", "cat /data/file /log/file") == "saved\nsaved"
    back_up()


def test_a_new_cluster_starts_on_the_volumes_that_its_machines_have_kept(repository):
    save_shop()
    node1.exec("shop_db.1", "echo newer >/data/file")
    for node in node2, node1:
        node.skep("swarm leave --force")
    node1.skep(f"swarm init --advertise-addr {node1.address}")
    node2.join(node1)
    eventually(lambda: node1.state_of(node2), "ready")
    repository.restore("--all --skip-existing --timeout 30s")
    assert (nodes_of("shop_db"), node1.exec("shop_db.1", "cat /data/file")) == ([node2], "newer")
