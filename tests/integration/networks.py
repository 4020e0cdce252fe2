"""Tests published ports, virtual IPs and names on three real nodes, from the clients' view.

The steps share one set of services and run in order. `web` has two replicas, none of them on node 1; `client`
has one on each node. Numbers in parentheses name public reports about Docker Swarm.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import select
import signal
import socket
import time

from playground import NODES, PREFIX, engine, pid_of, playground, service_spec, wait_until
from traffic import (OUTSIDE, OUTSIDE_ADDRESS, Load, address_of, converged, create, differs, expect, get, lookup,
                     namespace_of, remove_everything, replicas, request, skep, socket_in, virtual_ip, wait_for_nodes,
                     wrong_names, wrong_port, wrong_virtual_ip)

STEPS = []
step = STEPS.append


def wait_for_port(port, nodes=NODES, limit_s=5):
    wait_until(limit_s, f"port {port}", lambda: wrong_port(port, replicas("web"), nodes))


def wait_for_name(client, name, addresses, limit_s=1):
    wait_until(limit_s, f"{name} on node {client.node}", lambda: differs(lookup(client, name), addresses))


@step
def services_start():
    for network in ("front", "back"):
        skep(f"network create -d overlay {network}")
    create("client", "--replicas 3 --network front")
    create("web", f"--replicas 2 --constraint node.hostname!={PREFIX}1 --network name=front,alias=www "
                  "-p 8080:80")
    create("db", "--replicas 2 --network back --endpoint-mode dnsrr")
    expect("the clients' nodes", {one.node for one in converged("client")}, set(NODES))
    converged("web")
    converged("db")
    wait_for_port(8080)


# Early, so that the 10 s until the port is given back pass during the other steps.
@step
def a_process_of_the_host_keeps_its_port():
    with socket_in(namespace_of(2)) as listener, socket_in(OUTSIDE) as client:
        listener.bind(("0.0.0.0", 8090))
        listener.listen()
        skep("service update -d --publish-add 8090:80 web")
        sentence = f"port 8090/tcp is in use on {PREFIX}2"
        wait_until(20, sentence, lambda: sentence not in (shown := skep("service ps --no-trunc web")) and shown)
        wait_for_port(8090, (1, 3))
        client.connect((address_of(2), 8090))
        listener.accept()[0].close()
    expect("while the host's process restarts", get(address_of(2), 8090), "ConnectionRefusedError")


@step
def every_node_serves_the_port_and_keeps_the_clients_address():
    hostnames = {one.hostname for one in replicas("web")}
    for node in NODES:
        seen = {get(address_of(node), 8080, "/cgi-bin/client") for _ in range(10)}
        expect(f"the client through node {node}", seen, {OUTSIDE_ADDRESS})
        for address in ("127.0.0.1", "::1", address_of(node)):
            seen = {get(address, 8080, namespace=namespace_of(node)) for _ in range(10)}
            expect(f"{address} on node {node}", seen - hostnames, set())


def echo_through(node, servers):
    with socket_in(OUTSIDE, socket.SOCK_DGRAM) as client:
        client.connect((address_of(node), 53))
        client.send(b"hello")
        ready = select.select(servers, [], [], 2)[0]
        expect(f"replicas that got a datagram through node {node}", len(ready), 1)
        message, sender = ready[0].recvfrom(100)
        expect("its sender", sender[0], OUTSIDE_ADDRESS)
        ready[0].sendto(message, sender)
        expect("the echo", client.recv(100), b"hello")


@step
def ports_come_and_go_without_a_restart():
    """TCP and UDP on the same port number (moby 27390). The old port keeps serving (docker/cli 2274)."""
    before = replicas("web")
    with Load.connections(8080, rate=100) as load, contextlib.ExitStack() as stack:
        # busybox has no UDP server, so the replicas' sockets are ours.
        servers = [stack.enter_context(socket_in(one.namespace, socket.SOCK_DGRAM)) for one in before]
        for server in servers:
            server.bind(("0.0.0.0", 53))
        skep("service update -d --publish-add 53:80/tcp --publish-add 53:53/udp web")
        wait_for_port(53)
        for node in NODES * 10:
            echo_through(node, servers)
        skep("service update -d --publish-rm 53/udp web")
        ports = {(one["PublishedPort"], one["Protocol"]) for one in engine().get("/services/web")["Endpoint"]["Ports"]}
        expect("ports", ports, {(53, "tcp"), (8080, "tcp"), (8090, "tcp")})
        wait_for_port(53)
        expect("tasks", {one.id for one in replicas("web")}, {one.id for one in before})
        skep("service update -d --force --publish-add 8081:80 web")
        wait_until(30, "new tasks", lambda: {one.id for one in replicas("web")} & {one.id for one in before})
        converged("web")
        wait_for_port(8081)
    load.expect_no_failure("the old port")


@step
def names_and_virtual_ips_lead_to_the_replicas():
    clients, web, db = replicas("client"), replicas("web"), replicas("db")
    expect("names", wrong_names(clients, "web", "front", web), "")
    expect("virtual IP", wrong_virtual_ip(clients, "web", web), "")
    expect("alias", lookup(clients[0], "www"), {virtual_ip("web", "front")})
    expect("container", lookup(clients[0], web[0].hostname), {web[0].addresses["front"]})
    expect("ping", clients[0].shell("ping -c 1 -W 2 web >/dev/null && echo answered"), "answered")
    expect("dnsrr", lookup(db[0], "db"), {one.addresses["back"] for one in db})
    announced = web[0].shell("hostname -i")  # moby 32149
    for client in clients:
        expect("hostname -i", get(announced, 80, namespace=client.namespace), web[0].hostname)


@step
def networks_are_isolated():
    db = replicas("db")[0]
    neighbour = next(one for one in replicas("client") if one.node == db.node)
    for name in ("db", "tasks.db", "db.back", db.hostname):
        expect(name, lookup(neighbour, name), set())
    for client, address in ((neighbour, db.addresses["back"]), (db, virtual_ip("web", "front"))):
        with socket_in(client.namespace) as probe:
            probe.settimeout(0.3)
            expect(f"{address} is reached from another network", probe.connect_ex((address, 80)) == 0, False)


@step
def names_are_right_within_a_second():
    clients = replicas("client")
    for count in (4, 2):
        skep(f"service scale -d web={count}")
        web = converged("web")
        wait_until(1, f"{count} addresses", lambda: wrong_names(clients, "web", "front", web))


@step
def stacks_on_a_shared_network_find_their_own_service():
    """moby 40129"""
    for stack in "ab":
        spec = service_spec(f"{stack}_app", 1)
        spec["Labels"] = {"com.docker.stack.namespace": stack}
        spec["TaskTemplate"]["ContainerSpec"]["Labels"] = spec["Labels"]
        spec["TaskTemplate"]["Networks"] = [{"Target": "front", "Aliases": ["app"]}]
        expect("create", engine().call("POST", "/services/create", spec)[0], 201)
    for own, other in (("a_app", "b_app"), ("b_app", "a_app")):
        client = converged(own)[0]
        wait_for_name(client, other, {virtual_ip(other, "front")})
        expect(f"app, asked by {own}", lookup(client, "app"), {virtual_ip(own, "front")})


@step
def thirty_networks_come_and_go():
    """moby 28559"""
    for _ in range(6):
        names = [f"brief{number}" for number in range(5)]
        for name in names:
            skep(f"network create -d overlay {name}")
        create("brief", f"--restart-condition none --constraint node.hostname=={PREFIX}3 "
               + " ".join(f"--network {name}" for name in names))
        converged("brief", limit_s=20)
        skep("service rm brief")
        skep("network rm", *names)


@step
def the_port_is_given_back_after_the_hosts_process_has_gone():
    wait_for_port(8090, limit_s=15)
    wait_until(4, "the notice gone", lambda: "in use" in (shown := skep("service ps --no-trunc web")) and shown)


@step
def killing_skepd_costs_no_connection_and_no_lookup():
    web = replicas("web")
    addresses = {one.addresses["front"] for one in web}
    loads = [Load.connections(8080, rate=100)]
    loads += [Load.lookups(client, "tasks.web", addresses, rate=100) for client in replicas("client")]
    with contextlib.ExitStack() as stack:
        for load in loads:
            stack.enter_context(load)
        established = [stack.enter_context(socket_in(OUTSIDE)) for _ in NODES]
        for node, client in zip(NODES, established):
            client.connect((address_of(node), 8080))
        for node in (web[0].node, 1):
            playground("kill", node)
            playground("start", node)
            wait_for_nodes()
            loads[0].wait_for(150)
        expect("old connections", {request(one) for one in established} - {one.hostname for one in web}, set())
    for load in loads:
        load.expect_no_failure(f"port {load.targets[0][1]}")


@step
def net_check_and_trace_find_nothing_wrong():
    for node, verdict in ((1, "No differences on 3 nodes."), (2, "No differences on 1 node.")):
        wait_until(10, verdict, lambda: verdict not in (shown := skep("net check", node=node, check=False)) and shown)
    expect("tunnels to web", skep(f"net trace {PREFIX}1 8080").count("through the tunnel"), len(replicas("web")))
    expect("to an alias", skep("net trace client www:80").splitlines()[-1], "The connection arrives.")


@step
def a_killed_resolver_comes_back():
    client = next(one for one in replicas("client") if one.node == 3)
    # Shortly after a restart of skepd a replaced process may still be there.
    pids = [int(line.split()[1]) for line in playground("pids", 3).splitlines() if line.startswith("process:skep-dns ")]
    expect("skep-dns runs", bool(pids), True)
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    wait_until(2, "a new skep-dns", lambda: pid_of(3, "process:skep-dns") in (0, *pids) and "there is none")
    wait_for_name(client, "web", {virtual_ip("web", "front")}, limit_s=2)


@step
def ports_answer_after_a_forced_new_cluster():
    """moby 34987"""
    skep("swarm init --force-new-cluster")
    wait_for_nodes()
    skep("service update -d --publish-add 8082:80 web")
    wait_for_port(8082, limit_s=15)
    wait_for_port(8080)


step(remove_everything)

for run in STEPS:
    begun = time.monotonic()
    run()
    print(f"ok, {time.monotonic() - begun:.1f} s: {run.__name__.replace('_', ' ')}", flush=True)
