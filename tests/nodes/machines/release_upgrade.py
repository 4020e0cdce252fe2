"""Upgrades three managers and a worker to the next version, node by node, under load.

The next version is skepd-next, which has an invented feature level. The users come from
chaos.py. They call managers of any version, and their acknowledged state is finally compared with the machines.

In the first round the new daemons load the old drivers. In the second they restart with the new ones. An untouched
service must keep its processes throughout, and no connection or request through a published port or a virtual IP may fail.

The feature level rises when the last manager is upgraded. Only then can a service get the label next-level,
and an old node can no longer become a manager. So the worker is upgraded last.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import shutil
import socket
import threading
import time

import pytest

from chaos import User, machines_match, three_managers, working
from harness import (BIN, DIR, PLUGINS, Lost, all_nodes, container_id, eventually, node1, node2, node3, node4, run,
                     service_spec)
from idle_connections import SERVICES, IdleConnections
from traffic import OUTSIDE, Load, socket_in, virtual_ip

pytestmark = pytest.mark.cluster(4)
LABEL = "next-level"
STEADY = 4  # replicas of the service that is left alone
MIXED_S = 3  # load time for each mix of versions
USER_PAUSE_MAX_S = 4  # faster users ask for more containers than two cores can start


def install(paths, folder):
    """Replaces the files as a package does: a running process keeps its old file until it restarts."""
    for path in paths:
        target = os.path.join(DIR, folder, os.path.basename(path).removesuffix("-next"))
        shutil.copy(path, target + ".new")
        os.replace(target + ".new", target)


def steady_processes():
    """{container: its process} of the untouched service; incomplete while it starts."""
    wanted = {container_id(task["ID"]) for task in node1.running("steady")}
    return {container: pid for node in all_nodes() for container, pid, _ in node.processes() if container in wanted}


def greet_clients(server):
    server.settimeout(None)
    while server.type == socket.SOCK_DGRAM:
        server.sendto(b"!", server.recvfrom(1)[1])
    server.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 60)  # a silent client delays no other
    server.listen(1024)
    while True:
        with contextlib.suppress(OSError), server.accept()[0] as client:
            client.recv(1)
            client.send(b"!")


def missing_greeting(namespace, kind, target):
    try:
        with socket_in(namespace, kind) as client:
            client.connect(target)
            client.send(b"?")
            return "" if client.recv(1) == b"!" else "no answer"
    except OSError as error:
        return str(error)


class Traffic(contextlib.ExitStack):
    """Idle connections and new flows to a task on node 2: through each node's published ports, and its virtual IP.

    The servers are sockets of this process. The image's web server has too short a queue for a busy machine.
    """

    PORT = 8092
    RATE = 10  # of each load, in requests a second

    def __init__(self):
        super().__init__()
        self.idle = IdleConnections(20)
        node1.skep(f"service update -d --publish-add {self.PORT}:82 --publish-add {self.PORT}:82/udp {SERVICES[0]}")
        ways = {"the port": (OUTSIDE, [(node.address, self.PORT) for node in all_nodes()]),
                "the virtual IP": (self.idle.client.namespace, [(virtual_ip(SERVICES[0], "idle"), 82)])}
        self.loads = {}
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            server = socket_in(self.idle.server.namespace, kind)
            server.bind(("", 82))
            threading.Thread(target=greet_clients, args=[server], daemon=True).start()
            for name, (namespace, targets) in ways.items():
                for target in targets:
                    eventually(lambda: missing_greeting(namespace, kind, target), "", within_s=30)
                load = Load(namespace, kind, targets, b"?", b"!".__eq__, self.RATE)
                self.loads[f"{name} ({kind.name})"] = self.enter_context(load)

    def check(self, when):
        assert self.idle.lost() == dict.fromkeys(self.idle.pairs, 0), f"lost idle connections {when}"
        for name, load in self.loads.items():
            load.wait_for(self.RATE)
            assert load.failures[:5] == [], f"failures of {name} {when}"


def restart(node, traffic):
    """Stops gracefully, as a package upgrade does, so the cluster waits for the node."""
    node.stop_skepd()
    node.playground("start")
    eventually(lambda: node.get("/version")["Version"], run(BIN / "skepd-next", "--version").split()[-1], within_s=90)
    if node != node4:
        asked = node2 if node == node1 else node1
        eventually(lambda: asked.managers().get(node.name) in ("Leader", "Reachable"), within_s=90)
    time.sleep(MIXED_S)
    traffic.check(f"after the restart of {node}")


def new_feature_is_accepted():
    """Requests a label that the old version doesn't know, and new tasks. Only a refusal that names the label counts."""
    def attempt():
        service = node1.get("/services/changed")
        spec = service["Spec"] | {"Labels": {LABEL: "yes"}}
        spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["UPGRADED=yes"]
        status, answer = node1.api.exchange("POST", f"/services/changed/update?version={service['Version']['Index']}", spec)
        assert status == 200 or LABEL.encode() in answer  # a leader may be missing for a moment
        return status
    return eventually(attempt, within_s=20) == 200


def promote_worker():
    with node1.editing(f"/nodes/{node4.swarm()['NodeID']}") as spec:
        spec["Role"] = "manager"


def test_an_upgrade_loses_no_request_and_no_process():
    managers, services = three_managers(), {"steady": STEADY, "changed": 1}
    for name, replicas in services.items():
        node1.post("/services/create", service_spec(name, replicas))
    eventually(lambda: len(steady_processes()), STEADY)
    steady = steady_processes()
    users = [User(number, "upgrade", managers, pause_max_s=USER_PAUSE_MAX_S) for number in range(3)]
    with Traffic() as traffic, working(users, acknowledged_min=10) as promised:
        install([BIN / name for name in ("skepd-next", "skep-dns", "skep-plugin-host", "skep-ports", "skep-socket")], "bin")
        for node in (node1, node2):
            restart(node, traffic)
            assert not new_feature_is_accepted()  # the upgraded manager refuses, also if an old one leads
        restart(node3, traffic)
        eventually(new_feature_is_accepted, within_s=20)
        with pytest.raises(Lost, match="503.*too old"):
            promote_worker()
        restart(node4, traffic)
        install(PLUGINS.iterdir(), "plugins")
        for node in all_nodes():
            restart(node, traffic)
    for name, load in traffic.loads.items():
        load.expect_no_failure(name)
    for name in SERVICES:
        eventually(lambda: node1.api.call("DELETE", f"/services/{name}")[0] in (200, 404), within_s=20)
    eventually(lambda: machines_match(promised | services), within_s=120)
    assert steady_processes() == steady
    promote_worker()
