"""Compares `skep volume backup` and `move` with `tar | zstd` over plain TCP on the same link.

The volume is on node 2. A backup goes to node 1, the manager, and a move to node 3. Both sides sync what they write.
Only skep encrypts, passes a move through the manager, and reads it back. The runs alternate, with the source in the
page cache. Without a limit on the link, the processors decide, and all nodes share them. skep compresses at level 1,
so that is measured beside zstd's default.

Memory is sampled in a run of its own: the peaks of skep-archive and of the client, and the growth of skepd.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import random
import re
import shutil
import socket
import statistics
import subprocess
import sys
from pathlib import Path

from harness import SKEP, Node, node1, node2, node3
from measuring import start_cluster, timed, wait_until_idle
from traffic import address_of, inside, namespace_of

NODES = (1, 2, 3)
OUTPUT = node1.folder / "output"
RATES = (None, "1gbit")


def fill(root):
    """Like a database: 30 files of 16 MiB and 2000 of 16 KiB, which compress to about a half."""
    generator = random.Random(1)
    for number, size in enumerate([16 << 20] * 30 + [16 << 10] * 2000):
        rows = (b"%016d, a row with some text that repeats itself in each one" % row + generator.randbytes(60)
                for row in range(size // 120))
        (root / str(number)).write_bytes(b"".join(rows)[:size])


def by_hand(source, node, receiver, level=3):
    with inside(namespace_of(node)):
        listener = socket.create_server((address_of(node), 0))
    with listener, inside(namespace_of(2)), socket.create_connection(listener.getsockname()) as near:
        sender = subprocess.Popen(["bash", "-o", "pipefail", "-c", f"tar -c --xattrs --acls -S . | zstd -{level}"],
                                  cwd=source, stdout=near)
        far, _ = listener.accept()
    with far:
        subprocess.run(["bash", "-o", "pipefail", "-c", receiver], cwd=OUTPUT, stdin=far, check=True)
    finish(sender)


def start(command):
    return subprocess.Popen([SKEP, "-H", node1.host, "volume", *command.split(), "--node", "node2"],
                            stdout=subprocess.DEVNULL)


def finish(process):
    if process.wait() != 0:
        sys.exit(f"bench: {process.args} failed")


def clean_up():
    if "skep.spare-copy" in (node2.get("/volumes/data")["Labels"] or {}):
        node1.skep("volume move data node2")
    node3.delete("/volumes/data?force=1")
    shutil.rmtree(OUTPUT, ignore_errors=True)
    OUTPUT.mkdir()
    wait_until_idle(5)
    subprocess.run(["sync", "-f", OUTPUT], check=True)


def seconds(work):
    clean_up()
    return timed(work)


def megabytes(pid, field):
    found = re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) * 1024 / 1e6 if found else 0


def peak_memory(command):
    """The megabytes on each node."""
    clean_up()
    daemons = {node: str(Node(node).pid()) for node in NODES}
    before = {node: megabytes(pid, "VmRSS") for node, pid in daemons.items()}
    grown, program = dict.fromkeys(NODES, 0), dict.fromkeys(NODES, 0)
    client = start(command)
    while client.poll() is None:
        program[1] = max(program[1], megabytes(client.pid, "VmHWM"))
        for node, daemon in daemons.items():
            grown[node] = max(grown[node], megabytes(daemon, "VmRSS") - before[node])
            for pid in subprocess.run(["pgrep", "-P", daemon, "skep-archive"], text=True, capture_output=True).stdout.split():
                with contextlib.suppress(OSError):  # it has just ended
                    program[node] = max(program[node], megabytes(pid, "VmHWM"))
    finish(client)
    return ", ".join(f"node {node}: {program[node]:.0f} + {grown[node]:.0f}" for node in NODES)


def measure_copies(rounds):
    cases = (("backup", f"backup data {OUTPUT}/file", 1, "cat >file && sync file"),
             ("move", "move data node3", 3, "zstd -d | tar -x --xattrs --acls && sync -f ."))
    start_cluster(len(NODES))
    source = Path(node2.post("/volumes/create", {"Name": "data"})["Mountpoint"])
    fill(source)
    for name, command, *_ in cases:
        print(f"{name}, MB for the program + skepd (goal: under 50): {peak_memory(command)}", flush=True)
    for rate in RATES:
        for node in NODES if rate else ():
            Node(node).shell("tc qdisc replace dev eth0 root handle 1: htb default 1 && "
                             f"tc class replace dev eth0 parent 1: classid 1:1 htb rate {rate} burst 512k cburst 512k quantum 65536")
        for name, command, *target in cases:
            ways = (lambda: by_hand(source, *target), lambda: by_hand(source, *target, level=1), lambda: finish(start(command)))
            tar, level_1, skep = map(statistics.median, zip(*([*map(seconds, ways)] for _ in range(rounds))))
            print(f"{name} of 511 MiB, link {rate or 'unlimited'}, medians of {rounds}: tar | zstd {tar:.2f} s, skep {skep:.2f} s, "
                  f"speed {tar / skep:.2f} (goal: 0.8), and {level_1 / skep:.2f} of zstd -1", flush=True)
