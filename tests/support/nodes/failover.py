"""Moves PostgreSQL and its cluster volume between three managers and a worker.

Each node has a client that inserts rows through the node's own loopback. So a database that the cluster has given up
still gets transactions, and what it acknowledges counts. After each move the database must have every acknowledged
row. In the end pg_amcheck and e2fsck must find nothing.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import itertools
import pathlib
import struct
import subprocess
import threading
import time

import images
from harness import DIR, UNDO, eventually, node1, node2, node3, node4
from traffic import OUTSIDE_ADDRESS, replicas, socket_in, wait_for_nodes

NODES = (node1, node2, node3, node4)
MANAGERS = NODES[:3]
FAULTS = ("cut from the managers", "crash", "cut", "pause", "drain")
LIMIT_S = 240
INSERT_INTERVAL_S = 0.03
ROWS_BETWEEN_STEPS = 20

ONLY_STORAGE = f"""table ip only_storage {{
  chain in {{ type filter hook input priority -500; iifname eth0 ip saddr != {OUTSIDE_ADDRESS} drop; }}
  chain out {{ type filter hook output priority -500; oifname eth0 ip daddr != {OUTSIDE_ADDRESS} drop; }}
}}"""


class Damage(Exception):
    """Data is lost or corrupt."""


class Connection:
    """A session with the PostgreSQL of one node. Any error, also of a statement, is an OSError."""

    def __init__(self, node, timeout_s=LIMIT_S):
        with socket_in(node.namespace) as client:
            client.connect(("127.0.0.1", 5432))
            client.settimeout(timeout_s)  # an acknowledgement counts even if it comes after a pause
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

    def __init__(self, node, interval_s=INSERT_INTERVAL_S, timeout_s=LIMIT_S):
        super().__init__(daemon=True)
        self.node, self.acknowledged, self.error = node, [], None
        self.interval_s, self.timeout_s, self.over = interval_s, timeout_s, False
        self.start()

    def run(self):
        keys = (f"{self.node}-{self.name}-{number}" for number in itertools.count())
        while not self.over:
            try:
                connection = Connection(self.node, self.timeout_s)
                while not self.over:
                    key = next(keys)
                    connection.query(f"INSERT INTO ledger VALUES ('{key}', repeat('x', 200))")
                    self.acknowledge(key)
                    time.sleep(self.interval_s)
            except OSError as error:
                self.error = error
                time.sleep(0.2)

    def acknowledge(self, key):
        self.acknowledged.append(key)

    def wait_for_rows(self):
        goal = len(self.acknowledged) + ROWS_BETWEEN_STEPS
        eventually(lambda: len(self.acknowledged) >= goal, within_s=LIMIT_S)


def change_leader():
    old = eventually(node1.leader, within_s=LIMIT_S)
    old.playground("kill")
    eventually(lambda: MANAGERS[old.number % 3].leader() != old, within_s=LIMIT_S)
    old.playground("start")


@contextlib.contextmanager
def suffering(node, fault):
    if fault == "drain":
        node1.set_availability(node, "drain", within_s=LIMIT_S)
        yield
        node1.set_availability(node, "pause", within_s=LIMIT_S)
    elif fault == "cut from the managers":
        node.run("nft", ONLY_STORAGE)
        yield
        node.run("nft", "delete table ip only_storage")
    else:
        node.playground(fault)
        yield
        node.playground(UNDO[fault])


def push_postgres():
    """Pushes an image whose database has the clients' table. With `-c hba_file=/etc/hba.conf` it asks for no password."""
    images.push("postgres", config={"Healthcheck": None}, files={
        "/etc/hba.conf": "local all all trust\nhost all all all trust\n",
        "/docker-entrypoint-initdb.d/ledger.sql": "CREATE TABLE ledger (key text PRIMARY KEY, filler text);\n"})


def deploy(node, driver):
    push_postgres()
    for one in NODES:
        one.skep("pull -q postgres")
        node1.set_availability(one, "active" if one == node else "pause", within_s=LIMIT_S)
    node1.skep(f"volume create --driver {driver} --scope single --sharing none --required-bytes 256M ledger")
    node1.skep("service create -d --name db --network host --label skep.node-loss-grace=1s --restart-delay 1s "
               "-e POSTGRES_PASSWORD=unused -e PGDATABASE=postgres --mount type=cluster,source=ledger,target=/var/lib/postgresql/data "
               "postgres postgres -c hba_file=/etc/hba.conf -c max_wal_size=64MB -c min_wal_size=32MB")


def check_rows(clients, node):
    """Returns how many transactions have been acknowledged."""
    acknowledged = set().union(*(client.acknowledged for client in clients.values()))
    if lost := acknowledged - set(Connection(node).query("SELECT key FROM ledger")):
        raise Damage(f"{len(lost)} of {len(acknowledged)} acknowledged transactions are lost")
    return len(acknowledged)


def check_disk(storage):
    if (found := replicas("db")[0].shell("pg_amcheck -U postgres --install-missing --heapallindexed 2>&1; echo $?")) != "0":
        raise Damage(f"pg_amcheck: {found}")
    node1.skep("service rm db")
    eventually(lambda: not node1.skep(
        "volume inspect ledger -f", "{{range .ClusterVolume.PublishStatus}}{{.State}} {{end}}"), within_s=LIMIT_S)
    copy = pathlib.Path(DIR, "scratch.image")
    storage.export(copy)
    done = subprocess.run(["e2fsck", "-fn", copy], text=True, capture_output=True)
    copy.unlink()
    if done.returncode != 0:
        raise Damage(f"e2fsck: {done.stdout}{done.stderr}")
    print("e2fsck:", done.stdout.splitlines()[-1].partition(": ")[2])


def move_database(clients, storage, moves, chance):
    """`storage` has the name of its `driver`, and the methods before_fault(), has_mapped() and export()."""
    old = NODES[-1]
    deploy(old, storage.driver)
    faults = itertools.chain(FAULTS, *(chance.sample(FAULTS, len(FAULTS)) for _ in range(moves)))
    for move, fault in zip(range(1, moves + 1), faults):
        clients[old].wait_for_rows()
        # Only one node is active, so the test chooses where the database goes.
        new = chance.choice([node for node in NODES if node != old])
        node1.set_availability(new, "active", within_s=LIMIT_S)
        node1.set_availability(old, "pause", within_s=LIMIT_S)
        # The leader changes during the move if the quorum allows it, and else after every second move.
        election = "during" if fault == "drain" or old not in MANAGERS else "after" if move % 2 else None
        storage.before_fault(old, fault)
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
        eventually(lambda: not storage.has_mapped(old), within_s=LIMIT_S)
        clients[new].wait_for_rows()
        print(f"move {move}: {old} to {new} in {took_s:.0f} s ({fault}{f'; new leader {election} it' if election else ''}); "
              f"all {check_rows(clients, new)} transactions are there")
        old = new
    check_disk(storage)


def run_clients():
    """The body of a fixture: promotes two nodes, and yields each node's client."""
    node1.promote(node2, node3)
    started = {node: Client(node) for node in NODES}
    yield started
    for client in started.values():
        client.over = True  # or it would write to the next test's database
    for node in MANAGERS[:2]:  # to explain a failure; one of them may be down
        print(node.skep("service ps --no-trunc db", check=False), node.skep("volume inspect ledger", check=False))
