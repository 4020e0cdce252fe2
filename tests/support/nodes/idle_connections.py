"""Connections that say nothing, through a published port and through a virtual IP, from node 1 to a task on node 2.

This process holds both ends. In the end the server speaks first: a client's packet would let a balancer learn a
forgotten flow again.

SPDX-License-Identifier: Apache-2.0
"""
import resource
import select
import socket
import time

from harness import PREFIX, eventually, node1
from traffic import OUTSIDE, converged, create, get, socket_in, virtual_ip

SERVICES = ("idle-server", "idle-client")
WEB_PORT, IDLE_PORT = 8090, 8091  # published
TIMEOUT_S = 30


class IdleConnections:
    def __init__(self, count):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        node1.skep("network create -d overlay idle")
        for name, node, more in zip(SERVICES, (2, 1), (f"-p {WEB_PORT}:80", "")):
            create(name, f"--network idle --constraint node.hostname=={PREFIX}{node} {more}")
        (server,), (client,) = map(converged, SERVICES)
        self.server, self.client = server, client
        self.listener = listener = socket_in(server.namespace)  # stays open, or the task would refuse a flood
        listener.bind(("", 81))
        listener.listen()
        node1.skep(f"service update -d --publish-add {IDLE_PORT}:81 {SERVICES[0]}")
        eventually(lambda: get(node1.address, WEB_PORT), server.hostname, within_s=20)
        ways = {"the port": (OUTSIDE, (node1.address, IDLE_PORT)),
                "the virtual IP": (client.namespace, (virtual_ip(SERVICES[0], "idle"), 81))}

        def connect(namespace, address):
            made = socket_in(namespace)
            made.connect(address)
            return made, listener.accept()[0]

        def error_of(way):
            try:
                return connect(*way) and ""
            except OSError as error:
                return str(error)

        for name, way in ways.items():
            eventually(lambda: error_of(way), "", within_s=20)
        self.pairs = {name: [connect(*way) for _ in range(count)] for name, way in ways.items()}

    def lost(self):
        """For each way, the number of connections on which the server's next byte doesn't arrive."""
        return {name: len(pairs) - alive(pairs) for name, pairs in self.pairs.items()}


def alive(pairs):
    waiting, arrived, deadline = select.epoll(), 0, time.monotonic() + TIMEOUT_S
    clients = {client.fileno(): client for client, _ in pairs}
    for client, server in pairs:
        waiting.register(client, select.EPOLLIN | select.EPOLLONESHOT)
        server.send(b"!", socket.MSG_NOSIGNAL)
    while arrived < len(pairs) and (left := deadline - time.monotonic()) > 0:
        for number, events in waiting.poll(left):
            arrived += events == select.EPOLLIN and clients[number].recv(1) == b"!"
    return arrived
