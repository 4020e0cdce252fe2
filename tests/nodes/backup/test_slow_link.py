"""A backup outlasts a link that stalls. This only waits, so it has a file of its own and runs beside other tests.

SPDX-License-Identifier: Apache-2.0
"""
import os
import subprocess

import pytest

from backups import Repository, listed, stalled_upload, start_service
from harness import needs, node2
from volume_files import ends, path_of

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs("restic")]
STALL_S = 140  # other streams of a node end after two minutes


def test_a_link_that_stalls_for_minutes_makes_a_backup_slow_but_complete(tmp_path):
    """Fault 10: restic read nothing while it uploaded a pack, so the node gave up, and the backup was partial."""
    start_service("db", f"--label skep.backup=pause --constraint node.hostname=={node2} --mount source=data,target=/data")
    rows = os.urandom(64 << 20)
    (path_of("data", 2) / "file").write_bytes(rows)
    repository = Repository(tmp_path / "repository").init()
    with stalled_upload("data") as client, pytest.raises(subprocess.TimeoutExpired):
        client.wait(STALL_S)
    ends(client, 0, rf"(?s)volume data of {node2}: uploading, \S+ of .*Saved volume data")
    assert listed("State") == ["complete"]
    is_intact = [repository.files(entry) for entry in repository.entries()] == [{"file": rows}]
    assert is_intact
