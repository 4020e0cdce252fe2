"""Applies random power cuts, daemon kills, partitions, scaling and updates, then checks that the networks converge.

On every node, each name, port and virtual IP must lead to exactly the running replicas. No overlay may hold a stale
address, and nothing may remain after the services are removed. One client is pinned to each node, so all nodes can
be checked. The service `lone` has its own network, which moves with it. The seed repeats the choices, not their
timing.

SPDX-License-Identifier: Apache-2.0
"""
import ipaddress
import random
import time

import pytest

from harness import PREFIX, UNDO, eventually, node1, playground
from traffic import (IMAGES, converged, create, kernel_objects, remove_everything, virtual_ip, wait_for_nodes, wrong_names,
                     wrong_port, wrong_virtual_ip)

pytestmark = pytest.mark.cluster(3)
NODES = (1, 2, 3)
POOL = ipaddress.ip_network("10.9.0.0/16")
SERVICES = {"web": ("front", 8080), "api": ("back", 8081), "lone": ("own", 8082)}  # network, published port
PAUSE_MAX_S = 3  # a lease, so that some outages are noticed and some are not
SETTLE_S = 90


def set_up():
    for (name, (network, port)), subnet in zip(SERVICES.items(), POOL.subnets(new_prefix=24)):
        node1.skep(f"network create -d overlay --subnet {subnet} {network}")
        create(name, f"--network {network} -p {port}:80 --restart-delay 1s --update-failure-action continue")
    for node in NODES:
        create(f"client{node}", f"--network front --network back --constraint node.hostname=={PREFIX}{node}")


def disturb(seconds, chance):
    broken = {}  # node: the command that repairs it
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        node, service = chance.choice(NODES), chance.choice(list(SERVICES))
        if node in broken:
            print(broken[node], node)
            playground(broken.pop(node), node)
        elif chance.random() < 0.35:
            fault = chance.choice(("crash", "kill", "cut"))
            print(fault, node)
            playground(fault, node)
            broken[node] = UNDO[fault]
        else:
            order = chance.choice(("start-first", "stop-first"))
            change = chance.choice((f"--replicas {chance.randint(1, 5)}",
                                    f"--force --image {chance.choice(IMAGES)} --update-order {order}"))
            taken = node1.skep(f"service update -d {change} {service}", check=False)  # the manager may be down
            print(service, change, "" if taken else "(not taken)")
        time.sleep(chance.uniform(0, PAUSE_MAX_S))
    for node, repair in broken.items():
        playground(repair, node)


def stale_entries(live):
    """Neighbour and forwarding entries of overlay addresses that are not in `live`. A MAC ends in its address."""
    stale = []
    for node in NODES:
        for line in kernel_objects(node):
            kind, key, *_ = line.split()
            if kind in ("neighbour", "forwarding"):
                address = ipaddress.ip_address(key if kind == "neighbour" else bytes.fromhex(key.replace(":", ""))[2:])
                if address in POOL and str(address) not in live:
                    stale.append(f"node {node}: {line}")
    return "\n".join(stale)


def wrong_network():
    clients = [converged(f"client{node}", SETTLE_S)[0] for node in NODES]
    live = {address for one in clients for address in one.addresses.values()}
    live |= {virtual_ip(f"client{node}", network) for node in NODES for network in ("front", "back")}
    for name, (network, port) in SERVICES.items():
        serving = converged(name, SETTLE_S)
        asking = [one for one in clients + serving if network in one.addresses]
        live |= {virtual_ip(name, network), *(one.addresses[network] for one in serving)}
        if wrong := (wrong_names(asking, name, network, serving) or wrong_port(port, serving)
                     or wrong_virtual_ip(asking, name, serving)):
            return wrong
    return stale_entries(live)


def test_networks_converge_after_random_faults(option, seed):
    set_up()
    eventually(wrong_network, "", within_s=SETTLE_S)
    disturb(option.seconds or 600, random.Random(seed))
    wait_for_nodes()
    eventually(wrong_network, "", within_s=SETTLE_S)
    remove_everything()
