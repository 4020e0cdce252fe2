"""Damage done by hand to three real nodes is repaired within 10 s, and `skep net check` names it.

Each round damages every node in one way, so one repair can't hide that another kind went unnoticed. The command
is run only afterwards: the nodes must find the damage by themselves.

SPDX-License-Identifier: Apache-2.0
"""
import glob
import re

import pytest

from damage import KINDS, Victim
from harness import PREFIX, Matching, Node, eventually, folder, needs, node1
from traffic import TRIES_PER_REPLICA, converged, create, get, namespace_of, remove_everything, virtual_ip, wrong_port

pytestmark = [pytest.mark.cluster(3), needs("bpftool"), pytest.mark.endurance]
REPAIR_S = 10
ROUNDS = (
    ("neighbour deleted", "frontends flushed", "bridge down"),
    ("VXLAN deleted", "task's address deleted", "masquerading flushed"),
    ("uplink's filter removed", "ingress tunnel deleted", "overlay's port unplugged"),
    ("tunnel's nodes flushed", "forwarding entry deleted", "virtual IP deleted"),
    ("bridge deleted", "overlay's port deleted", "forwarding off"),
)


def victim_of(task, tasks, vip):
    (overlay,) = glob.glob(f"/proc/{Node(task.node).pid('init')}/root{folder(task.node)}/run/**/skx*", recursive=True)
    peer = next(one for one in tasks if one is not task)
    return Victim(namespace_of(task.node), overlay, task.namespace, peer.addresses["front"], vip)


def wrong_traffic(tasks, vip):
    wanted = {one.hostname for one in tasks}
    for client in tasks:
        seen = set()
        for _ in range(TRIES_PER_REPLICA * len(tasks)):
            if seen < wanted:
                seen.add(get(vip, 80, namespace=client.namespace))
        if seen != wanted:
            return f"the virtual IP on node {client.node}: got {seen}, wanted {wanted}"
    return wrong_port(8080, tasks)


@pytest.fixture(scope="module")
def web():
    """Yields its tasks, one on each node, and its virtual IP. Afterwards nothing may be left of it."""
    node1.skep("network create -d overlay front")
    create("web", "--replicas 3 --network front -p 8080:80")
    tasks, vip = sorted(converged("web"), key=lambda task: task.node), virtual_ip("web", "front")
    assert [task.node for task in tasks] == [1, 2, 3]
    eventually(lambda: wrong_traffic(tasks, vip), "")
    assert re.findall(rf"^{PREFIX}\d .*", node1.skep("net check"), re.M) == [], "differences without damage"
    yield tasks, vip
    node1.skep("net check")
    assert {one.id for one in converged("web")} == {one.id for one in tasks}
    remove_everything()


@pytest.mark.parametrize("kinds", ROUNDS, ids=", ".join)
def test_damage_is_repaired_and_named(web, kinds):
    tasks, vip = web
    victims = [victim_of(task, tasks, vip) for task in tasks]
    states = [victim.state() for victim in victims]
    for victim, kind in zip(victims, kinds):
        victim.run(KINDS[kind][0])

    def wrong_state():
        return next(filter(None, (victim.state() ^ state for victim, state in zip(victims, states))), "")

    eventually(lambda: wrong_state() or wrong_traffic(tasks, vip), "", within_s=REPAIR_S)
    for task, kind in zip(tasks, kinds):
        named = Matching(f"^{PREFIX}{task.node} .*({KINDS[kind][1]})")
        eventually(lambda: node1.skep("net check", check=False), named, within_s=REPAIR_S)
