"""Host-mode ports and the networks `host` and `bridge` on two nodes, with the stock docker client.

Numbers name public reports about Docker. Requires a running playground, with any balancers.

SPDX-License-Identifier: Apache-2.0
"""
import os
import socket
import subprocess
import sys
import time

from playground import PREFIX, engine, folder, playground, wait_until
from traffic import (IMAGES, OUTSIDE, OUTSIDE_ADDRESS, address_of, converged, differs, expect, get, namespace_of,
                     remove_everything, replicas, request, skep, socket_in, wait_for_nodes)


def docker(command, *words, node=1):
    done = subprocess.run(["docker", "-H", f"unix://{folder(node)}/skep.sock", *command.split(), *words],
                          text=True, capture_output=True, timeout=60)
    if done.returncode != 0:
        sys.exit(f"FAIL: docker {command} {words}: {done.stdout}{done.stderr}")
    return (done.stdout + done.stderr).strip()


def create(name, options, node=None):
    where = f"--constraint node.hostname=={PREFIX}{node}" if node else ""
    return docker(f"service create -d --name {name} --update-monitor 100ms {where} {options} {IMAGES[0]}")


def wait_for_text(wanted, service):
    wait_until(30, wanted, lambda: wanted not in (text := docker("service ps --no-trunc", service)) and text)


def ports_of(replica):
    return {port["Protocol"]: port["PublishedPort"]
            for port in engine().get(f"/tasks/{replica.id}")["Status"]["PortStatus"]["Ports"]}


def udp_client_seen_by(replica):
    with socket_in(replica.namespace, socket.SOCK_DGRAM) as server, socket_in(OUTSIDE, socket.SOCK_DGRAM) as client:
        server.bind(("", 53))
        client.connect((address_of(replica.node), ports_of(replica)["udp"]))
        client.send(b"question")
        _, peer = server.recvfrom(100)
        server.sendto(b"answer", peer)
        expect("the answer over UDP", client.recv(100), b"answer")
        return peer[0]


def a_port_leads_to_the_task_of_its_node():
    create("web", "--replicas 2 --endpoint-mode dnsrr --update-order start-first --update-parallelism 2 "
           "-p mode=host,published=8080,target=80 -p mode=host,target=53,protocol=udp")
    web = converged("web")
    for one in web:
        expect("from outside", {get(address_of(one.node), 8080) for _ in range(20)}, {one.hostname})
        expect("from the node", get("127.0.0.1", 8080, namespace=namespace_of(one.node)), one.hostname)
        for client in web:
            expect("from a container", get(address_of(one.node), 8080, namespace=client.namespace), one.hostname)
        expect("the client's address", udp_client_seen_by(one), OUTSIDE_ADDRESS)
        expect("docker port", docker("port", one.hostname, "80", node=one.node), "0.0.0.0:8080")
        expect("docker ps", "0.0.0.0:8080->80/tcp" in docker("ps", node=one.node), True)
    wait_for_text("*:8080->80/tcp", "web")
    expect("the trace", "host-mode port of task web." in skep(f"net trace {PREFIX}1 {PREFIX}2:8080"), True)


def a_taken_port_is_explained():
    create("second", "-p mode=host,published=8080,target=80")  # moby 31249
    wait_for_text("host-mode port already in use on 2 nodes", "second")
    with socket_in(namespace_of(1)) as process:
        process.bind(("", 8081))
        process.listen()
        create("late", "--restart-condition none -p mode=host,published=8081,target=80", node=1)
        wait_for_text("host-mode port 8081/tcp is in use by a process on the node", "late")
    docker("service rm second late")


def a_port_and_its_connections_outlast_skepd():
    one, = (one for one in replicas("web") if one.node == 2)
    with socket_in(OUTSIDE) as waiting:
        waiting.connect((address_of(2), 8080))
        playground("kill", 2)
        expect("without skepd", get(address_of(2), 8080), one.hostname)
        playground("start", 2)
        wait_for_nodes()
        wait_until(30, "no drift", lambda: ("CHECKED" in (text := skep("net check", check=False)) or "DIFFERENCE" in text) and text)
        expect("the connection from before", request(waiting), one.hostname)
    expect("after the restart", get(address_of(2), 8080), one.hostname)
    expect("docker port", docker("port", one.hostname, "80", node=2), "0.0.0.0:8080")


def an_update_hands_the_port_over():
    def update(options):
        before = {one.id for one in replicas("web")}
        docker(f"service update -d {options} web")
        wait_until(30, "new tasks", lambda: differs({one.id for one in replicas("web")} & before, set()))
        return converged("web")

    for one in update("--force"):  # moby 40797
        expect("the new task", get(address_of(one.node), 8080), one.hostname)
    new = update("--publish-rm mode=host,target=80 --publish-add 8080:80 --endpoint-mode vip")
    wait_until(30, "the same number as an ingress port",
               lambda: differs({get(address_of(1), 8080) for _ in range(40)}, {one.hostname for one in new}))
    expect("failed tasks", "Failed" in docker("service ps web"), False)


def a_task_on_the_host_network_is_a_process_of_its_node():
    def on_node(*command):
        return playground("exec", 2, "--", *command).strip()

    settings = ("cat", "/proc/sys/net/ipv4/ip_unprivileged_port_start", "/proc/sys/net/ipv4/ping_group_range")
    before = on_node(*settings)
    said = create("agent", "--network host -p mode=host,published=9100,target=80 --host gate:host-gateway", node=2)
    expect(f"a warning in {said!r}", "answer on 80, not on 9100" in said, True)
    one, = converged("agent")
    expect("its name at its port", get(address_of(2), 80), f"{PREFIX}2")
    expect("its ports", ports_of(one), {"tcp": 80})
    expect("its namespace", one.shell("readlink /proc/self/ns/net"), f"net:[{os.stat(namespace_of(2)).st_ino}]")
    expect("its hosts", one.shell("cat /etc/hosts").split(), [*on_node("cat", "/etc/hosts").split(), "127.0.0.1", "gate"])
    expect("the node's settings", on_node(*settings), before)
    expect("its mode", docker("inspect -f {{.HostConfig.NetworkMode}}", one.hostname, node=2), "host")
    expect("the network's containers", docker("network inspect -f", "{{len .Containers}}", "host", node=2), "1")
    docker("service update -d --health-interval 200ms --health-cmd", "wget -qO- http://127.0.0.1/who", "agent")
    wait_until(30, "a healthy task", lambda: differs(len(docker("ps -q -f health=healthy", node=2).split()), 1))
    converged("agent")
    docker("service update -d --network-rm host --network-add bridge agent")
    wait_until(30, "its own namespace", lambda: differs([get(address_of(2), 9100)], [one.hostname for one in replicas("agent")]))


for scene in (a_port_leads_to_the_task_of_its_node, a_taken_port_is_explained, a_port_and_its_connections_outlast_skepd,
              an_update_hands_the_port_over, a_task_on_the_host_network_is_a_process_of_its_node, remove_everything):
    begun = time.monotonic()
    scene()
    print(f"ok: {scene.__name__.replace('_', ' ')} ({time.monotonic() - begun:.0f} s)", flush=True)
