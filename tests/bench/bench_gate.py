#!/usr/bin/env python3
"""Measures what the gate of `skep.standby.promote-after` costs PostgreSQL, with a client in another container.

The label comes and goes in turn, which restarts nothing. The client only reads, which sends the most packets.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import re
import statistics

from failover import push_postgres
from harness import eventually, node1
from measuring import isolate, machine, start_cluster, wait_until_idle
from standbys import armed

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--rounds", type=int, default=15)
parser.add_argument("--seconds", type=int, default=4, help="of each pgbench")
options = parser.parse_args()

isolate()
print(machine())
start_cluster(3)
push_postgres()
node1.skep("service create -q --name db --constraint node.role==worker --label skep.standby=1h --label skep.standby.promote-after=10s "
           "-e POSTGRES_PASSWORD=unused --mount source=db,target=/var/lib/postgresql/data postgres postgres -c hba_file=/etc/hba.conf",
           timeout_s=None)
home, _ = armed("db", within_s=300)
shown = home.inspect(home.container("db"))
PGBENCH = f"pgbench -U postgres -h {shown['NetworkSettings']['Networks']['bridge']['IPAddress']}"
client = home.skep("run -d --stop-signal KILL --entrypoint sleep postgres 1d")
eventually(lambda: home.skep(f"exec {client} {PGBENCH} -i -q") is not None)


def rate(is_gated):
    node1.skep("service update -d --label-add", f"skep.standby.promote-after={'10s' if is_gated else 'off'}", "db")
    eventually(lambda: "skep-gate" in home.run(f"nsenter -n -t {shown['State']['Pid']} nft list tables"), is_gated)
    wait_until_idle()
    return float(re.search(r"tps = ([\d.]+)", home.skep(f"exec {client} {PGBENCH} -n -S -c 4 -T {options.seconds}"))[1])


ratios = sorted(rate(True) / rate(False) for _ in range(options.rounds))
print(f"the rate with the gate, compared with none: {statistics.median(ratios):.3f} (median; from {ratios[0]:.3f} to {ratios[-1]:.3f})")
