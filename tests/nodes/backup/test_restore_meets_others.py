"""A restore has all its volumes to itself from its start, and needs no client to end.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json

import pytest

from backups import Repository, archiver_hook, back_up, clear, problems, start_service
from harness import BUSYBOX, containing, eventually, needs, node1, node2
from volume_files import ends, path_of, start

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs("restic")]
RESTORE = "backup restore --stack shop --replace"


@pytest.fixture(autouse=True)
def repository(tmp_path):
    yield Repository(tmp_path / "repository").init()
    clear()


def deploy_shop():
    """Both services start on node 2, and may be moved. Each puts off its end while its volume has a file `busy`."""
    script = "trap 'while [ -e /data/busy ]; do sleep 0.1; done; exit' TERM; sleep 1d & wait"
    file = {"volumes": {"a": None, "b": None}, "services": {name: {
        "image": BUSYBOX, "command": ["sh", "-c", script], "stop_grace_period": "2m", "volumes": [f"{name}:/data"],
        "deploy": {"labels": {"skep.backup": "pause"}, "update_config": {"monitor": "100ms"}}} for name in "ab"}}
    node1.set_availability(node1, "pause")
    node1.skep("stack deploy --timeout 60s -c - shop", input=json.dumps(file))
    node1.set_availability(node1, "active")


def spoil_shop():
    deploy_shop()
    for text in "saved", "spoiled":
        for name in "ab":
            node1.exec(f"shop_{name}.1", f"echo {text} >/data/file")
        if text == "saved":
            back_up()


def texts():
    return [node1.exec(f"shop_{name}.1", "cat /data/file") for name in "ab"]


@contextlib.contextmanager
def held(command, action, node=node2):
    """Yields the client of a command that waits before the node's next such action of skep-archive. Later ones pass."""
    gate, passed = node.folder / "gate", node.folder / "passed"
    passed.unlink(missing_ok=True)
    with archiver_hook(node, action, f"[ -e {passed} ] || (touch {passed} {gate}; while [ -e {gate} ]; do sleep 0.05; done)"):
        client = start(command)
        eventually(gate.exists)
        try:
            yield client
        finally:
            gate.unlink()


@pytest.mark.daily
def test_a_restore_keeps_a_move_away_from_its_last_volume_and_outlives_its_client():
    spoil_shop()
    busy = path_of("shop_a", 2) / "busy"
    busy.touch()
    client = start(RESTORE)
    try:
        assert any(b"waiting for shop_a" in line for line in client.stderr)
        node1.skep(f"volume move shop_b {node1}", fails="shop_b is leased for a restore")
        client.kill()
        client.communicate()
        node1.skep(RESTORE, fails="a restore is running")
    finally:
        busy.unlink()
    eventually(texts, ["saved", "saved"])
    eventually(problems, [])


def test_a_restore_fills_nothing_if_a_volume_has_moved_since_its_plan():
    spoil_shop()
    with held(RESTORE, "tidy") as client:
        node1.skep(f"volume move shop_b {node1}")
    ends(client, 1, "has moved meanwhile")
    eventually(texts, ["spoiled", "spoiled"])
    node1.skep(RESTORE)
    assert (texts(), (path_of("shop_b", 2) / "file").read_text()) == (["saved", "saved"], "spoiled\n")


def test_a_restore_names_the_move_that_has_its_volume():
    start_service("db", "--label skep.backup=pause --mount source=rows,target=/data")
    back_up()
    source, target = (node1, node2) if "rows" in node1.skep("volume ls -q") else (node2, node1)
    with held(f"volume move rows {target}", "verify", target) as move:
        node1.skep("backup restore --volume rows --replace", fails=f"rows is leased for a move to {target}")
    ends(move, 0)


def test_only_a_failed_restore_is_abandoned_and_it_ends_with_its_volumes():
    spoil_shop()
    with held(RESTORE, "unpack-plain") as client:
        node1.skep("backup restore --abandon", fails="is still running")
        node1.restart()
    client.communicate()
    eventually(lambda: node1.skep("status", status=2), containing("Repeat it with"), within_s=60)
    node1.skep("stack rm --volumes shop")
    assert problems() == []
    deploy_shop()
