"""Corrupts a manager's raft log files while its daemon is down.

The file names are ours and the layout is SQLite's. A write-ahead log has a 32-byte header, then frames of 24 bytes
plus a page. Current frames carry the header's two salts.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil
import sqlite3
import struct
import tempfile

HEADER = 32
FRAME_HEADER = 24


def log_frames(path):
    """Returns (offset, whether it ends a transaction) for each current frame, and the frame size."""
    with open(path, "rb") as file:
        content = file.read()
    page = struct.unpack_from(">I", content, 8)[0]
    frames = []
    at = HEADER
    while content[at + 8:at + 16] == content[16:24]:
        frames.append((at, struct.unpack_from(">I", content, at + 4)[0] != 0))
        at += FRAME_HEADER + page
    return frames, FRAME_HEADER + page


def unfit_for_damage(path):
    """Why a running daemon's log isn't ready, or "". A start empties it, and so does a checkpoint at 1000 frames."""
    frames, _ = log_frames(path)
    return "" if sum(ends for _, ends in frames) >= 8 and len(frames) < 900 else f"{len(frames)} frames"


def flip_bit(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))


def tear_tail(path):
    """Simulates a transaction torn by a power cut: only the first half of its frame is written."""
    frames, size = log_frames(path)
    with open(path, "r+b") as file:
        file.seek(16)
        salts = file.read(8)
        file.seek(frames[-1][0] + size)
        file.write(struct.pack(">II", 2, 3) + salts + os.urandom(size // 2))


def flip_in_log(path):
    """Flips a bit in a frame that is followed by durable frames. Returns its number, from 1."""
    frames, size = log_frames(path)
    if sum(ends for _, ends in frames) < 4:
        raise AssertionError(f"{path} holds {len(frames)} frames: too few to damage one in the middle")
    number = len(frames) // 2
    flip_bit(path, frames[number][0] + FRAME_HEADER + size // 2)
    return number + 1


def flip_in_entry(path):
    """Flips a bit in an entry in the database file. Returns the entry's index."""
    database = sqlite3.connect(f"file:{path}?immutable=1", uri=True)
    rows = database.execute("SELECT idx, bytes FROM entries WHERE length(bytes) > 40 ORDER BY idx").fetchall()
    database.close()
    with open(path, "rb") as file:
        content = file.read()
    for index, sealed in rows[len(rows) // 2:]:
        at = content.find(sealed)  # an entry with overflow pages isn't contiguous
        if at >= 0:
            flip_bit(path, at + len(sealed) // 2)
            return index
    raise AssertionError(f"{path} holds no entry in one piece among {len(rows)}")


def current_snapshot(data):
    """The snapshot file that the log refers to. A kill can leave an older or a newer one beside it."""
    with tempfile.TemporaryDirectory() as copy:  # opening the database would checkpoint it
        for name in ("raft.db", "raft.db-wal"):
            shutil.copy(os.path.join(data, name), copy)
        database = sqlite3.connect(os.path.join(copy, "raft.db"))
        name, = database.execute("SELECT printf('%d-%016x.snapshot', idx, file) FROM snapshot").fetchone()
        database.close()
    return os.path.join(data, "snapshots", name)
