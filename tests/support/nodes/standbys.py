"""Shared by the tests and the benchmark of standby copies: their states, a power cut of a pool, and PostgreSQL.

SPDX-License-Identifier: Apache-2.0
"""
import datetime
import fcntl
import os
import pathlib
import struct
import time

import pytest

from failover import Client, Connection
from harness import BUSYBOX, all_nodes, eventually, needs, node1

HAS_BTRFS = "btrfs" in pathlib.Path("/proc/filesystems").read_text()
needs_btrfs = needs("mkfs.btrfs", "/dev/loop-control") if HAS_BTRFS else pytest.mark.skip(reason="it needs btrfs in the kernel")
LOOP_SET_STATUS64, LOOP_GET_STATUS64 = 0x4C04, 0x4C05
PGBENCH_MB_PER_SCALE = 15


def standby(name, manager=node1):
    """The entry of GET /skep/v1/standbys for the service `name`."""
    found = [one for one in manager.get("/skep/v1/standbys") if name in one["Services"]]
    assert len(found) == 1
    return found[0]


def node_named(hostname):
    return next(node for node in all_nodes() if node.name == hostname)


def places(name, manager=node1, **deadline):
    """Waits until the service's standby is well, and returns the nodes of the live volume and of the copy."""
    def look():
        one = standby(name, manager)
        assert one["State"] == "ok" and not one["Others"] + one["Losers"] and not one["Failure"], one
        assert manager.state_of(node_named(one["Copy"]["Hostname"])) == "ready"
        return node_named(one["Hostname"]), node_named(one["Copy"]["Hostname"])
    return eventually(look, **deadline)


def armed(name, **deadline):
    """Like places(), once the service would be promoted without a person."""
    found = places(name, **deadline)
    eventually(lambda: [standby(name)[key] for key in ("Auto", "Problem")], ["armed", ""], **deadline)
    return found


def other_than(*nodes):
    return next(one for one in all_nodes() if one not in nodes)


def taken_at(entry):
    """The Unix time of the copy that an entry of standby() names."""
    seconds, _, fraction = entry["Copy"]["TakenAt"].rstrip("Z").partition(".")
    return datetime.datetime.fromisoformat(seconds + "+00:00").timestamp() + float("0." + fraction)


def await_copy(name, **deadline):
    """Waits until the standby has all that was written before the call."""
    def has_arrived():
        one = standby(name)
        assert one["Copy"] and taken_at(one) > began, one["Problem"]
        return True

    began = time.time()
    eventually(has_arrived, **deadline)


def serve(name, options="--label skep.standby=5s", volumes=("data",)):
    """Starts a service that only sleeps, on a worker. Its volume NAME_data is at /data."""
    mounts = " ".join(f"--mount source={name}_{one},target=/{one}" for one in volumes)
    node1.skep(f"service create -d --name {name} --constraint node.role==worker --stop-signal KILL {mounts} {options} {BUSYBOX} sleep 1d")
    inside(name, "true")


def inside(name, script):
    """Runs a script in the service's task, once that runs."""
    eventually(lambda: len(node1.running(name)), 1)
    eventually(lambda: node1.skep(f"exec {name}.1 true"), "")
    return node1.skep(f"exec {name}.1 sh -ec", script)


def read_volume(node, volume, script):
    return node.skep(f"run --rm -v {volume}:/data:ro {BUSYBOX} sh -ec", script)


def volumes_on(node, prefix):
    return sorted(name for name in node.skep("volume ls -q").split() if name.startswith(prefix))


def pool_of(node):
    return node.folder / "data/plugins/volume-btrfs/pool.img"


def cut_power(node):
    """Like the playground's crash, but the node's pool also loses what hasn't reached its disk."""
    for block in pathlib.Path("/sys/block").glob("loop*/loop"):
        try:
            device = open(f"/dev/{block.parent.name}", "rb")
        except OSError:  # another test has just detached it
            continue
        with device:
            status = bytearray(232)
            try:
                fcntl.ioctl(device, LOOP_GET_STATUS64, status)
            except OSError:
                continue
            own = pool_of(node).exists() and os.stat(pool_of(node))
            if own and struct.unpack_from("QQ", status) == (own.st_dev, own.st_ino):
                struct.pack_into("Q", status, 32, 4096)  # the device's size, so that all later writes fail
                fcntl.ioctl(device, LOOP_SET_STATUS64, status)
    node.playground("crash")


class Ledger(Client):
    """A client that also knows when each row was acknowledged."""

    def __init__(self, node):
        self.times = []
        super().__init__(node, timeout_s=20)

    def acknowledge(self, key):
        self.times.append(time.time())
        super().acknowledge(key)


def start_postgres(name, options, megabytes):
    """Starts it on the network of a worker, with pgbench's tables of that size. Requires failover.push_postgres()."""
    node1.skep(f"service create -d --name {name} --network host --constraint node.role==worker --restart-delay 1s {options} "
               f"-e POSTGRES_PASSWORD=unused -e PGDATABASE=postgres -e PGUSER=postgres --mount source={name},target=/var/lib/postgresql/data "
               "postgres postgres -c hba_file=/etc/hba.conf -c max_wal_size=128MB")
    eventually(lambda: node1.skep(f"exec {name}.1 pg_isready -h 127.0.0.1"), within_s=300)
    node1.skep(f"exec {name}.1 pgbench -i -q -I dtGp -s {-(-megabytes // PGBENCH_MB_PER_SCALE)}", timeout_s=None)


def query(node, statement):
    try:
        return Connection(node).query(statement)
    except OSError as error:
        raise AssertionError(error) from error
