"""Runs skepd with tests/support/fakes/disk preloaded. The file `fault` in a node's folder then asks for a disk fault.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil
from pathlib import Path

from harness import DIR, TREE, all_nodes
from traffic import wait_for_nodes

LIBRARY = os.environ.get("SKEP_FAULT_DISK", TREE / "out/build/tests/support/fakes/disk/skep_fault_disk.so")
WITH_FAULTS = f"""#!/bin/bash
export LD_PRELOAD={DIR}/bin/fault_disk.so SKEP_FAULT_BELOW=${{2%/*}}/data SKEP_FAULT_CONTROL=${{2%/*}}/fault
exec -a skepd {DIR}/bin/skepd.real "$@"
"""


def install():
    """Restarts every skepd with the library."""
    shutil.copy(LIBRARY, f"{DIR}/bin/fault_disk.so")
    skepd = Path(DIR, "bin/skepd")
    skepd.rename(f"{skepd}.real")
    skepd.write_text(WITH_FAULTS)
    skepd.chmod(0o755)
    for node in all_nodes():
        node.restart()
    wait_for_nodes()
