"""What a user chooses: which data `skep backup` saves, which backups stay, and which of them is restored where.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import re
import shutil
import subprocess

import pytest

from backups import Repository, back_up, clear, labelled_volume, listed, problems, start_service
from harness import BUSYBOX, Matching, needs, node1, node2, run
from volume_files import contents, fill, in_database, path_of

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs("restic")]
ON_NODE2 = f"--label skep.backup=pause --constraint node.hostname=={node2}"


@pytest.fixture
def repository(tmp_path):
    yield Repository(tmp_path / "repository").init("--keep last=3")
    clear()


def back_up_texts(file, *texts):
    """Makes a backup for each text of the file, and yields their ids."""
    for text in texts:
        file.write_text(text)
        yield back_up()


@pytest.mark.daily
def test_a_deploy_saves_its_stacks_data_first_and_a_rollback_says_how_to_restore_it(repository):
    def deploy(text, flags="", then="exec sleep 1d", **options):
        db = {"image": BUSYBOX, "command": f"sh -c 'test -e /data/file || echo old >/data/file; {text}; {then}'", "stop_signal": "KILL",
              "volumes": ["data:/data"], "deploy": {"update_config": {"monitor": "500ms"}}}
        return node1.skep(f"stack deploy {flags} -c - shop", input=json.dumps({"services": {"db": db}, "volumes": {"data": {}}}), **options)

    labelled_volume("other", node2)
    deploy("true")
    output = deploy("echo migrated >/data/file", "--backup", then="exit 3", fails="rolled back to revision 1")
    assert (list(repository.saved()), listed("State")) == (["shop_data"], ["complete, only shop"])
    assert node1.exec("shop_db.1", "cat /data/file") == "migrated"
    assert re.search("run `(.*)`", output)[1] in node1.skep("stack history shop", stderr=subprocess.STDOUT)
    node1.skep(re.search("run `skep (backup restore .*)`", output)[1])
    assert node1.exec("shop_db.1", "cat /data/file") == "old"
    node1.exec("shop_db.1", "echo last >/data/file")
    node1.skep("stack rm shop")
    deploy("echo migrated >/data/file", "--backup")
    assert repository.texts("shop_data") == ["last"]


def test_a_deploy_with_a_backup_is_refused_if_that_would_leave_a_share_out(repository, tmp_path):
    def deploy(flags="", labels=None, **options):
        share = {"driver_opts": {"type": "none", "o": "bind", "device": str(folder)}, "labels": {"skep.shared": "true"}}
        db = {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL", "volumes": ["data:/data"], "labels": labels or {},
              "deploy": {"update_config": {"monitor": "100ms"}}}
        return node1.skep(f"stack deploy {flags} -c - shared", input=json.dumps({"services": {"db": db}, "volumes": {"data": share}}), **options)

    folder = tmp_path / "share"
    folder.mkdir()
    deploy()
    deploy("--backup", fails="nothing was deployed.*shared_data .* skep.backup=pause")
    deploy(labels={"skep.backup": "off"})
    deploy("--backup", labels={"skep.backup": "off"}, fails="leave out --backup")
    deploy(labels={"skep.backup": "pause"})
    deploy("--backup", labels={"skep.backup": "pause"})
    assert list(repository.saved()) == ["shared_data"]


def test_a_pinned_backup_of_a_bound_folder_fills_a_staging_copy_and_is_removed(repository, tmp_path):
    site = tmp_path / "site"
    site.mkdir()
    start_service("shop", f"{ON_NODE2} --mount type=bind,source={site},target=/data")
    old, new = back_up_texts(site / "file", "old", "new")
    node1.skep("backup pin", old)
    node1.skep("backup rm", old, fails=f"is pinned; first run `skep backup unpin {old}`")
    node1.skep(f"backup restore --backup {old} --volume {site} --as staging")
    assert start_service("staging", "--mount source=staging,target=/data") == [node2], "the node with the copy"
    assert [node1.exec(task, "cat /data/file") for task in ("staging.1", "shop.1")] == ["old", "new"]
    node1.skep("backup unpin", old)
    node1.skep("backup rm", old)
    assert listed("ID") == [new]


def test_an_excluded_mount_is_neither_saved_nor_a_problem(repository, tmp_path):
    node1.skep("service create -d --label skep.backup.exclude=cache", BUSYBOX, fails="expected paths in the container")
    media = tmp_path / "media"
    media.mkdir()
    start_service("app", f"{ON_NODE2} --label skep.backup.exclude=/cache,/media/ --mount source=rows,target=/rows "
                         f"--mount source=cache,target=/cache --mount type=bind,source={media},target=/media")
    assert node1.skep("backup volumes") == Matching(f"^cache +{node2} +app +off")
    assert "Not saved" not in node1.skep("backup run", stderr=subprocess.STDOUT)
    assert (list(repository.saved()), problems()) == (["rows"], [])


def test_a_pin_outlasts_the_retention_and_the_last_backup_goes_only_by_force(repository):
    first, _, third = back_up_texts(labelled_volume("notes", node2) / "file", "1", "2", "3")
    node1.skep("backup pin 12345678", fails="has no backup 12345678")
    node1.skep("backup pin", first)
    node1.skep("backup init --keep last=1")
    node1.skep("backup prune")
    assert listed("ID") == [first, third]
    fourth = back_up()
    assert node1.skep("backup ls --format '{{.ID}} {{.State}}'") == f"{first} complete, pinned\n{fourth} complete"
    node1.skep("backup check")
    node1.skep("backup unpin", first)
    node1.skep("backup prune")
    assert (listed("ID"), len(repository.snapshots("skep-volume"))) == ([fourth], 1)
    node1.skep("backup rm", fourth, fails="without a complete backup; add --force")
    node1.skep("backup rm --force", fourth)
    assert (listed("ID"), repository.snapshots("skep-volume"), node1.get("/skep/v1/backups")["LastSuccess"]) == ([], [], "")


def test_a_restore_takes_the_newest_backup_up_to_a_time(repository):
    file = labelled_volume("notes", node2) / "file"
    _, second, _ = back_up_texts(file, "1", "2", "3")
    restore = "backup restore --volume notes --replace --at"
    node1.skep(restore, "yesterday", fails="--at takes a time in UTC")
    node1.skep(restore, "48h", fails="has no backup from before")
    assert f"Using backup {second} " in node1.skep(restore, listed("Time")[1], stderr=subprocess.STDOUT)
    assert file.read_text() == "2"


def test_a_lost_volume_makes_backups_partial_until_it_is_forgotten(repository):
    (labelled_volume("notes", node2) / "file").write_text("last")
    node2.skep("volume create --label skep.backup=pause unknown")
    assert node1.skep("backup volumes", stderr=subprocess.STDOUT) == Matching(f"WARNING: volume unknown of {node2} has the label")
    back_up()
    shutil.rmtree(path_of("notes", 2).parent)
    in_database(node2, "DELETE FROM volume WHERE name = 'notes'")
    node1.skep("backup run", fails=f"is partial; .* no longer has it; .*`skep volume forget notes@{node2}`")
    assert (repository.texts("notes"), sorted(problems())) == (["last"], [f"the data of notes@{node2} is lost", "the last backup failed"])
    node1.skep("volume forget notes")
    back_up()
    assert (repository.saved(), problems()) == ({}, [])


def test_a_damaged_manifest_is_one_sentence_and_costs_no_other_backup(repository):
    file = labelled_volume("notes", node2) / "file"
    good, = back_up_texts(file, "good")
    file.write_text("newer")
    for text, sentence in (('{"Version": 99}', "it needs a newer version of skep"),
                           ('{"Version": 2, "Volumes": [{"Name": "no', "its manifest is damaged")):
        run(*repository.restic, "backup", "--stdin", "--stdin-filename=backup.json", "--host", node1.get("/swarm")["ID"],
            "--tag=skep-backup,complete,run=1,volumes=1", input=text)
        assert "\n" not in node1.skep("backup restore --volume notes --replace", fails=f"{sentence}; choose another")
    assert file.read_text() == "newer"
    _, newer, damaged = listed("ID")
    node1.skep("backup rm", newer)
    node1.skep("backup check", fails=f"is damaged; delete it with `skep backup rm {damaged}`")
    node1.skep("backup restore --volume notes --replace --backup", good)
    assert file.read_text() == "good"
    node1.skep("backup rm", damaged)
    node1.skep("backup check")


def test_a_bound_folder_and_a_bound_file_come_back_on_a_new_cluster(repository, new_cluster, tmp_path):
    top, before = tmp_path / "srv", tmp_path / "before"
    (top / "app").mkdir(parents=True)
    fill(top / "app")
    (top / "app.db").write_text("rows")
    os.chown(top / "app.db", 1000, 1000)
    (top / "neighbour").touch()
    start_service("app", f"{ON_NODE2} --mount type=bind,source={top}/app,target=/app --mount type=bind,source={top}/app.db,target=/db")
    back_up()
    new_cluster(1)
    top.rename(before)
    (before / "neighbour").unlink()
    assert repository.restore("--all") == Matching(f"^Restored folder {top}/app on {node1} .*\nRestored file {top}/app.db on {node1} ")
    assert contents(top) ^ contents(before) == set(), "what the restore changed"
    assert node1.exec("app.1", "cat /db") == "rows"
