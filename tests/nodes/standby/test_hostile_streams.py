"""volume-btrfs receives streams that try to reach beyond their snapshot. The format is that of the kernel's fs/btrfs/send.h.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import stat
import struct

import pytest

from harness import PLUGINS, SKEP, Matching, run
from standbys import needs_btrfs

pytestmark = [needs_btrfs, pytest.mark.endurance, pytest.mark.skipif(os.geteuid() != 0, reason="a pool needs root")]
SUBVOL, SNAPSHOT, MKFILE, MKNOD, SYMLINK, RENAME, LINK, WRITE, CLONE, CHMOD, END, FILEATTR = 1, 2, 3, 5, 8, 9, 10, 15, 16, 18, 21, 24
ATTRIBUTES = dict(uuid=1, ctransid=2, ino=3, mode=5, rdev=8, path=15, path_link=17, offset=18, data=19, clone_uuid=20, clone_ctransid=21,
                  clone_path=22, clone_offset=23, clone_len=24, path_to=16, fileattr=26)


def crc32c(data):
    crc = 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc


def command(kind, **attributes):
    values = {name: struct.pack("<Q", one) if isinstance(one, int) else os.fsencode(one) for name, one in attributes.items()}
    body = b"".join(struct.pack("<HH", ATTRIBUTES[name], len(value)) + value for name, value in values.items())
    return struct.pack("<IHI", len(body), kind, crc32c(struct.pack("<IHI", len(body), kind, 0) + body)) + body


def stream(*commands, end=command(END), window_log=20):
    """The base's UUID, and a zstd frame with one uncompressed block (RFC 8878)."""
    body = b"btrfs-stream\0" + struct.pack("<I", 1) + b"".join(commands) + end
    return bytes(16) + bytes.fromhex("28b52ffd00") + bytes([window_log - 10 << 3]) + (len(body) << 3 | 1).to_bytes(3, "little") + body


@pytest.fixture
def driver(tmp_path):
    """Runs lines of `skep plugin run`. The volume `victim` has a file `secret`, and the volume `copy` is empty."""
    def call(*lines):
        return run(SKEP, "plugin", "run", "--keep", tmp_path, "--config", json.dumps({"root": str(tmp_path)}), PLUGINS / "volume-btrfs.so", input="\n".join(lines))

    call('create {"volume": "victim"}', 'create {"volume": "copy"}')
    (tmp_path / "volumes/victim/_data/secret").write_text("secret" * 1000)
    call('snapshot {"volume": "victim", "handle": null, "snapshot": "s"}')
    yield call
    call('remove {"volume": "victim"}', 'remove {"volume": "copy"}')
    assert not (tmp_path / "pool.img").exists(), "something is left in the pool"


def test_no_stream_reaches_another_volume_a_device_or_the_machine(driver, tmp_path):
    secret, outside, device = tmp_path / "volumes/victim/_data/secret", tmp_path / "outside", os.stat("/dev/null").st_rdev
    shown = run("btrfs", "subvolume", "show", tmp_path / "volumes/victim/snapshots/s")
    uuid = bytes.fromhex(shown.split("UUID:")[1].split()[0].replace("-", ""))
    begin, file = command(SUBVOL, path="s", uuid=b"1" * 16, ctransid=1), command(MKFILE, path="file", ino=257)
    write = command(WRITE, path="file", offset=0, data="mine")

    def receive(*commands, expect="! ", **form):
        (tmp_path / "stream").write_bytes(stream(*commands, **form))
        return driver(expect + "receive " + json.dumps({"volume": "copy", "handle": None, "snapshot": "s", "fifo": str(tmp_path / "stream")}))

    outside.write_text("outside")
    for attack in (
        [begin, command(WRITE, path="../../victim/_data/secret", offset=0, data="mine")],
        [begin, command(SYMLINK, path="file", ino=257, path_link=outside), write],
        [begin, command(WRITE, path=outside, offset=0, data="mine")],
        [begin, command(SYMLINK, path="up", ino=257, path_link=tmp_path), command(WRITE, path="up/outside", offset=0, data="mine")],
        [begin, command(SYMLINK, path="file", ino=257, path_link=outside), command(CHMOD, path="file", mode=0)],
        [begin, command(SYMLINK, path="file", ino=257, path_link=outside), command(FILEATTR, path="file", fileattr=256)],
        [begin, command(CHMOD, path="..", mode=0)],
        [begin, file, command(RENAME, path="file", path_to="../planted")],
        [begin, file, write[:-1] + b"!"],
        [begin, command(LINK, path="file", path_link="../../victim/_data/secret"), write],
        [begin, command(MKNOD, path="file", ino=257, mode=stat.S_IFCHR | 0o666, rdev=device), write],
        [begin, file, command(CLONE, path="file", offset=0, clone_len=4096, clone_uuid=uuid, clone_ctransid=1, clone_path="secret", clone_offset=0)],
        [command(SNAPSHOT, path="s", uuid=b"1" * 16, ctransid=1, clone_uuid=uuid, clone_ctransid=1)],
        [command(SUBVOL, path="../planted", uuid=b"1" * 16, ctransid=1)],
        [command(SUBVOL, path="other", uuid=b"1" * 16, ctransid=1), command(SYMLINK, path="../s", ino=257, path_link=secret.parent)],
    ):
        assert receive(*attack) == Matching("error INVALID")
        assert (secret.read_text(), outside.read_text()) == ("secret" * 1000, "outside")
        assert sorted(os.listdir(tmp_path / "volumes")) == ["copy", "victim"] and not os.listdir(tmp_path / "volumes/copy/snapshots")
    # If `btrfs send` dies, its sender still ends the zstd frame.
    assert receive(begin, file, write, end=b"") == Matching("error INVALID")
    assert receive(begin, file, write, window_log=27) == Matching("error INVALID.*too much memory")
    receive(begin, file, write, expect="")
    assert (tmp_path / "volumes/copy/snapshots/s/file").read_text() == "mine"
