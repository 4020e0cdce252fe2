"""Counts what a node holds, so that two counts in the same state of the cluster show what has leaked between them.

A census is a Counter of (kind, name). Ids and numbers in a name become "#", so a task counts the same as its
replacement. It is taken from the kernel, containerd and the disk, and never asks skepd.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import os
import re
import shutil
import sqlite3
import tempfile
from collections import Counter
from pathlib import Path

from harness import Lost, run

# The kinds that a process holds, and that its restart therefore resets.
OF_PROCESSES = {"memory", "descriptor", "thread"}
KINDS = OF_PROCESSES | {"process", "nft", "bpf", "link", "route", "neighbour", "mount", "cgroup", "containers", "snapshots",
                        "file", "row"}
VARYING = re.compile(r"[0-9a-z]{25,}|(?<=\bsk[a-z])[0-9a-f]{8,}|[0-9a-f]{12,}|\d+")

# Each line has a kind, then a name. It leaves out the user's data in volumes, the rotated logs of running containers,
# the former logs, which stay for a week, PostgreSQL's changing processes, and bundles, which containerd removes at its next start.
LOOK = r"""
for kind in containers snapshots leases content images; do
  ctr -n k8s.io $kind ls | awk -v kind=$kind 'NR > 1 {print kind, $1}'
done
ps -eo comm= | grep -vxE 'ps|grep|sed|postgres' | sed 's/^/process /'
findmnt -rn -o TARGET | sed 's/^/mount /'
find /sys/fs/cgroup -type d -path "*/skep/$(hostname)/*" -printf 'cgroup %P\n'
find "$0/run" "$0/data" /run/containerd \
  \( -path '*/volumes/*/*' -o -name '*-json.log.*' -o -name former-logs -o -name io.containerd.runtime.v2.task \) -prune \
  -o ! -path '*/backup-cache/*' -printf 'file %p\n' -o -type f -printf 'file in backup-cache\n'
mounted=$(findmnt -rn -t nsfs -o TARGET | { grep -F "$0/" || true; })
for namespace in $(stat -Lc '%i %n' /proc/1/ns/net $mounted | awk '!seen[$1]++ {print $2}'); do  # each once
  nsenter --net=$namespace bash -eo pipefail -c '
    ip -br link | sed "s/[@ ].*//; s/^/link /"
    { ip rule; ip -4 route show table all; } | sed "s/^/route /"
    ip -4 neigh show nud permanent | sed "s/ lladdr.*//; s/^/neighbour /"
    bridge fdb | sed -n "/ dst /s/^[^ ]*/neighbour/p"
    nft -j list ruleset | sed "s/^/ruleset /"'
done
"""


def nft_objects(ruleset):
    """Elements with a timeout follow the traffic, and the kernel removes them."""
    for entry in json.loads(ruleset)["nftables"][1:]:
        [(kind, fields)] = entry.items()
        name = " ".join(fields[key] for key in ("table", "chain", "name") if key in fields)
        yield "nft", f"{kind} {name}", 1
        if "timeout" not in fields.get("flags", ()):
            yield "nft", f"element {name}", len(fields.get("elem", ()))


def machine_objects(node):
    for line in node.run("bash -eo pipefail -c", LOOK, node.folder).splitlines():
        kind, name = line.split(" ", 1)
        yield from nft_objects(name) if kind == "ruleset" else [(kind, name, 1)]


def bpf_entries(node):
    """Only the maps that skepd fills. An array has a fixed size, and an LRU table follows the traffic."""
    held = "".join(file.read_text() for file in Path(f"/proc/{node.pid()}/fdinfo").iterdir())
    ids = set(map(int, re.findall(r"map_id:\s*(\d+)", held)))
    for one in json.loads(run("bpftool", "-j", "map", "show")):
        if one["id"] in ids and one["type"] in ("hash", "lpm_trie"):
            yield "bpf", one["name"], len(json.loads(run("bpftool", "-j", "map", "dump", "id", one["id"])))


def process_objects(node):
    """What skepd, its helpers and the proxy hold. Memory is in KiB, without the pages of files, which the kernel can drop."""
    for name, pid in re.findall(r"^(?:process:)?(skep[d-]\S*|haproxy) (\d+)$", node.playground("pids"), re.M):
        status = Path(f"/proc/{pid}/status").read_text()
        yield "memory", name, sum(map(int, re.findall(r"(?:RssAnon|VmSwap):\s*(\d+)", status)))
        yield "thread", name, len(os.listdir(f"/proc/{pid}/task"))
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            yield "descriptor", f"{name} {descriptor.readlink()}", 1


def database_rows(node):
    """Reads a copy of agent.db, so that skepd meets no lock."""
    with tempfile.TemporaryDirectory() as folder:
        for file in node.folder.glob("data/agent.db*"):
            shutil.copy(file, folder)
        with contextlib.closing(sqlite3.connect(f"{folder}/agent.db")) as database:
            for [table] in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
                yield "row", table, database.execute(f"SELECT count(*) FROM {table}").fetchone()[0]


def sockets(node):
    """The addresses of the sockets in all of the node's network namespaces. Only a reader of the listing needs them."""
    return node.run("bash -c", 'for one in /proc/1/ns/net $(findmnt -rn -t nsfs -o TARGET | grep -F "$0/"); do '
                               'nsenter --net=$one ss -Htuxanpoe; done || true', node.folder)


def take(node, listing):
    """Returns the census, and writes it to the file `listing` with the full names. Call it in `eventually`."""
    try:
        found = [one for look in (process_objects, bpf_entries, machine_objects, database_rows) for one in look(node) if one[2]]
    except (FileNotFoundError, ProcessLookupError, sqlite3.DatabaseError) as error:
        raise Lost(f"{node} has changed during its census: {error}") from error
    listing.write_text("".join(f"{kind} {name}: {count}\n" for kind, name, count in sorted(found)) + sockets(node))
    census = Counter()
    for kind, name, count in found:
        census[kind, VARYING.sub("#", name.replace(f"{node.folder}/", ""))] += count
    return census


def tolerance(kind, name, before):
    """By how much a count may grow without a leak."""
    if (kind, name) == ("memory", "skepd"):
        # SQLite's cache fills up to 2 MiB. The raft log's length and the allocator's free pages vary by about as much.
        # In 80 minutes, a leak of 1 KiB for each write to the store is far above this.
        return 4096
    if kind == "memory":
        return 512 + before // 10  # glibc keeps the heap and the stacks of the busiest moment.
    if kind == "thread":
        # A driver's thread stays for ten seconds after a periodic call, and gRPC adds a few at its busiest moment.
        return {"skepd": 6, "skep-plugin-host": 2}.get(name, 0)
    if (kind, name) == ("file", "in backup-cache"):
        return 30  # restic caches about eight files for each backup, and partial ones are kept beside the complete ones.
    if (kind, name) == ("nft", "chain skep_vxlan_# closed"):
        return 1  # It closes the tunnels' ports during a boot, and then stays without rules.
    if kind == "file" and "#" not in name:
        return 1  # Some files are made at their first use. One with a fixed name can't pile up.
    return 0


def growth(before, after):
    """{(kind, name): (count before, count after)} of all that has grown by more than its tolerance."""
    return {key: (before[key], count) for key, count in after.items() if count > before[key] + tolerance(*key, before[key])}


def totals(census):
    return ", ".join(f"{kind} {sum(count for key, count in census.items() if key[0] == kind)}" for kind in sorted(KINDS))
