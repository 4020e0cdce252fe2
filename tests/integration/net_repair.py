"""Damage done by hand to three real nodes is repaired within 10 s, and `skep net check` names it.

Each round damages every node in one way, so one repair can't hide that another kind went unnoticed. The command
is run only afterwards: the nodes must find the damage by themselves.

SPDX-License-Identifier: Apache-2.0
"""
import glob
import re
import time

from damage import KINDS, Victim
from playground import NODES, PREFIX, folder, pid_of, wait_until
from traffic import (TRIES_PER_REPLICA, converged, create, differs, expect, get, namespace_of, remove_everything, skep,
                     virtual_ip, wrong_port)

REPAIR_S = 10
ROUNDS = (
    ("neighbour deleted", "frontends flushed", "bridge down"),
    ("VXLAN deleted", "task's address deleted", "masquerading flushed"),
    ("uplink's filter removed", "fabric deleted", "overlay's port unplugged"),
    ("tunnel's nodes flushed", "forwarding entry deleted", "virtual IP deleted"),
    ("bridge deleted", "overlay's port deleted", "forwarding off"),
)


def victim_of(task):
    (overlay,) = glob.glob(f"/proc/{pid_of(task.node, 'init')}/root{folder(task.node)}/run/**/skx*", recursive=True)
    peer = next(one for one in tasks if one is not task)
    return Victim(namespace_of(task.node), overlay, task.namespace, peer.addresses["front"], vip)


def wrong_traffic():
    wanted = {one.hostname for one in tasks}
    for client in tasks:
        seen = set()
        for _ in range(TRIES_PER_REPLICA * len(tasks)):
            if seen < wanted:
                seen.add(get(vip, 80, namespace=client.namespace))
        if seen != wanted:
            return f"the virtual IP on node {client.node}: {differs(seen, wanted)}"
    return wrong_port(8080, tasks)


def wrong_state():
    return next(filter(None, (victim.state() ^ state for victim, state in zip(victims, states))), "")


def unnamed(kinds):
    shown = skep("net check", check=False)
    missing = [kind for node, kind in zip(NODES, kinds)
               if not re.search(rf"^{PREFIX}{node} .*({KINDS[kind][1]})", shown, re.M)]
    return missing and f"{missing} are not in:\n{shown}"


skep("network create -d overlay front")
create("web", "--replicas 3 --network front -p 8080:80")
tasks = sorted(converged("web"), key=lambda task: task.node)
expect("the tasks' nodes", tuple(task.node for task in tasks), NODES)
vip = virtual_ip("web", "front")
wait_until(30, "traffic", wrong_traffic)
victims = [victim_of(task) for task in tasks]
states = [victim.state() for victim in victims]
expect("differences without damage", re.findall(rf"^{PREFIX}\d .*", skep("net check"), re.M), [])

for kinds in ROUNDS:
    for victim, kind in zip(victims, kinds):
        victim.run(KINDS[kind][0])
    begun = time.monotonic()
    wait_until(REPAIR_S, f"the repair of {kinds}", lambda: wrong_state() or wrong_traffic())
    print(f"repaired, {time.monotonic() - begun:.1f} s: {', '.join(kinds)}", flush=True)
    wait_until(REPAIR_S, "the damage in `net check`", lambda: unnamed(kinds))

skep("net check")
expect("tasks", {one.id for one in converged("web")}, {one.id for one in tasks})
remove_everything()
