"""The sockets that reserve published ports, and the relay for IPv6 clients, on node 1 of a playground.

The task's servers are sockets of this process. Numbers name public reports. Requires a running playground, with any
balancers.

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
import subprocess
import threading
import time
from pathlib import Path
from socket import AF_INET, AF_INET6, SOCK_DGRAM as UDP, SOCK_STREAM as TCP, SOL_SOCKET

from playground import DIR, PREFIX, engine, pid_of, playground, wait_until
from traffic import (OUTSIDE, address_of, converged, create, differs, expect, get, namespace_of, replicas, request,
                     skep, socket_in, wait_for_nodes)

NODE, NODE4 = namespace_of(1), address_of(1)
NODE6, SECOND6, CLIENT6, OTHER6 = "fd77::11", "fd77::12", "fd77::1", "fd77::2"
NOBODY = 65534
RELAY = "process:skep-ports"
TAKEN = {8099: "172.30.0.1", 8101: "127.0.0.1", 8102: "::", 8103: NODE4}  # before they are published; "::" is IPv6 only
first = {}  # the servers on those addresses


def new_socket(namespace, address, kind=TCP):
    return socket_in(namespace, kind, AF_INET6 if ":" in address else AF_INET)


def listener(namespace, address, port, kind=TCP, options=(socket.SO_REUSEADDR,), ipv6_only=True):
    with contextlib.ExitStack() as on_error:
        made = on_error.enter_context(new_socket(namespace, address, kind))
        for option in options:
            made.setsockopt(SOL_SOCKET, option, 1)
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
    """Those without an IPv6 socket, which is bound last. An attempt to bind could win a port that is still free."""
    listed = subprocess.check_output(["nsenter", f"--net={NODE}", "ss", "-Hln6", f"--{protocol}"], text=True)
    return [port for port in ports if f"[::]:{port} " not in listed]


def page(address, port, **how):
    with client(address, port, **how) as asking:
        return request(asking)


def task():
    one, = replicas("ports")
    return one


def services_start():
    for namespace, device, addresses in ((NODE, "eth0", (NODE6, SECOND6)), (OUTSIDE, "skep-br0", (CLIENT6, OTHER6))):
        for address in addresses:
            subprocess.run(["nsenter", f"--net={namespace}", "ip", "address", "add", f"{address}/64", "dev", device,
                            "nodad"], check=True)
    first.update({port: listener(NODE, address, port) for port, address in TAKEN.items()})
    # A server that has just gone leaves connections in TIME_WAIT.
    with listener(NODE, "0.0.0.0", 8104, options=()) as gone, client(NODE4, 8104):
        gone.accept()[0].close()
    here = f"--constraint node.hostname=={PREFIX}1"
    create("ports", f"{here} -p 8100:80 -p 8100:53/udp -p 8110:81 -p mode=host,published=8111,target=80 "
           "-p mode=host,published=8111,target=53,protocol=udp " + " ".join(f"-p {port}:80" for port in (*TAKEN, 8104))
           + " --health-cmd true --health-interval 200ms")
    create("empty", "--replicas 0 -p 8120:80 -p 8120:53/udp -p 10000-10999:10000-10999")
    name = converged("ports")[0].hostname
    wait_until(30, "the port", lambda: differs(get(NODE4, 8100), name))
    wait_until(30, "the sockets", lambda: unreserved("tcp", 8120, 10999) + unreserved("udp", 8100, 8111, 8120))


def a_local_user_gets_no_published_port():
    for port in (8100, 8111, 8120):
        expect(f"the ways into {port}", ways_in(port), [])
    expect("the ways in after a server has gone", ways_in(8104, ["0.0.0.0", NODE4], [TCP]), [])
    expect("the ways into a free port", len(ways_in(8199, ["0.0.0.0"])), 16)


def a_port_without_a_backend_refuses_at_once():
    """kubernetes 43212"""
    for namespace in (OUTSIDE, NODE):
        expect("TCP", outcome(client, NODE4, 8120, namespace=namespace), "ConnectionRefusedError")
        with client(NODE4, 8120, UDP, namespace) as asking:
            asking.send(b"question")
            expect("UDP", outcome(asking.recv, 100), "ConnectionRefusedError")
    expect("IPv6", outcome(lambda: client(NODE6, 8120).recv(1)), "ConnectionResetError")


def who_listened_first_keeps_only_its_addresses():
    name = task().hostname
    for port, address in ((8099, NODE4), (8101, NODE4), (8101, NODE6), (8102, NODE4), (8103, NODE6)):
        expect(f"{address} at {port}", get(address, port), name)
    report = lambda: engine().get(f"/tasks/{task().id}")["Status"].get("Err", "")
    wait_until(30, "a report of the node's address only", lambda: not report().startswith("port 8103/tcp") and [report()])
    expect("the node's own client", get("127.0.0.1", 8103, namespace=NODE), name)
    expect("the ways into the rest", ways_in(8101, ["0.0.0.0", NODE4, "::", NODE6], [TCP]), [])
    for port, address, namespace in ((8101, "127.0.0.1", NODE), (8102, NODE6, OUTSIDE), (8103, NODE4, OUTSIDE)):
        first[port].close()
        expect(f"{port} while its server restarts", get(address, port, namespace=namespace), "ConnectionRefusedError")
        with listener(NODE, TAKEN[port], port) as server, client(address, port, namespace=namespace):
            server.accept()[0].close()


def ipv6_clients_are_answered():
    one = task()
    for port, (address, namespace) in itertools.product((8100, 8111), ((NODE6, OUTSIDE), ("::1", NODE))):
        expect(f"{address} at {port}", get(address, port, namespace=namespace), one.hostname)
    expect("the client that the task sees", get(NODE6, 8100, "/cgi-bin/client"), NODE4)
    # libnetwork 1729: the answer must come from the address that was asked.
    with listener(one.namespace, "0.0.0.0", 53, UDP) as server:
        for port, address in itertools.product((8100, 8111), (NODE4, NODE6, SECOND6)):
            with client(address, port, UDP) as asking:
                asking.send(b"question" * 500)
                server.sendto(*server.recvfrom(8000))
                expect(f"the datagram from {address} at {port}", asking.recv(8000), b"question" * 500)


def the_relay_passes_on_half_closes_and_resets():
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
                    expect("the bytes arrive", receiver.makefile("rb").read() == data, True)
                    sending.join()
        with client(NODE6, 8110) as asking:
            with server.accept()[0] as serving:
                serving.setsockopt(SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            expect("a reset", outcome(asking.recv, 1), "ConnectionResetError")


def the_relay_has_no_rights_and_is_small():
    status = dict(line.split(":\t") for line in Path(f"/proc/{pid_of(1, RELAY)}/status").read_text().splitlines())
    expect("its users", set(status["Uid"].split()) & {"0", str(NOBODY)}, set())
    expect("its capabilities", (int(status["CapPrm"], 16), status["Seccomp"]), (0, "2"))
    if int(status["VmSize"].split()[0]) < 2**30:  # more: it has a sanitizer
        expect(f"{status['RssAnon']} for 1 000 ports is below 4 MB", int(status["RssAnon"].split()[0]) < 4096, True)


def ports_and_connections_outlast_skepd_and_an_upgrade():
    one, old = task(), pid_of(1, RELAY)
    with client(NODE6, 8100) as waiting:
        playground("kill", 1)
        expect("the ways in without skepd", ways_in(8100), [])
        expect("IPv6 without skepd", get(NODE6, 8100), one.hostname)
        program = f"{DIR}/bin/skep-ports"
        os.rename(shutil.copy(program, f"{program}.new"), program)
        playground("start", 1)
        wait_for_nodes()
        wait_until(30, "the old process without its sockets", lambda: len(os.listdir(f"/proc/{old}/fd")) > 20)
        expect("the ways in afterwards", ways_in(8100), [])
        expect("the connection from before", request(waiting), one.hostname)
    wait_until(30, "the end of the old process", lambda: f"{RELAY} {old}\n" in playground("pids", 1))
    os.kill(pid_of(1, RELAY), signal.SIGKILL)
    expect("the ways in without the relay", ways_in(8100), [])
    skep("net check", check=False)
    wait_until(30, "a new relay", lambda: differs(get(NODE6, 8100), one.hostname))


def the_label_limits_ipv6_clients():
    skep(f"service update -d --label-add skep.publish.allow={CLIENT6} ports")

    def wrong():
        seen = [outcome(page, NODE6, 8100, source=source) for source in (CLIENT6, OTHER6, CLIENT6)]
        served = seen[0] == seen[2] and seen[0] in (one.hostname for one in replicas("ports"))
        return not (served and seen[1] == "ConnectionResetError") and seen
    wait_until(30, "only the listed client", wrong)


def a_host_mode_port_waits_for_the_successor_of_a_crashed_task():
    create("crash", f"--constraint node.hostname=={PREFIX}1 --restart-delay 1h -p mode=host,published=8130,target=80 "
           "-p mode=host,published=8130,target=53,protocol=udp")
    one, = converged("crash")
    skep(f"kill {one.hostname}")
    wait_until(30, "the end of its network", lambda: os.path.exists(one.namespace))
    wait_until(30, "a prepared successor", lambda: "Ready" not in (
        states := skep("service ps crash --format {{.CurrentState}}")) and [states])
    expect("the ways in during the delay", ways_in(8130), [])
    skep("service update -d --force --restart-delay 1s crash")
    one, = converged("crash")
    expect("the successor", get(NODE4, 8130), one.hostname)
    skep("service rm crash")
    wait_until(30, "the free port", lambda: differs(len(ways_in(8130, ["0.0.0.0"])), 16))


def a_removed_port_is_free_and_the_relay_ends():
    skep("service rm ports empty")
    wait_until(30, "the free port", lambda: differs(len(ways_in(8100, ["0.0.0.0"])), 16))
    wait_until(30, "the end of the relay", lambda: pid_of(1, RELAY))


for scene in (services_start, a_local_user_gets_no_published_port, a_port_without_a_backend_refuses_at_once,
              who_listened_first_keeps_only_its_addresses, ipv6_clients_are_answered,
              the_relay_passes_on_half_closes_and_resets, the_relay_has_no_rights_and_is_small,
              ports_and_connections_outlast_skepd_and_an_upgrade, the_label_limits_ipv6_clients,
              a_host_mode_port_waits_for_the_successor_of_a_crashed_task, a_removed_port_is_free_and_the_relay_ends):
    begun = time.monotonic()
    scene()
    print(f"ok: {scene.__name__.replace('_', ' ')} ({time.monotonic() - begun:.0f} s)", flush=True)
