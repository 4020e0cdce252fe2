"""PostgreSQL with 1 GB under load switches between two workers, and then loses its node again and again. SQLite follows.

Each node has a client that inserts rows through its own loopback. A switch may lose none that was acknowledged, and a promotion
only those that are newer than its copy.

SPDX-License-Identifier: Apache-2.0
"""
import random
import statistics
import time

import images
from failover import push_postgres
from harness import Repeated, eventually, node1, node2, node3
from standbys import Ledger, cut_power, needs_btrfs, places, query, standby, start_postgres, taken_at, volumes_on

pytestmark = needs_btrfs
ANSWER_S = 15
BALANCED = "SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT coalesce(sum(delta), 0) FROM pgbench_history)"
SQLITE = """import sqlite3, time
db = sqlite3.connect("/data/db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; CREATE TABLE IF NOT EXISTS rows (n INTEGER PRIMARY KEY, at, filler)")
print("found", *db.execute("PRAGMA integrity_check").fetchone(), *db.execute("SELECT count(*), coalesce(max(n), 0) FROM rows").fetchone(), flush=True)
while True:
    print("wrote", db.execute("INSERT INTO rows VALUES (NULL, ?, randomblob(4000))", (time.time(),)).lastrowid, time.time(), flush=True)
    time.sleep(0.02)
"""


def crash_and_promote(name, node):
    """Returns when the promoted copy was taken, and when the command began."""
    cut_power(node)
    shown = eventually(lambda: (one := standby(name))["CanPromote"] and one)
    began = time.monotonic()
    node1.skep("standby promote -f", name)
    return taken_at(shown), began


def test_postgres_loses_nothing_in_a_switch_and_only_what_was_shown_in_a_crash(new_cluster, option, seed):
    chance, rounds = random.Random(seed), option.rounds or 20
    new_cluster(3)
    push_postgres()
    start_postgres("db", "--label skep.standby=10s", megabytes=1000)
    clients = {node: Ledger(node) for node in (node2, node3)}
    given_up, switches, answers = set(), [], []

    def missing(node):
        acknowledged = {key: at for client in clients.values() for key, at in zip(list(client.acknowledged), client.times)}
        found = set(eventually(lambda: query(node, "SELECT key FROM ledger")))
        return {key: at for key, at in acknowledged.items() if key not in found and key not in given_up}

    with Repeated(lambda: node1.skep("exec db.1 pgbench -n -c 2 -R 100 -T 10", check=False), pause_s=0.5):
        for _ in range(rounds):
            old, new = places("db", within_s=600)
            clients[old].wait_for_rows()
            time.sleep(chance.uniform(0, 5))
            count = len(clients[new].times)
            node1.skep("standby switch db")
            clients[new].wait_for_rows()
            switches.append(clients[new].times[count] - clients[old].times[-1])
            assert not missing(new)
        for _ in range(rounds):
            old, new = places("db", within_s=600)
            clients[old].wait_for_rows()
            time.sleep(chance.uniform(0, 10))
            copied_at, began = crash_and_promote("db", old)
            eventually(lambda: query(new, "SELECT 1"), every_s=0.1)
            answers.append(time.monotonic() - began)
            lost = missing(new)
            assert min(lost.values(), default=copied_at) >= copied_at
            given_up.update(lost)
            assert query(new, BALANCED) == ["t"]
            node1.skep("exec db.1 pg_amcheck --install-missing", timeout_s=600)
            old.playground("start")
            assert places("db", within_s=600) == (new, old)
            (spare,) = volumes_on(old, "db.spare-")
            old.skep("volume rm", spare)
    for client in clients.values():
        client.over = True
    for what, seconds in ("without a commit in a switch", switches), ("from the promotion to an answer", answers):
        print(f"{what}: median {statistics.median(seconds):.1f} s, at most {max(seconds):.1f} s, n={len(seconds)}")
    assert max(answers) < ANSWER_S


def test_sqlite_does_the_same(new_cluster):
    def lines(node, word):
        return [line.split()[1:] for line in node.skep("logs", node.skep("ps -aq --filter name=lite").split()[0]).splitlines() if line.startswith(word)]

    new_cluster(3)
    images.push("notes", "lite", config={"Healthcheck": None, "User": None, "Volumes": None, "Cmd": ["python3", "/lite.py"]}, files={"/lite.py": SQLITE})
    node1.skep("service create -d --name lite --constraint node.role==worker --label skep.standby=5s --stop-signal KILL --mount source=lite,target=/data lite")
    old, new = places("lite")
    eventually(lambda: len(lines(old, "wrote")) > 200)
    node1.skep("standby switch lite")
    ((state, count, last),) = eventually(lambda: new.container("lite") and lines(new, "found"))
    assert state == "ok" and count == last and int(last) >= int(lines(old, "wrote")[-1][0])
    eventually(lambda: len(lines(new, "wrote")) > 400)
    written = lines(new, "wrote")
    copied_at, _ = crash_and_promote("lite", new)
    ((state, count, last),) = eventually(lambda: old.container("lite") and lines(old, "found"))
    assert state == "ok" and count == last and int(last) >= max(int(number) for number, at in written if float(at) < copied_at)
