"""Shared local volumes, ports on one address, dots in names and many configs, on two nodes.

Each scene goes on with the services of the one before.

SPDX-License-Identifier: Apache-2.0
"""
import time

from playground import PREFIX, wait_until
from traffic import (IMAGES, OUTSIDE, address_of, converged, differs, expect, get, lookup, namespace_of, replicas, skep,
                     socket_in, virtual_ip, wait_for_nodes)

SHARE = "--label skep.volumes=share --mount source=files,target=/files --network my.net"
REFUSED = "ConnectionRefusedError"


def create(name, options, *words):
    skep(f"service create -d --name {name} --stop-grace-period 100ms --label skep.drain=0s {options}", *words, IMAGES[0])


def port_on(address, port):
    return f"-p mode=host,published={port},target=80 --label skep.publish.address={address}:{port}/tcp"


def wait_for_text(wanted, service):
    wait_until(30, wanted, lambda: wanted not in (text := skep("service ps --no-trunc", service)) and text)


def services_share_a_volume_and_move_with_it():
    skep("network create --driver overlay my.net")
    create("my", SHARE)
    create("my.db", f"{SHARE} {port_on('127.0.0.1', 5432)}")
    writer, = converged("my")
    writer.shell("echo kept >/files/note")
    expect("the other's file", converged("my.db")[0].shell("cat /files/note"), "kept")
    target = 3 - writer.node
    skep(f"volume move files {PREFIX}{target}")
    for name in ("my", "my.db"):
        wait_until(30, f"the move of {name}", lambda: differs([one.node for one in replicas(name)], [target]))
        expect("the file, by the slot's name", skep(f"exec {name}.1 cat /files/note"), "kept\n")


def names_with_dots_resolve():
    client, = converged("my")
    for name in ("my.db", "my.db.my.net"):
        expect(name, lookup(client, name), {virtual_ip("my.db", "my.net")})
        wait_until(10, f"tasks.{name}", lambda: differs(len(lookup(client, f"tasks.{name}")), 1))
    expect("the trace's client", "task my.db.1 on" in skep("net trace my.db my:80"), True)


def a_loopback_port_answers_its_node_alone():  # moby 32299
    db, = converged("my.db")
    own, other = namespace_of(db.node), namespace_of(3 - db.node)
    expect("from its node", get("127.0.0.1", 5432, namespace=own), db.hostname)
    expect("the other node's loopback", get("127.0.0.1", 5432, namespace=other), REFUSED)
    for client in (OUTSIDE, own, other, converged("my")[0].namespace):
        expect(f"from {client}", {get(address_of(node), 5432, namespace=client) for node in (1, 2)}, {REFUSED})
    wait_for_text("127.0.0.1:5432->80/tcp", "my.db")
    expect("the trace", "on 127.0.0.1 only" in skep(f"net trace my {PREFIX}{db.node}:5432", check=False), True)


def a_port_on_a_nodes_address_goes_to_that_node():
    busier = converged("my")[0].node
    create("edge", port_on(address_of(busier), 8080))
    edge, = converged("edge")
    expect("from outside", get(address_of(busier), 8080), edge.hostname)
    expect("on loopback", get("127.0.0.1", 8080, namespace=namespace_of(busier)), REFUSED)


def an_address_that_cannot_be_used_is_explained():
    create("lost", f"--restart-condition none {port_on('192.0.2.1', 8081)}")
    with socket_in(namespace_of(1)) as process:
        process.bind(("127.0.0.1", 8082))
        process.listen()
        create("late", f"--restart-condition none --constraint node.hostname=={PREFIX}1 {port_on('127.0.0.1', 8082)}")
        wait_for_text("a process on the node has it", "late")
    wait_for_text("192.0.2.1 is not an address of this node", "lost")


def a_renamed_service_waits_for_what_the_old_one_saves():
    script = "trap 'sleep 1; echo saved >/files/state; exit' TERM; touch /files/state; sleep 600 & wait"
    skep(f"service create -d --name old {SHARE} --entrypoint sh {IMAGES[0]} -c", script)
    old, = converged("old")
    wait_until(10, "its trap", lambda: differs(old.shell("ls /files/state"), "/files/state"))
    skep("service rm old")
    create("new", f"{SHARE} --entrypoint", "sh -c 'cp /files/state /loaded; sleep 600'")
    new, = converged("new")
    wait_until(10, "the saved state", lambda: differs(new.shell("cat /loaded"), "saved"))


def configs_are_mounted_in_a_volume_and_a_read_only_root():
    skep("config create text", __file__)
    configs = " ".join(f"--config source=text,target=/{('files', 'etc')[n % 2]}/new/{n}" for n in range(100))
    create("files", f"{SHARE} --read-only {configs} --entrypoint", "sleep 600")
    found = converged("files")[0].shell("find /files/new /etc/new -type f -size +0 | wc -l")
    expect("files with data", found, "100")


wait_for_nodes()
for scene in (services_share_a_volume_and_move_with_it, names_with_dots_resolve, a_loopback_port_answers_its_node_alone,
              a_port_on_a_nodes_address_goes_to_that_node, an_address_that_cannot_be_used_is_explained,
              a_renamed_service_waits_for_what_the_old_one_saves, configs_are_mounted_in_a_volume_and_a_read_only_root):
    begun = time.monotonic()
    scene()
    print(f"ok: {scene.__name__.replace('_', ' ')} ({time.monotonic() - begun:.0f} s)", flush=True)
