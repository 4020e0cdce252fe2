"""A cluster that has lost managers for good goes on: from the last manager, or from a snapshot.

SPDX-License-Identifier: Apache-2.0
"""
import os
from pathlib import Path
from subprocess import STDOUT

import pytest

from harness import BUSYBOX, HTTPD, eventually, node1, node2, node3, node4, run
from traffic import converged

pytestmark = pytest.mark.endurance


def scale(manager, count):
    manager.skep(f"service scale -d web={count}")
    eventually(manager.count_running, count)


def tokens(manager):
    return manager.get("/swarm")["JoinTokens"]


def test_the_last_manager_forces_a_new_cluster_and_everything_keeps_running(new_cluster):
    new_cluster(4)[1].promote(node2, node3)
    node1.skep(f"service create -d --name web --replicas 8 {HTTPD}")
    converged("web")
    token = tokens(node1)["Worker"]
    node3.skep("swarm init", fails="node is already part of a swarm")
    node4.skep("swarm init --force-new-cluster", fails="not a swarm manager")
    node1.playground("kill")
    node2.playground("kill")
    node3.skep("service scale -d web=9", fails="does not have a leader.*--force-new-cluster")
    node3.skep("status", fails="^quorum +critical .*2 of 3 managers must reach each other.*--force-new-cluster")
    on_survivor, on_worker = node3.processes(), node4.processes()
    assert on_survivor and on_worker

    assert "is now a manager" in node3.skep("swarm init --force-new-cluster")
    assert node3.managers() == {node3.name: "Leader"}
    assert node3.skep("service ls --format {{.Name}}") == "web"
    assert (len(node3.get("/nodes")), tokens(node3)["Worker"]) == (4, token)
    eventually(lambda: (node3.state_of(node4), node3.state_of(node1), node3.count_running()), ("ready", "down", 8))
    assert on_survivor <= node3.processes() and on_worker <= node4.processes()
    scale(node3, 10)
    node3.restart()
    eventually(lambda: (node3.leader(), node3.state_of(node4), node3.count_running()), (node3, "ready", 10))
    assert on_worker <= node4.processes()

    # Both lost managers return, a majority of the old group. They are fenced off and become workers.
    node1.playground("start")
    node2.playground("start")
    for node in (node1, node2):
        eventually(lambda: (node.swarm()["ControlAvailable"], node3.state_of(node)), (False, "ready"))
    eventually((node1.folder / "data/raft.db").exists, False)
    assert node3.managers() == {node3.name: "Leader"}
    scale(node3, 6)

    # The other nodes can become managers again, by promotion or by leaving and joining.
    node3.promote(node1)
    node2.skep("swarm leave --force")
    eventually(lambda: node3.state_of(node2), "down")
    node3.skep("node rm", node2.name)
    assert "as a manager" in node2.join(node3, "manager")
    node3.wait_for_managers(3)
    node3.playground("kill")
    eventually(lambda: len(node1.managers()), 3)
    scale(node1, 4)


def test_a_snapshot_is_restored_on_an_empty_machine(new_cluster, tmp_path, monkeypatch):
    new_cluster(3)[1].promote(node2)
    monkeypatch.chdir(tmp_path)
    Path("phrase").write_text("\ufeffcorrect horse battery staple\r\n")
    node1.skep(f"service create -d --name web --replicas 6 --label kept=yes {HTTPD}")
    converged("web")
    identity = node1.get("/swarm")["ID"], tokens(node1)

    # Any manager can save a snapshot, atomically. Other nodes can't.
    assert "Saved the cluster" in node2.skep("snapshot save --passphrase-file phrase sealed", stderr=STDOUT)
    node3.skep("snapshot save --plain failed", fails="not a swarm manager")
    node1.skep("snapshot save failed", fails="no terminal to ask", input="", start_new_session=True)
    node1.skep("snapshot save --plain plain")
    assert sorted(os.listdir()) == ["phrase", "plain", "sealed"] and run("stat", "-c%a", "sealed") == "600"
    sealed = Path("sealed").read_bytes()
    request = ("-fsS", "--unix-socket", node1.folder / "skep.sock", "http://skep/skep/v1/snapshot/save")
    run("curl", *request, "-d", '{"passphrase": "\\ufeffcorrect horse battery staple"}', "-o", "marked")
    assert b"PRIVATE KEY" not in sealed and b"key none" in Path("plain").read_bytes()[:40]
    node1.skep(f"service create -d --name later --replicas 2 {HTTPD}")
    converged("later")
    restore = f"snapshot restore --advertise-addr {node1.address} --passphrase-file"
    node1.skep(f"{restore} phrase sealed", fails="already part of a swarm")

    # Both managers are lost, with their disks. Node 1 comes back empty. A bad file leaves nothing behind.
    on_worker = node3.processes()
    node2.playground("kill")
    node1.skep("swarm leave --force")
    Path("wrong").write_text("wrong\n")
    node1.skep(f"{restore} wrong sealed", fails="passphrase is wrong")
    node1.skep(f"{restore} phrase phrase", fails="not a snapshot")
    for data, message in ((sealed[:-20], "is cut short"),
                          (sealed[:2000] + bytes([sealed[2000] ^ 1]) + sealed[2001:], "is damaged")):
        Path("bad").write_bytes(data)
        node1.skep(f"{restore} phrase bad", fails=message)
    assert node1.swarm()["LocalNodeState"] == "inactive" and not list(node1.folder.glob("data/raft*"))

    # The worker returns without joining, and keeps the tasks of the snapshot. Later changes are lost.
    assert "is its only manager" in node1.skep(f"{restore} - marked", input="correct horse battery staple\n", stderr=STDOUT)
    assert (node1.get("/swarm")["ID"], tokens(node1)) == identity
    assert [(one["Spec"]["Name"], one["Spec"]["Labels"]) for one in node1.get("/services")] == [("web", {"kept": "yes"})]
    eventually(lambda: (node1.state_of(node3), node1.count_running()), ("ready", 6))
    assert len(on_worker & node3.processes()) >= 2

    # The other old manager returns. It has no quorum and loses its role.
    node2.playground("start")
    eventually(lambda: node1.state_of(node2), "ready")
    assert node2.name not in node1.managers()
    scale(node1, 3)
    node1.restart()
    eventually(lambda: (node1.state_of(node3), node1.count_running()), ("ready", 3))
    node1.promote(node3)


def test_old_managers_that_return_step_down(new_cluster, tmp_path):
    """The snapshot doesn't know them, but they are a majority, and call the address of the restored one."""
    new_cluster(3)
    node1.skep("snapshot save --plain", tmp_path / "snapshot")
    node1.promote(node2, node3)
    for node in node2, node3:
        node.playground("kill")
    node1.skep("swarm leave --force")
    node1.skep(f"snapshot restore --advertise-addr {node1.address}", tmp_path / "snapshot")
    node1.playground("kill")
    for node in node2, node3:
        node.playground("start")
    for node in node2, node3:
        eventually(lambda: "skep_session_up 1" in node.api.text("/metrics"))
    node1.playground("start")
    for node in node2, node3:
        eventually(lambda: (node.swarm()["ControlAvailable"], node1.state_of(node)), (False, "ready"))


def test_a_snapshot_on_another_machine_takes_over_only_when_a_node_follows_it(new_cluster, tmp_path):
    new_cluster(3)
    node3.skep("swarm leave")
    node1.skep("node rm --force", node3.name)
    node1.skep("snapshot save --plain", tmp_path / "snapshot")
    for _ in range(2):  # the worker then knows a generation that the snapshot is far from
        node1.skep("swarm init --force-new-cluster")
        node1.skep("service create --mode global-job --restart-condition none", BUSYBOX, "true")
    restore = f"snapshot restore --advertise-addr {node3.address} {tmp_path}/snapshot"
    node3.skep(restore, fails=f"still has a manager at {node1.address}:2377")
    assert node3.swarm()["LocalNodeState"] == "inactive"

    # A drill, during which the manager can't be reached.
    node1.playground("kill")
    node3.skep(restore)
    node1.playground("start")
    eventually(lambda: node3.state_of(node2), "down")
    assert node1.managers() == {node1.name: "Leader"}

    node1.playground("kill")
    eventually(lambda: node2.join(node3))
    node1.playground("start")
    eventually(lambda: (node1.swarm()["ControlAvailable"], node3.state_of(node1)), (False, "ready"))
    assert node3.managers() == {node3.name: "Leader"}
