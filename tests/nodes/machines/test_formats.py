"""A manager refuses a data folder that is damaged or from a later version, says which, and leaves the files as they are.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import sqlite3

import pytest

from harness import DIR, eventually, node1

pytestmark = pytest.mark.cluster(1)
DATA = node1.folder / "data"


@pytest.fixture(scope="module", autouse=True)
def objects(marked_cluster):
    node1.skep("swarm update --snapshot-interval 10")
    for number in range(15):
        node1.skep(f"secret create word{number} -", input="sesame")
    eventually(lambda: list(DATA.glob("snapshots/*.snapshot")))
    node1.docker("network create kept")


def contents(*patterns):
    return {path: path.read_bytes() for pattern in patterns for path in DATA.glob(pattern)}


@contextlib.contextmanager
def changed(change, *patterns):
    """Stops skepd, and changes these files. The block must leave those of the first pattern so. Once all are put back, nothing is missing."""
    node1.stop_skepd()
    original = contents(*patterns)
    change(*sorted(original))
    before = contents(patterns[0])
    yield
    if node1.pids("skepd"):
        node1.stop_skepd()
    assert contents(patterns[0]) == before
    for path, content in original.items():
        path.write_bytes(content)
    node1.playground("start")
    eventually(lambda: len(node1.skep("secret ls -q").split()), 15)
    node1.docker("network inspect kept")


def with_format(number):
    def change(path, wal):
        with contextlib.closing(sqlite3.connect(path)) as database:
            database.execute(f"PRAGMA user_version = {number}")
        wal.write_bytes(b"\0")  # Python's SQLite has removed it
    return change


def refusal():
    node1.playground("start")
    return node1.docker("service ls", fails="the node continues as a worker")


@pytest.mark.parametrize("number", [0, 99])
def test_an_agents_database_of_another_format_is_refused(number):
    with changed(with_format(number), "agent.db", "agent.db-wal"):
        node1.shell(f"timeout 30 {DIR}/bin/skepd --config {node1.config}",
                    fails=f"agent.db: the file has format {number}, .* run the version that wrote it$")


@pytest.mark.parametrize("number", [2, 99])
def test_a_raft_log_of_another_format_is_refused(number):
    with changed(with_format(number), "raft.db", "raft.db-wal"):
        told = refusal()
        assert f"raft.db: the file has format {number}, " in told and "too old" not in told


def test_a_later_key_file_is_not_called_damaged():
    def renumber(*paths):
        for path in paths:
            path.write_text(path.read_text().replace("skep raft key 1", "skep raft key 2"))

    with changed(renumber, "raft.key*"):
        told = refusal()
        assert "raft.key: the file has format 2, " in told and "damaged" not in told


def test_a_damaged_snapshot_is_not_blamed_on_the_version():
    def cut(path):
        path.write_bytes(path.read_bytes()[:-9])

    with changed(cut, "snapshots/*.snapshot"):
        told = refusal()
        assert "of the snapshot file" in told and "too old" not in told
