"""Backups, restores and moves between a manager (node 1) and a worker. tests/endurance/backup_faults.py interrupts them.

SPDX-License-Identifier: Apache-2.0
"""
import io
import os
import subprocess
import tarfile

from playground import PREFIX, engine, wait_until
from traffic import IMAGES, converged, differs, expect, skep, wait_for_nodes
from volume_files import (ARCHIVE, TAR, contents, described, ends, fill, new_volume, path_of, play, refused, runs_on, serve,
                          start, users_become)


def a_backup_keeps_everything_and_stock_tar_agrees():
    original = new_volume("files", 2)
    fill(original)
    skep(f"volume backup files {ARCHIVE}")
    skep(f"volume restore copy {ARCHIVE}")
    expect("what a restore changed", described(path_of("copy", 1)) ^ described(original), set())
    by_tar = new_volume("by-tar", 1)
    subprocess.run([*TAR, "-xf", ARCHIVE, "-C", by_tar], check=True)
    expect("what tar changed", described(by_tar) ^ described(original), set())

    (path_of("copy", 1) / "newer").touch()
    refused(f"volume restore copy {ARCHIVE}", "it has data: use --replace")
    with subprocess.Popen([*TAR, "-cf", "-", "-C", original, "."], stdout=subprocess.PIPE) as tar:
        ends(start("volume restore --replace copy -", stdin=tar.stdout), 0)
    expect("what a restore of tar's archive changed", described(path_of("copy", 1)) ^ described(original), set())
    new_volume("files", 1)
    refused("volume backup files -", f"is on {PREFIX}., {PREFIX}.: choose a node")
    expect("the stream is like the file", ends(start(f"volume backup --node {PREFIX}2 files -"), 0) == ARCHIVE.read_bytes(), True)
    refused("volume backup nothing -", "no such volume")
    refused(f"volume backup copy {original}/device", "no regular file")


def compressed(data):
    return subprocess.run(["zstd"], input=data, stdout=subprocess.PIPE, check=True).stdout


def tar_of(*entries):
    """Each entry is a name, a type and a link's target."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for entry in entries:
            info = tarfile.TarInfo()
            info.name, info.type, info.linkname = entry
            tar.addfile(info)
    return data.getvalue()


def a_bad_archive_leaves_the_volume_as_it_was():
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
        refused(f"volume restore --replace --node {PREFIX}2 kept {ARCHIVE}", sentence)
        expect(f"the files after: {sentence}", (contents(root), contents(victim)), (before, set()))
    refused(f"volume restore unborn {ARCHIVE}", "can't extract")
    refused("volume inspect unborn", "No such volume")

    new_volume("small", 2, "-o type=tmpfs -o device=tmpfs -o o=size=1m")
    ARCHIVE.write_bytes(good)
    refused(f"volume restore --node {PREFIX}2 small {ARCHIVE}", "No space left")
    refused(f"volume move small {PREFIX}1", "isn't a local volume")


def a_restore_takes_the_room_of_an_abandoned_one():
    new_volume("tight", 2, "-o type=tmpfs -o device=tmpfs -o o=size=3m")
    (new_volume("source", 2) / ".skep-restore-mine").write_bytes(os.urandom(2 << 20))
    skep(f"volume backup source {ARCHIVE}")
    skep(f"run -d --name tight -v tight:/tight {IMAGES[0]}", node=2)
    left = f"/tight/.skep-restore-{'0' * 25}"
    skep(f"exec tight mkdir -p {left}/old {left}/new", node=2)
    skep(f"exec tight dd if=/dev/zero of={left}/new/file bs=1M count=2", node=2)
    skep(f"volume restore --stop --node {PREFIX}2 tight {ARCHIVE}")
    expect("its files", skep("exec tight ls -A /tight", node=2), ".skep-restore-mine\n")


def users_are_paused_or_stopped_and_come_back_even_if_the_client_is_killed():
    (new_volume("busy", 2) / "file").write_bytes(os.urandom(16 << 20))  # more than all buffers hold
    serve("busy", 2, "busy")
    skep(f"run -d --name plain -v busy:/busy {IMAGES[0]}", node=2)
    ends(start(f"volume backup busy {ARCHIVE}"), 0, "WARNING: the volume is in use by busy.1.*, plain")
    refused(f"volume restore --replace busy {ARCHIVE}", "in use by busy.1")
    refused(f"volume move busy {PREFIX}1", "in use by plain")
    refused(f"volume backup --stop busy {ARCHIVE}.failed", "only a manager can stop", node=2)
    expect("the files of a failed backup", list(ARCHIVE.parent.glob("*.failed*")), [])
    for flag, states in (("--pause", ["paused"] * 2), ("--stop", [])):
        with start(f"volume backup {flag} busy -") as stalled:
            stalled.stdout.read(1)
            users_become("busy", 2, states)
            refused(f"run -d -v busy:/busy {IMAGES[0]}", "is being backed up", node=2, code=125)
            stalled.kill()
        users_become("busy", 2, ["running"] * 2)
    skep("exec plain touch /busy/newer", node=2)
    skep(f"volume restore --replace --stop busy {ARCHIVE}")
    expect("what the container sees", skep("exec plain ls -A /busy", node=2), "file\n")


def a_replica_moves_with_all_its_volumes_and_back():
    original = new_volume("data", 2, "--label tier=gold")
    fill(original)
    task = serve("db", 2, "data", "journal")
    (new_volume("journal", 1) / "other").touch()
    refused(f"volume move data {PREFIX}1", "volume journal: it has data there")
    expect("the task after a refusal", converged("db")[0].id, task.id)
    skep("volume rm journal")
    skep(f"volume move data {PREFIX}1")
    runs_on("db", 1)
    expect("what the move changed", described(path_of("data", 1)) ^ described(original), set())
    expect("the labels", [engine(node).get("/volumes/data")["Labels"] for node in (1, 2)],
           [{"tier": "gold"}, {"tier": "gold", "skep.spare-copy": ""}])
    skep("exec db.1 mv /data/empty /journal/newer")
    skep(f"node update --availability drain {PREFIX}1")
    skep(f"volume move journal {PREFIX}2")
    runs_on("db", 2)
    expect("the files that came back", (skep("exec db.1 ls /journal"), (original / "empty").exists()), ("newer\n", False))

    skep(f"node update --availability active {PREFIX}1")
    refused(f"volume move --node {PREFIX}1 data {PREFIX}2", "is a spare copy")
    skep(f"volume backup journal {ARCHIVE}")
    skep("service scale -d db=0")
    wait_until(30, "the volume's removal", lambda: differs(engine(2).call("DELETE", "/volumes/journal")[0], 204))
    expect("the users", skep("volume ls --all-nodes -f name=data --format {{.Users}}"), "(spare copy)\ndb.1 (not running)\n")
    expect("a restore's place", skep(f"volume restore journal {ARCHIVE}"), f"Restored volume journal on {PREFIX}2, as a new volume.\n")


wait_for_nodes()
play(a_backup_keeps_everything_and_stock_tar_agrees, a_bad_archive_leaves_the_volume_as_it_was,
     a_restore_takes_the_room_of_an_abandoned_one,
     users_are_paused_or_stopped_and_come_back_even_if_the_client_is_killed, a_replica_moves_with_all_its_volumes_and_back)
