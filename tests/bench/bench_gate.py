#!/usr/bin/env python3
"""Measures what the gate of `skep.standby.promote-after` costs PostgreSQL, with a client in another container.

Two databases run on one node, and one has the label. The client takes short turns with them, because a machine's speed
drifts by more than the cost. Halfway, the label goes to the other one. The client only reads, which sends the most packets.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import re
import statistics

from failover import push_postgres
from harness import eventually, node1, node2
from measuring import isolate, machine, start_cluster, wait_until_idle

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--rounds", type=int, default=150, help="of each half")
options = parser.parse_args()

isolate()
print(machine())
start_cluster(3)
push_postgres()
client = node2.skep("run -d -e PGDATABASE=postgres -e PGUSER=postgres --entrypoint sleep postgres 1d")
addresses, pids = {}, {}
for name in "one", "two":
    node1.skep(f"service create -q --name {name} --constraint node.hostname=={node2.name} "
               f"-e POSTGRES_PASSWORD=unused --label skep.standby=1h --mount source={name},target=/var/lib/postgresql/data "
               "postgres postgres -c hba_file=/etc/hba.conf", timeout_s=None)
    node1.skep(f"service update -q --constraint-rm node.hostname=={node2.name} {name}", timeout_s=None)
    shown = node2.inspect(node2.container(name))
    addresses[name], pids[name] = shown["NetworkSettings"]["Networks"]["bridge"]["IPAddress"], shown["State"]["Pid"]
    node2.skep(f"exec {client} sh -c 'until pgbench -h {addresses[name]} -i -q; do sleep 1; done'")


def ratios(gated, plain):
    for name in gated, plain:
        node1.skep("service update -d --label-add", f"skep.standby.promote-after={'10s' if name == gated else 'off'}", name)
        eventually(lambda name=name: "skep-gate" in node2.run(f"nsenter -n -t {pids[name]} nft list tables"), name == gated, within_s=300)
    wait_until_idle()
    turns = " ".join([addresses[gated], addresses[plain]] * options.rounds)
    said = node2.skep(f"exec {client} sh -ec 'for host in {turns}; do pgbench -h $host -n -S -c 4 -t 1000; done'", timeout_s=None)
    rates = [float(one) for one in re.findall(r"tps = ([\d.]+)", said)]
    return [with_gate / without for with_gate, without in zip(rates[::2], rates[1::2], strict=True)]


halves = [statistics.median(ratios("one", "two")), statistics.median(ratios("two", "one"))]
print(f"the rate with the gate, compared with none (goal 0.97): {statistics.geometric_mean(halves):.3f} "
      f"(the halves' medians: {halves[0]:.3f} and {halves[1]:.3f})")
