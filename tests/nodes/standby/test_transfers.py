"""What arrives when volume-btrfs sends a volume's snapshots to another volume.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import shutil
import socket

import pytest

from harness import PLUGINS, SKEP, run
from standbys import needs_btrfs
from volume_files import described, fill, fill_tuned, flags_of, tuning

pytestmark = [needs_btrfs, pytest.mark.skipif(os.geteuid() != 0, reason="a pool needs root")]


class Pool:
    """A driver's folder, with the volumes `live` and `copy`."""

    def __init__(self, root):
        self.root, self.snapshot = root, ""
        self.live, self.copy = (root / "volumes" / name / "_data" for name in ("live", "copy"))

    def call(self, *operations, prefix=(), **options):
        lines = (f"{name} {json.dumps({'volume': volume, **fields})}" for name, volume, fields in operations)
        return run(*prefix, SKEP, "plugin", "run", "--keep", self.root, "--config", json.dumps({"root": str(self.root)}),
                   PLUGINS / "volume-btrfs.so", input="\n".join(lines), **options)

    def transfer(self, sender="live", receiver="copy"):
        """Sends what has changed since the last transfer, and makes it the receiver's files."""
        base, self.snapshot = {"base": self.snapshot} if self.snapshot else {}, self.snapshot + "s"
        snapshot = {"handle": None, "snapshot": self.snapshot}
        stream = {**snapshot, **base, "fifo": str(self.root / "stream")}
        (self.root / "stream").write_bytes(b"")
        self.call(("snapshot", sender, snapshot), ("send", sender, stream), ("receive", receiver, stream), ("revert", receiver, snapshot))


@pytest.fixture
def pool(tmp_path):
    made = Pool(tmp_path)
    made.call(("create", "live", {}), ("create", "copy", {}))
    yield made
    made.call(("remove", "live", {}), ("remove", "copy", {}))


def test_every_kind_of_file_and_of_change_arrives(pool):
    fill(pool.live)
    run("chattr", "+c", pool.live, pool.live / "program")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(pool.live / "socket"))
    pool.transfer()
    assert described(pool.copy) ^ described(pool.live) == set()
    run("cp", "--reflink=always", pool.live / "program", pool.live / "clone")
    (pool.live / "new").write_bytes(os.urandom(300_000))
    run("cp", "--reflink=always", pool.live / "new", pool.live / "twin")
    (pool.live / "plain").rename(pool.live / "empty")
    os.removexattr(pool.live / "empty", "user.empty")
    os.truncate(pool.live / "holes", 1000)
    shutil.rmtree(pool.live / ("d" * 200))
    pool.transfer()
    assert described(pool.copy) ^ described(pool.live) == set()


def test_holes_and_attributes_stay_there_and_back(pool):
    for name in "later", "grown", "punched":
        (pool.live / name).write_bytes(b"" if name == "later" else os.urandom(4 << 20))
    (pool.live / "folder").mkdir()
    pool.transfer()
    os.truncate(pool.live / "grown", 100 << 20)
    run("fallocate", "--punch-hole", "--offset=1M", "--length=2M", pool.live / "punched")
    run("chattr", "+C", pool.live / "later", pool.live / "folder")
    (pool.live / "later").write_text("data")
    (pool.live / "folder").rename(pool.live / "moved")
    fill_tuned(pool.live)
    pool.transfer()
    assert tuning(pool.copy) == tuning(pool.live)
    assert (tuning(pool.copy)["grown"], tuning(pool.copy)["tables/rows"]) == (("", 4), ("C", 1))

    run("cp", "--reflink=always", pool.copy / "tables/rows", pool.copy / "tables/clone")
    run("chattr", "-ACd", pool.copy, pool.copy / "cache")
    pool.transfer("copy", "live")
    assert tuning(pool.live) == tuning(pool.copy)
    assert described(pool.live) ^ described(pool.copy) == set()


def test_a_clone_arrives_although_the_copy_of_its_original_lacks_an_attribute(pool):
    fill_tuned(pool.live)
    pool.transfer()
    base = pool.copy.with_name("snapshots") / pool.snapshot
    run("btrfs", "property", "set", base, "ro", "false")
    (base / "plain").touch()
    run("chattr", "-C", base / "plain")
    shutil.copyfile(base / "tables/rows", base / "plain")
    (base / "plain").rename(base / "tables/rows")
    run("btrfs", "property", "set", base, "ro", "true")
    run("cp", "--reflink=always", pool.live / "tables/rows", pool.live / "tables/clone")
    pool.transfer()
    assert (pool.copy / "tables/clone").read_bytes() == (pool.live / "tables/rows").read_bytes()
    assert flags_of(pool.copy / "tables/clone") == "C"


def test_a_pool_gets_no_second_loop_device_while_its_first_does_not_answer(pool):
    if not (pool.root / "pool.img").exists():
        pytest.skip("the test's folder is on btrfs")
    device = run("findmnt", "-no", "SOURCE", pool.root / "volumes")
    # In a mount namespace of its own. Without loop-control, a faulty driver can't harm the pool.
    script = f'umount {pool.root}/volumes; for one in {device} /dev/loop-control; do mount --bind /dev/null $one; done; exec "$@"'
    pool.call(("get", "live", {}), prefix=("unshare", "--mount", "sh", "-ec", script, "sh"), fails=f"can't inspect {device}")
