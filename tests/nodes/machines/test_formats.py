"""A node refuses the data of another version, and leaves it as it is.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import sqlite3

import pytest

from harness import DIR, eventually

pytestmark = pytest.mark.endurance


def query(path, statement):
    with contextlib.closing(sqlite3.connect(path)) as database:
        return database.execute(statement).fetchone()


def test_a_database_of_another_format_is_refused_and_kept(new_cluster):
    node = new_cluster(1)[1]
    node.docker("network create kept")
    node.stop_skepd()
    path = node.folder / "data/agent.db"
    (own,) = query(path, "PRAGMA user_version")
    for other in (0, own + 1):
        query(path, f"PRAGMA user_version = {other}")
        node.shell(f"timeout 30 {DIR}/bin/skepd --config {node.folder}/skepd.toml",
                   fails=f"agent.db: the file has format {other}, .* run the version that wrote it")
    query(path, f"PRAGMA user_version = {own}")
    node.playground("start")
    eventually(lambda: node.docker("network inspect kept"))


def test_a_raft_log_of_an_older_format_is_not_called_newer(new_cluster):
    node = new_cluster(1)[1]
    node.stop_skepd()
    query(node.folder / "data/raft.db", "PRAGMA user_version = 2")
    (node.folder / "data/raft.db-wal").write_bytes(b"\0")  # Python's SQLite has removed it
    node.playground("start")
    assert "too old" not in node.docker("service ls", fails="raft.db: the file has format 2, .* run the version that wrote it")
