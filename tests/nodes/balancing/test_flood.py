"""After a million SYNs to a published port, 1 000 idle connections through it and through a virtual IP are all alive.

The SYNs have forged sources, so none is ever answered. `--syns` sends another number.

SPDX-License-Identifier: Apache-2.0
"""
import socket

import pytest

from harness import all_nodes, eventually, node1
from idle_connections import IDLE_PORT, WEB_PORT, IdleConnections
from packets import SYN, segment
from traffic import OUTSIDE, get, inside

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]


def counted(field):
    return {table["name"]: table.get(field, 0) for table in node1.api.call("POST", "/skep/v1/net/audit")[1]["tables"]}


def test_a_flood_of_syns_ends_no_idle_connection(option):
    for node in all_nodes():
        node.use_chosen_balancer()
    idle = IdleConnections(1000)
    with inside(OUTSIDE), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        for number in range(option.syns):
            source = (f"198.18.{number >> 8 & 255}.{number & 255}", 1024 + (number >> 16))
            raw.sendto(segment(source, (node1.address, IDLE_PORT), SYN), (node1.address, 0))
    assert idle.lost() == {"the port": 0, "the virtual IP": 0}, "lost connections"
    eventually(lambda: not get(node1.address, WEB_PORT).endswith("Error"), within_s=20)
    print(node1.skep("net check --flows"))
    evicted = counted("evicted")
    # The slower the sender, the more places expire in time.
    assert evicted["published ports: half-open"] > option.syns / 10, "the flood is counted"
    assert [name for name, count in evicted.items() if count and name.endswith("connections")] == [], "evicted connections"
    idle.listener.close()  # its repeated answers would keep flows alive for another minute
    eventually(lambda: not counted("used")["published ports: half-open"], within_s=150)
