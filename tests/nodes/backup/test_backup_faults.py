"""Interrupts backups, restores and moves on three managers. The client talks to node 1.

A copy is caught in its middle by not reading its output, or by a slow link. The last tests have clusters of their own.

SPDX-License-Identifier: Apache-2.0
"""
import os
import subprocess

import pytest

from harness import CEPH, HTTPD, PREFIX, UNDO, containing, eventually, folder, needs, node1, node2, node3, playground, run
from traffic import IMAGES, converged, wait_for_nodes
from volume_files import (ARCHIVE, contents, ends, filled_volume, new_volume, path_of, refused, runs_on, serve, slow_link,
                          staging_of, start, users_become, volumes_folder)

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("zstd")]


@pytest.fixture(scope="module", autouse=True)
def managers(marked_cluster):
    node1.promote(node2, node3)
    wait_for_nodes()


def recover(fault, node):
    playground(UNDO[fault], node)
    wait_for_nodes()
    # After a short fault the node is still Ready, but may have no session yet.
    eventually(lambda: node1.skep(f"--node {PREFIX}{node} volume ls", check=False), containing("DRIVER"))
    for other in (1, 2, 3):
        eventually(lambda: os.listdir(f"{folder(other)}/data/copies"), [], within_s=90)


def test_users_come_back_after_a_lost_link_or_daemon():
    filled_volume("busy", 2, 32)
    serve("busy", 2, "busy")
    node2.skep(f"run -d --name plain -v busy:/busy {IMAGES[0]}")
    for flag, fault in (("--pause", "kill"), ("--stop", "kill"), ("--pause", "cut")):
        backup = start(f"volume backup {flag} busy -")
        first = os.read(backup.stdout.fileno(), 1)
        node2.playground(fault)
        if fault == "cut":
            users_become("busy", 2, ["running"] * 2)
        ARCHIVE.write_bytes(first + ends(backup, 1, f"reading from {node2.name}"))
        recover(fault, 2)
        users_become("busy", 2, ["running"] * 2)
        refused(f"volume restore half {ARCHIVE}", "truncated")
    node2.skep("rm -f plain")
    node1.skep("service rm busy")


def test_a_power_cut_leaves_all_old_files_or_all_new_ones():
    root = filled_volume("whole", 2, 4)
    archive = ends(start("volume backup whole -"), 0)
    for name in ("a", "b"):
        (root / name).touch()
    # The swap is too quick to be hit, so its first renames are made by hand.
    for moved, committed, wanted in (([], False, "a b file"), (["a"], False, "a b file"), (["a", "b", "file"], True, "file")):
        restore = start(f"volume restore --replace --node {node2.name} whole -", stdin=subprocess.PIPE)
        restore.stdin.write(archive[:-100])
        staging = staging_of("whole", 2)
        node2.playground("crash")
        ends(restore, 1)
        for name in moved:
            (root / name).rename(staging / "old" / name)
        if committed:
            (staging / "new").rename(staging / "ready")
        recover("crash", 2)
        assert sorted(os.listdir(root)) == wanted.split(), "the files"


def test_a_folder_that_turns_into_a_link_leads_nowhere():
    root, secret = new_volume("tricky", 1), new_volume("secret", 1)
    (root / "folder").mkdir()
    for number in range(32):
        (root / "folder" / str(number)).write_bytes(os.urandom(1 << 20))
        (secret / str(number)).write_text("of another volume")
    backup = start("volume backup tricky -")
    first = os.read(backup.stdout.fileno(), 1)
    (root / "folder").rename(root / "aside")
    (root / "folder").symlink_to(secret)
    tar = subprocess.check_output(["zstd", "-d"], input=first + ends(backup, 0, "files changed during the copy"))
    assert tar.count(b"of another volume") == 0, "foreign files in the archive"


def test_an_interrupted_move_leaves_the_old_copy_as_the_volume():
    before = contents(filled_volume("data", 2, 32))
    serve("db", 2, "data")
    for fault, node in (("disk", 0), ("crash", 2), ("crash", 3), ("cut", 3)):
        print(f"  {fault} {node or ''}", flush=True)
        with slow_link(node2):
            move = start(f"volume move data {node3.name}")
            staging = staging_of("data", 3)
            if fault == "disk":
                eventually(lambda: (staging / "new/file").stat().st_size != 0, within_s=10)
                with open(staging / "new/file", "r+b") as file:
                    file.write(bytes(16))
            else:
                playground(fault, node)
        ends(move, 1, "differs from the original" if fault == "disk" else f"stays on {node2.name}")
        if node:
            recover(fault, node)
        runs_on("db", 2)
        eventually(lambda: node3.api.call("GET", "/volumes/data")[0], 404)
    node1.skep(f"volume move data {node3.name}")
    runs_on("db", 3)
    assert contents(path_of("data", 3)) == before, "the files"
    node1.skep("service rm db")


def test_a_move_fails_if_a_finished_copy_is_removed():
    filled_volume("second", 2, 32)
    serve("pair", 2, "first", "second")
    with slow_link(node2):
        move = start(f"volume move first {node3.name}")
        staging_of("second", 3)
        node3.skep("volume rm first")
    ends(move, 1, "the copy of first was removed")
    runs_on("pair", 2)
    node1.skep("service rm pair")


def test_a_target_without_room_is_refused_before_anything_stops():
    filled_volume("large", 2, 4)
    task = serve("large", 2, "large")
    node3.run("mount -t tmpfs -o size=1m,mode=700 small", volumes_folder(3))
    refused(f"volume move large {node3.name}", "no room for it: it needs 5 MiB, and 0 are free")
    node3.run("umount -l", volumes_folder(3))
    assert converged("large")[0].id == task.id, "the task"
    node1.skep("service rm large")


def test_users_come_back_if_the_old_files_cannot_be_deleted():
    root = filled_volume("deep", 2, 1)
    node1.skep(f"volume backup deep {ARCHIVE}")
    node2.skep(f"run -d -v deep:/deep {IMAGES[0]}")
    (root / "folder/busy").mkdir(parents=True)
    node2.run("mount -t tmpfs busy", root / "folder/busy")
    refused(f"volume restore --stop --replace --node {node2.name} deep {ARCHIVE}", "the new files are in place: .* can't be deleted")
    users_become("deep", 2, ["running"])


def test_a_replica_starts_from_its_backup_when_its_node_is_lost():
    filled_volume("last", 3, 1)
    serve("last", 3, "last")
    node1.skep(f"volume backup --pause last {ARCHIVE}")
    refused(f"volume move --no-copy last {node2.name}", "on a node that is down or removed")
    node3.playground("crash")
    eventually(lambda: node1.state_of(node3), "down")
    refused(f"volume move --no-copy last {node2.name}", "restore it there first")
    refused(f"volume restore last {ARCHIVE}", "choose a node")
    node1.skep(f"volume restore --node {node2.name} last {ARCHIVE}")
    node1.skep(f"volume move --no-copy last {node2.name}")
    runs_on("last", 2)
    assert node1.skep("exec last.1 ls /last") == "file", "its files"


def test_a_node_outside_any_swarm_backs_up_and_restores():
    node2.skep("swarm leave --force")
    before = contents(filled_volume("alone", 2, 1))
    node2.skep(f"volume backup --stop alone {ARCHIVE}")
    node2.skep(f"volume restore --stop again {ARCHIVE}")
    assert contents(path_of("again", 2)) == before, "the files"


def test_the_volumes_of_a_full_worker_are_saved_moved_and_removed(new_cluster):
    """Regression: each of these needed a write to agent.db, which failed."""
    new_cluster(2)[2].use_small_disk("30m")
    serve("db", 2, "data")
    node2.skep("volume create unused")
    node1.exec("db.1", "echo kept >/data/file; cat /dev/zero >/data/filler", fails="No space left")
    ends(start("volume backup data -"), 0)
    node2.skep("volume rm unused")
    node1.skep("volume move data", node1.name)
    eventually(lambda: node1.skep("exec db.1 cat /data/file"), "kept")


@needs(*CEPH, "rclone")
def test_the_volumes_of_other_drivers_are_backed_up_in_use_and_idle(new_cluster):
    new_cluster(2, "--ceph", "--shared-volumes")
    for kind, place in (("rexray", f"--node {node2.name}"), ("rbd", "")):
        restore, task = f"volume restore --replace {place}", f"{kind}.1"
        node1.skep(f"service create -d --name {kind} --constraint node.role==worker --stop-grace-period 1s "
                   f"--mount source={kind},target=/data,volume-driver={kind} {HTTPD}")
        eventually(lambda: node1.exec(task, "mkdir -p /data/folder && echo saved >/data/folder/file"), "", within_s=90)
        node1.skep(f"volume backup --pause {kind} {ARCHIVE}")
        node1.exec(task, "mv /data/folder /data/renamed")
        refused(f"{restore} {kind} {ARCHIVE}", "in use by")
        refused(f"volume move {kind} {node1.name}", "isn't a local volume")
        node1.pipeline(f"skep {restore} --stop {kind} <(head -c -20 {ARCHIVE})", fails="truncated")
        node1.skep(f"{restore} --stop {kind} {ARCHIVE}")
        assert eventually(lambda: node1.exec(task, "ls -A /data; cat /data/folder/file"), within_s=90) == "folder\nsaved"
        node1.skep("service rm", kind)
        eventually(lambda: node2.skep("ps -aq"), "")
        ARCHIVE.unlink()
        node1.skep(f"volume backup {kind} {ARCHIVE}")
        assert run("tar", "-xOf", ARCHIVE, "./folder/file") == "saved"
