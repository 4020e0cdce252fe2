"""The networks of standalone containers: bridges and ports on node 3, which is in no cluster, and an attachable overlay.

SPDX-License-Identifier: Apache-2.0
"""
import re
from subprocess import STDOUT

import pytest

from harness import BUSYBOX, after, eventually, node1, node2, node3
from traffic import get

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]


def serve(name, options, node=node3):
    """Starts a container that answers on port 80 with its name."""
    node.docker(f"run -d --stop-timeout 0 --name {name} {options} {BUSYBOX} sh -c 'echo {name} >/who; exec httpd -f'")


def ask(container, host, node=node3, **options):
    return node.docker(f"exec {container} wget -qO- http://{host}/who", **options)


def address(container, interface, node=node3):
    return re.search(r"inet ([\d.]+)", node.exec(container, f"ip -4 -o addr show {interface}"))[1]


def local_port(port):
    return get("127.0.0.1", port, namespace=node3.namespace)


@pytest.fixture(scope="module", autouse=True)
def containers():
    node3.docker("swarm leave")
    node3.docker("network create --label team=a --subnet 10.88.0.0/24 front")
    node3.docker("network create --internal back")
    serve("web", "--restart always --network front --network-alias www --ip 10.88.0.9 -p 8080:80 -p 127.0.0.1:8081:80")
    serve("db", "--network back")
    serve("lone", "--expose 80 -P")
    eventually(lambda: get(node3.address, 8080), "web")


def test_bridges_are_listed_and_mistakes_are_named():
    node3.docker("network create front", fails="already exists")
    node3.docker("network create --subnet 10.88.0.0/16 wide", fails="overlaps")
    assert "skep.router has no effect" in node3.docker(f"create --name idle -l skep.router=true {BUSYBOX}", stderr=STDOUT)
    node3.docker("rm idle")
    assert node3.docker("network ls -f label=team=a -f type=custom -f driver=bridge --format {{.Name}}") == "front"
    node3.docker("network rm front", fails="active endpoints")
    node3.docker("network rm none", fails="pre-defined")


def test_a_port_is_published_on_its_address_only():
    assert (local_port(8081), get(node3.address, 8081)) == ("web", "ConnectionRefusedError")
    assert node3.docker("port web 80") == "0.0.0.0:8080\n127.0.0.1:8081"
    eventually(lambda: local_port(int(node3.docker("port lone 80").split(":")[1])), "lone")
    node3.docker(f"run --rm -p 8080:80 {BUSYBOX} true", fails="already allocated to container web")
    node3.docker(f"run --rm -p 203.0.113.1:1:80 {BUSYBOX} true", fails="not an address of this node")


def test_a_container_reaches_a_bridge_only_while_it_is_connected():
    node3.exec("web", f"ping -c1 -W1 {node3.address}")
    for container, target in (("lone", "10.88.0.9"), ("lone", address("web", "gw0")), ("db", node3.address)):
        node3.exec(container, f"ping -c1 -W1 {target}", fails="100% packet loss|unreachable")
    node3.docker("network connect --alias store back web")
    assert (ask("web", "db"), ask("db", "store")) == ("db", "web")
    node3.docker("network connect front lone")
    assert ask("lone", "www") == "web"
    node3.docker("rename lone guest")
    eventually(lambda: ask("web", "guest"), "lone")
    node3.docker("network disconnect back web")
    ask("db", "store", fails="bad address")


@after(test_a_container_reaches_a_bridge_only_while_it_is_connected)
def test_links_ranges_of_ports_and_shared_namespaces_work():
    serve("linked", "--network front --link web:site -p 8080-8082:80")
    assert node3.docker("port linked 80") == "0.0.0.0:8082"
    node3.docker(f"run --rm -p 8080-8082:80 {BUSYBOX} true", fails="all ports from 8080 to 8082/tcp")
    ask("guest", "site", fails="bad address")
    node3.docker(f"run -d --stop-timeout 0 --name beside --network container:linked {BUSYBOX} sleep 600")
    assert (ask("beside", "localhost"), ask("beside", "site")) == ("linked", "web")
    node3.docker("network connect back beside", fails="another container's network")
    serve("apart", "--network " + node3.docker("network ls -qf name=none"))
    assert node3.docker("network inspect -f '{{.Driver}} {{range .Containers}}{{.Name}}{{end}}' none") == "null apart"


@after(test_links_ranges_of_ports_and_shared_namespaces_work)
def test_bridges_outlast_skepd_and_a_power_cut_until_they_are_pruned():
    node3.playground("kill")
    assert get(node3.address, 8080) == "web"
    node3.playground("start")
    eventually(lambda: (ask("guest", "www"), ask("beside", "site")), ("web", "web"))
    eventually(lambda: node3.skep("net check"))
    node3.restart("crash")
    eventually(lambda: get(node3.address, 8080), "web")
    node3.docker("start beside", fails="linked: it isn't running")
    node3.docker("start linked beside")
    eventually(lambda: (local_port(8082), ask("beside", "site")), ("linked", "web"))
    node3.docker("rm -f linked beside apart")
    node3.docker("network disconnect front guest")
    node3.docker("network connect back guest")
    node3.docker("start guest db")
    eventually(lambda: ask("guest", "db"), "db")
    node3.docker("rm -f web guest db")
    assert sorted(node3.docker("network prune -f").splitlines()[1:]) == ["back", "front"]
    assert " ski" not in node3.shell("ip -o link")


def test_a_workers_container_joins_an_attachable_overlay():
    node1.docker("network create -d overlay closed")
    node1.docker("network create -d overlay --attachable --subnet 10.78.0.0/24 mesh")
    node1.docker(f"service create -d --name site --network mesh --constraint node.role==manager {BUSYBOX} "
                 "sh -c 'echo site >/who; exec httpd -f'")
    serve("near", "--network mesh", node1)
    eventually(lambda: node2.docker("network inspect mesh"))
    node2.docker(f"run --rm --network closed {BUSYBOX} true", fails="not manually attachable")
    serve("far", "--network mesh --network-alias away --ip 10.78.0.99", node2)
    eventually(lambda: (ask("far", "site", node2), ask("far", "near", node2)), ("site", "near"))
    eventually(lambda: ask("near", "away", node1), "far")
    node1.docker(f"run --rm --network mesh --ip 10.78.0.99 {BUSYBOX} true", fails="not free")


@after(test_a_workers_container_joins_an_attachable_overlay)
def test_a_node_that_was_down_finds_its_addresses_taken():
    """The container that didn't choose its own address gets another."""
    serve("drifter", "--network mesh", node2)
    before = address("drifter", "eth0", node2)
    node2.playground("pause")
    eventually(lambda: node1.docker(f"run --rm --network mesh --ip 10.78.0.99 {BUSYBOX} true"), "")
    node1.docker("network disconnect mesh near")
    node1.docker(f"network connect --ip {before} mesh near")
    node2.playground("resume")
    eventually(lambda: (ask("near", "drifter", node1), ask("near", "away", node1)), ("drifter", "far"))
    node2.playground("crash")
    node1.docker("service rm site")
    node1.docker("network rm mesh", fails="in use by a container")
    node1.docker("stop near")
    eventually(lambda: node1.docker("network rm mesh"))
