"""Tests published ports, virtual IPs and names on three real nodes, from the clients' view.

The tests share one set of services. `web` has two replicas, none of them on node 1; `client`
has one on each node. Numbers in parentheses name public reports about Docker Swarm.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import select
import signal
import socket

import pytest

from harness import Node, after, containing, eventually, node1, node2, node3, node_numbers, service_spec
from traffic import (OUTSIDE, OUTSIDE_ADDRESS, Load, address_of, converged, create, get, lookup, namespace_of,
                     remove_everything, replicas, request, socket_in, virtual_ip, wait_for_nodes, wrong_names, wrong_port,
                     wrong_virtual_ip)

pytestmark = pytest.mark.cluster(3)


def wait_for_port(port, nodes=None, limit_s=15):
    eventually(lambda: wrong_port(port, replicas("web"), nodes), "", within_s=limit_s)


def wait_for_name(client, name, addresses, limit_s=1):
    eventually(lambda: lookup(client, name), addresses, within_s=limit_s)


@pytest.fixture(scope="module", autouse=True)
def services():
    for network in ("front", "back"):
        node1.skep(f"network create -d overlay {network}")
    create("client", "--replicas 3 --network front")
    create("web", f"--replicas 2 --constraint node.hostname!={node1.name} --network name=front,alias=www "
                  "-p 8080:80")
    create("db", "--replicas 2 --network back --endpoint-mode dnsrr")
    assert {one.node for one in converged("client")} == set(node_numbers()), "the clients' nodes"
    converged("web")
    converged("db")
    wait_for_port(8080)
    eventually(lambda: wrong_names(replicas("client"), "web", "front", replicas("web")), "")


# Early, so that the 10 s until the port is given back pass during the other tests.
@pytest.mark.endurance
def test_a_process_of_the_host_keeps_its_port():
    with socket_in(node2.namespace) as listener, socket_in(OUTSIDE) as client:
        listener.bind(("0.0.0.0", 8090))
        listener.listen()
        node1.skep("service update -d --publish-add 8090:80 web")
        sentence = f"port 8090/tcp is in use on {node2.name}"
        eventually(lambda: node1.skep("service ps --no-trunc web"), containing(sentence))
        wait_for_port(8090, (1, 3))
        client.connect((node2.address, 8090))
        listener.accept()[0].close()
    assert get(node2.address, 8090) == "ConnectionRefusedError", "while the host's process restarts"


def test_every_node_serves_the_port_and_keeps_the_clients_address():
    hostnames = {one.hostname for one in replicas("web")}
    for node in node_numbers():
        seen = {get(address_of(node), 8080, "/cgi-bin/client") for _ in range(10)}
        assert seen == {OUTSIDE_ADDRESS}, f"the client through node {node}"
        for address in ("127.0.0.1", "::1", address_of(node)):
            seen = {get(address, 8080, namespace=namespace_of(node)) for _ in range(10)}
            assert seen - hostnames == set(), f"{address} on node {node}"


def echo_through(node, servers):
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as client:
        client.connect((address_of(node), 53))
        client.send(b"hello")
        ready = select.select(servers, [], [], 2)[0]
        assert len(ready) == 1, f"replicas that got a datagram through node {node}"
        message, sender = ready[0].recvfrom(100)
        assert sender[0] == OUTSIDE_ADDRESS, "its sender"
        ready[0].sendto(message, sender)
        assert client.recv(100) == b"hello", "the echo"


@pytest.mark.endurance
@after(test_a_process_of_the_host_keeps_its_port)
def test_ports_come_and_go_without_a_restart():
    """TCP and UDP on the same port number (moby 27390). The old port keeps serving (docker/cli 2274)."""
    before = replicas("web")
    with Load.connections(8080, rate=100) as load, contextlib.ExitStack() as stack:
        # busybox has no UDP server, so the replicas' sockets are ours.
        servers = [stack.enter_context(socket_in(one.namespace, socket.SOCK_DGRAM)) for one in before]
        for server in servers:
            server.bind(("0.0.0.0", 53))
        node1.skep("service update -d --publish-add 53:80/tcp --publish-add 53:53/udp web")
        wait_for_port(53)
        for node in (1, 2, 3) * 10:
            echo_through(node, servers)
        node1.skep("service update -d --publish-rm 53/udp web")
        ports = {(one["PublishedPort"], one["Protocol"]) for one in node1.get("/services/web")["Endpoint"]["Ports"]}
        assert ports == {(53, "tcp"), (8080, "tcp"), (8090, "tcp")}, "ports"
        wait_for_port(53)
        assert {one.id for one in replicas("web")} == {one.id for one in before}, "tasks"
        node1.skep("service update -d --force --publish-add 8081:80 web")
        eventually(lambda: not {one.id for one in replicas("web")} & {one.id for one in before})
        converged("web")
        wait_for_port(8081)
    load.expect_no_failure("the old port")


def test_names_and_virtual_ips_lead_to_the_replicas():
    clients, web, db = replicas("client"), replicas("web"), replicas("db")
    assert wrong_names(clients, "web", "front", web) == "", "names"
    assert wrong_virtual_ip(clients, "web", web) == "", "virtual IP"
    assert lookup(clients[0], "www") == {virtual_ip("web", "front")}, "alias"
    assert lookup(clients[0], web[0].hostname) == {web[0].addresses["front"]}, "container"
    assert clients[0].shell("ping -c 1 -W 2 web >/dev/null && echo answered") == "answered", "ping"
    wait_for_name(db[0], "db", {one.addresses["back"] for one in db}, limit_s=60)  # dnsrr
    announced = web[0].shell("hostname -i")  # moby 32149
    for client in clients:
        assert get(announced, 80, namespace=client.namespace) == web[0].hostname, "hostname -i"


def test_networks_are_isolated():
    db = replicas("db")[0]
    neighbour = next(one for one in replicas("client") if one.node == db.node)
    for name in ("db", "tasks.db", "db.back", db.hostname):
        assert lookup(neighbour, name) == set(), name
    for client, address in ((neighbour, db.addresses["back"]), (db, virtual_ip("web", "front"))):
        with socket_in(client.namespace) as probe:
            probe.settimeout(0.3)
            assert probe.connect_ex((address, 80)) != 0, f"{address} is reached from another network"


@pytest.mark.endurance
def test_names_are_right_within_a_second():
    clients = replicas("client")
    for count in (4, 2):
        node1.skep(f"service scale -d web={count}")
        web = converged("web")
        eventually(lambda: wrong_names(clients, "web", "front", web), "", within_s=1)


def test_stacks_on_a_shared_network_find_their_own_service():
    """moby 40129"""
    for stack in "ab":
        spec = service_spec(f"{stack}_app", 1)
        spec["Labels"] = {"com.docker.stack.namespace": stack}
        spec["TaskTemplate"]["ContainerSpec"]["Labels"] = spec["Labels"]
        spec["TaskTemplate"]["Networks"] = [{"Target": "front", "Aliases": ["app"]}]
        assert node1.api.call("POST", "/services/create", spec)[0] == 201, "create"
    for own, other in (("a_app", "b_app"), ("b_app", "a_app")):
        client = converged(own)[0]
        wait_for_name(client, other, {virtual_ip(other, "front")})
        assert lookup(client, "app") == {virtual_ip(own, "front")}, f"app, asked by {own}"


@pytest.mark.endurance
def test_thirty_networks_come_and_go():
    """moby 28559"""
    for _ in range(6):
        names = [f"brief{number}" for number in range(5)]
        for name in names:
            node1.skep(f"network create -d overlay {name}")
        create("brief", f"--restart-condition none --constraint node.hostname=={node3.name} "
               + " ".join(f"--network {name}" for name in names))
        converged("brief", limit_s=20)
        node1.skep("service rm brief")
        node1.skep("network rm", *names)


@pytest.mark.endurance
@after(test_a_process_of_the_host_keeps_its_port)
def test_the_port_is_given_back_after_the_hosts_process_has_gone():
    wait_for_port(8090)
    eventually(lambda: "in use" not in node1.skep("service ps --no-trunc web"))


@pytest.mark.endurance
def test_killing_skepd_costs_no_connection_and_no_lookup():
    web = replicas("web")
    addresses = {one.addresses["front"] for one in web}
    loads = [Load.connections(8080, rate=100)]
    loads += [Load.lookups(client, "tasks.web", addresses, rate=100) for client in replicas("client")]
    with contextlib.ExitStack() as stack:
        for load in loads:
            stack.enter_context(load)
        established = [stack.enter_context(socket_in(OUTSIDE)) for _ in node_numbers()]
        for node, client in zip(node_numbers(), established):
            client.connect((address_of(node), 8080))
        for node in (web[0].node, 1):
            Node(node).restart()
            wait_for_nodes()
            loads[0].wait_for(150)
        assert {request(one) for one in established} - {one.hostname for one in web} == set(), "old connections"
    for load in loads:
        load.expect_no_failure(f"port {load.targets[0][1]}")


@pytest.mark.aftermath
def test_net_check_and_trace_find_nothing_wrong():
    for node, verdict in ((1, "No differences on 3 nodes."), (2, "No differences on 1 node.")):
        eventually(lambda: Node(node).skep("net check", check=False), containing(verdict))
    assert node1.skep(f"net trace {node1.name} 8080").count("through the tunnel") == len(replicas("web")), "tunnels to web"
    assert node1.skep("net trace client www:80").splitlines()[-1] == "The connection arrives.", "to an alias"


@pytest.mark.endurance
def test_a_killed_resolver_comes_back():
    client = next(one for one in replicas("client") if one.node == 3)
    # Shortly after a restart of skepd a replaced process may still be there.
    pids = node3.pids("process:skep-dns")
    assert pids, "skep-dns runs"
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    eventually(lambda: node3.pid("process:skep-dns") not in pids, within_s=2)
    wait_for_name(client, "web", {virtual_ip("web", "front")}, limit_s=2)


@pytest.mark.endurance
def test_ports_answer_after_a_forced_new_cluster():
    """moby 34987"""
    node1.skep("swarm init --force-new-cluster")
    wait_for_nodes()
    node1.skep("service update -d --publish-add 8082:80 web")
    wait_for_port(8082)
    wait_for_port(8080)


@pytest.mark.aftermath
def test_removed_services_leave_nothing_behind():
    remove_everything()
