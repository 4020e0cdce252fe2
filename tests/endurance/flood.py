"""After a million SYNs to a published port, 1 000 idle connections through it and through a virtual IP are all alive.

The SYNs have forged sources, so none is ever answered. `flood.py SYNS` sends another number.

SPDX-License-Identifier: Apache-2.0
"""
import socket
import sys

from idle_connections import IDLE_PORT, WEB_PORT, IdleConnections
from lb_ebpf.packets import SYN, segment
from playground import engine, wait_until
from traffic import OUTSIDE, address_of, expect, get, inside, skep

SYNS = int(sys.argv[1]) if sys.argv[1:] else 1_000_000


def counted(member):
    return {table["name"]: table.get(member, 0) for table in engine().call("POST", "/skep/v1/net/audit")[1]["tables"]}


idle = IdleConnections(1000)
with inside(OUTSIDE), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
    for number in range(SYNS):
        source = (f"198.18.{number >> 8 & 255}.{number & 255}", 1024 + (number >> 16))
        raw.sendto(segment(source, (address_of(1), IDLE_PORT), SYN), (address_of(1), 0))
expect("lost connections", idle.lost(), {"the port": 0, "the virtual IP": 0})
wait_until(20, "a new connection", lambda: get(address_of(1), WEB_PORT).endswith("Error") and "it fails")
print(skep("net check --flows"))
evicted = counted("evicted")
# The slower the sender, the more places expire in time.
expect("the flood is counted", evicted["published ports: half-open"] > SYNS / 10, True)
expect("evicted connections", [name for name, count in evicted.items() if count and name.endswith("connections")], [])
idle.listener.close()  # its repeated answers would keep flows alive for another minute
wait_until(150, "the expiry of the half-open flows", lambda: counted("used")["published ports: half-open"])
