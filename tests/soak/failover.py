"""Moves PostgreSQL and its Ceph volume between three managers and a worker: failover.py fenced|unfenced MOVES SEED.

Each node has a client that inserts rows through the node's own loopback. So a database that the cluster has given up
still gets transactions, and what it acknowledges counts. After each move the database must have every acknowledged
row. In the end pg_amcheck and e2fsck must find nothing.

"unfenced" gives the nodes stand-ins for `ceph` and `rbd` that only claim to fence. That run passes if it finds damage.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import itertools
import pathlib
import random
import struct
import subprocess
import sys
import threading
import time

import images
from playground import DIR, NODES, PREFIX, Lost, engine, playground, wait_until
from traffic import OUTSIDE_ADDRESS, differs, namespace_of, replicas, skep, socket_in, wait_for_nodes

MANAGERS = (1, 2, 3)
FAULTS = ("cut from the managers", "crash", "cut", "pause", "drain")
UNDO = {"crash": "start", "cut": "heal", "pause": "resume"}
LIMIT_S = 240
INSERT_INTERVAL_S = 0.03
ROWS_BETWEEN_STEPS = 20

ONLY_CEPH = f"""table ip only_ceph {{
  chain in {{ type filter hook input priority -500; iifname eth0 ip saddr != {OUTSIDE_ADDRESS} drop; }}
  chain out {{ type filter hook output priority -500; oifname eth0 ip daddr != {OUTSIDE_ADDRESS} drop; }}
}}"""
# volume-rbd also refuses an image that another node has open. So each node sees only its own clients.
WITHOUT_FENCE = """#!/bin/sh
real=/usr/bin/${0##*/}
case "$*" in
  *"blocklist add"*) ;;
  *" status "*) $real "$@" | jq --arg own "$(hostname -i):" '.watchers |= map(select(.address | startswith($own)))' ;;
  *) exec $real "$@" ;;
esac
"""


class Damage(Exception):
    """Data is lost or corrupt."""


def on(node, *command):
    return playground("exec", node, "--", *command)


class Connection:
    """A session with the PostgreSQL of one node. Any error, also of a statement, is an OSError."""

    def __init__(self, node):
        with socket_in(namespace_of(node)) as client:
            client.connect(("127.0.0.1", 5432))
            client.settimeout(LIMIT_S)  # an acknowledgement counts even if it comes after a pause
            self.stream = client.makefile("rwb")
        self.exchange(b"", struct.pack("!HH", 3, 0) + b"user\0postgres\0\0")

    def query(self, statement):
        """Returns the values of the only column, once the transaction is committed."""
        return self.exchange(b"Q", statement.encode() + b"\0")

    def exchange(self, kind, body):
        self.stream.write(kind + struct.pack("!I", len(body) + 4) + body)
        self.stream.flush()
        values = []
        while len(head := self.stream.read(5)) == 5:
            kind, size = struct.unpack("!cI", head)
            body = self.stream.read(size - 4)
            if kind == b"Z":
                return values
            if kind == b"E":
                raise OSError(body.replace(b"\0", b" ").decode())
            if kind == b"D":
                values.append(body[6:].decode())
        raise OSError("the connection was closed")


class Client(threading.Thread):
    """Inserts rows whenever its node has a database."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.acknowledged, self.error = node, [], None
        self.start()

    def run(self):
        keys = (f"{self.node}-{number}" for number in itertools.count())
        while True:
            try:
                connection = Connection(self.node)
                for key in keys:
                    connection.query(f"INSERT INTO ledger VALUES ('{key}', repeat('x', 200))")
                    self.acknowledged.append(key)
                    time.sleep(INSERT_INTERVAL_S)
            except OSError as error:
                self.error = error
                time.sleep(0.2)

    def wait_for_rows(self):
        goal = len(self.acknowledged) + ROWS_BETWEEN_STEPS
        wait_until(LIMIT_S, f"transactions on node {self.node}",
                   lambda: len(self.acknowledged) < goal and f"last error: {self.error}")


def leader(asked):
    """The leader's number, or 0 during an election."""
    with contextlib.suppress(Lost):
        for node in engine(asked).get("/nodes"):
            if (node.get("ManagerStatus") or {}).get("Leader"):
                return int(node["Description"]["Hostname"].removeprefix(PREFIX))
    return 0


def change_leader():
    old = leader(1) or 1
    playground("kill", old)
    wait_until(LIMIT_S, "a new leader", lambda: leader(old % len(MANAGERS) + 1) in (0, old) and "there is none")
    playground("start", old)


def set_availability(node, availability):
    """Tries again if an election or a change of the node comes between."""
    wait_until(LIMIT_S, f"availability {availability}", lambda: differs(
        skep(f"node update --availability {availability} {PREFIX}{node}", check=False), f"{PREFIX}{node}\n"))


@contextlib.contextmanager
def suffering(node, fault):
    if fault == "drain":
        set_availability(node, "drain")
        yield
        set_availability(node, "pause")
    elif fault == "cut from the managers":
        on(node, "nft", ONLY_CEPH)
        yield
        on(node, "nft", "delete table ip only_ceph")
    else:
        playground(fault, node)
        yield
        playground(UNDO[fault], node)


def remove_fence():
    for node in NODES:
        on(node, "sh", "-ec", 'mount -t tmpfs none $0; cd $0; echo "$1" >ceph; chmod +x ceph; ln ceph rbd', "/usr/local/sbin",
           WITHOUT_FENCE)


def deploy(node):
    images.push("postgres", config={"Healthcheck": None}, files={
        "/etc/hba.conf": "local all all trust\nhost all all 127.0.0.1/32 trust\n",
        "/docker-entrypoint-initdb.d/ledger.sql": "CREATE TABLE ledger (key text PRIMARY KEY, filler text);\n"})
    for one in NODES:
        skep("pull -q postgres", node=one)
        set_availability(one, "active" if one == node else "pause")
    skep("volume create --driver rbd --scope single --sharing none --required-bytes 256M ledger")
    skep("service create -d --name db --network host --label skep.node-loss-grace=1s --restart-delay 1s "
         "-e POSTGRES_PASSWORD=unused -e PGDATABASE=postgres --mount type=cluster,source=ledger,target=/var/lib/postgresql/data "
         "postgres postgres -c hba_file=/etc/hba.conf -c max_wal_size=64MB -c min_wal_size=32MB")


def check_rows(clients, node):
    """Returns how many transactions have been acknowledged."""
    acknowledged = set().union(*(client.acknowledged for client in clients.values()))
    if lost := acknowledged - set(Connection(node).query("SELECT key FROM ledger")):
        raise Damage(f"{len(lost)} of {len(acknowledged)} acknowledged transactions are lost")
    return len(acknowledged)


def check_disk():
    if (found := replicas("db")[0].shell("pg_amcheck -U postgres --install-missing --heapallindexed 2>&1; echo $?")) != "0":
        raise Damage(f"pg_amcheck: {found}")
    skep("service rm db")
    wait_until(LIMIT_S, "an unused volume", lambda: skep(
        "volume inspect ledger -f", "{{range .ClusterVolume.PublishStatus}}{{.State}} {{end}}").strip())
    copy = pathlib.Path(DIR, "scratch.image")
    on(1, "rbd", "export", "ledger", copy)
    done = subprocess.run(["e2fsck", "-fn", copy], text=True, capture_output=True)
    copy.unlink()
    if done.returncode != 0:
        raise Damage(f"e2fsck: {done.stdout}{done.stderr}")
    print("e2fsck:", done.stdout.splitlines()[-1].partition(": ")[2])


def run(fenced, moves, chance):
    old = NODES[-1]
    deploy(old)
    clients = {node: Client(node) for node in NODES}
    faults = itertools.chain(FAULTS, *(chance.sample(FAULTS, len(FAULTS)) for _ in range(moves)))
    for move, fault in zip(range(1, moves + 1), faults):
        if not fenced:
            remove_fence()  # each time, since a crash undoes it
        clients[old].wait_for_rows()
        # Only one node is active, so the test chooses where the database goes.
        new = chance.choice([node for node in NODES if node != old])
        set_availability(new, "active")
        set_availability(old, "pause")
        # The leader changes during the move if the quorum allows it, and else after every second move.
        election = "during" if fault == "drain" or old not in MANAGERS else "after" if move % 2 else None
        began = time.monotonic()
        with suffering(old, fault):
            if election == "during":
                time.sleep(chance.uniform(0, 1 if fault == "drain" else 6))
                change_leader()
            clients[new].wait_for_rows()
            took_s = time.monotonic() - began
            check_rows(clients, new)
        wait_for_nodes()
        if election == "after":
            change_leader()
            wait_for_nodes()
        wait_until(LIMIT_S, f"node {old} drops its mapping", lambda: "rbd-fuse" in playground("pids", old) and "it is there")
        clients[new].wait_for_rows()
        print(f"move {move}: node {old} to {new} in {took_s:.0f} s ({fault}{f'; new leader {election} it' if election else ''}); "
              f"all {check_rows(clients, new)} transactions are there")
        old = new
    check_disk()


def main(mode, moves, seed):
    fenced = mode == "fenced"
    try:
        run(fenced, int(moves), random.Random(seed))
    except Damage as damage:
        if fenced:
            sys.exit(f"FAIL: {damage}")
        print(f"without the fence, as expected: {damage}")
    except (SystemExit, AssertionError):
        for node in MANAGERS[:2]:  # one may be down
            print(skep("service ps --no-trunc db", node=node, check=False), skep("volume inspect ledger", node=node, check=False))
        raise
    else:
        if not fenced:
            sys.exit("FAIL: nothing was damaged without the fence, so this test proves nothing")
        print(f"with the fence: {moves} moves, no transaction lost, and the file system is clean")


if __name__ == "__main__":
    main(*sys.argv[1:])
