"""A backup reuses the copy of a volume that hasn't changed, and saves small volumes together. It misses no change.

SPDX-License-Identifier: Apache-2.0
"""
import mmap
import os
import time
from subprocess import STDOUT

import pytest

from backups import Repository, clear, held_backup, labelled_volume, listed, start_service
from harness import Matching, needs, node1, run
from volume_files import ends, path_of

pytestmark = [pytest.mark.cluster(1), needs("restic")]
repository = Repository(node1.folder / "repository")
LARGE_BYTES = 5 << 20
DOUBT_S = 3  # a file that has changed since then gives its volume no stamp


@pytest.fixture(scope="module", autouse=True)
def backups(marked_cluster):
    if run("findmnt", "-no", "FSTYPE", "-T", node1.folder) not in ("ext4", "xfs", "btrfs", "f2fs", "zfs"):
        pytest.skip("it needs a file system whose times can be trusted")
    repository.init("--keep last=1")


@pytest.fixture(autouse=True)
def no_volumes():
    yield
    clear()


def large_file(volume):
    file = labelled_volume(volume, node1) / "file"
    file.write_bytes(b"old" + os.urandom(LARGE_BYTES))
    return file


def unchanged_in_backup():
    lines = node1.skep("backup run", stderr=STDOUT).splitlines()
    return {line.split()[2] for line in lines if line.endswith("unchanged).")}


def saved_starts():
    return {one["Name"]: repository.files(one)["file"][:3].decode() for one in repository.entries()}


def test_only_what_has_changed_is_read_even_through_mmap_or_with_a_forged_time():
    files = {name: large_file(name) for name in ("calm", "forged", "mapped")}
    for name in "one", "two":
        (labelled_volume(name, node1) / "file").write_text(name)
    with open(files["mapped"], "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        pages[:3] = b"old"  # a second write to a dirty page sets no time
        time.sleep(DOUBT_S)
        assert unchanged_in_backup() == set()
        first = repository.saved()
        assert first["one"] == first["two"] and len(set(first.values())) == 4
        pages[:3] = b"new"
        before = files["forged"].stat()
        with open(files["forged"], "r+b") as forged:
            forged.write(b"new")
        os.utime(files["forged"], ns=(before.st_atime_ns, before.st_mtime_ns))
        time.sleep(DOUBT_S)
        assert unchanged_in_backup() == {"calm"}
    assert saved_starts() == {"calm": "old", "forged": "new", "mapped": "new", "one": "one", "two": "two"}
    # The first backup has expired. Its copy of `calm` stays, and keeps nothing else.
    assert (len(listed("ID")), repository.saved()["calm"], len(repository.snapshots("skep-volume"))) == (1, first["calm"], 4)
    assert "partial" not in repository.restore("--volume calm --as again")
    assert (path_of("again", 1) / "file").read_bytes() == files["calm"].read_bytes()


@pytest.mark.endurance
def test_a_copy_that_the_repository_has_lost_is_made_again():
    large_file("calm")
    time.sleep(DOUBT_S)
    assert [unchanged_in_backup(), unchanged_in_backup()] == [set(), {"calm"}]
    node1.skep("backup rm --force", *listed("ID"))
    assert (unchanged_in_backup(), saved_starts()) == (set(), {"calm": "old"})
    node1.skep("backup check --read-data")


@pytest.mark.endurance
def test_a_volume_that_changes_before_its_neighbours_moment_is_read_with_them():
    file = large_file("files")
    (labelled_volume("rows", node1) / "file").write_text("old")
    start_service("app", "--mount source=files,target=/files --mount source=rows,target=/rows")
    time.sleep(DOUBT_S)
    assert [unchanged_in_backup(), unchanged_in_backup()] == [set(), {"files"}]
    with held_backup(node1, "capture") as client:
        file.write_bytes(b"new")
        (path_of("rows", 1) / "file").write_text("new")
    assert ends(client, 0).decode() == Matching("is complete")
    assert saved_starts() == {"files": "new", "rows": "new"}
