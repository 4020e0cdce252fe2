"""A stalled leader, a link that fails for seconds, a drain, local volumes, and a disk that one node at a time can attach.

Each scene removes its services. With arguments, only the scenes whose names contain one of them run.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

from playground import PREFIX, SKEP, engine, folder, pid_of, playground, wait_until
from traffic import IMAGES, Load, converged, differs, expect, skep, wait_for_nodes, wrong_port


def docker(command):
    done = subprocess.run(["docker", "-H", f"unix://{folder(1)}/skep.sock", *command.split()], text=True,
                          capture_output=True, timeout=120)
    if done.returncode != 0:
        sys.exit(f"FAIL: docker {command}: {done.stdout}{done.stderr}")
    return done.stdout


def create(name, options):
    docker(f"service create -d --name {name} --stop-grace-period 1s --update-monitor 100ms {options} {IMAGES[0]}")
    return converged(name)[0]


def state_of(node):
    return engine().get(f"/nodes/{PREFIX}{node}")["Status"]["State"]


def leader_log():
    return Path(folder(1), "skepd.log").read_text()


def expect_logged(pattern):
    wait_until(10, f"the log line {pattern}", lambda: not re.search(pattern, leader_log()) and leader_log()[-2000:])


def a_stalled_leader_declares_no_node_down():
    versions = lambda: [node["Version"] for node in engine().get("/nodes")]
    before, leader = versions(), pid_of(1, "skepd")
    for stall_s in (2.9, 2.4):
        os.kill(leader, signal.SIGSTOP)
        time.sleep(stall_s)
        os.kill(leader, signal.SIGCONT)
        create("probe", "--replicas 3")  # every node has a session again
        docker("service rm probe")
    expect("the rows of the nodes", versions(), before)


def tasks_outlast_a_short_loss_of_their_link():
    docker(f"node update --availability pause {PREFIX}1")
    docker(f"node update --availability pause {PREFIX}2")
    before = {"data": create("data", "--mount source=data,target=/data -p 8080:80"),
              "pinned": create("pinned", f"--constraint node.hostname=={PREFIX}3")}
    create("stateless", "")
    docker(f"node update --availability active {PREFIX}1")
    docker(f"node update --availability active {PREFIX}2")
    playground("cut", 3)
    wait_until(30, "node 3 down", lambda: differs(state_of(3), "down"))
    expect("the stateless task is replaced at once", converged("stateless", 15)[0].node != 3, True)
    playground("heal", 3)
    wait_for_nodes()
    for name, task in before.items():
        expect(f"the task of {name}", [one.id for one in converged(name)], [task.id])
    wait_until(10, "the port of the kept task", lambda: wrong_port(8080, [before["data"]]))
    expect_logged(rf"node {PREFIX}3 \(\w+\) is down: heartbeat failure; the grace period begins for 1 task")
    expect_logged(rf"task pinned\.1\.\w+ on node {PREFIX}3 is kept")
    docker("service rm data pinned stateless")


def draining_a_start_first_service_loses_no_request():
    old = create("web", "--update-order start-first -p 8081:80")
    wait_until(10, "the port", lambda: wrong_port(8081, [old]))
    with Load.connections(8081, rate=50) as load:
        docker(f"node update --availability drain {PREFIX}{old.node}")
        wait_until(30, "the old task's end", lambda: differs(engine().get(f"/tasks/{old.id}")["Status"]["State"], "shutdown"))
        load.wait_for(25)
    load.expect_no_failure("a drain")
    docker(f"node update --availability active {PREFIX}{old.node}")
    docker("service rm web")


def wait_for_error(service, text):
    shown = lambda: docker(f"service ps --no-trunc --format {{{{.Error}}}} {service}")
    wait_until(15, text, lambda: text not in shown() and f"service ps shows: {shown()}")


def a_replica_stays_with_its_local_volume():
    """`share` was created beforehand, so only its node knows that it isn't local."""
    home = f"{PREFIX}3"
    skep(f"--node {home} volume create -o type=none -o o=bind -o device=/run share")
    for node in (1, 2):
        docker(f"node update --availability pause {PREFIX}{node}")
    create("notes", "--mount source=notes,target=/data").shell("echo kept >/data/note")
    create("reader", "--mount source=share,target=/data,readonly")
    for node in (1, 2):
        docker(f"node update --availability active {PREFIX}{node}")
    drain = subprocess.run([SKEP, "-H", f"unix://{folder(1)}/skep.sock", "node", "update", "--availability=drain", home],
                           check=True, text=True, capture_output=True)
    expect(f"a warning in {drain.stderr}", f"the tasks of notes stop until {home} is active" in drain.stderr, True)
    expect("the reader has moved", converged("reader")[0].node != 3, True)
    wait_for_error("notes", f"waiting for {home} (it is drained), where volume notes was last used")

    docker("service rm notes reader")
    docker(f"node update --availability active {home}")
    create("ballast", f"--replicas 2 --constraint node.hostname=={home}")
    expect("the note after a new deploy", create("notes", "--mount source=notes,target=/data").shell("cat /data/note").strip(), "kept")

    docker("service update -d --label-add skep.volumes=move notes")
    docker(f"node update --availability drain {home}")
    warning = f"volume notes is new or outdated: this replica's data is on {home}"
    wait_for_error("notes", warning)
    expect_logged(rf"notes\.1 has moved to {PREFIX}\d, where {warning}")
    wait_until(10, "an event", lambda: warning not in docker("events --since 5m --until 0s --filter type=volume"))
    users = {f"{PREFIX}{converged('notes')[0].node}": "notes.1", home: ""}
    rows = [json.loads(line) for line in skep("volume ls --all-nodes --filter name=notes --format json").splitlines()]
    expect("both volumes", {row["Node"]: row["Users"] for row in rows}, users)
    expect("the old one has a size", rows[-1]["Size"] in ("N/A", "0B"), False)
    docker("service rm notes ballast")
    docker(f"node update --availability active {home}")


def a_disk_for_one_node_follows_a_stop_first_update():
    disks = Path(folder(1), "disks")
    disks.mkdir()
    plugin = Path(__file__).resolve().parents[1] / "fakes/docker_volume_plugin.py"
    for node in (2, 3):
        playground("exec", node, "--", "sh", "-c", f"mkdir {folder(node)}/ebs && setsid -f python3 {plugin} "
                   f"/run/docker/plugins/ebs.sock {folder(node)}/ebs {disks} </dev/null >{folder(node)}/ebs.log 2>&1")
    create("db", f"--mount volume-driver=ebs,source=disk,target=/data --constraint node.hostname=={PREFIX}2")
    docker(f"service update -d --constraint-rm node.hostname=={PREFIX}2 --constraint-add node.hostname=={PREFIX}3 db")
    expect("the node after the update", converged("db", 30)[0].node, 3)
    expect("mounts on the new node", Path(folder(3), "ebs/disk.calls").read_text().count("Mount "), 1)
    docker("service rm db")


def the_log_names_what_happened():
    create("shop", "--update-failure-action rollback")
    docker("service update -d --update-monitor 10s --entrypoint false shop")
    for line in (rf"node {PREFIX}2 \(\w+\) joined as a worker, at 10\.77\.0\.12",
                 "service shop was created: 1 replica of httpd:2.4.34", "service shop was updated",
                 rf"task shop\.1\.\w+ on node {PREFIX}\d failed: task: non-zero exit \(1\)",
                 "service shop rolls back to 1 replica of httpd:2.4.34"):
        expect_logged(line)
    docker("service rm shop")


wait_for_nodes()
for scene in (a_stalled_leader_declares_no_node_down, tasks_outlast_a_short_loss_of_their_link,
              draining_a_start_first_service_loses_no_request, a_disk_for_one_node_follows_a_stop_first_update,
              a_replica_stays_with_its_local_volume, the_log_names_what_happened):
    if not sys.argv[1:] or any(word in scene.__name__ for word in sys.argv[1:]):
        print(scene.__name__.replace("_", " "), flush=True)
        scene()
