"""Upgrades a running cluster of skep 1.0 by the changelog's steps, and takes both ways back. Each test goes on from the last.

Nodes 1 to 3 are managers. PostgreSQL runs on the worker, node 4, and has its standby on node 3, which is upgraded last.
So its copies cross the versions. `./dev test --release` builds the programs of 1.0.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import hashlib
import os
import shutil
import signal
import sqlite3

import pytest

import standbys
from backups import Repository, back_up
from failover import Client, push_postgres
from first_release import FILES, NEW_LEVEL, OLD_LEVEL, OLD_SKEP, install, level, old_client, start_old_cluster, swap_programs
from harness import BUSYBOX, Matching, after, all_nodes, eventually, needs, node1, node2, node3, node4
from samples import CREATE, whereabouts
from volume_files import path_of

pytestmark = [needs("restic", OLD_SKEP), standbys.needs_btrfs]
MANAGERS = (node1, node2, node3)
STACK = f"""
services:
  web:
    image: {BUSYBOX}
    command: sleep 1d
    stop_signal: KILL
    volumes: ["uploads:/data", "./conf:/conf"]
    deploy:
      labels: {{skep.backup: pause, skep.written-for: machine}}
      placement: {{constraints: [node.hostname==node1]}}
      update_config: {{monitor: 100ms}}
volumes: {{uploads: {{}}}}
"""


def deploy():
    return node1.skep("stack deploy -d --resolve-image never -c compose.yml shop", cwd=FILES / "project")


def serve(name):
    node1.skep(f"{CREATE} --name {name} --restart-delay 0s --mount source={name},target=/data --label skep.backup=pause "
               f"--constraint node.hostname!=node1 --constraint node.hostname!=node3 {BUSYBOX} sleep 1d")


class Site:
    """A cluster of 1.0 at work, and what it had before the upgrade."""

    def __init__(self):
        start_old_cluster(4)
        node1.promote(node2, node3)
        self.start_database()
        self.start_others()
        Repository(FILES / "repository").init("--keep last=10")
        self.saved_rows = set(self.client.acknowledged)
        self.backup = back_up()
        self.client.wait_for_rows()
        self.later_row = self.client.acknowledged[-1]
        self.tasks = self.steady_tasks()
        self.processes = {node: self.steady_processes(node) for node in all_nodes()}
        assert sum(map(len, self.processes.values())) == 2

    def start_database(self):
        push_postgres()
        node1.set_availability(node3, "pause")
        node1.skep("service create -d --name db --network host --constraint node.hostname!=node1 --constraint node.hostname!=node2 "
                   "--label skep.standby=5s --label skep.backup=pause -e POSTGRES_PASSWORD=unused "
                   "--mount source=db,target=/var/lib/postgresql/data postgres postgres -c hba_file=/etc/hba.conf")
        self.client = Client(node4, interval_s=0.2)
        self.client.wait_for_rows()
        self.client.error = None
        node1.set_availability(node3, "active")
        assert standbys.places("db", within_s=240) == (node4, node3)

    def start_others(self):
        (FILES / "project/conf").mkdir(parents=True)
        (FILES / "project/conf/site.conf").write_text("listen 80\n")
        (FILES / "project/compose.yml").write_text(STACK)
        deploy()
        serve("notes")
        for service in ("shop_web", "notes"):
            standbys.inside(service, f"echo {service} >/data/file")
        self.spare_node = standbys.node_named(whereabouts(node1, "notes.1")[0])
        node1.skep("volume move notes", node2 if self.spare_node == node4 else node4)
        self.notes = eventually(lambda: whereabouts(node1, "notes.1"))

    @staticmethod
    def steady_tasks():
        return {task["Status"]["ContainerStatus"]["ContainerID"]: task["NodeID"] for name in ("db", "shop_web") for task in node1.running(name)}

    def steady_processes(self, node):
        return {(container, pid) for container, pid, _ in node.processes() if container in self.tasks}

    def check_undisturbed(self):
        """No container has restarted or moved, the database has kept its connection, and its standby gets new copies."""
        node1.wait_for_managers(3)
        standbys.await_copy("db", within_s=120)
        assert self.steady_tasks() == self.tasks
        assert {node: self.steady_processes(node) for node in all_nodes()} == self.processes
        assert self.client.error is None

    def check_restart_keeps_data(self):
        before = node1.running("notes")[0]["ID"]
        node1.skep("service update -d --force notes")
        eventually(lambda: [task for task in node1.running("notes") if task["ID"] != before])
        assert eventually(lambda: whereabouts(node1, "notes.1")) == self.notes


def raft_files(node):
    """Without raft.copy. Until a manager of 1.0 steps down, it may write there what it has read of the log."""
    paths = [path for path in node.folder.glob("data/raft.*") if not path.name.startswith("raft.copy")]
    return {path.name: hashlib.sha256(path.read_bytes()).digest() for path in paths}


def in_agent_db(node, statement):
    with contextlib.closing(sqlite3.connect(node.folder / "data/agent.db")) as database:
        return database.execute(statement).fetchall()


def rows_on(node):
    return set(eventually(lambda: standbys.query(node, "SELECT key FROM ledger"), within_s=120))


@pytest.fixture(scope="module")
def site(shared):
    with old_client():
        made = Site()
    yield made
    made.client.over = True


def test_new_nodes_work_under_an_old_leader(site):
    node1.skep(f"--node {node2} volume create --label skep.shared=false unlabelled")
    (path_of("unlabelled", 2) / "file").write_bytes(os.urandom(5_000_000))
    assert node1.skep("backup volumes") == Matching(r"backups also save .* adds about 5(\.\d+)?MB .*\n  volume unlabelled of node2: 5")
    node1.skep("swarm update --hold-feature-level=true")
    for node in (node4, node2):
        install(node, "new")
        site.check_undisturbed()
    assert node1.leader() != node2
    site.check_restart_keeps_data()
    back_up()


@after(test_new_nodes_work_under_an_old_leader)
def test_halfway_a_new_leader_keeps_all_running_and_refuses_to_change_data(site):
    install(node1, "new")
    node3.stop_skepd()
    eventually(lambda: node1.leader() != node3)
    node3.playground("start")
    site.check_undisturbed()
    assert node1.leader() != node3
    behind = "node node3 (doesn't yet|runs a skep before 1.1)"
    for command in (f"volume move notes {site.spare_node}", "volume move db node3", "stack run shop web true"):
        node1.skep(command, fails=behind)
    node1.skep(f"backup restore --backup {site.backup} --volume db --replace", fails="the managers are being upgraded")
    node1.skep("volume backup notes", FILES / "notes.tar.zst")
    node1.skep("volume restore --node node1 unpacked", FILES / "notes.tar.zst", fails=behind)
    serve("added")
    node1.wait_for_task("added", "once the upgrade to 1.1 is finished")
    deploy()
    site.check_restart_keeps_data()
    back_up()
    site.check_undisturbed()


@after(test_halfway_a_new_leader_keeps_all_running_and_refuses_to_change_data)
def test_until_the_migration_every_node_can_go_back(site):
    node1.skep("service scale -d added=0")
    install(node3, "new")
    site.check_undisturbed()
    assert level() == OLD_LEVEL
    for node in all_nodes():
        install(node, "old")
        node1.wait_for_managers(3)
    with old_client():
        site.check_restart_keeps_data()
        back_up()
        site.check_undisturbed()


@after(test_until_the_migration_every_node_can_go_back)
def test_the_migration_outlives_its_managers(site):
    for node in (node4, *MANAGERS):
        install(node, "new")
        node1.wait_for_managers(3)
    node1.skep("service scale -d added=1")
    node1.wait_for_task("added", "once the upgrade to 1.1 is finished")
    daemons = [node.pid() for node in MANAGERS]
    with node1.editing("/swarm") as spec:
        spec["Orchestration"]["HoldFeatureLevel"] = False
    for pid in daemons:
        os.kill(pid, signal.SIGKILL)
    for node in MANAGERS:
        eventually(lambda node=node: node.pids("skepd"), [])
        node.playground("start")
    eventually(level, NEW_LEVEL)
    eventually(lambda: node1.running("added"))
    for node in MANAGERS:
        eventually((node.folder / "data/raft.before-upgrade").exists)
    deploy()
    assert node1.skep("stack run shop web cat /data/file /conf/site.conf").split("\n") == ["shop_web", "listen 80"]
    site.check_restart_keeps_data()
    back_up()
    site.check_undisturbed()
    assert "unlabelled" in Repository(FILES / "repository").saved()
    eventually(lambda: node1.get("/skep/v1/status")["Problems"], [])


@after(test_the_migration_outlives_its_managers)
def test_an_old_manager_refuses_the_new_state_and_leaves_it(site):
    install(node3, "old")
    refusal = rf"too old to be a manager of its cluster \(.*feature level is {NEW_LEVEL}, this skep reads up to {OLD_LEVEL}\): install the version"
    eventually(lambda: node3.skep("service ls", fails=refusal))
    before = raft_files(node3)
    node3.restart()
    eventually(lambda: node3.skep("service ls", fails=refusal))
    assert raft_files(node3) == before
    copy = node3.folder / "data/raft.copy"
    left = copy.read_bytes()
    assert left.endswith(b"skep end")
    install(node3, "new")
    site.check_undisturbed()
    eventually(lambda: copy.read_bytes() != left)


@after(test_an_old_manager_refuses_the_new_state_and_leaves_it)
def test_an_old_skepd_stops_at_volumes_with_ids(site):
    node = standbys.node_named(site.notes[0])
    node.stop_skepd()
    before = in_agent_db(node, "SELECT * FROM volume"), in_agent_db(node, "SELECT * FROM task")
    swap_programs(node, "old")
    node.playground("start", fails="agent.db: the file has format 4, but this skep reads only format 3; run the version that wrote it")
    assert (in_agent_db(node, "SELECT * FROM volume"), in_agent_db(node, "SELECT * FROM task")) == before
    swap_programs(node, "new")
    node.playground("start")
    site.check_undisturbed()


@after(test_an_old_skepd_stops_at_volumes_with_ids)
def test_the_old_standby_and_the_old_spare_take_over(site):
    node1.skep("volume move db node3")
    assert set(site.client.acknowledged) <= rows_on(node3)
    site.client.over = True
    assert standbys.places("db") == (node3, node4)
    node1.skep("volume move db node4")
    standbys.inside("notes", "echo newer >/data/file")
    node1.skep("volume move notes", site.spare_node)
    eventually(lambda: whereabouts(node1, "notes.1"), [site.spare_node.name, "newer"])
    node1.skep("volume move notes", site.notes[0])
    site.notes[1] = "newer"
    eventually(lambda: whereabouts(node1, "notes.1"), site.notes)


@after(test_the_old_standby_and_the_old_spare_take_over)
def test_the_old_backup_is_restored(site):
    assert site.later_row in rows_on(node4)
    node1.skep(f"backup restore --backup {site.backup} --volume db --replace")
    restored = rows_on(node4)
    assert site.saved_rows <= restored and site.later_row not in restored
    standbys.await_copy("db", within_s=120)


@after(test_the_old_backup_is_restored)
def test_the_automatic_snapshot_leads_back_to_the_old_version(site):
    rows, services = rows_on(node4), node1.skep("service ls -q")
    snapshot = shutil.copy(node1.folder / "data/raft.before-upgrade", FILES)
    for node in all_nodes():
        node.stop_skepd()
        swap_programs(node, "old")
        in_agent_db(node, "PRAGMA user_version=3")
    for node in (node4, node1):
        node.playground("start")
    with old_client():
        node1.skep("swarm leave --force")
        node1.skep(f"snapshot restore --advertise-addr {node1.address}", snapshot)
        assert (level(), node1.skep("service ls -q")) == (OLD_LEVEL, services)
        eventually(lambda: node1.state_of(node4), "ready")
        eventually(lambda: node1.skep("exec db.1 psql -U postgres -Atc", "SELECT count(*) FROM ledger"), str(len(rows)), within_s=120)
        for node in (node2, node3):
            node.playground("start")
            node.skep("swarm leave --force")
            node.join(node1, "manager")
        eventually(lambda: whereabouts(node1, "notes.1"), site.notes)
