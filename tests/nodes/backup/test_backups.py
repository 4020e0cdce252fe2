"""Backups, restores and moves between a manager (node 1) and a worker. tests/nodes/backup/test_backup_faults.py interrupts them.

SPDX-License-Identifier: Apache-2.0
"""
import io
import os
import subprocess
import tarfile

import pytest

import registry
from harness import BUSYBOX, HTTPD, PREFIX, Node, eventually, needs, node1, node2
from traffic import converged
from volume_files import (ARCHIVE, TAR, contents, described, ends, fill, new_volume, path_of, refused, runs_on, serve, start,
                          users_become)

pytestmark = [pytest.mark.cluster(2), needs("zstd")]


@pytest.fixture(autouse=True)
def no_archive_is_left():
    yield
    ARCHIVE.unlink(missing_ok=True)


def test_a_backup_keeps_everything_and_stock_tar_agrees():
    original = new_volume("files", 2)
    fill(original)
    node1.skep(f"volume backup files {ARCHIVE}")
    node1.skep(f"volume restore copy {ARCHIVE}")
    assert described(path_of("copy", 1)) ^ described(original) == set(), "what a restore changed"
    by_tar = new_volume("by-tar", 1)
    subprocess.run([*TAR, "-xf", ARCHIVE, "-C", by_tar], check=True)
    assert described(by_tar) ^ described(original) == set(), "what tar changed"

    (path_of("copy", 1) / "newer").touch()
    refused(f"volume restore copy {ARCHIVE}", "it has data: use --replace")
    with subprocess.Popen([*TAR, "-cf", "-", "-C", original, "."], stdout=subprocess.PIPE) as tar:
        ends(start("volume restore --replace copy -", stdin=tar.stdout), 0)
    assert described(path_of("copy", 1)) ^ described(original) == set(), "what a restore of tar's archive changed"
    new_volume("files", 1)
    refused("volume backup files -", f"is on {PREFIX}., {PREFIX}.: choose a node")
    assert ends(start(f"volume backup --node {node2.name} files -"), 0) == ARCHIVE.read_bytes(), "the stream is like the file"
    refused("volume backup nothing -", "no such volume")
    refused(f"volume backup copy {original}/device", "not a regular file")


def test_the_archive_of_a_running_program_is_of_one_moment_and_its_reader_holds_nothing_up():
    root = new_volume("counted", 2)
    for number in range(8):  # they lie between the counters, and take a while to read
        (root / str(number)).mkdir()
        (root / str(number) / "ballast").write_bytes(os.urandom(2 << 20))
    node2.skep(f"run -d --name counter -v counted:/v {BUSYBOX} sh -c",
               "n=0; while n=$((n+1)); do for f in 0 1 2 3 4 5 6 7; do echo $n 1<>/v/$f/count; done; done")
    last = root / "7/count"
    eventually(last.read_text)
    with start("volume backup counted -") as backup:
        first = os.read(backup.stdout.fileno(), 1)
        then = int(last.read_text())
        eventually(lambda: int(last.read_text()) > then + 2)
        tar = subprocess.check_output(["zstd", "-d"], input=first + ends(backup, 0))
    node2.skep("rm -f counter")
    with tarfile.open(fileobj=io.BytesIO(tar)) as archive:
        counts = [int(archive.extractfile(f"./{number}/count").read()) for number in range(8)]
    assert counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1


def compressed(data):
    return subprocess.run(["zstd"], input=data, stdout=subprocess.PIPE, check=True).stdout


def tar_of(*entries):
    """Each entry is a name, a type and a link's target."""
    return registry.tar(*((name, {"type": kind, "linkname": target, "mode": 0o644}) for name, kind, target in entries))


def test_a_bad_archive_leaves_the_volume_as_it_was():
    root, victim = new_volume("kept", 2), new_volume("victim", 2)
    (root / "file").write_bytes(os.urandom(3 << 20))
    before, good = contents(root), ends(start("volume backup kept -"), 0)
    file = lambda name: (name, tarfile.REGTYPE, "")
    for data, sentence in (
            (b"", "truncated"), (good[:-20], "truncated"), (compressed(tar_of(file("a"), file("b"))[:1024]), "truncated"),
            (good[:9000] + bytes(8) + good[9008:], "damaged.*checksum"), (good[9000:], "isn't compressed with zstd"),
            (compressed(good), "damaged"), (compressed(tar_of(file("../../file"))), "contains '..'"),
            (compressed(tar_of(file(f"{victim}/x"))), "absolute"),
            (compressed(tar_of(("link", tarfile.SYMTYPE, str(victim)), file("link/x"))), "through symlink"),
            (compressed(tar_of(("link", tarfile.LNKTYPE, "../../file"))), "contains '..'")):
        ARCHIVE.write_bytes(data)
        refused(f"volume restore --replace --node {node2.name} kept {ARCHIVE}", sentence)
        assert (contents(root), contents(victim)) == (before, set()), f"the files after: {sentence}"
    refused(f"volume restore unborn {ARCHIVE}", "can't extract")
    refused("volume inspect unborn", "No such volume")

    new_volume("small", 2, "-o type=tmpfs -o device=tmpfs -o o=size=1m")
    ARCHIVE.write_bytes(good)
    refused(f"volume restore --node {node2.name} small {ARCHIVE}", "No space left")
    refused(f"volume move small {node1.name}", "isn't a local volume")


@pytest.mark.endurance
def test_a_restore_takes_the_room_of_an_abandoned_one():
    new_volume("tight", 2, "-o type=tmpfs -o device=tmpfs -o o=size=3m")
    (new_volume("source", 2) / ".skep-restore-mine").write_bytes(os.urandom(2 << 20))
    node1.skep(f"volume backup source {ARCHIVE}")
    node2.skep(f"run -d --name tight -v tight:/tight {HTTPD}")
    left = f"/tight/.skep-restore-{'0' * 25}"
    node2.skep(f"exec tight mkdir -p {left}/old {left}/new")
    node2.skep(f"exec tight dd if=/dev/zero of={left}/new/file bs=1M count=2")
    node1.skep(f"volume restore --stop --node {node2.name} tight {ARCHIVE}")
    assert node2.skep("exec tight ls -A /tight") == ".skep-restore-mine", "its files"


@pytest.mark.endurance
def test_users_are_paused_or_stopped_and_come_back_even_if_the_client_is_killed():
    (new_volume("busy", 2) / "file").write_bytes(os.urandom(16 << 20))  # more than all buffers hold
    serve("busy", 2, "busy")
    node2.skep(f"run -d --name plain -v busy:/busy {HTTPD}")
    assert node1.skep(f"volume backup busy {ARCHIVE}").endswith("(16.8MB before compression).")
    refused(f"volume backup --live --pause busy {ARCHIVE}", "exclude each other")
    refused(f"volume restore --replace busy {ARCHIVE}", "in use by busy.1")
    refused(f"volume move busy {node1.name}", "in use by plain")
    refused(f"volume backup --stop busy {ARCHIVE}.failed", "only a manager can stop", node=2)
    assert list(ARCHIVE.parent.glob("*.failed*")) == [], "the files of a failed backup"
    for flag, states in (("--pause", ["paused"] * 2), ("--stop", [])):
        with start(f"volume backup {flag} busy -") as stalled:
            stalled.stdout.read(1)
            users_become("busy", 2, states)
            refused(f"run -d -v busy:/busy {HTTPD}", "is being backed up", node=2, code=125)
            stalled.kill()
        users_become("busy", 2, ["running"] * 2)
    node2.skep("exec plain touch /busy/newer")
    node1.skep(f"volume restore --replace --stop busy {ARCHIVE}")
    assert node2.skep("exec plain ls -A /busy") == "file", "what the container sees"


def test_a_replica_moves_with_all_its_volumes_and_back():
    original = new_volume("data", 2, "--label tier=gold")
    fill(original)
    task = serve("db", 2, "data", "journal")
    (new_volume("journal", 1) / "other").touch()
    refused(f"volume move data {node1.name}", "volume journal: it has data there")
    assert converged("db")[0].id == task.id, "the task after a refusal"
    node1.skep("volume rm journal")
    node1.skep(f"volume move data {node1.name}")
    runs_on("db", 1)
    assert described(path_of("data", 1)) ^ described(original) == set(), "what the move changed"
    assert [Node(node).get("/volumes/data")["Labels"] for node in (1, 2)] == \
        [{"tier": "gold"}, {"tier": "gold", "skep.spare-copy": ""}], "the labels"
    node1.skep("exec db.1 mv /data/empty /journal/newer")
    node1.skep(f"node update --availability drain {node1.name}")
    node1.skep(f"volume move journal {node2.name}")
    runs_on("db", 2)
    assert (node1.skep("exec db.1 ls /journal"), (original / "empty").exists()) == ("newer", False), "the files that came back"

    node1.skep(f"node update --availability active {node1.name}")
    refused(f"volume move --node {node1.name} data {node2.name}", "is a spare copy")
    node1.skep(f"volume backup journal {ARCHIVE}")
    node1.skep("service scale -d db=0")
    eventually(lambda: node2.api.call("DELETE", "/volumes/journal")[0], 204)
    assert node1.skep("volume ls --all-nodes -f name=data --format {{.Users}}") == "(spare copy)\ndb.1 (not running)", "the users"
    assert node1.skep(f"volume restore journal {ARCHIVE}") == f"Restored volume journal on {node2.name}, as a new volume.", \
        "a restore's place"
