"""Regressions: data was left behind, was missing from a backup that said complete, or was restored to the wrong place.

test_slow_link.py has one more. The last tests have clusters of their own.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil

import pytest

from backups import (Repository, back_up, clear, device, held_backup, labelled_volume, listed, mount_own_folder, nodes_of,
                     problems, remove_services, renamed_node, share, stalled_upload, start_service)
from harness import DIR, HTTPD, TREE, Cluster, Matching, eventually, needs, node1, node2, node3, playground, run
from volume_files import ends, path_of

pytestmark = [pytest.mark.endurance, needs("restic")]
PAUSE = "--label skep.backup=pause"


@pytest.fixture
def tidy_cluster(cluster):
    yield cluster
    clear()


@pytest.fixture
def repository(tidy_cluster, tmp_path):
    return Repository(tmp_path / "repository").init()


def waits_when_drained(service, node):
    node1.set_availability(node, "drain")
    node1.wait_for_task(service, rf"waiting for {node} \(it is drained\), where volume \w+ was last used")


@pytest.mark.skipif(os.uname().machine != "x86_64", reason="the released driver is for x86-64")
def test_a_replica_stays_with_a_third_partys_volume_through_a_move_and_a_restore(repository):
    """Fault 1: after a drain it started empty on another node, and the status was OK."""
    shutil.copy(TREE / "lib/abi/released/1.0/volume-dir-c.so", f"{DIR}/plugins")
    for node in node2, node3:
        node.configure("plugins.volume-dir-c", 'path = "volume-dir-c.so"')
        node.restart()
    home, = start_service("db", f"{PAUSE} --label skep.volumes=pin --mount volume-driver=volume-dir-c,source=rows,target=/data")
    node1.exec("db.1", "echo kept >/data/file")
    waits_when_drained("db", home)
    other = node2 if home == node3 else node3
    node1.skep(f"volume move rows {other}")
    eventually(lambda: nodes_of("db"), [other])
    assert (node1.exec("db.1", "cat /data/file"), other.get("/volumes/rows")["Driver"]) == ("kept", "volume-dir-c")
    back_up()
    node1.exec("db.1", "echo spoiled >/data/file")
    node1.skep("backup restore --volume rows --replace")
    eventually(lambda: node1.exec("db.1", "cat /data/file"), "kept")
    assert other.get("/volumes/rows")["Driver"] == "volume-dir-c"


def test_a_volume_on_a_device_is_saved_on_each_node_and_ties_its_replica(tidy_cluster, repository, tmp_path):
    """Fault 2: `o=bind,device=` was taken for a share, so a complete backup had one node's data."""
    folder = tmp_path / "srv"
    for node in tidy_cluster:
        (mount_own_folder(node, folder) / "file").write_text(node.name)
    start_service("each", f"{PAUSE} --mode global --mount source=own,target=/data,{device(folder)}", tasks=3)
    back_up()
    assert repository.texts("own") == [node.name for node in tidy_cluster]
    home, = start_service("one", f"--mount source=mine,target=/data,{device(folder)}")
    waits_when_drained("one", home)


def test_the_volume_on_a_drained_node_is_saved_until_it_is_removed(repository):
    """Fault 3: once its replica had moved on, a complete backup lacked it."""
    left, stayed = start_service("web", f"{PAUSE} --label skep.volumes=move --replicas 2 --replicas-max-per-node 1 --mount source=data,target=/data", tasks=2)
    for node, text in (left, "left"), (stayed, "stayed"):
        (path_of("data", node.number) / "file").write_text(text)
    node1.set_availability(left, "drain")
    eventually(lambda: len(set(nodes_of("web")) - {left}), 2)
    back_up()
    assert repository.texts("data") == ["left", "stayed"]
    remove_services("web")
    eventually(lambda: node1.skep(f"--node {left} volume rm data"))
    back_up()
    assert repository.texts("data") == ["stayed"]


def test_a_backup_is_partial_if_the_database_for_its_command_has_crashed(repository):
    """Fault 4: it was complete, with the old dump."""
    start_service("db", "--label 'skep.backup=exec:cp /rows /dumps/file' --restart-condition none --mount source=dumps,target=/dumps",
                  command=("sh", "-c", "until [ -e /crash ]; do usleep 100000; done; exit 1"))
    node1.exec("db.1", "echo old >/rows")
    back_up()
    node1.exec("db.1", "echo new >/rows; touch /crash", check=False)
    node1.wait_for_task("db", "^Failed")
    node1.skep("backup run", status=1, fails="is partial; it has no new copy of volume dumps .*service db has no running task")
    assert (listed("State"), problems()) == (["complete", "partial"], ["the last backup failed"])
    assert repository.texts("dumps") == ["old"]


@pytest.mark.parametrize("mode", ["replicated", "global"])
def test_a_backup_is_partial_until_a_stopped_service_has_written_a_new_dump(repository, mode):
    start_service("db", f"--label 'skep.backup=exec:cp /data/rows /data/dump' --mode {mode} --constraint node.hostname=={node2} "
                        "--mount source=data,target=/data")
    rows = path_of("data", 2) / "rows"
    rows.write_text("old")
    back_up()
    rows.write_text("new")
    node1.skep("stack stop db")
    node1.skep("backup run", status=1, fails="is partial; it has no new copy of the dump in volume data .*start it")
    assert (repository.texts("data", "dump"), repository.texts("data", "rows")) == (["old"], ["new"])
    with held_backup(node2, "capture") as client:
        node1.skep("stack start db")
    ends(client, 1, "is partial; it has no new copy of the dump")
    back_up()
    assert repository.texts("data", "dump") == ["new"]


def test_a_workers_volume_does_not_pass_for_a_share_of_its_name(repository, tmp_path):
    """Fault 7: the backup had the worker's data, and a restore gave that worker the share's options."""
    file = tmp_path / "share/file"
    file.parent.mkdir()
    file.write_text("real")
    start_service("app", f"{PAUSE} --constraint node.hostname=={node2} --mount source=files,target=/data,{share(file.parent)}")
    node1.skep("service scale -d app=0")
    eventually(lambda: node1.tasks("app"), [])
    node3.skep("volume create --label skep.backup=live files")
    (path_of("files", 3) / "file").write_text("forged")
    back_up()
    assert repository.texts("files") == ["real"]
    node3.skep("volume rm files")
    file.write_text("newer")
    node1.skep("backup restore --volume files --replace")
    assert (file.read_text(), node3.skep("volume ls -q")) == ("real", "")


def test_a_site_answers_while_its_volume_is_uploaded(repository):
    """Fault 9: `pause` froze it for the whole upload, which a slow link makes minutes long."""
    start_service("site", f"{PAUSE} --constraint node.hostname=={node2} --mount source=pages,target=/data", command=(), image=HTTPD)
    root = path_of("pages", 2)
    (root / "ballast").write_bytes(os.urandom(32 << 20))
    (root / "file").write_text("before")
    with stalled_upload("pages") as client:
        assert node2.inspect(node2.container("site"))["State"]["Status"] == "running"
        assert node1.exec("site.1", "echo during >/data/file; wget -qO- http://127.0.0.1/who") == Matching("^2.4.34")
    ends(client, 0)
    assert repository.texts("pages") == ["before"]


def test_a_full_repository_names_a_command_that_makes_room(tidy_cluster):
    """Fault 11: only a complete backup deleted old ones, and none could be made."""
    disk = node1.folder / "small"
    node1.shell(f"mkdir {disk} && mount -t tmpfs -o size=24m small {disk}")
    Repository(disk / "repository").init("--keep last=3")
    file = labelled_volume("data", node2) / "file"
    for _ in range(2):
        file.write_bytes(os.urandom(6 << 20))
        newest = back_up()
    file.write_bytes(os.urandom(2 << 20))
    node1.shell(f"cat /dev/zero >{disk}/filler", fails="No space left")
    node1.skep("backup init --keep last=1")
    node1.skep("backup run", fails="is full; make room with `skep backup prune`")
    node1.skep("backup prune")
    assert listed("ID") == [newest]
    back_up()
    assert problems() == []


def test_what_is_saved_can_be_restored_and_a_bad_volume_costs_only_its_service(new_cluster, tmp_path):
    """Fault 5: the restore refused a path that the backup had taken, ended there, and created no service of any stack."""
    def tree():
        return run("find", ".", cwd=path_of("deep", 1))

    def remove_tree():
        run("find", ".", "-mindepth", 1, "-delete", cwd=path_of("deep", 1))

    new_cluster(1)
    for name in "deep", "lost", "shop":
        start_service(name, f"{PAUSE} --mount source={name},target=/data")
    run("sh", "-c", "mkdir -p $(printf '%0200d/' $(seq 20))$(printf %073d 0)", cwd=path_of("deep", 1))
    (path_of("shop", 1) / "file").write_text("orders")
    (path_of("lost", 1) / "large").write_bytes(bytes(5_000_000))  # for a snapshot of its own
    before = tree()
    repository = Repository(tmp_path / "repository").init()
    back_up()
    assert node1.skep("backup check") == "No damage was found."
    run(*repository.restic, "forget", repository.saved()["lost"])
    remove_tree()

    new_cluster(1)
    repository.restore("--all", status=1, fails=f"^Not restored: volume lost on {node1}: .*\n"
                                                f"Not restored: service lost: volume lost of {node1} isn't restored")
    assert sorted(node1.skep("service ls --format {{.Name}}").split()) == ["deep", "shop"]
    assert (tree(), node1.exec("shop.1", "cat /data/file")) == (before, "orders")
    (path_of("deep", 1) / "newer").touch()
    repository.restore("--volume deep --replace")
    assert (tree(), len(node1.running("deep"))) == (before, 1)
    remove_tree()


def test_a_worker_gets_neither_data_nor_secrets_by_taking_a_removed_nodes_name(new_cluster, tmp_path):
    """Fault 6: it got a volume that `node.labels` guarded, and a secret that `node.id` guarded."""
    def constraints():
        return node1.get("/services/signer")["Spec"]["TaskTemplate"]["Placement"]["Constraints"]

    new_cluster(3)
    worker, trusted = (node.swarm()["NodeID"] for node in (node2, node3))
    node1.skep("node update --label-add vault=yes", trusted)
    node1.skep("secret create key -", input="sesame")
    start_service("db", f"{PAUSE} --constraint node.labels.vault==yes --mount source=accounts,target=/data", stack="bank")
    start_service("signer", f"--constraint node.id=={trusted} --secret key", stack="bank")
    (path_of("accounts", 3) / "file").write_text("rows")
    Repository(tmp_path / "repository").init()
    back_up()
    remove_services("db", "signer")
    node3.playground("crash")
    node1.skep("node rm --force", trusted)
    node2.reconfigure("hostname", node3.name)
    node2.restart()
    eventually(lambda: node1.get(f"/nodes/{node3}")["ID"] == worker and node1.state_of(node3), "ready")

    node1.skep("backup restore --stack bank --detach", status=1, fails=f"Not restored: volume accounts .*--substitute {node3}=NODE")
    assert (node2.skep("volume ls -q"), node2.skep("ps -aq"), constraints()) == ("", "", [f"node.id=={trusted}"])
    remove_services("signer")
    node1.skep(f"backup restore --stack bank --detach --substitute {node3}={node3}")
    assert ((path_of("accounts", 2) / "file").read_text(), constraints()) == ("rows", [f"node.id=={worker}"])
    assert eventually(lambda: node1.exec("signer.1", "cat /run/secrets/key")) == "sesame"


def test_a_volume_that_is_named_after_its_node_reaches_its_service_on_a_machine_with_another_name(new_cluster, tmp_path):
    """Fault 8: the old name was filled, the service started on an empty volume, and the exit code was 0."""
    new_cluster(1)
    start_service("pg", PAUSE + " --mount source=pg-{{.Node.Hostname}},target=/data")
    node1.exec("pg.1", "echo rows >/data/file")
    repository = Repository(tmp_path / "repository").init()
    back_up()
    Cluster.remove()
    playground("up", "--hostname-prefix", "new", "--nodes", 1)
    new = renamed_node(1)
    repository.restore("--all", new)
    assert (new.exec("pg.1", "cat /data/file"), new.skep("volume ls -q")) == ("rows", f"pg-{new}")
