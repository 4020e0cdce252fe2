#!/usr/bin/env python3
"""Compares a repeated `skep backup run` with `tar | restic` by hand, after one contiguous 1 % of a volume has changed.

The volume is on node 2, and the repositories are folders of node 1. They are copies of one, so they cost the same to open.
By hand, tar writes straight into restic. skep also sends the volume over TLS, saves the cluster's state, and applies the retention.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import os
import random
import shutil
import statistics

from harness import node1, run
from measuring import machine, start_cluster, timed
from volume_files import new_volume

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--megabytes", type=int, default=1000)
parser.add_argument("--rounds", type=int, default=5)
parser.add_argument("--node", type=int, default=2, help="where the volume is; 1 leaves out the tunnel")
options = parser.parse_args()
print(machine())
start_cluster(2)
ours, theirs = node1.folder / "by-skep", node1.folder / "by-hand"
volume = new_volume("data", options.node, "--label skep.backup=pause")
node1.skep("backup init --password-file - --schedule @yearly --keep last=1000", ours, input="secret")
shutil.copytree(ours, theirs)
PIPELINE = f"tar -c . | RESTIC_PASSWORD=secret restic -r {theirs} --cache-dir {theirs}-cache backup --stdin"


def back_up_after_writing(percents):
    """Fills these hundredths of the file with random bytes. Returns the seconds by hand and by skep, and skep's stored bytes."""
    size = options.megabytes * 10_000
    with open(volume / "file", "r+b") as file:
        for percent in percents:
            os.pwrite(file.fileno(), os.urandom(size), percent * size)
        os.fsync(file)
    return (timed(lambda: run("bash", "-o", "pipefail", "-c", PIPELINE, cwd=volume, timeout_s=None)),
            timed(lambda: node1.skep("backup run", timeout_s=None)), int(run("du", "-sb", ours).split()[0]))


(volume / "file").touch()
print("an empty volume: tar | restic {:.2f} s, skep {:.2f} s".format(*back_up_after_writing([])))
by_hand, by_skep, first = back_up_after_writing(range(100))
print(f"first backup of {options.megabytes} MB: tar | restic {by_hand:.2f} s, skep {by_skep:.2f} s", flush=True)
*seconds, stored = zip(*(back_up_after_writing([random.randrange(100)]) for _ in range(options.rounds)))
by_hand, by_skep = map(statistics.median, seconds)
print(f"the second backup stores {100 * (stored[0] / first - 1):.1f} % more (goal: under 5)")
print(f"medians of {options.rounds}: tar | restic {by_hand:.2f} s, skep {by_skep:.2f} s, ratio {by_skep / by_hand:.2f} (goal: at most 1.3)")
