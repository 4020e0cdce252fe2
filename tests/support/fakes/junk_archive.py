"""Stands in for `skep-archive capture` on a faulty node, and sends a file in place of the volume: junk_archive.py FILE.

It follows lib/archive/protocol.hpp, so only the manager can notice that the stream is junk.

SPDX-License-Identifier: Apache-2.0
"""
import socket
import struct
import sys
from pathlib import Path

HEAD = struct.Struct("=BB?BIQQ")  # kind, error, has_data, type, size, bytes, files
DATA, ROOM, STAGED = 0, 3, 4
skepd = socket.socket(fileno=0).makefile("rwb")


def send(kind, payload=b""):
    skepd.write(HEAD.pack(kind, 0, True, 0, len(payload), 0, 0) + payload)
    skepd.flush()


def receive():
    """Skips one message. Returns whether there was one."""
    if head := skepd.read(HEAD.size):
        skepd.read(HEAD.unpack(head)[4])
    return bool(head)


send(ROOM)
receive()
send(ROOM)
while receive():
    send(DATA, Path(sys.argv[1]).read_bytes())
    send(STAGED)
