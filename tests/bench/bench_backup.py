#!/usr/bin/env python3
"""Measures `skep backup run` against the same work by hand. Each part makes its own playground, and its rounds alternate.

`second` compares a repeated backup with `tar | restic`, after one contiguous 1 % of a volume has changed. The volume is on
node 2, and the repositories are folders of node 1. They are copies of one, so they cost the same to open. By hand, tar writes
straight into restic. skep also makes a staging copy, sends it over TLS, checks it, and saves the cluster's state.

`pause` compares the pause of a PostgreSQL under pgbench with `cp` of the files that have changed since a first copy began.
The database is on node 2, and the repository is on node 3, over SFTP. Its link is throttled after the first backup. In the end
the last backup is restored. The database must be consistent, and so must a file that is written through mmap.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import os
import random
import re
import shutil
import statistics
import sys
import time
from subprocess import DEVNULL, STDOUT

from backups import PASSWORD, labelled_volume, sftp_repository
from harness import FROM_OUTSIDE, SKEP, TREE, background, eventually, node1, node2, node3, run
from measuring import isolate, machine, start_cluster, timed
from sshd import SSHD
from volume_files import path_of

sys.path.append(str(TREE / "tests/support/apps"))
import images

GOAL = "goal: at most 1.5"
MEGABYTES_PER_SCALE = 15  # of pgbench's tables
PAGE_BYTES = 4096
# Writes the number of its round into each page, in their order. So at any one moment the first pages are at most one ahead.
MMAP_WRITER = f"""
import itertools, mmap, time
with open("/data/pages", "w+b") as file:
    file.truncate(16 << 20)
    words = memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")
for number in itertools.count(1):
    for page, at in enumerate(range(0, len(words), {PAGE_BYTES // 8})):
        words[at] = number
        if page % 64 == 0:
            time.sleep(0.001)
"""
# Each transaction of pgbench adds one amount to all four.
SUMS = ("sum(abalance) from pgbench_accounts", "sum(tbalance) from pgbench_tellers", "sum(bbalance) from pgbench_branches",
        "sum(delta) from pgbench_history")


def measure_second(options):
    def back_up_after_writing(percents):
        """Fills these hundredths of the file with random bytes. Returns the seconds by hand and by skep, and skep's stored bytes."""
        size = options.megabytes * 10_000
        with open(volume / "file", "r+b") as file:
            for percent in percents:
                os.pwrite(file.fileno(), os.urandom(size), percent * size)
            os.fsync(file)
        return (timed(lambda: run("bash", "-o", "pipefail", "-c", pipeline, cwd=volume, timeout_s=None)),
                timed(lambda: node1.skep("backup run", timeout_s=None)), int(run("du", "-sb", ours).split()[0]))

    start_cluster(2)
    ours, theirs = node1.folder / "by-skep", node1.folder / "by-hand"
    volume = labelled_volume("data", node1 if options.node == 1 else node2)
    node1.skep("backup init --password-file - --schedule @yearly --keep last=1000", ours, input="secret")
    shutil.copytree(ours, theirs)
    pipeline = f"tar -c . | RESTIC_PASSWORD=secret restic -r {theirs} --cache-dir {theirs}-cache backup --stdin"
    (volume / "file").touch()
    print("an empty volume: tar | restic {:.2f} s, skep {:.2f} s".format(*back_up_after_writing([])))
    by_hand, by_skep, first = back_up_after_writing(range(100))
    print(f"first backup of {options.megabytes} MB: tar | restic {by_hand:.2f} s, skep {by_skep:.2f} s", flush=True)
    rounds = options.rounds or 5
    *seconds, stored = zip(*(back_up_after_writing([random.randrange(100)]) for _ in range(rounds)))
    by_hand, by_skep = map(statistics.median, seconds)
    print(f"the second backup stores {100 * (stored[0] / first - 1):.1f} % more (goal: under 5)")
    print(f"medians of {rounds}: tar | restic {by_hand:.2f} s, skep {by_skep:.2f} s, ratio {by_skep / by_hand:.2f} ({GOAL})", flush=True)


def serve(name, options, *command):
    node1.skep(f"service create -d --name {name} --constraint node.hostname=={node2} --stop-signal KILL {options} postgres", *command)


def start_postgres(name, options=""):
    """Its volume has its name."""
    serve(name, f"{options} -e POSTGRES_PASSWORD=unused -e PGUSER=postgres --mount source={name},target=/var/lib/postgresql/data",
          "postgres", "-c", "max_wal_size=128MB")
    eventually(lambda: node1.skep(f"exec {name}.1 pg_isready -h 127.0.0.1"), within_s=600)


def select(service, what):
    return node1.skep(f"exec {service}.1 psql -Atc", f"select {what}", timeout_s=None)


def count_transactions(service):
    return int(select(service, "count(*) from pgbench_history"))


def rounds_in(volume):
    """The number in each page of the mmap writer's file."""
    return memoryview((path_of(volume, 2) / "pages").read_bytes()).cast("Q")[::PAGE_BYTES // 8].tolist()


def throttle(rate):
    """Sets the rate of the bridge's port that leads to node 3."""
    run(*FROM_OUTSIDE, *f"tc qdisc add dev {node3} root handle 1: htb default 1".split())
    run(*FROM_OUTSIDE, *f"tc class add dev {node3} parent 1: classid 1:1 htb rate {rate}".split())


def pause_by_hand():
    """Copies the running database, and pauses it. Returns the seconds and the megabytes of a `cp` of what has changed since."""
    root, container = path_of("db", 2), node2.container("db.1")
    first, second = node2.folder / "first", node2.folder / "second"
    second.mkdir()
    began_ns = time.time_ns()
    run("sync", "-f", root, timeout_s=None)
    run("cp", "-a", root, first, check=False, timeout_s=None)  # a file may vanish meanwhile
    node2.run("ctr -n k8s.io tasks pause", container)
    changed = [file for file in root.rglob("*") if file.is_file() and file.stat().st_ctime_ns >= began_ns]
    size = sum(file.stat().st_size for file in changed)
    seconds = timed(lambda: run("cp", "--parents", "-t", second, *(file.relative_to(root) for file in changed), cwd=root, timeout_s=None))
    node2.run("ctr -n k8s.io tasks resume", container)
    for folder in first, second:
        shutil.rmtree(folder)
    return seconds, size / 1e6


def pause_by_skep():
    """Returns the seconds of the database's pause, and those of the whole backup."""
    began = time.monotonic()
    output = node1.skep("backup run", stderr=STDOUT, timeout_s=None)
    assert "no room for a staging copy" not in output, output
    return float(re.search(r"Service db was paused for ([\d.]+) s", output)[1]), time.monotonic() - began


def check_restored(transactions, mmap_round):
    """The arguments are what had been written before the last backup began."""
    for name in "db", "mapped":
        node1.skep(f"backup restore --volume {name} --as restored_{name}", timeout_s=None)
    pages = rounds_in("restored_mapped")
    assert pages == sorted(pages, reverse=True) and pages[0] - 1 <= pages[-1] >= mmap_round, f"the mapped file has {set(pages)}"
    start_postgres("restored_db")
    assert len({select("restored_db", what) for what in SUMS}) == 1, "the restored balances differ"
    assert count_transactions("restored_db") >= transactions, "the restored database lacks transactions"
    node1.skep("exec restored_db.1 pg_amcheck --install-missing --heapallindexed", timeout_s=None)
    print(f"the restored database is consistent, and has all {transactions} earlier transactions; so is the mapped file")


def measure_pause(options):
    if not (SSHD / "sbin/sshd").exists():
        sys.exit("bench: the part `pause` needs the sshd that `./dev test` unpacks")
    start_cluster(3)
    images.push("postgres", config={"Healthcheck": None, "Volumes": None})
    start_postgres("db", "--label skep.backup=pause")
    serve("mapped", "--label skep.backup=pause --mount source=mapped,target=/data", "python3", "-c", MMAP_WRITER)
    node1.skep(f"exec db.1 pgbench -i -I dtGvp -s {max(1, round(options.megabytes / MEGABYTES_PER_SCALE))}", timeout_s=None)
    root = path_of("db", 2)
    size, file_system = run("du", "-sm", root, check=False).split()[0], run("findmnt", "-no", "FSTYPE", "-T", root)
    print(f"PostgreSQL with {size} MiB on {file_system}", flush=True)
    remote, known_hosts = sftp_repository(node3)
    node1.skep("backup init --password-file - --schedule @yearly --keep last=1000 --known-hosts", known_hosts, *remote, input=PASSWORD)
    print("the first backup, idle and unthrottled: a pause of {:.2f} s in {:.0f} s".format(*pause_by_skep()), flush=True)
    throttle(options.rate)
    rounds = []
    with background(SKEP, "-H", node1.host, "exec", "db.1", "pgbench", "-n", "-c", 4, "-T", 86400, stdout=DEVNULL, stderr=DEVNULL) as load:
        eventually(lambda: count_transactions("db") > 1000, every_s=1)
        for _ in range(options.rounds or 3):
            by_hand = pause_by_hand()
            written = count_transactions("db"), min(rounds_in("mapped"))
            rounds.append((*by_hand, *pause_by_skep()))
            print("  cp {:.2f} s for {:.0f} MB; skep paused for {:.2f} s of {:.0f} s".format(*rounds[-1]), flush=True)
        assert load.poll() is None and written[1] > 0, "the load has ended"
    node1.skep("service rm db mapped")
    run(*FROM_OUTSIDE, "tc", "qdisc", "del", "dev", node3, "root")
    by_hand, _, by_skep, whole = map(statistics.median, zip(*rounds))
    print(f"medians of {len(rounds)} at {options.rate}: cp {by_hand:.2f} s, skep's pause {by_skep:.2f} s, "
          f"ratio {by_skep / by_hand:.2f} ({GOAL}); the whole backup {whole:.0f} s", flush=True)
    check_restored(*written)


PARTS = {"second": measure_second, "pause": measure_pause}

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--only", choices=PARTS)
parser.add_argument("--megabytes", type=int, default=1000)
parser.add_argument("--rounds", type=int, help="by default 5 for `second`, and 3 for `pause`")
parser.add_argument("--node", type=int, choices=(1, 2), default=2, help="second: where the volume is; 1 leaves out the tunnel")
parser.add_argument("--rate", default="20mbit", help="pause: the repository's link, as tc writes it")
arguments = parser.parse_args()
isolate()
print(machine(), flush=True)
for part, measure in PARTS.items():
    if arguments.only in (None, part):
        measure(arguments)
