"""The staging copy that keeps a pause short, and what may go wrong while a node is read.

The service `db` is on node 2, and has the volume `data`. The last test leaves that node a small disk.

SPDX-License-Identifier: Apache-2.0
"""
import hashlib
import os
import re
import subprocess
import sys
import time

import pytest

import registry
from backups import (Repository, archiver_hook, back_up, between_passes, clear, labelled_volume, listed, problems, stalled_upload,
                     start_service, without_staging)
from harness import BUSYBOX, TREE, containing, eventually, needs, node1, node2
from volume_files import described, ends, fill, path_of, start, users_become

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs("restic")]
DOUBT_S = 3  # the second pass copies a file that is younger than this, whether or not it has changed


@pytest.fixture
def repository(tmp_path):
    yield Repository(tmp_path / "repository").init()
    clear()


def start_db():
    """Returns the folder of its volume."""
    start_service("db", f"--label skep.backup=pause --constraint node.hostname=={node2} --mount source=data,target=/data")
    return path_of("data", 2)


def staging_copies_go():
    """A staging copy has no name, and ends with its process."""
    eventually(lambda: node2.pids("process:skep-archive"), [])


def test_a_run_and_a_metric_say_how_long_each_service_was_paused(repository):
    def metric():
        found = re.findall(r'^skep_backup_pause_seconds{.*service="(\w+)".*} (\S+)$', node1.api.text("/metrics"), re.M)
        return {service: float(value) for service, value in found}

    start_db()
    start_service("web", "--label skep.backup=live --mount source=pages,target=/pages")
    began = time.monotonic()
    with archiver_hook(node2, "mapped", "sleep 1"):
        output = node1.skep("backup run", stderr=subprocess.STDOUT)
    (service, seconds), = re.findall(r"^Service (\w+) was paused for ([\d.]+) s\.$", output, re.M)
    assert service == "db" and 1 <= float(seconds) < time.monotonic() - began
    eventually(metric, {"db": pytest.approx(float(seconds), abs=0.01)})


def test_what_changes_between_the_two_passes_arrives_intact(repository):
    root = start_db()
    fill(root)
    for name in "renamed", "removed", "replaced", "rewritten", "grown", "shrunk", "linked", "marked", "untouched":
        (root / name).write_bytes(os.urandom(150_000))
    filled_at = time.time()
    eventually(lambda: time.time() > filled_at + DOUBT_S)
    with between_passes(node2) as client:
        users_become("data", 2, ["paused"])
        (root / ("d" * 200)).rename(root / "folder")
        (root / "renamed").rename(root / "folder/new name")
        for name in "removed", "replaced", "plain":  # the last has a second name
            (root / name).unlink()
        (root / "replaced").write_bytes(os.urandom(150_000))  # it may get a removed file's inode
        about = (root / "rewritten").stat()
        for name, offset in ("rewritten", 70_000), ("grown", 400_000), ("holes", 2 << 20):
            with open(root / name, "r+b") as file:
                os.pwrite(file.fileno(), b"changed", offset)
        os.utime(root / "rewritten", ns=(about.st_atime_ns, about.st_mtime_ns))
        os.truncate(root / "shrunk", 1000)
        os.link(root / "linked", root / "folder/link")
        os.setxattr(root / "marked", "user.late", b"yes")
        wanted = described(root)
    ends(client, 0, "Service db was paused")
    staging_copies_go()
    node1.skep("backup restore --volume data --as copy")
    assert described(path_of("copy", 2)) ^ wanted == set(), "what the backup missed"


def test_junk_from_a_node_costs_only_the_new_copy_of_its_volume(repository, tmp_path):
    (start_db() / "file").write_text("good")
    labelled_volume("other", node1)
    back_up()
    before, junk = repository.saved(), tmp_path / "junk"
    for stream in os.urandom(100_000), bytes(10_240), registry.tar(("a", {}), ("b", {}))[:1024], registry.tar(("../file", {})):
        junk.write_bytes(stream)
        with archiver_hook(node2, "capture", f"exec {sys.executable} {TREE}/tests/support/fakes/junk_archive.py {junk}"):
            node1.skep("backup run", fails=f"no new copy of volume data of {node2}: what its node sent couldn't be restored")
        users_become("data", 2, ["running"])
    now = repository.saved()
    assert now["data"] == before["data"] and now["other"] != before["other"]
    assert repository.texts("data") == ["good"]


def test_a_pause_that_nobody_asked_for_ends_after_ten_seconds_and_costs_no_labelled_volume(repository):
    start_service("db", f"--constraint node.hostname=={node2} --mount source=data,target=/data "
                        "--mount source=dumps,target=/dumps,volume-label=skep.backup=pause")
    node1.exec("db.1", "echo old | tee /data/file /dumps/file")
    back_up()
    node1.exec("db.1", "echo new | tee /data/file /dumps/file")
    with between_passes(node2) as client:
        users_become("data", 2, ["paused"])
        users_become("data", 2, ["running"])
    cure = "would have to pause for over 10 s; allow that with the label skep.backup=pause"
    ends(client, 1, f"is partial; it has no new copy of volume data of {node2}: its containers {cure}")
    paused, resumed = (int(line) for line in node2.skep("events --since 1m --until 0s -f event=pause -f event=unpause",
                                                        "--format", "{{.timeNano}}").split()[-4:-2])
    assert 9 < (resumed - paused) / 1e9 < 11, "a busy machine may take a second to resume it"
    assert node1.skep("status", check=False) == containing(cure)
    assert (repository.texts("data"), repository.texts("dumps")) == (["old"], ["new"])
    node1.skep("service update -d --label-add skep.backup=pause db")
    back_up()
    assert (repository.texts("data"), problems()) == (["new"], [])


def test_without_a_staging_copy_only_what_is_read_within_the_pause_is_saved(repository, tmp_path):
    start_service("db", f"--constraint node.hostname=={node2} --mount source=data,target=/data")
    content = os.urandom(32 << 20)
    (path_of("data", 2) / "file").write_bytes(content)
    cause = "no room for a staging copy, so its containers would have to pause for over 10 s; allow that with"
    with without_staging(node2):
        back_up()
        assert (problems(), [repository.files(one)["file"] == content for one in repository.entries()]) == ([], [True])
        with stalled_upload("data") as client:
            users_become("data", 2, ["running"])
        ends(client, 1, f"{cause} the label")
        with start("volume backup data -") as client:
            os.read(client.stdout.fileno(), 1)
            users_become("data", 2, ["running"])
            ends(client, 1, f"{cause} --pause")
    node1.skep("volume backup --live data", tmp_path / "archive")
    staging_copies_go()


def test_a_killed_daemon_leaves_no_container_paused_and_no_staging_copy(repository):
    (start_db() / "file").write_bytes(os.urandom(32 << 20))
    container = node2.container("db")
    with between_passes(node2) as client:
        users_become("data", 2, ["paused"])
        node2.playground("kill")
    ends(client, 1, "is partial; it has no new copy of volume data")
    staging_copies_go()
    node2.playground("start")
    users_become("data", 2, ["running"])
    assert eventually(lambda: node1.exec("db.1", "hostname")) == container[:12]
    with stalled_upload("data") as client:
        assert node2.pids("process:skep-archive")
        node1.restart()
        staging_copies_go()
    ends(client, 1)
    eventually(lambda: node1.get("/skep/v1/backups")["Failure"], containing("manager stopped"))
    assert eventually(lambda: node1.exec("db.1", "hostname")) == container[:12]
    back_up()


def test_a_backup_has_what_was_first_written_a_moment_before(repository, tmp_path):
    (tmp_path / "conf").mkdir()
    (tmp_path / "conf/old").write_text("old")
    file = f"services: {{app: {{image: '{BUSYBOX}', command: sleep 1d, stop_signal: KILL, volumes: [./conf:/conf, /anon]}}}}"
    node1.skep("stack deploy -c - fresh", input=file, cwd=tmp_path)
    node1.exec("fresh_app.1", "echo 1 | tee /conf/file /anon/file")
    back_up()
    assert [repository.texts(name) for name in repository.saved()] == [["1"], ["1"]]


def test_a_folder_that_starts_in_a_volume_made_by_hand_holds_no_backup_up(repository, tmp_path):
    def deploy(folder, **options):
        (tmp_path / folder).mkdir(exist_ok=True)
        (tmp_path / folder / "a").write_text("a")
        file = f"services: {{app: {{image: '{BUSYBOX}', command: sleep 1d, stop_signal: KILL, volumes: [./{folder}:/conf]}}}}"
        return node1.skep("stack deploy -c - renamed", input=file, cwd=tmp_path, stderr=subprocess.STDOUT, **options)

    deploy("old")
    node1.exec("renamed_app.1", "echo 1 >/conf/file")
    node1.skep(re.search("first run `skep (.*)`", deploy("new", fails="would start empty"))[1])
    deploy("new")
    back_up()
    deploy("old")
    assert node1.exec("renamed_app.1", "cat /conf/file") == "1"


def test_a_backup_has_the_volumes_of_standalone_containers(repository):
    for name, options in ("solo", ""), ("cache", ",volume-label=skep.backup=off"):
        node2.docker(f"run -d --name {name} --stop-signal KILL --mount src={name},dst=/v{options} {BUSYBOX} sleep 1d")
        node2.exec(name, f"echo {name} >/v/file")
    back_up()
    assert [repository.texts(name) for name in repository.saved()] == [["solo"]]
    node2.docker("rm -f solo cache")


def test_a_backup_has_the_binds_of_standalone_containers_and_no_path_that_is_only_read(repository, tmp_path):
    for name, options in ("own", ""), ("cache", "--label skep.backup=off"), ("read", ""):
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").write_text(name)
        mount = f"{tmp_path / name}:/v{':ro' if name == 'read' else ''}"
        node2.docker(f"run -d --name {name} --stop-signal KILL -v {mount} -v /tmp:/t {options} {BUSYBOX} sleep 1d")
    back_up()
    assert [repository.texts(name) for name in repository.saved()] == [["own"]]
    node2.docker("rm -f own cache read")
    node2.docker(f"create --label skep.backup=never {BUSYBOX}", fails="label 'skep.backup' is 'never'")
    (tmp_path / "own" / "file").unlink()
    node1.skep(f"backup restore --volume {tmp_path}/own --replace")
    assert (tmp_path / "own" / "file").read_text() == "own"
    node2.docker(f"create --name own --label skep.backup=off -v {tmp_path}/own:/v {BUSYBOX}")
    back_up()
    assert not node1.get(f"/skep/v1/volume-records?name={tmp_path}/own")
    node2.docker("rm own")


def test_a_repository_that_vanishes_is_one_sentence_and_keeps_its_backups(repository, tmp_path):
    start_db()
    good = back_up()
    with between_passes(node2) as client:
        eventually(lambda: node1.pids("process:restic"), [])  # one that has found the repository retries for a minute
        repository.path.rename(tmp_path / "away")
    ends(client, 1, r"\A.*finds no repository.*\n\Z")
    users_become("data", 2, ["running"])
    staging_copies_go()
    assert (problems(), repository.path.exists()) == (["the last backup failed"], False)
    (tmp_path / "away").rename(repository.path)
    again = back_up()
    assert (listed("ID"), problems()) == ([good, again], [])


def test_a_node_without_room_says_so_and_pauses_for_the_upload(repository):
    def warnings(command):
        return re.findall("^WARNING: .*", node1.skep(command, stderr=subprocess.STDOUT), re.M)

    node2.use_small_disk("80m")
    start_db()
    digest = node1.exec("db.1", "dd if=/dev/urandom of=/data/file bs=1M count=40; md5sum /data/file").split()[0]
    title = f"volume data of {node2}"
    assert warnings("backup volumes") == [containing(f"may pause db for the whole upload: the staging copy of {title} needs")]
    assert warnings("backup run") == [containing(f"no room for a staging copy of {title}, so its users wait for the whole upload")]
    assert problems() == [f"a backup pauses the users of {title} for the whole upload"]
    assert [hashlib.md5(repository.files(entry)["file"]).hexdigest() for entry in repository.entries()] == [digest]
    node1.exec("db.1", "echo little >/data/file")
    assert warnings("backup volumes") == warnings("backup run") == problems() == []
