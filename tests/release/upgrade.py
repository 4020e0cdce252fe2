"""Upgrades three managers and a worker from 0.4 to the current build, node by node, under load.

`upgrade.py FOLDER` takes the new programs from FOLDER/bin and the new drivers from FOLDER/lib. The users come from
managers_chaos.py. They call managers of any version, and their acknowledged state is finally compared with the machines.

In the first round the new daemons load the old drivers. In the second they restart with the new ones. An untouched
service must keep its processes throughout, and idle connections must outlast the change of the balancer's tables.

The feature level rises when the last manager is upgraded. Only then can a service get the label skep.node-loss-grace,
and an old node can no longer become a manager. So the worker is upgraded last.

SPDX-License-Identifier: Apache-2.0
"""
import glob
import os
import shutil
import signal
import subprocess
import sys
import time

from chaos import complaint
from idle_connections import SERVICES, IdleConnections
from managers_chaos import MANAGERS, PATIENCE_S, SETTLE_S, User, settle, tolerant
from playground import DIR, NODES, PREFIX, Reality, container_id, engine, pid_of, playground, service_spec, wait_until

WORKER = 4
STEADY = 4  # replicas of the service that is left alone
MIXED_S = 3  # load time for each mix of versions


def install(paths, folder):
    """Replaces the files as a package does: a running process keeps its old file until it restarts."""
    for path in paths:
        target = os.path.join(DIR, folder, os.path.basename(path))
        shutil.copy(path, target + ".new")
        os.replace(target + ".new", target)


def nodes(asked):
    return {row["Description"]["Hostname"]: row for row in engine(asked).get("/nodes")}


def version(asked, node):
    return nodes(asked)[f"{PREFIX}{node}"]["Description"]["Engine"]["EngineVersion"]


def unless(holds, complaint_text):
    return "" if holds else complaint_text


def accepted(status, answer):
    return unless(status == 200, f"{status} {answer}")


def refused(status, answer):
    """Only a refusal that names the label counts: a leader may be missing for a moment."""
    if status < 400:
        sys.exit("FAIL: a service got the new label though a manager has the old program")
    if b"skep.node-loss-grace" not in answer:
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


def unfiltered_ports(node):
    return playground("exec", node, "--", "sh", "-c", """for port in $(ip link | grep -o 'skv[0-9a-f]*'); do
        tc filter show dev $port ingress | grep -q bytecode || echo $port; done""")


def stop_gracefully(node):
    """Stops gracefully, as a package upgrade does, so the cluster waits for the node (decisions/0006)."""
    os.kill(pid_of(node, "skepd"), signal.SIGTERM)
    wait_until(20, f"the end of node {node}'s daemon", lambda: unless(not pid_of(node, "skepd"), "it runs"))


def restart(node, users, wanted):
    """Restarts the daemon, and checks that it runs version `wanted` and that no user saw an inconsistency."""
    asked = next(other for other in MANAGERS if other != node)
    stopped = time.monotonic()
    stop_gracefully(node)
    playground("start", node)
    took = time.monotonic() - stopped
    wait_until(30, f"node {node} as {wanted}",
               lambda: tolerant(lambda: unless(version(asked, node) == wanted, "not yet")))
    if node in MANAGERS:
        wait_until(30, f"node {node} among the managers", lambda: tolerant(lambda: unless(
            nodes(asked)[f"{PREFIX}{node}"].get("ManagerStatus", {}).get("Reachability") == "reachable",
            "it can't be reached")))
    time.sleep(MIXED_S)
    for user in users:
        if user.wrong:
            sys.exit(f"FAIL: after the restart of node {node}: {user.wrong}")
    print(f"node {node}: {wanted}, its daemon was away for {took:.1f} s", flush=True)


def use_new_feature(asked, name):
    """Requests a label that 0.4 doesn't know, and new tasks. Returns (status, answer)."""
    service = engine(asked).get(f"/services/{name}")
    spec = service["Spec"]
    spec["TaskTemplate"]["ContainerSpec"]["Env"] = ["UPGRADED=yes"]
    spec["Labels"] = {"skep.node-loss-grace": "1m"}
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
    idle = IdleConnections(20)
    users = [User(number, "upgrade") for number in range(3)]
    for user in users:
        user.start()
    install([f"{sys.argv[1]}/bin/{name}" for name in ("skepd", "skep-dns", "skep-plugin-host", "skep-ports", "skep-socket")], "bin")
    new = subprocess.run([f"{sys.argv[1]}/bin/skepd", "--version"], text=True, check=True,
                         stdout=subprocess.PIPE).stdout.split()[-1]
    for node in MANAGERS:
        # An old leader doesn't know the label. A new one refuses because old managers couldn't read it.
        wait_until(20, "a refusal", lambda: tolerant(lambda: refused(*use_new_feature(MANAGERS[0], "changed"))))
        restart(node, users, new)
    wait_until(20, "the new label", lambda: tolerant(lambda: accepted(*use_new_feature(MANAGERS[0], "changed"))))
    status, answer = promote(WORKER)
    if status != 503 or b"too old" not in answer:
        sys.exit(f"FAIL: promoting a node with the old program: {status} {answer}")
    restart(WORKER, users, new)
    install(glob.glob(f"{sys.argv[1]}/lib/skep/plugins/*"), "plugins")
    for node in (*MANAGERS, WORKER):
        restart(node, users, new)
    if any((lost := idle.lost()).values()):
        sys.exit(f"FAIL: lost idle connections: {lost}")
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
    for node in NODES:
        wait_until(20, f"filters for the old containers of node {node}", lambda: unfiltered_ports(node))
    status, answer = promote(WORKER)
    if status != 200:
        sys.exit(f"FAIL: promoting the upgraded node: {status} {answer}")
    print("upgrade: ok")


if __name__ == "__main__":
    main()
