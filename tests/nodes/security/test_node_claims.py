"""A worker gets no name that belongs to another node or to a service, and honest machines still get theirs.

SPDX-License-Identifier: Apache-2.0
"""
import re
import shutil

import pytest

from harness import BUSYBOX, eventually

pytestmark = pytest.mark.endurance
CREATE = "service create -d --no-resolve-image --stop-signal KILL"


def rename(node, name):
    node.stop_skepd()
    config = node.folder / "skepd.toml"
    config.write_text(f'hostname = "{name}"\n' + re.sub(r"(?m)^hostname = .*\n", "", config.read_text()))
    node.playground("start")


def row_of(cluster, node):
    row = cluster[1].get("/nodes/" + node.get("/info")["Swarm"]["NodeID"])
    assert row["Status"]["State"] == "ready"
    return row


def join_as(cluster, node, name):
    """Makes the machine a new node, and returns its row."""
    node.docker("swarm leave")
    rename(node, name)
    node.docker("swarm join --token", cluster[1].docker("swarm join-token -q worker"), f"{cluster[1].address}:2377")
    return eventually(lambda: row_of(cluster, node))


def test_a_container_on_an_overlay_takes_no_name_of_a_service(cluster):
    manager, worker = cluster[1], cluster[2]
    manager.docker("network create -d overlay --attachable open")
    manager.docker(f"{CREATE} --name db --network open --replicas 0 {BUSYBOX}")
    virtual_ip = manager.get("/services/db")["Endpoint"]["VirtualIPs"][0]["Addr"].split("/")[0]
    eventually(lambda: worker.get("/networks/open"))
    worker.docker(f"run -d --name thief --network open --network-alias db --network-alias db.open {BUSYBOX} sleep 600")

    def addresses(name):
        return set(re.findall(r"\b10\.\d+\.\d+\.\d+", worker.docker(f"exec thief nslookup -type=a {name}.")))
    eventually(lambda: addresses("thief"))
    assert addresses("db") == addresses("db.open") == {virtual_ip}
    worker.docker("rm -f thief")


def test_a_worker_gets_no_task_of_a_manager_by_taking_its_name(cluster):
    manager, renamed, joining = cluster
    joined = join_as(cluster, joining, manager.name.upper())
    assert joined["Description"]["Hostname"] == f"{manager.name.upper()}-{joined['ID'][:6]}"
    rename(renamed, manager.name)
    eventually(lambda: "doesn't get the host name" in row_of(cluster, renamed)["Status"].get("Message", ""))
    manager.docker(f"{CREATE} --name pinned --mode global --constraint node.hostname=={manager.name} {BUSYBOX} sleep 600")
    assert [task["NodeID"] for task in manager.tasks("pinned")] == [row_of(cluster, manager)["ID"]]

    manager.skep("status", fails=f"--label-add skep.hostname=NAME {joined['ID']}")
    manager.docker("node update --label-add skep.hostname=pi3", joined["ID"])
    assert not manager.get("/nodes/pi3")["Status"].get("Message")


def test_a_new_machine_gets_the_services_of_a_dead_one_when_that_is_removed(cluster):
    manager, dead, new = cluster
    dead.playground("crash")
    eventually(lambda: manager.get(f"/nodes/{dead.name}")["Status"]["State"], "down")
    manager.docker(f"{CREATE} --name waiting --constraint node.hostname=={dead.name} {BUSYBOX} sleep 600")
    joined = join_as(cluster, new, dead.name)
    assert not manager.tasks("waiting")[0].get("NodeID")
    manager.docker("node rm", dead.name)
    eventually(lambda: [task["NodeID"] for task in manager.tasks("waiting", "running")], [joined["ID"]])


def test_a_huge_host_name_is_not_stored(cluster):
    before = row_of(cluster, cluster[3])["Description"]["Hostname"]
    rename(cluster[3], "x" * 30000)
    eventually(lambda: "shorten it" in row_of(cluster, cluster[3])["Status"].get("Message", ""))
    assert row_of(cluster, cluster[3])["Description"]["Hostname"] == before


def test_a_machine_that_joined_before_its_old_node_was_down_gets_the_name_at_the_removal(cluster):
    manager, new = cluster[1], cluster[3]
    old = join_as(cluster, new, "quick")
    new.playground("crash")
    shutil.rmtree(new.folder / "data")
    new.playground("start")
    rename(new, "quick")
    new.docker("swarm join --token", manager.docker("swarm join-token -q worker"), f"{manager.address}:2377")
    eventually(lambda: old["ID"] in row_of(cluster, new)["Status"]["Message"])
    manager.docker("node rm --force quick")
    assert row_of(cluster, new)["Description"]["Hostname"] == "quick"


def test_a_machine_that_restores_a_snapshot_gets_its_labels_and_services_back(cluster, tmp_path):
    manager = cluster[1]
    manager.docker("node update --label-add disk=ssd", manager.name)
    manager.docker(f"{CREATE} --name rows --constraint node.labels.disk==ssd --mount src=rows,dst=/d {BUSYBOX} sh -c",
                   "echo row >>/d/rows; exec sleep 600")

    def rows():
        return manager.docker("exec", manager.docker("ps -q -f name=rows"), "cat", "/d/rows").split()
    eventually(lambda: manager.tasks("rows", "running") and rows(), ["row"])
    manager.skep("snapshot save --plain", tmp_path / "snapshot")
    manager.docker("swarm leave --force")
    manager.skep("snapshot restore", tmp_path / "snapshot")
    assert manager.get(f"/nodes/{manager.name}")["Spec"]["Labels"] == {"disk": "ssd"}
    eventually(rows, ["row", "row"])
