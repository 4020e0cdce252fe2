#!/usr/bin/env python3
"""Times what users do daily, through `skep`, `docker` and the page's routes, on a small and a ten times larger input.

The cluster has three nodes, and the image is on each. `near` is on the manager. `far` is 50 ms away, over TLS, and `trips`
counts its round trips there. Connecting takes three of them. The floor of a request is the same client's smallest one,
and that of starting containers is `ctr run`. Other floors are named. A row is marked if it takes over three times its floor,
and over 0.3 s. Times are medians, in seconds. Deploys watch their tasks for 0.1 s, in place of the default 5 s.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import itertools
import json
import os
import pathlib
import random
import shlex
import shutil
import socket
import ssl
import statistics
import subprocess
import time

from backups import Repository, labelled_volume
from distance import PORT, Distance
from harness import BUSYBOX, DOCKER, SKEP, all_nodes, node1, node2, run
from image_archives import BASE, config_of, text
from measuring import isolate, machine, poll, start_cluster, wait_until_idle
from registry import digest_of, tar

WORK = node1.folder / "wide"
STAMP_DOUBT_S = 3  # see lib/archive/disk.hpp


def seconds_of(action, before=None, rounds=None):
    def once():
        if before:
            before()
        begun = time.monotonic()
        action()
        return time.monotonic() - begun
    return statistics.median(once() for _ in range(rounds or options.rounds))


def quietly(*arguments, **settings):
    done = subprocess.run(list(map(str, arguments)), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, cwd=WORK, **settings)
    assert done.returncode == 0, f"{arguments}: {done.stderr.decode()}"


def show(name, near, floor, far=None, far_floor=None, trips="", note=""):
    def cells(own, least):
        return f"{own:7.2f} {least:6.2f} {'!' if own > max(3 * least, 0.3) else ' '}" if own else " " * 16
    print(f"{name:52} {cells(near, floor)} {cells(far, far_floor)} {trips:>5}  {note}", flush=True)


def both(line, floor=0, before=None, rounds=None, name=None, **settings):
    """Times a line that begins with `skep` or `docker`. `floor` is that of its work, beyond one request."""
    client, *words = shlex.split(line)
    program = SKEP if client == "skep" else DOCKER

    def from_afar():
        distance.trips = distance.sent_bytes = 0
        quietly(program, *distance.flags, *words, **settings)

    near = seconds_of(lambda: quietly(program, "-H", node1.host, *words, **settings), before, rounds)
    far = seconds_of(from_afar, before, rounds)
    least = LEAST.setdefault(client, (near, far))
    show(name or line, near, least[0] + floor, far, least[1] + floor, distance.trips,
         f"sent {distance.sent_bytes / 1e6:.2f} MB" if distance.sent_bytes > 50_000 else "")


def page(path):
    """Times a route of the page up to the first line of its answer. A browser keeps its connection."""
    def ask(connection):
        begun = time.monotonic()
        connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        with connection, connection.makefile("rb") as answer:
            assert b" 200 " in answer.readline()
            next(line for line in answer if not line.strip())
            answer.readline()
        return time.monotonic() - begun

    def near():
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(str(node1.socket))
        return ask(connection)

    def far():
        tls = ssl.create_default_context(cafile=distance.keys / "ca.pem")
        tls.load_cert_chain(distance.keys / "cert.pem", distance.keys / "key.pem")
        return ask(tls.wrap_socket(socket.create_connection((node1.address, PORT)), server_hostname=node1.address))

    times = [statistics.median(way() for _ in range(options.rounds)) for way in (near, far)]
    least = LEAST.setdefault("page", times)
    show(f"page {path}"[:52], times[0], least[0], times[1], least[1])


def start_floor(containers):
    """As many containers are started and removed at once as there are processors."""
    return seconds_of(lambda: node1.shell(
        f"seq {containers} | xargs -P{os.cpu_count()} -I@ ctr -n k8s.io run --rm --null-io docker.io/library/{BUSYBOX} floor@ true"), rounds=1)


def write_project(services, word=""):
    sleeper = {"image": BUSYBOX, "command": ["sh", "-c", "seq 20; exec sleep 1d"], "stop_signal": "KILL",
               "labels": {"skep.written-for": "machine"}, "environment": {"WORD": word}, "deploy": {"update_config": {"monitor": "100ms"}}}
    project = {"services": {name: {**sleeper, **own} for name, own in services.items()}}
    project["volumes"] = {mount.split(":")[0]: {} for own in services.values() for mount in own.get("volumes", []) if mount[0] != "."}
    (WORK / "compose.yaml").write_text(json.dumps(project))


def deploy(flags=""):
    node1.skep(f"stack deploy {flags} shop", cwd=WORK)


def remove():
    node1.skep("stack rm --volumes shop")
    wait_until_idle(5)


def stacks(scale):
    count = 4 * scale
    services = {f"s{number}": {"volumes": [f"v{number}:/data" if number % 2 else f"./data{number}:/data"]} for number in range(count)}
    write_project(services)
    starts = start_floor(count)
    both("skep stack deploy -d shop", before=remove, rounds=1, name=f"skep stack deploy -d, new, {count} volumes")
    both("skep stack deploy shop", starts, before=remove, rounds=1, name="skep stack deploy, new")
    wait_until_idle(5)
    both("skep stack deploy shop", name="skep stack deploy, unchanged")
    for line in ("stack ls", "stack ps shop", "stack services shop", "service ls", "service ps shop_s1", "service inspect shop_s1",
                 "service logs shop_s1", "node ps node2", "ps", "volume ls", "network ls", "image ls", "exec shop_s1.1 true"):
        for client in "skep", "docker":
            both(f"{client} {line}")
    for line in ("stack logs shop", "stack history shop", "stack export shop", "status", "volume ls --all-nodes", "standby ls",
                 "address ls", "backup inspect", "https ls"):
        both(f"skep {line}")
    for path in "/skep/v1/watch", "/skep/v1/status", "/skep/v1/stacks/shop/history", "/skep/v1/backups/volumes", "/services/shop_s1/logs?stdout=1":
        page(path)
    both("skep service restart shop_s1", starts / count, rounds=1)
    words = itertools.count()
    both("skep stack deploy shop", starts, lambda: write_project(services, str(next(words))), 1, "skep stack deploy, all changed")
    both("skep stack rollback shop", starts, rounds=1)
    both("skep stack rm shop", starts, before=deploy, rounds=1)
    remove()


def logs(scale):
    lines = 100_000 * scale
    node1.skep(f"service create -d --name talker --constraint node.hostname=={node1} --log-opt max-size=1g --stop-signal KILL {BUSYBOX} sh -c",
               f"seq {lines} | sed 's|^|GET /a/page/of/the/shop HTTP/1.1 200 |'; sleep 3; echo done; exec sleep 1d")
    poll(lambda: "done" in node1.skep("service logs --tail 1 talker"), every_s=0.5)
    container = node1.container("talker")
    floor = seconds_of(lambda: run("sh", "-c", 'cat "$0"/* | cat >/dev/null', node1.folder / "data/logs" / container))
    since = node1.skep("logs -t --tail 1", container).split()[0]
    for client in "skep", "docker":
        both(f"{client} logs {container}", floor, name=f"{client} logs, {lines} lines (cat)")
        both(f"{client} service logs talker", floor)
    both(f"skep logs --since {since} {container}", name="skep logs --since")
    both(f"skep logs --tail 10 {container}", name="skep logs --tail 10")
    both("skep service logs --grep done talker", floor)
    node1.skep("service rm talker")


def copies(scale):
    (WORK / "large").write_bytes(os.urandom(30_000_000 * scale))
    node1.skep(f"run -d --name box {BUSYBOX} sleep 1d")

    def clear():
        (WORK / "copy").unlink(missing_ok=True)
        node1.exec("box", "rm -f /new")

    node1.skep("cp", WORK / "large", "box:/large")
    floor = seconds_of(lambda: quietly("cp", "large", "copy"), clear)
    for client in "skep", "docker":
        both(f"{client} cp large box:/new", floor, clear, name=f"{client} cp into a container, {30 * scale} MB (cp)")
        both(f"{client} cp box:/large copy", floor, clear, name=f"{client} cp out of it")
    node1.skep("rm -f box")


def some_text(size):
    """It shrinks to about a third, as source code does."""
    words = [os.urandom(4).hex() for _ in range(300)]
    return " ".join(random.choices(words, k=size // 9)).encode()


def uploads(scale):
    files = [WORK / f"site/{number % 50}/{number}.html" for number in range(500 * scale)]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(some_text(8000))
    write_project({"web": {"volumes": ["./site:/site"]}})
    deploy()
    both("skep stack deploy shop", seconds_of(lambda: quietly("cp", "-rT", "site", "site2")) + start_floor(1),
         lambda: random.choice(files).write_bytes(some_text(8000)), name=f"skep stack deploy, one edit in {len(files)} files (cp)")
    remove()
    # A stand-in for the builder has the image ready.
    layers = [BASE, tar(*((f"f{number}", some_text(100_000) * 10) for number in range(30 * scale)))]
    names = [digest_of(layer)[7:] + ".tar" for layer in layers]
    (WORK / "image.tar").write_bytes(tar(*zip(names, layers), ("c.json", config_of(layers)),
                                         ("manifest.json", text([{"Config": "c.json", "Layers": names, "RepoTags": ["pushed:1"]}]))))
    (WORK / "podman").write_text(f'#!/bin/sh\n[ "$1" != save ] || exec cat {WORK}/image.tar\n')
    (WORK / "podman").chmod(0o755)
    (WORK / "Dockerfile").write_text("FROM scratch\n")
    write_project({"app": {"build": ".", "image": "built:1", "deploy": {"replicas": 0}}})
    environment = {**os.environ, "PATH": f"{WORK}:{os.environ['PATH']}"}
    quietly(SKEP, "-H", node1.host, *"stack deploy --build --builder podman shop".split(), env=environment)
    floor = seconds_of(lambda: quietly("sh", "-c", "./podman save | cat"))
    both("skep stack deploy --build --builder podman shop", floor, env=environment, name=f"skep stack deploy --build, same {30 * scale} MB (cat)")
    node1.skep("image push -i", WORK / "image.tar", "pushed:1")
    both("skep image push -i image.tar pushed:1", floor, rounds=1, name="skep image push of the same image")
    remove()
    node1.skep("image rm --cluster pushed:1 built:1")


def backups(scale):
    def back_up(name, floor):
        show(name, seconds_of(lambda: node1.skep("backup run")), floor)

    def remove_volumes(*names):
        node1.skep(f"--node {node2} volume rm", *names)

    repository = Repository(WORK / "repository").init("--keep last=1000")
    names = [f"empty{number}" for number in range(scale)]
    for name in names:
        labelled_volume(name, node2)
    folder = labelled_volume("data", node2)
    restic = [*(word for word in repository.restic if word != "--no-cache"), "--cache-dir", WORK / "cache", "backup", folder]
    floor = seconds_of(lambda: quietly(*restic))
    remove_volumes("data")
    back_up(f"skep backup run, empty volumes: {scale} (restic)", floor)
    remove_volumes(*names)
    folder = labelled_volume("data", node2)
    for number in range(30 * scale):
        (folder / str(number)).write_bytes(os.urandom(1_000_000))
    time.sleep(STAMP_DOUBT_S)
    quietly(*restic)
    node1.skep("backup run")
    wait_until_idle(5)
    back_up(f"skep backup run, unchanged {30 * scale} MB (restic)", seconds_of(lambda: quietly(*restic)))
    remove_volumes("data")
    node1.skep("backup off")


def restores(scale):
    """Another program has just written 30 or 300 MB to the same disk."""
    node1.skep("volume create small")
    (pathlib.Path(node1.get("/volumes/small")["Mountpoint"]) / "file").write_text("little")
    node1.skep("volume backup small", WORK / "small.tar.zst")
    noise = os.urandom(30_000_000 * scale)

    def restore():
        node1.skep("volume restore --replace small", WORK / "small.tar.zst")

    os.sync()
    floor = seconds_of(restore)
    show(f"skep volume restore, beside {30 * scale} MB (alone)", seconds_of(restore, lambda: (WORK / f"noise{time.time()}").write_bytes(noise)), floor)
    node1.skep("volume rm small")


PARTS = {part.__name__: part for part in (stacks, logs, copies, uploads, backups, restores)}
LEAST = {}  # of each client: the near and the far time of its first request
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
parser.add_argument("--scales", nargs="+", type=int, default=(1, 10))
parser.add_argument("--rounds", type=int, default=3)
options = parser.parse_args()
isolate()
start_cluster(3)
for node in all_nodes():
    node.skep("pull", BUSYBOX)
with Distance(0.05) as distance:
    print(f"{machine():52} {'near':>7} {'floor':>6}   {'far':>7} {'floor':>6}   trips")
    WORK.mkdir()
    both("skep network ls -q")
    both("docker network ls -q")
    page("/nodes")
    for part, scale in itertools.product(options.only, options.scales):
        shutil.rmtree(WORK)
        WORK.mkdir()
        PARTS[part](scale)
