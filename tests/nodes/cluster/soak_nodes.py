"""Five nodes work for 90 minutes, with a random fault every minute. No acknowledged write is lost, and nothing leaks.

A site behind HTTPS and a PostgreSQL run throughout. Users insert rows, visit the site, create configs, scale services,
and deploy, update and remove stacks with jobs. A job and a backup are scheduled for every minute. After each fault the
cluster must recover, with all acknowledged rows and configs. In the end the last backup is restored.
A volume with a standby copy and a cluster volume each get a line after each fault, and then move to the other worker.

After a ninth of the time, and at the end, the users stop and remove what they have made. The same tasks then run on the
same nodes under the same leader, and census.py counts what each node holds. A restart would hide a leak, so the skepd
of one manager and of one worker is never restarted.

`--seconds 300 --fault-every 20` makes a short run. The seed repeats the faults, but not their timing. The logs, the
cluster's objects and the censuses stay in out/soak. A playground's crash ends all processes of a node but keeps its
unflushed data: test_disk_faults.py covers the loss of that.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import itertools
import json
import math
import os
import random
import shutil
import signal
import ssl
import time
from collections import Counter

import pytest

import census
import csi
from acme import Pebble, served, visit
from chaos import TIMEOUT_S, User, three_managers, working
from failover import Client, Connection, push_postgres
from harness import BUSYBOX, HTTPD, TREE, UNDO, Engine, Lost, Repeated, eventually, node1, node2, node3, node4, node5
from sites import PROXY
from standbys import needs_btrfs, places

pytestmark = [pytest.mark.cluster(5), needs_btrfs, csi.NEEDS]
NODES = (node1, node2, node3, node4, node5)
MANAGERS = NODES[:3]
NEVER_RESTARTED = (node1, node4)
FAULTS = [*itertools.product(NODES, ("cut", "pause", "kill containerd")),
          *itertools.product((node2, node3, node5), ("crash", "kill", "shutdown"))]
SITE = "site.test"
CERTIFICATE_LIFE_S = 1800  # its last third outlasts the waits after two failed orders
LIMIT_S = 300  # for any state to come, even on a busy machine
REST_S = 35  # idle threads have ended by then, and skepd has had a whole period in which to return its free memory
CONFIGS_KEPT = 200  # enough that each config lives through a fault

# The grace period keeps the network on a node that is cut off. Its removal would take leaked entries along.
LASTING_STACK = f"""
services:
  web:
    image: {HTTPD}
    deploy: {{mode: global, labels: {{skep.https: {SITE}, skep.node-loss-grace: 1h}}}}
  db:
    image: postgres
    command: postgres -c hba_file=/etc/hba.conf -c max_wal_size=64MB -c min_wal_size=32MB
    environment: {{POSTGRES_PASSWORD: unused, PGDATABASE: postgres}}
    ports: ["5432:5432"]
    volumes: ["rows:/var/lib/postgresql/data"]
    deploy: {{labels: {{skep.backup: pause}}, placement: {{constraints: [node.hostname=={node5}]}}}}
volumes: {{rows: }}
"""
PASSING_STACK = f"""
services:
  shop:
    image: {HTTPD}
    environment: [VERSION]
    ports: ["80"]
    networks: [default, site_default]
    volumes: [/cache]
    secrets: [key]
    healthcheck: {{test: "true", interval: 3s}}
    deploy: {{replicas: 3, labels: {{skep.https: $STACK.internal}}, update_config: {{parallelism: 0, order: start-first}}}}
  job:
    image: {BUSYBOX}
    command: wget -qO- http://site_web/who
    networks: [site_default]
    deploy: {{mode: global-job}}
networks: {{site_default: {{external: true}}}}
secrets: {{key: {{environment: STACK}}}}
"""


def say(text):
    print(time.strftime("%T"), text, flush=True)  # the time of day, as in the nodes' logs


def soon(probe, *wanted):
    return eventually(probe, *wanted, within_s=LIMIT_S, every_s=1)


def query(statement):
    def ask():
        try:
            return [Connection(node1, TIMEOUT_S).query(statement)]
        except OSError as error:
            raise Lost(f"{statement}: {error}") from error
    return soon(ask)[0]


def expect_rows(keys):
    lost = sorted(keys - set(query("SELECT key FROM ledger")))
    assert not lost, f"{len(lost)} of {len(keys)} acknowledged rows are lost"


def remove(kind, prefix):
    """Removes the services or configs whose names begin so."""
    def remove_listed():
        return [node1.delete(f"/{kind}/{one['ID']}") for one in node1.get(f"/{kind}") if one["Spec"]["Name"].startswith(prefix)]
    soon(remove_listed, [])


def last_backup():
    """Waits until no backup runs, and returns the time of the last complete one."""
    return soon(lambda: not (state := node1.get("/skep/v1/backups"))["RunningOn"] and state)["LastSuccess"]


def let_lead(manager):
    """Pauses one leader after the other, until this manager wins an election."""
    def elect():
        if (leader := manager.leader()) != manager:
            with suffering(leader, "pause"):
                soon(lambda: manager.leader() != leader)
        return manager.leader()
    soon(elect, manager)


@contextlib.contextmanager
def suffering(node, fault):
    if fault == "kill containerd":
        os.kill(node.pid("containerd"), signal.SIGKILL)
        soon(lambda: node.pids("containerd"), [])
    else:
        node.playground(fault, timeout_s=LIMIT_S)
    yield
    node.playground(UNDO.get(fault, "start"), timeout_s=LIMIT_S)


class Configs:
    """Writes to the cluster's store, through any manager. A config whose request got no answer is in neither list."""

    def __init__(self):
        self.numbers, self.kept, self.removed = itertools.count(), [], []

    def write(self):
        api, name = Engine(random.choice(MANAGERS).socket, TIMEOUT_S), f"note{next(self.numbers)}"
        with contextlib.suppress(Lost):
            api.change("POST", "/configs/create", {"Name": name, "Data": "bm90ZQ=="})
            self.kept.append(name)
            if len(self.kept) > CONFIGS_KEPT:
                oldest = self.kept.pop(0)
                api.change("DELETE", f"/configs/{oldest}")
                self.removed.append(oldest)

    def check(self, manager):
        """write() may run meanwhile."""
        kept, removed = set(self.kept), set(self.removed)
        listed = {one["Spec"]["Name"] for one in soon(lambda: manager.get("/configs"))}
        assert not kept.intersection(self.kept) - listed, f"{manager} has lost configs"
        assert not removed & listed, f"{manager} has configs that were removed"


class Notebooks:
    """Two services on the workers, which only keep a file: `mirrored` with a standby copy, and `shared` on a cluster volume."""

    MOUNTS = {"mirrored": "source=mirrored --label skep.standby=10s --constraint node.role==worker",
              "shared": f"source=shared,volume-driver=csi --constraint node.hostname=={node4}"}

    def __init__(self):
        self.lines, self.node = [], node4
        for name, mount in self.MOUNTS.items():
            node1.skep(f"service create -d --name {name} --stop-signal KILL --mount target=/data,{mount} {BUSYBOX} sleep 1d")

    def check_and_write(self):
        for name in self.MOUNTS:
            assert soon(lambda: [node1.exec(f"{name}.1", "touch /data/lines; cat /data/lines")])[0].split() == self.lines, name
        self.lines.append(str(len(self.lines)))
        for name in self.MOUNTS:
            soon(lambda: node1.exec(f"{name}.1", "grep -qx $0 /data/lines || echo $0 >>/data/lines; sync /data/lines".replace("$0", self.lines[-1])), "")

    def move_to(self, node):
        if node != self.node:
            soon(lambda: node1.skep(f"service update -d --constraint-rm node.hostname=={self.node} --constraint-add node.hostname=={node} shared"))
        self.node = node
        soon(lambda: places("mirrored")[0] == node or not node1.skep("standby switch mirrored", timeout_s=LIMIT_S))
        soon(lambda: [node.container(name) for name in self.MOUNTS])


class Soak:
    def __init__(self, seed, period_s, ca, evidence):
        self.random, self.period_s, self.ca, self.evidence = random.Random(seed), period_s, ca, evidence
        self.pids = {node: node.pid() for node in NODES}
        self.configs, self.clients, self.rows_in_backup = Configs(), [], set()
        self.counts, self.serials, self.backups = Counter(), set(), set()
        self.faults = []  # those that have yet to come before any is repeated

    def set_up(self):
        node1.skep("swarm update --snapshot-interval 500")  # the log is in memory, and must be at its full length early
        node1.skep("swarm update --task-history-limit 0")  # ended tasks would keep their containers, more with each fault
        node1.skep(f"https setup --agree-tos --skip-check --private-domain internal {self.ca.flags}")
        for number in range(500):  # or a short run would take its first snapshot between the censuses, which looks like a leak
            node1.delete("/configs/" + node1.post("/configs/create", {"Name": f"filler{number}", "Data": "bm90ZQ=="})["ID"])
        push_postgres()
        for node in NODES:
            node.skep("pull -q", BUSYBOX)
        csi.start_plugin()
        self.notebooks = Notebooks()
        node1.skep("stack deploy -c - site", input=LASTING_STACK, timeout_s=LIMIT_S)
        node1.skep("backup init --password-file - --keep last=2", node1.folder / "repository", input="password\n")
        self.wait_for_recovery()

    def visit_site(self):
        try:
            self.serials.add(visit(random.choice(NODES), SITE, self.ca.root))
            self.counts["visits"] += 1
        except ssl.SSLCertVerificationError:
            raise
        except OSError:
            self.counts["failed visits"] += 1

    def use_a_stack(self):
        """A fault may fail any command, but none may hang."""
        manager, name = random.choice(MANAGERS), f"passing{self.counts['stacks'] + self.counts['failed stacks']}"
        try:
            for version in "12":
                manager.skep("stack deploy -q --timeout 2m -c -", name, input=PASSING_STACK, timeout_s=LIMIT_S,
                             env=os.environ | {"STACK": name, "VERSION": version})
            manager.skep(f"service logs {name}_job")
            manager.exec(f"{name}_shop.1", f"grep {name} /run/secrets/key")
            self.counts["stacks"] += 1
        except AssertionError as error:
            self.counts["failed stacks"] += 1
            say(f"  {name} at {manager}: {' '.join(str(error).rpartition('assert ')[0].split())[-300:]}")

        def is_removed():
            node1.skep("stack rm", name, check=False, timeout_s=LIMIT_S)
            return not any(f'"{name}_' in node1.api.text(f"/{kind}") for kind in ("secrets", "networks"))
        soon(is_removed)

    def note_backup(self):
        self.backups |= {soon(lambda: node1.get("/skep/v1/backups"))["LastSuccess"]} - {""}

    def rows(self):
        return set().union(*(client.acknowledged for client in self.clients))

    def wait_for_recovery(self):
        assert {node: node.pid() for node in NODES} == self.pids, "a skepd has ended by itself"
        soon(lambda: sorted(node1.managers().values()), ["Leader", "Reachable", "Reachable"])
        soon(node1.count_ready, len(NODES))
        soon(lambda: [len(node1.running(name)) for name in ("site_web", "site_db")], [len(NODES), 1])
        # A backup pauses the database. If it stays listed so, no later backup has its volume, even if it answers queries.
        soon(lambda: [one["Names"] for one in node5.get("/containers/json") if one["State"] == "paused"], [])
        served(SITE, self.ca.root, within_s=LIMIT_S)
        expect_rows(self.rows())

    def cause_a_fault(self):
        """Some faults are shorter than a lease. Few would hit the leader by chance, so a victim may be elected first."""
        self.faults = self.faults or self.random.sample(FAULTS, len(FAULTS))
        (node, fault), length_s = self.faults.pop(), self.random.uniform(0, self.period_s / 4)
        self.counts["faults"] += 1
        if node in MANAGERS and self.random.random() < 1 / 3:
            let_lead(node)
        say(f"{node}: {fault} for {length_s:.0f} s, while {soon(node1.leader)} leads")
        assert node.pid() == self.pids[node]
        with suffering(node, fault):
            time.sleep(length_s)
        if fault in ("crash", "kill", "shutdown"):
            self.pids[node] = node.pid()

    def check_and_report(self):
        began = time.monotonic()
        self.wait_for_recovery()
        for manager in MANAGERS:
            self.configs.check(manager)
        self.notebooks.check_and_write()
        self.notebooks.move_to(node5 if self.notebooks.node == node4 else node4)
        counts = {**self.counts, "rows": len(self.rows()), "configs": len(self.configs.kept + self.configs.removed),
                  "backups": len(self.backups), "certificates": len(self.serials),
                  **{f"KiB on {node}": node.memory_kb("RssAnon") for node in NEVER_RESTARTED}}
        say(f"  recovered in {time.monotonic() - began:.0f} s: " + ", ".join(f"{count} {what}" for what, count in counts.items()))

    @contextlib.contextmanager
    def schedules(self):
        """Afterwards the newest backup is a complete one, which must have `rows_in_backup`."""
        node1.skep("backup init --schedule", "* * * * *")
        node1.skep(f"service create --name tick --mode replicated-job --constraint node.hostname=={node4} "
                   "--label 'skep.schedule=* * * * *' --label skep.backup=live --mount source=ticks,target=/ticks",
                   BUSYBOX, "sh", "-c", "date >>/ticks/runs")
        with Repeated(self.note_backup, 10):
            yield
        self.rows_in_backup, earlier = self.rows(), last_backup()
        soon(lambda: last_backup() != earlier and node1.tasks("tick", "complete"))
        node1.skep("backup init --schedule", "0 0 29 2 *")
        self.backups.add(last_backup())
        remove("services", "tick")

    def work(self, seconds):
        """Each period has its fault at a random time, so that some hit the scheduled job and the backup."""
        began = time.monotonic()
        clients = [Client(node, interval_s=0.1, timeout_s=TIMEOUT_S) for node in NEVER_RESTARTED]
        self.clients += clients
        user = User(0, self.random.random(), MANAGERS, pause_max_s=10)
        with (self.schedules(), working([user], 1), Repeated(self.configs.write, 0.5) as writer,
              Repeated(self.visit_site, 0.2) as visitor, Repeated(self.use_a_stack, 5) as deployer):
            for period in range(math.ceil(seconds / self.period_s)):
                time.sleep(max(0, began + (period + self.random.random()) * self.period_s - time.monotonic()))
                self.cause_a_fault()
                self.check_and_report()
                for client in clients:
                    client.wait_for_rows()
                if not all(one.is_alive() for one in (user, writer, visitor, deployer)):
                    break  # the end of the block raises that thread's exception
        for client in clients:
            client.over = True
            client.join()
        self.check_and_report()

    def come_to_rest(self):
        remove("services", "chaos")
        remove("configs", "note")
        self.configs.removed += self.configs.kept
        self.configs.kept = []
        self.notebooks.move_to(node4)
        self.notebooks.check_and_write()
        let_lead(node1)
        self.wait_for_recovery()
        soon(lambda: [task for task in node1.get("/tasks") if task["Status"]["State"] != "running"], [])
        assert sorted(one["Spec"]["Name"] for one in node1.get("/services")) == ["controller", "csi", "mirrored", "shared", "site_db", "site_web", PROXY]

    def count(self, title):
        return {node: soon(lambda: census.take(node, self.evidence / f"{node}-{title}.txt")) for node in NODES}

    def count_at_rest(self, title):
        let_lead(node1)
        for manager in MANAGERS:  # after an election, a follower opens one more connection for its first write
            soon(lambda: manager.skep("swarm update --task-history-limit 0") or True)
        time.sleep(REST_S)
        counted = self.count(title)
        for node in NEVER_RESTARTED:
            say(f"{node}, {title} census: {census.totals(counted[node])}")
        return counted

    def restore(self):
        query("TRUNCATE ledger")
        node1.skep("backup check --read-data", timeout_s=LIMIT_S)
        node1.skep("backup restore --volume site_rows --replace", timeout_s=LIMIT_S)
        expect_rows(self.rows_in_backup)
        node1.exec("site_db.1", "pg_amcheck -U postgres --install-missing --heapallindexed")
        say(f"the restored backup has all {len(self.rows_in_backup)} rows from before its start")


def leaks(before, after):
    """One line for each. On the other nodes, the processes of the two censuses have different ages."""
    return [f"{node}: {kind} {name}: from {old} to {new}" for node in NODES
            for (kind, name), (old, new) in census.growth(before[node], after[node]).items()
            if node in NEVER_RESTARTED or kind not in census.OF_PROCESSES]


@pytest.fixture
def evidence(seed):
    """A folder that outlasts the playground."""
    folder = TREE / "out/soak" / time.strftime("nodes-%Y%m%d-%H%M%S")
    folder.mkdir(parents=True)
    say(f"seed {seed}; the logs will be in {folder}")
    yield folder
    for node in NODES:
        for log in node.folder.glob("*.log"):
            shutil.copy(log, folder / f"{node}-{log.name}")
        shutil.copytree(node.folder / "data/logs", folder / f"{node}-containers")
    for manager, path in itertools.product(MANAGERS, ("nodes", "services", "tasks", "configs", "skep/v1/status")):
        with contextlib.suppress(Lost):  # the failure may have left it down
            (folder / f"{manager}-{os.path.basename(path)}.json").write_text(json.dumps(manager.get(f"/{path}"), indent=1))


def test_a_long_run_loses_no_write_and_leaks_nothing(option, seed, evidence):
    seconds = option.seconds or 90 * 60
    csi.load_driver("unpublish_fences = true")
    three_managers()
    with Pebble(evidence, node4, CERTIFICATE_LIFE_S) as ca:
        soak = Soak(seed, option.fault_every, ca, evidence)
        empty = soak.count("empty")
        soak.set_up()
        soak.work(seconds / 9)
        soak.come_to_rest()
        first = soak.count_at_rest("first")
        assert not census.KINDS - {kind for kind, _ in census.growth(empty[node4], first[node4])}, "the census misses growth"
        soak.work(seconds * 8 / 9)
        soak.come_to_rest()
        # Some things are freed late, for example by the agent's sweep once a minute.
        deadline = time.monotonic() + LIMIT_S
        while (leaked := leaks(first, soak.count_at_rest("last"))) and time.monotonic() < deadline:
            say("\n  ".join(["not yet freed:", *leaked]))
        soak.restore()
    assert not leaked, "\n".join(leaked)
    ticks = node4.skep("run --rm -v ticks:/ticks", BUSYBOX, "cat", "/ticks/runs").splitlines()
    say(f"nothing has leaked; the scheduled job ran {len(ticks)} times")
    # Faults last an eighth of the time, so a good part of each kind of work must have succeeded.
    assert min(len(ticks), len(soak.backups)) >= seconds // 180
    assert soak.counts["stacks"] >= max(1, soak.counts["failed stacks"] // 2)
    assert soak.counts["visits"] > 2 * soak.counts["failed visits"]
    assert len(soak.configs.removed) > seconds / 2
