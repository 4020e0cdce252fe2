"""The disk of a manager's raft log fails, hangs, tears and flips bits: first with one manager, then with three.

Each test checks what docs/reference/disk-failures.md promises: the manager's log messages and `info`, its recovery, and how long writes
stall. No acknowledged write may be lost, and no container may be affected. Faults in a running daemon come from
tests/support/fakes/disk, via LD_PRELOAD. Files are corrupted only after their daemon is killed.

SPDX-License-Identifier: Apache-2.0
"""
import itertools
import os
import time
from pathlib import Path

import pytest

import faulty_disk
import raft_files
from harness import (Lost, Reality, Repeated, all_nodes, containing, eventually, needs, node1, node2, node3,
                     node_numbers, service_spec)
from traffic import converged

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs(faulty_disk.LIBRARY)]
STALL_MAX_S = 8  # one election, plus slack for a slow machine
RECOVERY_S = 30
UNWRITABLE, INTACT = "the raft log can't be written", "the raft log was read again and is intact"
HANGS = "the disk of this manager does not answer"
attempted, acknowledged = [], {}  # the names of the services that `write` has made; the second has the times
log_starts = {}  # the size of each node's log when the test began


def processes():
    return [Reality(node).running() for node in node_numbers()]


@pytest.fixture(scope="module")
def first_processes():
    """Every skepd preloads the fault library, which is inactive until a fault is requested. Then a service starts."""
    node1.skep("swarm update --dispatcher-heartbeat 10s")  # a slow restart must not move a task
    faulty_disk.install()
    node1.post("/services/create", service_spec("web", 3))
    converged("web")
    return processes()


@pytest.fixture(autouse=True)
def nothing_is_lost(first_processes):
    log_starts.update({node: node.log.stat().st_size for node in all_nodes()})
    yield
    for node in all_nodes()[:len(eventually(node1.managers))]:
        names = {service["Spec"]["Name"] for service in eventually(lambda: node.get("/services"))}
        assert set(acknowledged) <= names - {"web"} <= set(attempted), node
    assert processes() == first_processes


def write(node=node1):
    """Creates a service, and returns whether that was acknowledged. A refusal ends the test, even in `eventually`."""
    attempted.append(name := f"w{len(attempted)}")
    try:
        status, answer = node.api.call("POST", "/services/create", service_spec(name, 0))
    except Lost:
        return False
    if status != 201:
        raise RuntimeError(f"{name} was refused: {answer}")
    acknowledged[name] = time.monotonic()
    return True


def wait_for_write():
    count = len(acknowledged)
    eventually(lambda: len(acknowledged) > count, within_s=STALL_MAX_S)


def logs(node, message, times=1, within_s=10):
    eventually(lambda: node.log.read_bytes()[log_starts[node]:].count(message.encode()) >= times, within_s=within_s)


def info_says(node, state, *parts, within_s=10):
    def check():
        swarm = node.swarm()
        assert swarm["LocalNodeState"] == state and all(part in swarm["Error"] for part in parts), swarm
    eventually(check, None, within_s=within_s)


def refuses_requests(node, message):
    status, answer = node.api.exchange("GET", "/services")
    assert (status, answer.decode()) == (503, containing(message))


def inject(node, line):
    """Returns the file whose removal ends the fault. It is renamed, so that the daemon never reads half a line."""
    (node.folder / "fault.new").write_text(line)
    return (node.folder / "fault.new").rename(node.folder / "fault")


def wal_of(node):
    return node.folder / "data/raft.db-wal"


def test_the_only_manager_does_not_acknowledge_a_failed_flush():
    assert write()
    inject(node1, "eio raft.db-wal")
    assert not write()
    logs(node1, INTACT, within_s=RECOVERY_S)
    eventually(write, within_s=RECOVERY_S)


def test_the_only_manager_reports_a_hanging_flush():
    fault = inject(node1, "hang raft.db")
    with Repeated(write):
        info_says(node1, "active", HANGS)
        fault.unlink()
    eventually(write, within_s=10)


def test_the_only_manager_waits_until_a_flipped_bit_is_repaired(first_processes):
    eventually(lambda: write() and raft_files.unfit_for_damage(wal_of(node1)), "")
    node1.playground("kill")
    frame = raft_files.flip_in_log(wal_of(node1))
    node1.playground("start")
    info_says(node1, "error", f"frame {frame} of {wal_of(node1)} is damaged", "--force-new-cluster")
    assert processes() == first_processes
    node1.playground("kill")
    raft_files.flip_in_log(wal_of(node1))
    node1.playground("start")
    eventually(write, within_s=RECOVERY_S)


def wait_for_healthy_managers():
    def check():
        for node in all_nodes():
            swarm = node.swarm()
            assert (swarm["LocalNodeState"], swarm["ControlAvailable"], swarm["Error"]) == ("active", True, ""), node
            assert sorted(node.managers().values()) == ["Leader", "Reachable", "Reachable"], node
    eventually(check, None, within_s=RECOVERY_S)


def others(node):
    return [other for other in all_nodes() if other != node]


@pytest.fixture(scope="module")
def promoted(first_processes):
    node1.promote(node2, node3)
    wait_for_healthy_managers()


@pytest.fixture
def victim(request, promoted):
    """A follower, unless the test asks for the leader. A user writes through the other managers until it has recovered."""
    leader = eventually(node1.leader)
    chosen = leader if getattr(request, "param", None) == "leader" else all_nodes()[leader.number % 3]
    healthy, first = itertools.cycle(others(chosen)), len(acknowledged)
    with Repeated(lambda: write(next(healthy)), 0.05):
        wait_for_write()
        yield chosen
        wait_for_healthy_managers()
        wait_for_write()
    assert max(later - earlier for earlier, later in itertools.pairwise([*acknowledged.values()][first:])) <= STALL_MAX_S


@pytest.fixture
def killed(victim):
    eventually(lambda: raft_files.unfit_for_damage(wal_of(victim)), "")
    victim.playground("kill")
    return victim


@pytest.mark.parametrize("victim", ["follower", "leader"], indirect=True)
def test_one_flush_fails(victim):
    eventually(inject(victim, "eio raft.db-wal").exists, False, within_s=10)  # the library removes a fault that it has used
    logs(victim, UNWRITABLE)
    logs(victim, "this manager steps down")
    logs(victim, INTACT, within_s=RECOVERY_S)


def test_every_write_fails_for_a_while(victim):
    fault = inject(victim, "full raft.db")
    info_says(victim, "error", UNWRITABLE, "acknowledges nothing")
    refuses_requests(victim, UNWRITABLE)
    logs(victim, "acknowledges nothing until", times=2, within_s=20)
    fault.unlink()
    logs(victim, INTACT, within_s=RECOVERY_S)


@pytest.mark.parametrize("victim", ["leader"], indirect=True)
def test_flushes_hang(victim):
    fault = inject(victim, "hang raft.db")
    eventually(lambda: others(victim)[0].leader() != victim, within_s=10)
    logs(victim, f"no longer the leader: {HANGS}")
    info_says(victim, "active", HANGS)
    wait_for_write()
    fault.unlink()
    logs(victim, "the disk of this manager answers again")


def test_managers_whose_disks_are_all_slow_elect_a_leader_and_accept_writes(promoted):
    """An election takes two flushes in a row, which is longer than the usual election timeout."""
    leader = eventually(node1.leader)
    faults = [inject(node, "slow raft.db") for node in all_nodes()]
    leader.playground("kill")
    eventually(lambda: others(leader)[0].leader() != leader and write(others(leader)[0]), within_s=2 * RECOVERY_S)
    for fault in faults:
        fault.unlink()
    for node in others(leader):  # so that the next tests have the usual timeout
        node.playground("kill")
    for node in all_nodes():
        node.playground("start")
    wait_for_healthy_managers()


def test_the_end_of_the_log_is_torn(killed):
    raft_files.tear_tail(wal_of(killed))
    killed.playground("start")


def refuses_its_log(node, message):
    """The node reports the damage and acts as a worker. Demoting and promoting makes it a manager again."""
    node.playground("start")
    info_says(node, "error", message, "will not be used again", "demote and promote", within_s=20)
    logs(node, message, within_s=5)
    assert not node.swarm()["ControlAvailable"]
    refuses_requests(node, "will not be used again")
    healthy = others(node)[0]
    eventually(lambda: healthy.state_of(node), "ready", within_s=20)
    eventually(lambda: healthy.skep("node update --role worker", node.name), within_s=20)
    eventually((node.folder / "data/raft.db").exists, False, within_s=20)
    info_says(node, "active", within_s=20)
    eventually(lambda: healthy.skep("node update --role manager", node.name), within_s=20)


def test_a_bit_flips_in_the_write_ahead_log(killed):
    frame = raft_files.flip_in_log(wal_of(killed))
    refuses_its_log(killed, f"frame {frame} of {wal_of(killed)} is damaged")


def test_a_bit_flips_in_an_entry(killed):
    killed.playground("start")  # checkpoints the write-ahead log into the database
    wait_for_healthy_managers()
    killed.playground("kill")
    index = raft_files.flip_in_entry(killed.folder / "data/raft.db")
    refuses_its_log(killed, f"raft log on disk: entry {index} can't be decrypted with its key")


def test_a_snapshot_is_left_unfinished_and_a_later_one_is_cut_short(victim):
    snapshots, fault = victim.folder / "data/snapshots", inject(victim, "hang snapshots")
    eventually(lambda: node1.skep("swarm update --snapshot-interval 20"), within_s=20)
    eventually(lambda: list(snapshots.glob("*.tmp")), within_s=30)
    victim.playground("kill")
    fault.unlink()
    unfinished = list(snapshots.glob("*.tmp"))
    victim.playground("start")
    assert unfinished and not any(map(Path.exists, unfinished))
    eventually(lambda: list(snapshots.glob("*.snapshot")), within_s=30)
    wait_for_healthy_managers()

    eventually(lambda: raft_files.unfit_for_damage(wal_of(victim)), "")
    victim.playground("kill")
    path = raft_files.current_snapshot(victim.folder / "data")
    os.truncate(path, os.path.getsize(path) // 2)
    refuses_its_log(victim, f"of the snapshot file {path} is cut short")
