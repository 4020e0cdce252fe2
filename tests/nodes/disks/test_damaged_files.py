"""Each file of a node is missing, empty or half-written. The node recovers by itself, or names a command that works.

The tests share a manager and a worker, whose containers must never notice. The last ones take the cluster apart.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import re
import sqlite3

import pytest

from harness import BUSYBOX, HTTPD, Cluster, curl, eventually

pytestmark = pytest.mark.endurance
DAMAGES = {"missing": os.remove,
           "empty": lambda path: os.truncate(path, 0),
           "half": lambda path: os.truncate(path, path.stat().st_size // 2)}
# Patterns below data/. The files of one row are damaged together.
REPAIRED = {
    "originals": ["agent.db", "agent.db-wal", "history.db*", "membership.json", "node-name", "pki/node.pem", "pki/root.crt",
                  "page-logins.json", "skepd.lock", "raft.key", "raft.ballast", "plugins/net-*/*", "plugins/runtime-containerd/**/*"],
    "copies": ["*.spare", "pki/*.spare", "records/*/*", "plugins/volume-local/volumes/*/volume.json"],
    "latest rows": ["agent.db-wal"],
}
RAFT_LOG = ["raft.db", "raft.db-wal", "raft.copy"]
CONTAINERS_OWN = ["containers/*/*", "logs/*/*", "plugins/volume-local/volumes/*/_data/*"]


def files(node, patterns):
    return {path for pattern in patterns for path in (node.folder / "data").glob(pattern) if path.is_file()}


@contextlib.contextmanager
def stopped(node, gracefully=True):
    """A graceful stop keeps the node's lease, but takes seconds while no manager answers."""
    if gracefully:
        node.stop_skepd()
    else:
        node.playground("kill")
    yield node.folder / "data"
    node.playground("start")


def belongings(node):
    """What the user has on the node. A container that was restarted has another process id."""
    containers = [node.get(f"/containers/{one['Id']}/json") for one in node.get("/containers/json?all=1")]
    return ({one["Name"]: (one["State"]["Status"], one["State"]["Pid"]) for one in containers},
            {one["Name"] for one in node.get("/volumes")["Volumes"]}, node.get("/networks/own")["Id"])


def swarm(node):
    return node.get("/info")["Swarm"]


def check_unharmed(node, before):
    eventually(lambda: swarm(node)["LocalNodeState"], "active")
    eventually(lambda: belongings(node), before)
    script = f"wget -qO/dev/null plain/who && wget -qO/dev/null {node.address}:8080/who && cat /data/file"
    assert node.docker(f"run --rm --network own -v kept:/data {BUSYBOX} sh -c", script) == "rows"
    assert belongings(node) == before


def quoted_in(message):
    return re.findall("`(.*?)`", message)


def refusal_to_start(node):
    return node.playground("start", fails="skepd ended at once").rpartition("skepd: ")[2]


@pytest.fixture(scope="module")
def pair(shared):
    manager, _ = cluster = Cluster(2)
    manager.skep("ui")
    manager.docker("network create -d overlay net")
    manager.docker(f"service create -d --name web --mode global --network net --stop-signal KILL --mount target=/data {HTTPD}")
    for node in cluster:
        node.docker("network create own")
        node.docker(f"run -d --name plain --restart unless-stopped --network own -p 8080:80 -v /data {HTTPD}")
        node.docker(f"run --name ended -v kept:/data {BUSYBOX} sh -c 'echo rows >/data/file'")
    eventually(lambda: len(manager.tasks("web", "running")), 2)
    return cluster


def test_the_tables_have_every_file(pair):
    for node in pair:
        # Temporary files come and go, also between the two listings.
        eventually(lambda: files(node, ["**/*"]) - files(node, sum(REPAIRED.values(), RAFT_LOG + CONTAINERS_OWN)), set())


def test_an_unreadable_database_is_set_aside(pair):
    before = belongings(pair[2])
    with stopped(pair[2]) as data:
        for path in data.glob("agent.db*"):
            path.write_text("garbage" * 1000)
    check_unharmed(pair[2], before)
    (data / "agent.db.damaged").unlink()


@pytest.mark.parametrize("row", REPAIRED)
@pytest.mark.parametrize("damage", reversed(DAMAGES))
def test_a_node_recovers_by_itself(pair, row, damage):
    for node in pair if row == "originals" else [pair[2]]:
        before = belongings(node)
        with stopped(node):
            for path in files(node, REPAIRED[row]):
                DAMAGES[damage](path)
        check_unharmed(node, before)


def test_a_task_keeps_its_host_port_while_it_is_adopted(pair, load):
    manager, worker = pair
    manager.docker("service create -d --name direct --constraint node.role==worker --stop-signal KILL "
                   f"-p published=8081,target=80,mode=host {HTTPD}")
    eventually(lambda: curl(f"{worker.address}:8081/who"))
    eventually(lambda: manager.tasks("direct", "running"))
    worker.docker("kill plain")  # no other port keeps the ingress network on the node
    before = belongings(worker)
    with load(8081, [worker], 200) as client:
        with stopped(worker):
            for path in files(worker, ["agent.db*"]):
                path.unlink()
        eventually(lambda: belongings(worker), before)
        worker.docker("start plain")
    assert client.failures == []
    manager.docker("service rm direct")
    eventually(lambda: len(belongings(worker)[0]), len(before[0]) - 1)


def test_published_ports_stay_open_without_a_manager_when_the_latest_rows_are_lost(pair):
    manager, worker = pair
    before = belongings(worker)
    with stopped(manager):
        with stopped(worker, gracefully=False) as data:
            with contextlib.closing(sqlite3.connect(data / "agent.db")) as database, database:
                assert database.execute("DELETE FROM network WHERE more ->> 'name' = 'ingress'").rowcount == 1
        curl(f"{worker.address}:8080/who")
    check_unharmed(worker, before)


def test_a_container_without_any_record_keeps_its_files(pair):
    node = pair[2]
    before = belongings(node)
    record = node.folder / "data/records/containers" / node.get("/containers/ended/json")["Id"]
    with stopped(node) as data:
        intact = record.read_bytes()
        (data / "logs/leftover").mkdir()
        for path in (record, data / "agent.db"):
            DAMAGES["empty"](path)
    eventually(lambda: not (data / "logs/leftover").exists())  # the sweep has ended
    with stopped(node):
        record.write_bytes(intact)
    check_unharmed(node, before)
    assert (data / "logs" / record.name).exists()


def test_a_node_without_addresses_is_told_what_to_write(pair):
    for node, choice in ((pair[2], 0), (pair[1], 1)):
        before = belongings(node)
        with stopped(node) as data:
            for path in files(node, ["membership.json*"]):
                DAMAGES["half"](path)
            text = quoted_in(refusal_to_start(node))[choice]
            (data / "membership.json").write_text(re.sub(r"\w+_IP", pair[1].address, text))
        check_unharmed(node, before)
    eventually(lambda: pair[1].skep("net check"))


@pytest.mark.parametrize("locked, damage", [(True, "half"), (False, "missing")])
def test_a_manager_replaces_its_lost_certificates_from_its_log(pair, locked, damage):
    manager = pair[1]
    key = re.search(r"SWMKEY\S+", manager.docker(f"swarm update --autolock={locked}"))
    before = belongings(manager)
    with stopped(manager) as data:
        for path in files(manager, ["pki/*"]):
            DAMAGES[damage](path)
    if locked:
        manager.docker("swarm unlock", input=key[0])
    check_unharmed(manager, before)
    eventually(lambda: manager.skep("net check"))
    # The daemon may be writing the spare again.
    eventually(lambda: manager.shell(f"grep -m1 BEGIN {data}/pki/node.pem.spare").count("BEGIN PRIVATE KEY"), int(not locked))


def test_a_manager_with_nothing_but_its_log_keeps_its_cluster(pair):
    manager = pair[1]
    before = belongings(manager)
    with stopped(manager) as data:
        for path in files(manager, ["pki/*", "membership.json*"]):
            path.unlink()
        (data / "membership.json").write_text(quoted_in(refusal_to_start(manager))[1].replace("OWN_IP", manager.address))
    check_unharmed(manager, before)


def test_a_worker_without_its_certificates_keeps_its_tasks(pair):
    worker = pair[2]
    before = belongings(worker)
    with stopped(worker):
        lost = {path: path.rename(worker.folder / path.name) for path in files(worker, ["pki/*", "membership.json*"])}
        assert "put the folder back" in refusal_to_start(worker)
        for path, kept in lost.items():
            kept.rename(path)
    check_unharmed(worker, before)


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_manager_without_its_latest_writes_goes_on_only_when_told(pair, damage):
    manager = pair[1]
    before = belongings(manager)
    with stopped(manager) as data:
        DAMAGES[damage](data / "raft.db-wal")
    message = manager.docker("service ls", fails="the latest writes may be lost")
    with stopped(manager, gracefully=False):
        manager.shell(quoted_in(message)[0])
    check_unharmed(manager, before)


def wait_for_a_new_copy(manager):
    """A copy that is under way may be older than this call, so it waits for two."""
    copy = manager.folder / "data/raft.copy"
    eventually(copy.exists)
    for _ in range(2):
        copy.unlink()
        eventually(copy.exists)


def test_the_copy_of_the_state_follows_its_changes(pair):
    wait_for_a_new_copy(pair[1])
    pair[1].docker("config create large -", input="x" * 200_000)
    eventually(lambda: (pair[1].folder / "data/raft.copy").stat().st_size > 200_000)


@pytest.mark.parametrize("locked, damage, lost", [(True, "half", "raft.db*"), (False, "missing", "raft.db"), (False, "empty", "raft.key*")])
def test_the_only_manager_returns_from_its_copy_of_the_state(pair, locked, damage, lost):
    manager, worker = pair
    key = re.search(r"SWMKEY\S+", manager.docker(f"swarm update --autolock={locked}"))
    manager.docker("config create", damage, "-", input="x")
    wait_for_a_new_copy(manager)
    before = [belongings(node) for node in pair]
    with stopped(manager) as data:
        assert (b"key scrypt" in (data / "raft.copy").read_bytes()) == locked
        for path in files(manager, [lost]):
            DAMAGES[damage](path)
    if locked:
        manager.docker("swarm unlock", input=key[0])
    manager.skep(quoted_in(manager.docker("service ls", fails="raft.copy"))[-1].removeprefix("skep "))
    manager.docker("config inspect", damage)
    eventually(lambda: manager.skep("--node", worker.name, "info"))
    for node, its in zip(pair, before):
        check_unharmed(node, its)


def test_a_manager_without_its_log_and_the_copy_keeps_its_containers_and_returns_from_a_snapshot(pair, tmp_path):
    manager, worker = pair
    manager.skep("snapshot save --plain", tmp_path / "snapshot")
    before = belongings(manager)
    with stopped(manager):
        for path in files(manager, RAFT_LOG):
            DAMAGES["half"](path)
    manager.skep("swarm init --force-new-cluster", fails="skep swarm leave --force, then skep snapshot restore FILE")
    eventually(lambda: belongings(manager), before)
    manager.skep("swarm leave --force")
    manager.skep("snapshot restore", tmp_path / "snapshot")
    eventually(lambda: manager.get(f"/nodes/{worker.name}")["Status"]["State"], "ready")


def test_a_worker_that_has_lost_its_key_and_the_spare_is_told_how_to_join_again(pair):
    manager, worker = pair
    with stopped(worker):
        for path in files(worker, ["pki/node.pem*"]):
            DAMAGES["empty"](path)
        worker.shell(quoted_in(refusal_to_start(worker))[0])
    manager.docker("node rm --force", worker.name)
    worker.docker("swarm join --token", manager.docker("swarm join-token -q worker"), manager.address)
    assert worker.docker(f"run --rm -v kept:/data {BUSYBOX} cat /data/file") == "rows"
    assert worker.get("/containers/plain/json")["State"]["Running"]
