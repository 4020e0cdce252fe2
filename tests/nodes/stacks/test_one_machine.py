"""Shared local volumes, ports on one address, dots in names and many configs, on two nodes.

Compose files that were written for one machine need these.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import HTTPD, PREFIX, containing, eventually, node1
from traffic import OUTSIDE, address_of, converged, get, lookup, namespace_of, replicas, socket_in, virtual_ip

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]
SHARE = "--label skep.volumes=share --mount source=files,target=/files --network my.net"
REFUSED = "ConnectionRefusedError"


def create(name, options, *words):
    node1.skep(f"service create -d --name {name} --stop-grace-period 100ms --label skep.drain-time=0s {options}", *words, HTTPD)


def port_on(address, port):
    return f"-p mode=host,published={port},target=80 --label skep.publish.address={address}:{port}/tcp"


def wait_for_text(wanted, service):
    eventually(lambda: node1.skep("service ps --no-trunc", service), containing(wanted))


@pytest.fixture(scope="module", autouse=True)
def services():
    node1.skep("network create --driver overlay my.net")
    create("my", SHARE)
    create("my.db", f"{SHARE} {port_on('127.0.0.1', 5432)}")


def test_services_share_a_volume_and_move_with_it():
    writer, = converged("my")
    writer.shell("echo kept >/files/note")
    assert converged("my.db")[0].shell("cat /files/note") == "kept", "the other's file"
    target = 3 - writer.node
    node1.skep(f"volume move files {PREFIX}{target}")
    for name in ("my", "my.db"):
        eventually(lambda: [one.node for one in replicas(name)], [target])
        assert node1.skep(f"exec {name}.1 cat /files/note") == "kept", "the file, by the slot's name"


def test_names_with_dots_resolve():
    client, = converged("my")
    converged("my.db")
    for name in ("my.db", "my.db.my.net"):
        assert lookup(client, name) == {virtual_ip("my.db", "my.net")}, name
        eventually(lambda: len(lookup(client, f"tasks.{name}")), 1)
    assert "task my.db.1 on" in node1.skep("net trace my.db my:80"), "the trace's client"


def test_a_loopback_port_answers_its_node_alone():  # moby 32299
    db, = converged("my.db")
    own, other = namespace_of(db.node), namespace_of(3 - db.node)
    assert get("127.0.0.1", 5432, namespace=own) == db.hostname, "from its node"
    assert get("127.0.0.1", 5432, namespace=other) == REFUSED, "the other node's loopback"
    for client in (OUTSIDE, own, other, converged("my")[0].namespace):
        assert {get(address_of(node), 5432, namespace=client) for node in (1, 2)} == {REFUSED}, f"from {client}"
    wait_for_text("127.0.0.1:5432->80/tcp", "my.db")
    assert "on 127.0.0.1 only" in node1.skep(f"net trace my {PREFIX}{db.node}:5432", check=False), "the trace"


def test_a_port_on_a_nodes_address_goes_to_that_node():
    busier = converged("my")[0].node
    create("edge", port_on(address_of(busier), 8080))
    edge, = converged("edge")
    assert get(address_of(busier), 8080) == edge.hostname, "from outside"
    assert get("127.0.0.1", 8080, namespace=namespace_of(busier)) == REFUSED, "on loopback"


def test_an_address_that_cannot_be_used_is_explained():
    create("lost", f"--restart-condition none {port_on('192.0.2.1', 8081)}")
    with socket_in(node1.namespace) as process:
        process.bind(("127.0.0.1", 8082))
        process.listen()
        create("late", f"--restart-condition none --constraint node.hostname=={node1.name} {port_on('127.0.0.1', 8082)}")
        wait_for_text("a process on the node has it", "late")
    wait_for_text("192.0.2.1 is not an address of this node", "lost")


def test_a_renamed_service_waits_for_what_the_old_one_saves():
    script = "trap 'sleep 1; echo saved >/files/state; exit' TERM; touch /files/state; sleep 600 & wait"
    node1.skep(f"service create -d --name old {SHARE} --entrypoint sh {HTTPD} -c", script)
    old, = converged("old")
    eventually(lambda: old.shell("ls /files/state"), "/files/state")
    node1.skep("service rm old")
    create("new", f"{SHARE} --entrypoint", "sh -c 'cp /files/state /loaded; sleep 600'")
    new, = converged("new")
    eventually(lambda: new.shell("cat /loaded"), "saved")


def test_configs_are_mounted_in_a_volume_and_a_read_only_root():
    node1.skep("config create text", __file__)
    configs = " ".join(f"--config source=text,target=/{('files', 'etc')[n % 2]}/new/{n}" for n in range(100))
    create("files", f"{SHARE} --read-only {configs} --entrypoint", "sleep 600")
    found = converged("files")[0].shell("find /files/new /etc/new -type f -size +0 | wc -l")
    assert found == "100", "files with data"
