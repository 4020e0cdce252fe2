"""Sets the wall clock of a node's skepd, through tests/support/fakes/clock. The machine's own clock is never changed.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import shutil
import struct

from harness import DIR, TREE

DAY_S = 86400
LIBRARY = TREE / "out/build/tests/support/fakes/clock/skep_wrong_clock.so"


def preload_clock():
    """Makes each skepd that starts from now on obey set_clock()."""
    skepd = pathlib.Path(DIR) / "bin/skepd"
    library = shutil.copy(LIBRARY, skepd.parent)
    real = skepd.rename(skepd.with_suffix(".real"))
    skepd.write_text(f'#!/bin/bash\nLD_PRELOAD={library} SKEP_CLOCK_OFFSET=${{2%/*}}/clock exec -a skepd {real} "$@"\n')
    skepd.chmod(0o755)


def set_clock(node, days):
    """Takes effect at once. The file is mapped, so it must keep its size."""
    (node.folder / "clock").touch()
    with open(node.folder / "clock", "r+b") as file:
        file.write(struct.pack("q", int(days * DAY_S)))
