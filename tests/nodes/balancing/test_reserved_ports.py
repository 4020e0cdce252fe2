"""The sockets that reserve published ports, and the relay for IPv6 clients, on node 1 of a playground.

The task's servers are sockets of this process. Numbers name public reports.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import itertools
import os
import random
import shutil
import signal
import socket
import struct
import threading
from pathlib import Path

import pytest

from harness import DIR, containing, eventually, node1, node2, run_in
from traffic import OUTSIDE, converged, create, get, replicas, request, socket_in, wait_for_nodes

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]
TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
NODE, NODE4 = node1.namespace, node1.address
NODE6, SECOND6, CLIENT6, OTHER6 = "fd77::11", "fd77::12", "fd77::1", "fd77::2"
NOBODY = 65534
RELAY = "process:skep-ports"
TAKEN = {8099: "172.30.0.1", 8101: "127.0.0.1", 8102: "::", 8103: NODE4}  # before they are published; "::" is IPv6 only
first = {}  # the servers on those addresses


def new_socket(namespace, address, kind=TCP):
    return socket_in(namespace, kind, socket.AF_INET6 if ":" in address else socket.AF_INET)


def listener(namespace, address, port, kind=TCP, options=(socket.SO_REUSEADDR,), ipv6_only=True):
    with contextlib.ExitStack() as on_error:
        made = on_error.enter_context(new_socket(namespace, address, kind))
        for option in options:
            made.setsockopt(socket.SOL_SOCKET, option, 1)
        if ":" in address:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, ipv6_only)
        os.seteuid(NOBODY if port >= 1024 else 0)
        try:
            made.bind((address, port))
            if kind == TCP:
                made.listen()
        finally:
            os.seteuid(0)
        on_error.pop_all()
        return made


def client(address, port, kind=TCP, namespace=OUTSIDE, source=None):
    made = new_socket(namespace, address, kind)
    if source:
        made.bind((source, 0))
    made.connect((address, port))
    return made


def outcome(action, *arguments, **more):
    try:
        return action(*arguments, **more)
    except OSError as error:
        return type(error).__name__


def ways_in(port, addresses=("0.0.0.0", NODE4, "127.0.0.1", "127.0.0.2", "::", "::1", NODE6), kinds=(TCP, UDP)):
    """Each way in which a local user can listen on the port."""
    both = (socket.SO_REUSEADDR, socket.SO_REUSEPORT)
    found = []
    for way in itertools.product(addresses, [port], kinds, (both, both[:1], both[1:], ()), (False, True)):
        with contextlib.suppress(OSError), listener(NODE, *way):
            found.append(way)
    return found


def unreserved(protocol, *ports):
    """The ports without an IPv6 socket, which is bound last. An attempt to bind could win a port that is still free."""
    listed = run_in(NODE, f"ss -Hln6 --{protocol}")
    return [port for port in ports if f"[::]:{port} " not in listed]


def page(address, port, **how):
    with client(address, port, **how) as asking:
        return request(asking)


def task():
    one, = replicas("ports")
    return one


@pytest.fixture(scope="module", autouse=True)
def services():
    node1.use_chosen_balancer()
    node2.use_chosen_balancer()
    for namespace, device, addresses in ((NODE, "eth0", (NODE6, SECOND6)), (OUTSIDE, "skep-br0", (CLIENT6, OTHER6))):
        for address in addresses:
            run_in(namespace, f"ip address add {address}/64 dev {device} nodad")
    first.update({port: listener(NODE, address, port) for port, address in TAKEN.items()})
    # A server that has just gone leaves connections in TIME_WAIT.
    with listener(NODE, "0.0.0.0", 8104, options=()) as gone, client(NODE4, 8104):
        gone.accept()[0].close()
    here = f"--constraint node.hostname=={node1.name}"
    create("ports", f"{here} -p 8100:80 -p 8100:53/udp -p 8110:81 -p mode=host,published=8111,target=80 "
           "-p mode=host,published=8111,target=53,protocol=udp " + " ".join(f"-p {port}:80" for port in (*TAKEN, 8104))
           + " --health-cmd true --health-interval 200ms")
    create("empty", "--replicas 0 -p 8120:80 -p 8120:53/udp -p 10000-10999:10000-10999")
    name = converged("ports")[0].hostname
    eventually(lambda: get(NODE4, 8100), name)
    eventually(lambda: not unreserved("tcp", 8120, 10999) + unreserved("udp", 8100, 8111, 8120))


def test_a_local_user_gets_no_published_port():
    for port in (8100, 8111, 8120):
        assert ways_in(port) == [], f"the ways into {port}"
    assert ways_in(8104, ["0.0.0.0", NODE4], [TCP]) == [], "the ways in after a server has gone"
    assert len(ways_in(8199, ["0.0.0.0"])) == 16, "the ways into a free port"


def test_a_port_without_a_backend_refuses_at_once():
    """kubernetes 43212"""
    for namespace in (OUTSIDE, NODE):
        assert outcome(client, NODE4, 8120, namespace=namespace) == "ConnectionRefusedError", "TCP"
        with client(NODE4, 8120, UDP, namespace) as asking:
            asking.send(b"question")
            assert outcome(asking.recv, 100) == "ConnectionRefusedError", "UDP"
    assert outcome(lambda: client(NODE6, 8120).recv(1)) == "ConnectionResetError", "IPv6"


def test_who_listened_first_keeps_only_its_addresses():
    name = task().hostname
    for port, address in ((8099, NODE4), (8101, NODE4), (8101, NODE6), (8102, NODE4), (8103, NODE6)):
        assert get(address, port) == name, f"{address} at {port}"
    report = lambda: node1.get(f"/tasks/{task().id}")["Status"].get("Err", "")
    eventually(lambda: report().startswith("port 8103/tcp"))
    assert get("127.0.0.1", 8103, namespace=NODE) == name, "the node's own client"
    assert ways_in(8101, ["0.0.0.0", NODE4, "::", NODE6], [TCP]) == [], "the ways into the rest"
    for port, address, namespace in ((8101, "127.0.0.1", NODE), (8102, NODE6, OUTSIDE), (8103, NODE4, OUTSIDE)):
        first[port].close()
        assert get(address, port, namespace=namespace) == "ConnectionRefusedError", f"{port} while its server restarts"
        with listener(NODE, TAKEN[port], port) as server, client(address, port, namespace=namespace):
            server.accept()[0].close()


def test_ipv6_clients_are_answered():
    one = task()
    for port, (address, namespace) in itertools.product((8100, 8111), ((NODE6, OUTSIDE), ("::1", NODE))):
        assert get(address, port, namespace=namespace) == one.hostname, f"{address} at {port}"
    assert get(NODE6, 8100, "/cgi-bin/client") == NODE4, "the client that the task sees"
    # libnetwork 1729: the answer must come from the address that was asked.
    with listener(one.namespace, "0.0.0.0", 53, UDP) as server:
        for port, address in itertools.product((8100, 8111), (NODE4, NODE6, SECOND6)):
            with client(address, port, UDP) as asking:
                asking.send(b"question" * 500)
                server.sendto(*server.recvfrom(8000))
                assert asking.recv(8000) == b"question" * 500, f"the datagram from {address} at {port}"


def test_the_relay_passes_on_half_closes_and_resets():
    data = random.Random(1).randbytes(8_000_000)  # more than the buffers hold

    def send(end):
        end.sendall(data)
        end.shutdown(socket.SHUT_WR)

    with listener(task().namespace, "0.0.0.0", 81) as server:
        for order in (1, -1):
            with client(NODE6, 8110) as asking, server.accept()[0] as serving:
                ends = (asking, serving)[::order]
                for sender, receiver in (ends, ends[::-1]):
                    sender.settimeout(30)
                    receiver.settimeout(30)
                    sending = threading.Thread(target=send, args=[sender])
                    sending.start()
                    assert receiver.makefile("rb").read() == data, "the bytes arrive"
                    sending.join()
        with client(NODE6, 8110) as asking:
            with server.accept()[0] as serving:
                serving.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            assert outcome(asking.recv, 1) == "ConnectionResetError", "a reset"


def test_the_relay_has_no_rights_and_is_small():
    status = dict(line.split(":\t") for line in Path(f"/proc/{node1.pid(RELAY)}/status").read_text().splitlines())
    assert set(status["Uid"].split()) & {"0", str(NOBODY)} == set(), "its users"
    assert (int(status["CapPrm"], 16), status["Seccomp"]) == (0, "2"), "its capabilities"
    if int(status["VmSize"].split()[0]) < 2**30:  # more: it has a sanitizer
        assert int(status["RssAnon"].split()[0]) < 4096, f"{status['RssAnon']} for 1 000 ports is below 4 MB"


def test_ports_and_connections_outlast_skepd_and_an_upgrade():
    one, old = task(), node1.pid(RELAY)
    with client(NODE6, 8100) as waiting:
        node1.playground("kill")
        assert ways_in(8100) == [], "the ways in without skepd"
        assert get(NODE6, 8100) == one.hostname, "IPv6 without skepd"
        program = f"{DIR}/bin/skep-ports"
        os.rename(shutil.copy(program, f"{program}.new"), program)
        node1.playground("start")
        wait_for_nodes()
        eventually(lambda: len(os.listdir(f"/proc/{old}/fd")) <= 20)
        assert ways_in(8100) == [], "the ways in afterwards"
        assert request(waiting) == one.hostname, "the connection from before"
    eventually(lambda: old not in node1.pids(RELAY))
    os.kill(node1.pid(RELAY), signal.SIGKILL)
    assert ways_in(8100) == [], "the ways in without the relay"
    node1.skep("net check", check=False)
    eventually(lambda: get(NODE6, 8100), one.hostname)


def test_the_label_limits_ipv6_clients():
    node1.skep(f"service update -d --label-add skep.publish.allow={CLIENT6} ports")

    def only_the_listed_client_is_served():
        seen = [outcome(page, NODE6, 8100, source=source) for source in (CLIENT6, OTHER6, CLIENT6)]
        served = seen[0] == seen[2] and seen[0] in (one.hostname for one in replicas("ports"))
        assert seen[1] == "ConnectionResetError"
        return served
    eventually(only_the_listed_client_is_served)


def test_a_host_mode_port_waits_for_the_successor_of_a_crashed_task():
    create("crash", f"--constraint node.hostname=={node1.name} --restart-delay 1h -p mode=host,published=8130,target=80 "
           "-p mode=host,published=8130,target=53,protocol=udp")
    one, = converged("crash")
    node1.skep(f"kill {one.hostname}")
    eventually(lambda: not os.path.exists(one.namespace))
    eventually(lambda: node1.skep("service ps crash --format {{.CurrentState}}"), containing("Ready"))
    assert ways_in(8130) == [], "the ways in during the delay"
    node1.skep("service update -d --force --restart-delay 1s crash")
    one, = converged("crash")
    assert get(NODE4, 8130) == one.hostname, "the successor"
    node1.skep("service rm crash")
    eventually(lambda: len(ways_in(8130, ["0.0.0.0"])), 16)


def test_a_removed_port_is_free_and_the_relay_ends():
    node1.skep("service rm ports empty")
    eventually(lambda: len(ways_in(8100, ["0.0.0.0"])), 16)
    eventually(lambda: not node1.pids(RELAY))
