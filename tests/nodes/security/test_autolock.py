"""Autolock on three managers: a killed manager waits for the unlock key, and its containers are unaffected.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import HTTPD, eventually, node1, node2, node3, run

pytestmark = pytest.mark.cluster(3)
ALL = (node1, node2, node3)
KEY = "SWMKEY-1-[A-Za-z0-9+/]{43}"
LOCKED = 'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.'


def log_keys(node):
    return (node.folder / "data/raft.key").read_bytes()


def certificate(node):
    return (node.folder / "data/pki/node.pem").read_text()


def is_sealed(node):
    """Whether both the log's key and the certificate's key need the unlock key."""
    return (log_keys(node).split(b"\n")[0].endswith(b"sealed")
            and re.findall("BEGIN (SKEP SEALED|PRIVATE KEY)", certificate(node)) == ["SKEP SEALED"])


def is_open(node):
    return log_keys(node).split(b"\n")[0].endswith(b"plain") and "BEGIN PRIVATE KEY" in certificate(node)


def raft_files(node):
    return [name for name in os.listdir(node.folder / "data") if name.startswith("raft")]


def state(node):
    return node.swarm()["LocalNodeState"]


def unlock(node, key, wrong_key=None):
    assert state(node) == "locked"
    if wrong_key:
        node.skep("swarm unlock", input=f"{wrong_key}\n", fails="invalid key")
    node.skep("swarm unlock", input=f"{key}\n")


def assert_no_plaintext(*keys):
    """Neither the cluster's data nor a key is readable on a disk or in a daemon's output."""
    patterns = [f"-e{text}" for text in ("a-word-of-ours", "BEGIN PRIVATE KEY", *keys)]
    for node in ALL:
        paths = [path for name in ("raft.*", "snapshots", "pki") for path in node.folder.glob(f"data/{name}")]
        assert run("grep", "-rlaF", *patterns, *paths, node.log, check=False) == ""  # a file may vanish meanwhile


def plain_keys_written(node, action):
    """The new versions of the node's certificate file that have an unencrypted key while `action` runs."""
    def read():
        with contextlib.suppress(FileNotFoundError):
            return certificate(node)

    before, seen = read(), set()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(action)
        while not running.done():
            seen.add(read())
        running.result()
    return [text for text in seen - {before, None} if "BEGIN PRIVATE KEY" in text]


def demote_node_3():
    eventually(lambda: node1.skep("node demote", node3.name))
    eventually(lambda: node3.swarm()["ControlAvailable"], False)


@pytest.fixture(scope="module", autouse=True)
def unsealed():
    """Switches autolock on. Returns each node's certificate file from before."""
    node1.skep("swarm update --dispatcher-heartbeat 30s")  # a slow restart must not move a task
    node1.promote(node2, node3)
    node1.skep(f"service create -d --name web --label purpose=a-word-of-ours --replicas 6 {HTTPD}")
    eventually(node1.count_running, 6)
    assert all(map(is_open, ALL))
    before = {node: certificate(node) for node in ALL}
    node1.skep("swarm unlock-key", fails="no unlock key is set")
    node1.skep("swarm unlock-key --rotate", fails="cannot rotate because autolock is not turned on")
    # The key is shown once the called manager has encrypted its own keys. The others follow.
    shown = node1.docker("swarm update --autolock=true")
    assert is_sealed(node1)
    assert node2.skep("swarm unlock-key -q") == re.search(KEY, shown)[0]
    # Old data keys are dropped with their entries, leaving one wrapped 36-byte key.
    eventually(lambda: all(is_sealed(node) and len(log_keys(node)) < 150 for node in ALL))
    return before


@pytest.fixture
def key():
    return node1.skep("swarm unlock-key -q")


def test_every_manager_shows_the_key_and_none_stores_it(key):
    assert f"    {key}" in node3.skep("swarm unlock-key").splitlines()
    assert node3.swarm()["Cluster"]["Spec"]["EncryptionConfig"]["AutoLockManagers"]
    assert_no_plaintext(key)
    for client in (node1.docker, node1.skep):
        client("swarm unlock", input=f"{key}\n", fails="swarm is not locked")
    assert node1.api.call("POST", "/swarm/unlock", {"UnlockKey": key})[0] == 409


def test_a_killed_manager_is_locked_until_it_gets_the_key_and_the_others_go_on(key):
    tasks, containers = node1.task_states(), node2.processes()
    assert containers
    node2.restart()
    assert (state(node2), node2.processes()) == ("locked", containers)
    assert " Swarm: locked" in node2.docker("info").splitlines()
    assert "Swarm: locked" in run("curl", "-sSI", "--unix-socket", node2.socket, "http://skep/_ping").splitlines()
    node2.docker("service ls", fails=LOCKED)
    node2.docker("swarm unlock-key", fails=LOCKED)
    node2.skep("node ls", fails=LOCKED)
    for call in (("GET", "/services"), ("GET", "/swarm/unlockkey"), ("POST", "/swarm/update?version=1", {})):
        assert node2.api.exchange(*call)[0] == 503
    node2.skep("swarm init", fails="already part of a swarm")
    node2.skep("swarm leave", fails="unlock it first or use")
    node1.skep(f"service create -d --name more --stop-signal KILL --constraint node.hostname=={node1.name} {HTTPD}")
    eventually(node1.count_running, 7)
    node3.skep("service rm more")

    wrong = "SWMKEY-1-" + "A" * 43
    node2.docker("swarm unlock", input=f"{wrong}\n", fails="swarm could not be unlocked: invalid key provided")
    for given in (wrong, "nonsense"):
        assert node2.api.call("POST", "/swarm/unlock", {"UnlockKey": given})[0] == 400
    assert state(node2) == "locked"
    daemon = node2.pid()
    node2.docker("swarm unlock", input=f"{key}\n")
    assert state(node2) == "active"
    node1.wait_for_managers(3)
    assert node2.skep("service ls --format {{.Name}}") == "web"
    eventually(node2.task_states, tasks)
    assert (node2.processes(), node2.pid()) == (containers, daemon)


@pytest.mark.endurance
def test_after_a_rotation_the_old_key_unlocks_nothing(key):
    before = {node: certificate(node) for node in ALL}
    new_key = node2.skep("swarm unlock-key --rotate -q")
    assert new_key != key and is_sealed(node2) and certificate(node2) != before[node2]
    eventually(lambda: all(is_sealed(node) and certificate(node) != before[node] for node in ALL))
    containers = [node.processes() for node in ALL]
    for node in ALL:
        node.playground("kill")
    for node in ALL:
        node.playground("start")
        unlock(node, new_key, wrong_key=key)
    node3.wait_for_managers(3)
    assert [node.processes() for node in ALL] == containers


@pytest.mark.endurance
def test_a_manager_that_missed_a_rotation_opens_with_the_old_key_and_follows(key, unsealed):
    """The manager also crashed between writing its two key files. Its log's key unlocks both."""
    node3.playground("kill")
    eventually(lambda: node1.managers()[node3.name], "Unreachable")
    new_key = node1.docker("swarm unlock-key --rotate -q")
    (node3.folder / "data/pki/node.pem").write_text(unsealed[node3])
    before = log_keys(node3)
    node3.playground("start")
    unlock(node3, key, wrong_key=new_key)
    # The log's keys change while the certificate's key is encrypted with both unlock keys.
    eventually(lambda: log_keys(node3) != before and is_sealed(node3))
    node3.restart()
    unlock(node3, new_key, wrong_key=key)
    node1.wait_for_managers(3)
    assert_no_plaintext(key, new_key)


@pytest.mark.endurance
def test_the_key_of_a_new_certificate_is_encrypted_too(key, unsealed):
    node1.skep("swarm ca --rotate")
    for node in ALL:
        assert is_sealed(node)
        assert certificate(node).partition("BEGIN CERT")[2] != unsealed[node].partition("BEGIN CERT")[2]
    assert_no_plaintext(key)


@pytest.mark.endurance
def test_a_worker_is_never_locked_and_a_promoted_one_is_at_once(key):
    assert raft_files(node3)
    demote_node_3()
    eventually(lambda: raft_files(node3), [])
    node3.restart()
    eventually(lambda: (state(node3), node1.count_ready()), ("active", 3))
    assert not plain_keys_written(node3, lambda: node1.promote(node3))
    assert (node3.folder / "data/raft.db").stat().st_size > 0 and is_sealed(node3)
    node3.restart()
    unlock(node3, key)
    node1.wait_for_managers(3)


@pytest.mark.endurance
def test_a_node_that_joins_as_a_manager_never_stores_a_plain_key():
    demote_node_3()
    node3.skep("swarm leave")
    eventually(lambda: node1.skep("node rm", node3.name))
    assert not plain_keys_written(node3, lambda: node3.join(node1, "manager"))
    assert is_sealed(node3)
    node1.wait_for_managers(3)


def test_without_autolock_no_manager_needs_a_key():
    assert node1.skep("swarm update --autolock=false").startswith("Swarm updated")
    node3.skep("swarm unlock-key", fails="no unlock key is set")
    eventually(lambda: all(map(is_open, ALL)))
    node2.restart()
    eventually(lambda: (state(node2), node1.count_ready()), ("active", 3))


@pytest.mark.endurance
def test_a_swarm_that_is_created_locked_stays_so_and_is_left_without_the_key():
    demote_node_3()
    node3.skep("swarm leave")
    key = re.search(KEY, node3.docker("swarm init --autolock --advertise-addr", node3.address))[0]
    assert is_sealed(node3)
    node3.restart()
    unlock(node3, key)
    assert node3.skep("node ls --format {{.Hostname}}") == node3.name
    eventually(node3.count_ready, 1)
    node3.skep("swarm init --force-new-cluster")
    assert is_sealed(node3)
    eventually(node3.count_ready, 1)
    node3.restart()
    assert state(node3) == "locked"
    node3.skep("swarm init --force-new-cluster", fails=LOCKED)
    node3.skep("swarm leave", fails="unlock it first or use")
    assert raft_files(node3)
    node3.skep("swarm leave --force")
    assert (state(node3), raft_files(node3)) == ("inactive", [])
