"""cluster.py NAME [--early]: runs a small cluster, and keeps all that it has stored as the sample NAME. make.sh starts it.

--early leaves out what the programs of commit db0a0262 lack: a standby, an address, and the backup of a bind. It also moves no volume.

The cluster's clocks are years behind. So its certificates have expired already, and a test that depends on today's
date fails at once.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import datetime
import json
import os
import signal
import sys
import time

import samples
import standbys
from clocks import DAY_S
from harness import BUSYBOX, Cluster, all_nodes, eventually, node1, node2, node3, run
from samples import CREATE, PASSWORD, ROOT

BEGINNING = datetime.datetime(2024, 6, 1, tzinfo=datetime.UTC).timestamp()
SAVED = "--label skep.backup=pause"
STACK = f"""
x-service: &service
  image: {BUSYBOX}
  command: sleep 1d
  stop_signal: KILL
  deploy:
    labels: {{skep.backup: pause, skep.written-for: machine}}
    update_config: {{monitor: 100ms}}
services:
  db:
    <<: *service
    environment: ["VERSION=${{VERSION}}"]
    ports: ["8080:80"]
    volumes: ["data:/data"]
    configs: [motd]
    secrets: [word]
  web:
    <<: *service
    volumes: ["uploads:/data", "./conf:/conf"]
  worker:
    <<: *service
    volumes: ["uploads:/data"]
volumes: {{data: {{}}, uploads: {{}}}}
configs: {{motd: {{content: hello}}}}
secrets: {{word: {{external: true}}}}
"""
# The parts of the API's answers that a sample keeps. A container's Config needs its image, which is in containerd.
OF_CLUSTER = {"/swarm": "ID Spec JoinTokens", "/services/shop_db": "ID Spec PreviousSpec Endpoint", "/services/cache": "ID Spec",
              "/networks/shop_default": "Id IPAM Labels", "/networks/backstage": "Id IPAM Labels Internal Attachable",
              "/secrets/word": "ID Spec", "/configs/greeting": "ID Spec", "/skep/v1/https": "Settings PrivateCA"}
OF_WORKER = {"/containers/alone/json": "Id Created HostConfig", "/networks/own": "Id IPAM", "/volumes/by-hand": "CreatedAt Labels"}


@contextlib.contextmanager
def only_on(*nodes):
    """New tasks go to these nodes. Unlike a constraint, that leaves no trace, so only their data brings them back."""
    others = [one for one in all_nodes() if one not in nodes]
    for one in others:
        node1.set_availability(one, "pause")
    yield
    for one in others:
        node1.set_availability(one, "active")


def fill(service, replicas=1):
    """Writes a text of its own into each replica's volume."""
    eventually(lambda: len(node1.running(service)), replicas)
    for task in node1.running(service):
        node1.exec(task["Status"]["ContainerStatus"]["ContainerID"], f"echo {service} {task.get('Slot', 1)} >>/data/file; sync")


def serve(name, options, replicas=1):
    node1.skep(f"{CREATE} --name {name} {options} {BUSYBOX} sleep 1d")
    fill(name, replicas)


def form_cluster():
    """Returns how many days its clocks are ahead."""
    Cluster(3, "--no-cluster")
    for node in all_nodes():
        node.playground("kill")
        node.configure("api", 'listen = "0.0.0.0:2376"')
    days = samples.start_at(all_nodes(), BEGINNING)
    node1.skep("swarm init --snapshot-interval 10 --advertise-addr", node1.address)
    node2.join(node1, "manager")
    node3.join(node1)
    node1.wait_for_managers(2)
    return days


def add_objects():
    node1.skep("secret create word -", input="sesame")
    node1.skep("config create --label tone=polite greeting -", input="good morning")
    node1.skep("network create -d overlay --attachable --internal --subnet 10.9.0.0/24 backstage")
    node1.post("/skep/v1/https/settings", {"PrivateDomains": ["test"]})
    node1.skep("user add ann --role deploy -o", samples.CONTEXT)
    samples.as_user(node1, samples.CLIENT, f"context import ann {samples.CONTEXT}")
    node3.docker("network create own")
    node3.docker("volume create --label made=by-hand by-hand")
    node3.docker("run --name alone --network own --restart on-failure:3 -m 32m -v by-hand:/data", BUSYBOX, "sh", "-c", "echo kept >/data/file")


def add_stack():
    project = ROOT / "project"
    (project / "conf").mkdir(parents=True)
    (project / "conf/site.conf").write_text("listen 80\n")
    (project / "compose.yml").write_text(STACK)
    for version in "12":
        node1.skep("stack deploy --resolve-image never -c compose.yml shop", cwd=project, env=os.environ | {"VERSION": version})
    for service in ("shop_db", "shop_web", "shop_worker"):
        fill(service)


def add_services(is_early):
    """Returns the replicas that keep running. Most are on node3, which the scheduler would therefore avoid."""
    with only_on(node3):
        add_stack()
        serve("parked", f"{SAVED} --mount source=parked,target=/data")
        serve("removed", "--mount source=left,target=/data")
        (node3.folder / "bound").mkdir()
        label = "--label skep.backup=off" if is_early else SAVED
        serve("bound", f"{label} --label skep.written-for=machine --mount type=bind,source={node3.folder}/bound,target=/data")
    with only_on(node2, node3):
        serve("cache", f"{SAVED} --label skep.volumes=pin --replicas 2 --replicas-max-per-node 1 --mount source=cache,target=/data", 2)
    serve("agent", f"{SAVED} --mode global --constraint node.role==worker --mount source=agent,target=/data")
    replicas = ["shop_db.1", "shop_web.1", "shop_worker.1", "bound.1", "cache.1", "cache.2", "agent.1"]
    if is_early:
        return replicas
    node1.skep("address add shop --ip 10.77.0.100 --lan")
    with only_on(node3):
        serve("ledger", f"{SAVED} --label skep.standby=5s --label skep.standby.promote-after=1h --constraint node.hostname!=node1 "
              "--mount source=ledger,target=/data")
        serve("moved", f"{SAVED} --mount source=moved,target=/data")
    node1.skep(f"volume move moved {node2}")
    eventually(lambda: samples.whereabouts(node1, "moved.1"), [node2.name, "moved 1"])
    node1.exec("moved.1", "echo after the move >/data/file; sync")
    return [*replicas, "ledger.1", "moved.1"]


def add_failure(name):
    node1.skep(f"{CREATE} --name {name} --restart-condition none {BUSYBOX} sh -c 'exit 3'")
    eventually(lambda: node1.tasks(name, "failed"))


def save_copies(is_early):
    node1.skep(f"backup init {samples.REPOSITORY} --password-file - --schedule @yearly", input=PASSWORD)
    node1.skep("backup run")
    if not is_early:  # the newest backup has only one stack
        status, report = node1.api.exchange("POST", "/skep/v1/stacks/shop/backup")
        assert status == 200 and "only shop" in node1.skep("backup ls"), report
    node1.skep("volume backup --pause shop_data", samples.ARCHIVE)
    node1.skep("snapshot save --passphrase-file -", samples.SNAPSHOT, input=PASSWORD)


def answers(node, fields):
    return {path: {key: node.get(path)[key] for key in keys.split()} for path, keys in fields.items()}


def pack(target):
    """Stops each skepd as for an upgrade, while the tasks are running."""
    for pid in [node.pid() for node in all_nodes()]:
        os.kill(pid, signal.SIGTERM)
    eventually(lambda: [pid for node in all_nodes() for pid in node.pids("skepd")], [])
    for node in all_nodes():
        node.playground("crash")
    for pool in samples.PLAYGROUND.glob("*/data/plugins/volume-btrfs/pool.img"):
        run("fallocate", "--dig-holes", pool)  # tar finds no holes in a file whose space is reserved
    paths = [samples.ARCHIVE, samples.CLIENT, samples.CONTEXT, samples.FACTS, samples.REPOSITORY, samples.SNAPSHOT,
             node3.folder / "bound", *(node.folder / "data" for node in all_nodes())]
    run("tar", "-cSJf", target, "--xattrs", "--xattrs-include=*", "--numeric-owner", "--hole-detection=raw",
        "--exclude=raft.ballast", "--exclude=skep-reserve",
        "-C", ROOT, *(path.relative_to(ROOT) for path in paths), timeout_s=None)


def make(name, is_early):
    days = form_cluster()
    add_objects()
    add_failure("failed-early")
    running = add_services(is_early)
    places = {replica: samples.whereabouts(node1, replica) for replica in [*running, "parked.1", "removed.1"]}
    if not is_early:
        written = time.time() + days * DAY_S
        eventually(lambda: standbys.armed("ledger") and standbys.taken_at(standbys.standby("ledger")) > written)
    node1.skep("service scale -d parked=0")
    node1.skep("service rm removed")
    eventually(node1.count_running, len(running))
    # All so far is in a snapshot of the raft log. What follows is only in its entries.
    node1.skep("swarm update --snapshot-interval 10000")
    add_failure("failed-late")
    node1.skep(f"{CREATE} --name homeless --constraint node.labels.disk==ssd {BUSYBOX} sleep 1d")
    eventually(lambda: node1.tasks("homeless")[0]["Status"].get("Err") if node1.tasks("homeless") else None)
    save_copies(is_early)
    ended = [one for service in ("failed-early", "failed-late") for one in node1.tasks(service)]
    facts = {"Cluster": answers(node1, OF_CLUSTER | {f"/tasks/{one['ID']}": "Status" for one in ended}),
             "Worker": answers(node3, OF_WORKER), "History": node1.get("/skep/v1/stacks/shop/history"), "Running": running,
             "Places": places, "Saved": [one for one in places if one != "removed.1" and (one != "bound.1" or not is_early)],
             "Addresses": [] if is_early else [one["Address"] for one in node1.get("/skep/v1/addresses")],
             **({} if is_early else {"Timeline": samples.timeline(node1), "Figures": samples.figures(node1)}),
             "Time": round(time.time() + days * DAY_S)}
    samples.FACTS.write_text(json.dumps(facts, indent=1) + "\n")
    pack(samples.SAMPLES / f"{name}.tar.xz")


if __name__ == "__main__":
    try:
        make(sys.argv[1], "--early" in sys.argv[2:])
    finally:
        Cluster.remove()
