"""Three renewals under load, with certificates that live for five minutes. It takes about 13 minutes.

The leader is killed during the second renewal, and an entry node has no power during the third.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import itertools
import ssl
import time

import pytest

from acme import Pebble, create_site, point, served, visit
from harness import Repeated, all_nodes, eventually, needs, node1, node2, node3

pytestmark = [pytest.mark.cluster(3), needs("pebble", "uacme")]
LIFE_S = 300  # its last third must outlast the minute that follows an interrupted order
NAMES = "a.test", "b.test"
FAILOVER_S = 30


def test_no_client_sees_an_invalid_certificate(tmp_path):
    seen, failures = {name: collections.Counter() for name in NAMES}, []
    turns, off = itertools.cycle(itertools.product(all_nodes(), NAMES)), set()

    def request():
        node, name = next(turns)
        try:
            if node not in off:
                seen[name][visit(node, name, ca.root)] += 1
        except OSError as error:
            failures.append((time.monotonic(), node, error))

    def wait_for_period(number):
        eventually(lambda: [len(seen[name]) for name in NAMES], [number] * len(NAMES), within_s=LIFE_S)

    node1.promote(node2, node3)
    node1.skep("network create -d overlay sites")
    with Pebble(tmp_path, node2, LIFE_S) as ca:
        node1.skep(f"https setup --agree-tos {ca.flags}")
        for name in NAMES:
            point(name, node2.address)
        create_site(node1, "site", ",".join(NAMES))
        node1.skep("service scale site=3")
        for name in NAMES:
            served(name, ca.root)
        with Repeated(request, 0.05), Repeated(request, 0.05):
            wait_for_period(2)
            with ca.killing_in_next_order(node1.leader(), LIFE_S):
                pass  # the renewal comes by itself
            wait_for_period(3)
            off.add(node3)
            cut_at = time.monotonic()
            node3.playground("crash")
            wait_for_period(4)
            node3.playground("start")
            eventually(lambda: len(node1.running("skep-system-https")), 3)
            assert {served(name, ca.root) for name in NAMES} == set(ca.issued()[-len(NAMES):])
        print(f"{sum(one.total() for one in seen.values())} requests, {ca.orders()} orders, {len(ca.issued())} certificates;",
              "failures, in seconds after the power cut:", [(round(when - cut_at), *rest) for when, *rest in failures])
        assert sorted(ca.issued()) == sorted(serial for name in NAMES for serial in seen[name])
        assert len(ca.issued()) == 4 * len(NAMES)
        assert not [error for when, _, error in failures
                    if isinstance(error, ssl.SSLCertVerificationError) or not 0 <= when - cut_at < FAILOVER_S]
