"""Three real nodes probe each other: a closed port is named, and traffic to the dead stops without a manager.

The arguments name the steps to run. The first must be start_web or a_closed_port_is_named, which calls it.

SPDX-License-Identifier: Apache-2.0
"""
import os
import subprocess
import sys
import time

from playground import PREFIX, SKEP, engine, folder, playground, wait_until
from traffic import (address_of, converged, create, differs, expect, get, lookup, namespace_of, skep, virtual_ip,
                     wrong_port)

DEAD_S = 20  # the promise


def said(command, node=1):
    """(exit code, both outputs)"""
    done = subprocess.run([SKEP, *command.split()], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env={**os.environ, "DOCKER_HOST": f"unix://{folder(node)}/skep.sock"}, timeout=60)
    return done.returncode, done.stdout


def lacks(command, words, code=0, node=1):
    got = said(command, node)
    return "" if got[0] == code and words in got[1] else f"`{command}` gave {got}, wanted {code} and {words!r}"


def expect_words(*arguments, **options):
    expect("the output", lacks(*arguments, **options), "")


def firewall(node, rule):
    """Replaces the node's own firewall."""
    rules = f"table inet own\ndelete table inet own\ntable inet own {{ chain in {{ type filter hook input priority 0; {rule}\n}}\n}}"
    subprocess.run(["nsenter", f"--net={namespace_of(node)}", "nft", "-f", "-"], input=rules, text=True, check=True)


def cant_reach(source, target):
    return f"{PREFIX}{source} can't reach {PREFIX}{target} on UDP 4789"


def wait_for_calm():
    wait_until(15, "no trouble", lambda: "TROUBLE" in (shown := skep("node ls")) and shown)


def start_web():
    skep("network create -d overlay app")
    create("web", "--network app -p 8080:80 --replicas 3 --replicas-max-per-node 1 --stop-signal KILL")


def a_closed_port_is_named():
    skep("swarm leave", node=3)
    skep(f"node rm --force {PREFIX}3")
    firewall(3, "udp dport 4789 drop")
    join = f"swarm join --token {skep('swarm join-token -q worker').strip()} {address_of(1)}:2377"
    warning = f"WARNING: {PREFIX}3 can't reach {PREFIX}1 and other nodes on UDP 4789"
    expect_words(join, warning, node=3)
    expect("the warnings for Docker's client", engine(3).get("/info")["Warnings"], [warning])
    wait_until(10, "the manager's trouble", lambda: lacks("node ls", cant_reach(1, 3)))
    start_web()
    wait_until(10, "a waiting task", lambda: lacks("service ps --no-trunc web", "no working tunnel to other nodes on 1 node"))
    expect_words("net check", cant_reach(2, 3), code=1)
    wait_until(30, "the trace", lambda: lacks(f"net trace {PREFIX}3 8080", cant_reach(3, 2), code=1))
    firewall(3, "")
    wait_until(10, "the check", lambda: lacks("net check", "No differences on 3 nodes"))
    wait_for_calm()
    converged("web")


def a_small_mtu_is_named():
    converged("web")
    firewall(2, "udp dport 4789 meta length > 1400 drop")
    expect_words("net check", cant_reach(1, 2) + " with large packets: an MTU of 1350 works", code=1)
    wait_until(10, "the trouble", lambda: lacks("node ls", "an MTU of 1350 works"))
    firewall(2, "")
    wait_for_calm()


class Web:
    """What the tests need to know of the service when no manager can be asked."""

    def __init__(self):
        self.on = {one.node: one for one in converged("web")}
        self.vip = virtual_ip("web", "app")
        self.namespaces = {node: one.namespace for node, one in self.on.items()}

    def wrong(self, clients, serving):
        """Whether names, port and virtual IP lead the clients' nodes to exactly these nodes' replicas."""
        wanted = [self.on[node] for node in serving]
        for client in clients:
            if complaint := differs(lookup(self.on[client], "tasks.web"), {one.addresses["app"] for one in wanted}):
                return f"tasks.web on node {client}: {complaint}"
            seen = {get(self.vip, 80, namespace=self.namespaces[client]) for _ in range(20 * len(wanted))}
            if complaint := differs(seen, {one.hostname for one in wanted}):
                return f"the virtual IP on node {client}: {complaint}"
        return wrong_port(8080, wanted, clients)


def only_the_dead_are_dropped():
    """The manager's skepd and a worker's are gone, but their tasks live."""
    web = Web()
    playground("kill", 1)
    playground("kill", 3)
    playground("cut", 1)
    wait_until(DEAD_S, "the silent node dropped", lambda: web.wrong([2], [2, 3]))
    playground("cut", 2)
    wait_until(DEAD_S, "a node on its own", lambda: differs(lookup(web.on[2], "tasks.web"), {web.on[2].addresses["app"]}))
    for node in (1, 2):
        playground("heal", node)
    wait_until(DEAD_S, "all back", lambda: web.wrong([2], [1, 2, 3]))
    for node in (1, 3):
        playground("start", node)
    wait_until(60, "the check", lambda: lacks("net check", "No differences on 3 nodes"))


def the_manager_and_a_task_die():
    web = Web()
    playground("crash", 1)
    skep(f"kill {web.on[3].hostname}", node=3)
    wait_until(DEAD_S, "the dead dropped", lambda: web.wrong([2], [2]))
    wait_until(1, "the task's own node", lambda: wrong_port(8080, [web.on[2]], [3]))


for name in sys.argv[1:]:
    begun = time.monotonic()
    globals()[name]()
    print(f"ok, {time.monotonic() - begun:.1f} s: {name.replace('_', ' ')}", flush=True)
