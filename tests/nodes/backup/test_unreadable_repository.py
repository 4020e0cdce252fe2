"""What `skep backup` can't read in a repository never counts as absent.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil
import subprocess

import pytest

from backups import PASSWORD, Repository, back_up, labelled_volume, sftp_repository
from harness import needs, node1, run
from s3 import KEYS, S3
from sshd import SSHD

pytestmark = [pytest.mark.cluster(1), needs("restic")]
CREATED, OPENED, REFUSED = "Created the repository.", "Opened the existing repository.", "nothing was created"
LOST_CONFIG = "has lost its file `config`"


def init(*arguments, **options):
    return node1.skep("backup init --password-file - --schedule @yearly", *arguments, input=PASSWORD + "\n",
                      stderr=subprocess.STDOUT, **options)


def test_a_bucket_that_refuses_reads_keeps_its_repository(tmp_path):
    (tmp_path / "keys").write_text(KEYS)
    with S3(node1) as store:
        place = (store.url, "--env-file", tmp_path / "keys")
        assert CREATED in init(*place)
        before = dict(store.objects)
        store.refuses_reads = True
        init(*place, fails=f"{REFUSED}.*Access Denied")
        assert store.objects == before
        store.refuses_reads = False
        assert OPENED in init(*place)
        store.objects.clear()
        assert CREATED in init(*place)


def test_a_bucket_that_lacks_only_its_config_opens_again_once_that_is_back(tmp_path):
    (tmp_path / "keys").write_text(KEYS)
    with S3(node1) as store:
        place = (store.url, "--env-file", tmp_path / "keys")
        assert CREATED in init(*place)
        (key,) = (name for name in store.objects if name.startswith("keys/"))
        config = store.objects.pop("config")
        for _ in range(2):
            init(*place, fails=LOST_CONFIG)
        # restic tries the keys in the order of the list, so it meets any new one first.
        store.objects.update({"config": config, key: store.objects.pop(key)})
        assert OPENED in init(*place)


def test_files_from_notepad_make_a_repository_that_the_typed_password_opens(tmp_path):
    (tmp_path / "keys").write_text("\ufeff" + KEYS.replace("\n", " # from the console\r\n"))
    (tmp_path / "password").write_text(f"\ufeff{PASSWORD}\r\n")
    with S3(node1) as store:
        place = (store.url, "--env-file", tmp_path / "keys")
        node1.skep("backup init --password-file", tmp_path / "password", *place)
        assert OPENED in init(*place)
    node1.skep("backup init --password-file", tmp_path / "password", tmp_path / "folder")
    run(*Repository(tmp_path / "folder").restic, "cat", "config")


def test_a_repository_whose_password_has_a_byte_order_mark_opens_without_it(tmp_path):
    run("env", f"RESTIC_PASSWORD=\ufeff{PASSWORD}", "restic", "--no-cache", "-r", tmp_path, "init")
    assert OPENED in init(tmp_path)
    assert back_up() in node1.skep("backup ls")
    node1.skep("backup init --password-file -", tmp_path, input="wrong\n", fails="password doesn't open")


@pytest.mark.endurance
def test_a_cap_on_downloads_is_no_damage(tmp_path):
    (tmp_path / "keys").write_text(KEYS)
    (labelled_volume("large", node1) / "file").write_bytes(os.urandom(1 << 20))
    with S3(node1) as store:
        init(store.url, "--env-file", tmp_path / "keys")
        back_up()
        largest = max(store.objects, key=lambda key: len(store.objects[key]))
        store.capped.add(largest)
        node1.skep("backup check --read-data", fails="couldn't download all files.*download cap exceeded", timeout_s=300)
        store.capped.clear()
        back_up()
        store.objects[largest] = store.objects[largest][::-1]
        node1.skep("backup check --read-data", fails="damaged", timeout_s=300)
    node1.skep("volume rm large")


def test_a_folder_that_lacks_only_its_config_stays_as_it_is(tmp_path):
    assert CREATED in init(tmp_path)
    (tmp_path / "config").unlink()
    before = sorted(tmp_path.rglob("*"))
    init(tmp_path, fails=f"{REFUSED}.*{LOST_CONFIG}")
    assert sorted(tmp_path.rglob("*")) == before


def test_a_folder_with_a_damaged_repository_gets_no_new_one(tmp_path):
    (tmp_path / "config").touch()
    init(tmp_path, fails=f"{REFUSED}.*config file has zero size")
    assert CREATED in init(tmp_path / "new")


@pytest.mark.endurance
@needs("ssh", SSHD / "sbin/sshd")
def test_an_sftp_server_gets_a_repository_only_once_it_answers():
    remote, known_hosts = sftp_repository(node1)
    init(*remote, fails=f"{REFUSED}.*Host key verification failed")
    assert CREATED in init(*remote, "--known-hosts", known_hosts)
    config = node1.folder / "repository/config"
    lost = config.rename(config.with_name("lost"))
    init(*remote, "--known-hosts", known_hosts, fails=LOST_CONFIG)
    lost.replace(config)
    assert OPENED in init(*remote, "--known-hosts", known_hosts)


def test_a_backup_that_cannot_be_listed_keeps_its_volumes_and_no_older_one_is_restored(tmp_path):
    repository = Repository(tmp_path / "repository").init()
    file = labelled_volume("notes", node1) / "file"
    for text in "old", "new":
        file.write_text(text)
        newest = back_up()
    (snapshot,) = (repository.path / "snapshots").glob(newest + "*")
    whole = snapshot.read_bytes()
    snapshot.write_bytes(whole[::-1])
    shutil.rmtree(node1.folder / "data/backup-cache")
    refusal = node1.skep("backup prune", fails="")
    assert len(repository.snapshots("skep-volume")) == 2
    assert "nothing is deleted while a snapshot can't be read" in refusal
    node1.skep("backup restore --volume notes --replace", fails="may be the newest backup")
    assert "WARNING: a backup may be missing" in node1.skep("backup ls", stderr=subprocess.STDOUT)
    snapshot.write_bytes(whole)
    assert repository.texts("notes") == ["new"]
