"""Moves PostgreSQL and its Ceph volume from node to node, as failover.py describes.

The first test gives the nodes stand-ins for `ceph` and `rbd` that only claim to fence. It must find damage, which shows
that the second test can fail.

SPDX-License-Identifier: Apache-2.0
"""
import random

import pytest

from failover import NODES, Damage, move_database, run_clients
from harness import CEPH, needs, node1

pytestmark = needs(*CEPH)
# volume-rbd also refuses an image that another node has open. So each node sees only its own clients.
WITHOUT_FENCE = """#!/bin/sh
real=/usr/bin/${0##*/}
case "$*" in
  *"blocklist add"*) ;;
  *" status "*) $real "$@" | jq --arg own "$(hostname -i):" '.watchers |= map(select(.address | startswith($own)))' ;;
  *) exec $real "$@" ;;
esac
"""


class Ceph:
    driver = "rbd"

    def __init__(self, fences):
        self.fences = fences

    def before_fault(self, *_):
        for node in () if self.fences else NODES:  # each time, since a crash undoes it
            node.run("sh -ec", 'mount -t tmpfs none $0; cd $0; echo "$1" >ceph; chmod +x ceph; ln ceph rbd',
                     "/usr/local/sbin", WITHOUT_FENCE)

    def has_mapped(self, node):
        return "rbd-fuse" in node.playground("pids")

    def export(self, copy):
        node1.run("rbd export ledger", copy)


@pytest.fixture
def clients(new_cluster):
    new_cluster(4, "--ceph")
    yield from run_clients()


def test_without_the_fence_data_is_damaged(clients, option, seed):
    with pytest.raises(Damage) as damage:
        move_database(clients, Ceph(fences=False), moves=option.rounds or 50, chance=random.Random(seed))
    print(f"without the fence, as expected: {damage.value}")


def test_with_the_fence_no_transaction_is_lost(clients, option, seed):
    move_database(clients, Ceph(fences=True), moves=option.rounds or 50, chance=random.Random(seed))
