"""Upgrades three managers and a worker to the next version, node by node, under load.

`upgrade.py FOLDER` takes the new programs from FOLDER/bin and the new drivers from FOLDER/lib. The users come from
managers_chaos.py. They call managers of any version, and their acknowledged state is finally compared with the machines.

In the first round the new daemons load the old drivers. In the second they restart with the new ones. An untouched
service must keep its processes throughout, and no connection or request through a published port or a virtual IP may fail.

The feature level rises when the last manager is upgraded. Only then can a service get the label next-level,
and an old node can no longer become a manager. So the worker is upgraded last.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import glob
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

from chaos import complaint
from idle_connections import SERVICES, IdleConnections
from managers_chaos import MANAGERS, PATIENCE_S, SETTLE_S, User, settle, tolerant
from playground import DIR, NODES, PREFIX, Reality, container_id, engine, pid_of, playground, service_spec, wait_until
from traffic import OUTSIDE, Load, address_of, expect, skep, socket_in, virtual_ip

LABEL = "next-level"
WORKER = 4
STEADY = 4  # replicas of the service that is left alone
MIXED_S = 3  # load time for each mix of versions
USER_PAUSE_MAX_S = 4  # faster users ask for more containers than two cores can start


def install(paths, folder):
    """Replaces the files as a package does: a running process keeps its old file until it restarts."""
    for path in paths:
        target = os.path.join(DIR, folder, os.path.basename(path).removesuffix("-next"))
        shutil.copy(path, target + ".new")
        os.replace(target + ".new", target)


def nodes(asked):
    return {row["Description"]["Hostname"]: row for row in engine(asked).get("/nodes")}


def unless(holds, complaint_text):
    return "" if holds else complaint_text


def accepted(status, answer):
    return unless(status == 200, f"{status} {answer}")


def refused(status, answer):
    """Only a refusal that names the label counts: a leader may be missing for a moment."""
    if status < 400:
        sys.exit("FAIL: a service got the new label though a manager has the old program")
    if LABEL.encode() not in answer:
        return answer
    print(f"refused: {answer.decode().strip()}", flush=True)
    return ""


def steady_processes():
    """{container: its process} of the untouched service; incomplete while it starts."""
    tasks = engine(1).get('/tasks?filters={"service":["steady"],"desired-state":["running"]}')
    wanted = {container_id(task["ID"]) for task in tasks if task["Status"]["State"] == "running"}
    found = {}
    for node in NODES:
        for line in Reality(node).found.get("process", ()):
            container, _, pid = line.split()
            if container in wanted:
                found[container] = pid
    return found


def steady_is_there():
    return tolerant(lambda: unless(len(steady_processes()) == STEADY, "not all run"))


def greet_clients(server):
    server.settimeout(None)
    while server.type == socket.SOCK_DGRAM:
        server.sendto(b"!", server.recvfrom(1)[1])
    server.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 60)  # a silent client holds up no other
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
            return unless(client.recv(1) == b"!", "no answer")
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
        skep(f"service update -d --publish-add {self.PORT}:82 --publish-add {self.PORT}:82/udp {SERVICES[0]}")
        ways = {"the port": (OUTSIDE, [(address_of(node), self.PORT) for node in NODES]),
                "the virtual IP": (self.idle.client.namespace, [(virtual_ip(SERVICES[0], "idle"), 82)])}
        self.loads = {}
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            server = socket_in(self.idle.server.namespace, kind)
            server.bind(("", 82))
            threading.Thread(target=greet_clients, args=[server], daemon=True).start()
            for name, (namespace, targets) in ways.items():
                for target in targets:
                    wait_until(30, f"{target}", lambda: missing_greeting(namespace, kind, target))
                load = Load(namespace, kind, targets, b"?", b"!".__eq__, self.RATE)
                self.loads[f"{name} ({kind.name})"] = self.enter_context(load)

    def check(self, when):
        expect(f"lost idle connections {when}", self.idle.lost(), dict.fromkeys(self.idle.pairs, 0))
        for name, load in self.loads.items():
            load.wait_for(self.RATE)
            expect(f"failures of {name} {when}", load.failures[:5], [])


def stop_gracefully(node):
    """Stops gracefully, as a package upgrade does, so the cluster waits for the node (decisions/0006)."""
    os.kill(pid_of(node, "skepd"), signal.SIGTERM)
    wait_until(60, f"the end of node {node}'s daemon", lambda: unless(not pid_of(node, "skepd"), "it runs"))


def restart(node, users, traffic, wanted):
    """Restarts the daemon, and checks that it runs version `wanted` and that no user saw an inconsistency."""
    asked = next(other for other in MANAGERS if other != node)
    stopped = time.monotonic()
    stop_gracefully(node)
    playground("start", node)
    took = time.monotonic() - stopped
    wait_until(90, f"node {node} as {wanted}",
               lambda: tolerant(lambda: unless(engine(node).get("/version")["Version"] == wanted, "not yet")))
    if node in MANAGERS:
        wait_until(90, f"node {node} among the managers", lambda: tolerant(lambda: unless(
            nodes(asked)[f"{PREFIX}{node}"].get("ManagerStatus", {}).get("Reachability") == "reachable",
            "it can't be reached")))
    time.sleep(MIXED_S)
    for user in users:
        if user.wrong:
            sys.exit(f"FAIL: after the restart of node {node}: {user.wrong}")
    traffic.check(f"after the restart of node {node}")
    print(f"node {node}: {wanted}, its daemon was away for {took:.1f} s", flush=True)


def use_new_feature(asked, name):
    """Requests a label that the old version doesn't know, and new tasks. Returns (status, answer)."""
    service = engine(asked).get(f"/services/{name}")
    spec = service["Spec"]
    spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["UPGRADED=yes"]
    spec["Labels"] = {LABEL: "yes"}
    return engine(asked, PATIENCE_S).exchange(
        "POST", f"/services/{service['ID']}/update?version={service['Version']['Index']}", spec)


def promote(node):
    row = nodes(1)[f"{PREFIX}{node}"]
    spec = dict(row["Spec"], Role="manager")
    return engine(1).exchange("POST", f"/nodes/{row['ID']}/update?version={row['Version']['Index']}", spec)


def main():
    for name, replicas in (("steady", STEADY), ("changed", 1)):
        status, answer = engine(1).call("POST", "/services/create", service_spec(name, replicas))
        if status != 201:
            sys.exit(f"FAIL: creating a service: {status} {answer}")
    wait_until(60, "the steady service", steady_is_there)
    steady = steady_processes()
    traffic = Traffic()
    users = [User(number, "upgrade", USER_PAUSE_MAX_S) for number in range(3)]
    for user in users:
        user.start()
    install([f"{sys.argv[1]}/bin/{name}" for name in ("skepd-next", "skep-dns", "skep-plugin-host", "skep-ports", "skep-socket")], "bin")
    new = subprocess.run([f"{sys.argv[1]}/bin/skepd-next", "--version"], text=True, check=True,
                         stdout=subprocess.PIPE).stdout.split()[-1]
    for node in MANAGERS:
        restart(node, users, traffic, new)
        if node != MANAGERS[-1]:  # the upgraded manager refuses, also if an old one leads
            wait_until(20, "a refusal", lambda: tolerant(lambda: refused(*use_new_feature(MANAGERS[0], "changed"))))
    wait_until(20, "the new label", lambda: tolerant(lambda: accepted(*use_new_feature(MANAGERS[0], "changed"))))
    status, answer = promote(WORKER)
    if status != 503 or b"too old" not in answer:
        sys.exit(f"FAIL: promoting a node with the old program: {status} {answer}")
    restart(WORKER, users, traffic, new)
    install(glob.glob(f"{sys.argv[1]}/lib/skep/plugins/*"), "plugins")
    for node in (*MANAGERS, WORKER):
        restart(node, users, traffic, new)
    traffic.close()  # waits for the requests that are under way
    for name, load in traffic.loads.items():
        load.expect_no_failure(name)
    for name in SERVICES:
        wait_until(20, f"the removal of {name}", lambda: tolerant(lambda: unless(
            engine(1).call("DELETE", f"/services/{name}")[0] in (200, 404), "it is refused")))
    book = {"steady": STEADY, "changed": 1}
    for user in users:
        user.over.set()
        user.join(2 * PATIENCE_S)
        if user.wrong or user.is_alive():
            sys.exit(f"FAIL: {user.wrong or 'a request never came back'}")
        if user.counts["acknowledged"] < 10:
            sys.exit(f"FAIL: hardly anything was acknowledged: {user.counts}")
        settle(user, book)
    wait_until(SETTLE_S, "all as promised", lambda: tolerant(lambda: complaint(book, may_fail=True)))
    if steady_processes() != steady:
        for task in engine(1).get('/tasks?filters={"service":["steady"]}'):
            print(task["ID"], task["Slot"], task["NodeID"], task["DesiredState"], task["Status"])
        sys.exit(f"FAIL: the steady service had {steady}, and has {steady_processes()}")
    status, answer = promote(WORKER)
    if status != 200:
        sys.exit(f"FAIL: promoting the upgraded node: {status} {answer}")
    print("upgrade: ok")


if __name__ == "__main__":
    main()
