"""Three real nodes probe each other: a closed port is named, and traffic to the dead stops without a manager.

The arguments name the steps to run. The first must be start_web or a_closed_port_is_named, which calls it.

SPDX-License-Identifier: Apache-2.0
"""
import os
import select
import signal
import socket
import subprocess
import sys
import time

from playground import PREFIX, SKEP, engine, folder, pid_of, playground, wait_until
from traffic import (OUTSIDE, address_of, converged, create, differs, expect, get, lookup, namespace_of, skep, socket_in,
                     virtual_ip, wrong_port)

DEAD_S = 20  # the promise


def said(command, node=1):
    """(exit code, both outputs)"""
    done = subprocess.run([SKEP, *command.split()], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env={**os.environ, "DOCKER_HOST": f"unix://{folder(node)}/skep.sock"}, timeout=60)
    return done.returncode, done.stdout


def lacks(command, words, code=0, node=1):
    got = said(command, node)
    return "" if got[0] == code and words in got[1] else f"`{command}` gave {got}, wanted {code} and {words!r}"


def wait_for_words(command, words, code=0):
    wait_until(60, words, lambda: lacks(command, words, code))


def firewall(node, rule):
    """Replaces the node's own firewall."""
    rules = f"table inet own\ndelete table inet own\ntable inet own {{ chain in {{ type filter hook input priority 0; {rule}\n}}\n}}"
    subprocess.run(["nsenter", f"--net={namespace_of(node)}", "nft", "-f", "-"], input=rules, text=True, check=True)


def cant_reach(source, target):
    return f"{PREFIX}{source} can't reach {PREFIX}{target} on UDP 4789"


def wait_for_calm():
    wait_until(60, "no trouble", lambda: "TROUBLE" in (shown := skep("node ls")) and shown)


def start_web():
    skep("network create -d overlay app")
    create("web", "--network app -p 8080:80 -p 53:53/udp --replicas 3 --replicas-max-per-node 1 --stop-signal KILL")


def remove_node_3():
    """Returns the command with which it joins again."""
    skep("swarm leave", node=3)
    skep(f"node rm --force {PREFIX}3")
    return f"swarm join --token {skep('swarm join-token -q worker').strip()} {address_of(1)}:2377"


def a_closed_port_is_named():
    join = remove_node_3()
    firewall(3, "udp dport 4789 drop")
    warning = f"WARNING: {PREFIX}3 can't reach {PREFIX}1 and other nodes on UDP 4789"
    expect("the join", lacks(join, warning, node=3), "")
    expect("the warnings for Docker's client", engine(3).get("/info")["Warnings"], [warning])
    wait_for_words("node ls", cant_reach(1, 3))
    wait_for_words("node ls", warning.removeprefix("WARNING: "))
    start_web()
    wait_for_words("service ps --no-trunc web", "no working tunnel to other nodes on 1 node")
    wait_for_words("net check", cant_reach(2, 3), code=1)
    wait_for_words(f"net trace {PREFIX}3 8080", cant_reach(3, 2), code=1)
    firewall(3, "")
    wait_for_words("net check", "No differences on 3 nodes")
    wait_for_calm()
    converged("web")


def a_small_mtu_is_named():
    converged("web")
    firewall(2, "udp dport 4789 meta length > 1400 drop")
    wait_for_words("net check", cant_reach(1, 2) + " with large packets: an MTU of 1350 works", code=1)
    wait_for_words("node ls", "an MTU of 1350 works")
    firewall(2, "")
    wait_for_calm()


def a_node_joins_through_a_link_that_drops_large_packets():
    """No ICMP error tells TCP of it."""
    set_mtu = lambda mtu: subprocess.run(["nsenter", f"--net={OUTSIDE}", "ip", "link", "set", f"{PREFIX}3", "mtu", mtu], check=True)
    join = remove_node_3()
    set_mtu("1400")
    expect("the join", lacks(join, "joined", node=3), "")
    wait_for_words("net check", cant_reach(3, 1) + " with large packets: an MTU of 1350 works", code=1)
    set_mtu("1500")
    wait_for_calm()
    converged("web")


def a_reboot_is_no_closed_port():
    """The node keeps its lease for 30 s."""
    os.kill(pid_of(3, "skepd"), signal.SIGTERM)
    wait_until(30, "the end of skepd", lambda: pid_of(3, "skepd"))
    playground("cut", 3)
    wait_for_words("node ls", cant_reach(1, 3))
    code, shown = said("net check")
    expect(f"the verdict of\n{shown}\n", (code, "UNREACHABLE" in shown), (2, False))
    playground("heal", 3)
    playground("start", 3)
    wait_for_words("net check", "No differences on 3 nodes")
    wait_for_calm()


class Web:
    """What the tests need to know of the service when no manager can be asked."""

    def __init__(self):
        self.on = {one.node: one for one in converged("web")}
        self.vip = virtual_ip("web", "app")
        self.namespaces = {node: one.namespace for node, one in self.on.items()}
        wait_until(60, "all replicas in service", lambda: self.wrong([2, 3], [1, 2, 3]))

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
    wait_for_words("net check", "No differences on 3 nodes")


def the_manager_and_a_task_die():
    web = Web()
    playground("crash", 1)
    skep(f"kill {web.on[3].hostname}", node=3)
    wait_until(DEAD_S, "the dead dropped", lambda: web.wrong([2], [2]))
    wait_until(DEAD_S, "the task's own node", lambda: wrong_port(8080, [web.on[2]], [3]))
    wait_until(DEAD_S, "a warning", lambda: lacks("info", "this node reaches no leader", node=2))


def udp_clients_leave_the_dead():
    """They keep their ports, so their flows never end. busybox has no UDP server: the replicas' sockets are ours."""
    web = Web()
    servers = {node: socket_in(namespace, socket.SOCK_DGRAM) for node, namespace in web.namespaces.items()}
    for server in servers.values():
        server.bind(("0.0.0.0", 53))
    clients = [socket_in(OUTSIDE, socket.SOCK_DGRAM) for _ in range(60)]

    def ports_heard():
        """Each client sends a datagram. Returns the clients' ports, by the node that it has reached."""
        for client in clients:
            client.sendto(b"query", (address_of(2), 53))
        heard = {}
        while ready := select.select(servers.values(), [], [], 0.3)[0]:
            node = next(node for node, server in servers.items() if server is ready[0])
            heard.setdefault(node, set()).add(ready[0].recvfrom(100)[1][1])
        return heard

    wait_until(30, "clients at each replica", lambda: differs(set(ports_heard()), {1, 2, 3}))
    playground("crash", 1)
    skep(f"kill {web.on[3].hostname}", node=3)
    wait_until(2 * DEAD_S, "all clients at the survivor", lambda: differs(len(ports_heard().get(2, [])), len(clients)))


for name in sys.argv[1:]:
    begun = time.monotonic()
    globals()[name]()
    print(f"ok, {time.monotonic() - begun:.1f} s: {name.replace('_', ' ')}", flush=True)
