"""Tests on two real nodes that containers stay out of tunnels and routes, that names follow Docker's rules, and that
no connection is lost while tasks and ports change.

Each step makes its own services; arguments select the steps whose names contain them. `client` runs on node 1.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import pathlib
import select
import shlex
import socket
import struct
import subprocess
import sys
import threading
import time

from playground import PREFIX, container_id, engine, folder, pid_of, playground, wait_until
from traffic import (IMAGES, LIBC, OUTSIDE, Load, Replica, address_of, converged, differs, expect, get, inside,
                     kernel_objects, lookup, namespace_of, skep, socket_in, virtual_ip)

STEPS = []
step = STEPS.append
UDP = socket.SOCK_DGRAM
TUNNEL_PORT = 4789
OUTSIDE_ANSWER = "192.0.2.99"


def docker(command):
    done = subprocess.run(["docker", *shlex.split(command)], text=True, capture_output=True, timeout=60,
                          env={**os.environ, "DOCKER_HOST": f"unix://{folder(1)}/skep.sock"})
    expect(f"docker {command}: {done.stderr}", done.returncode, 0)


def create(name, node, options, command=""):
    docker(f"service create -d --no-resolve-image --name {name} --constraint node.hostname=={PREFIX}{node} "
           f"--stop-grace-period 100ms --update-order start-first {options} {IMAGES[0]} {command}")


def tasks_in(service, state):
    service_id = engine().get(f"/services/{service}")["ID"]
    return [Replica(task) for task in engine().get("/tasks")
            if task["ServiceID"] == service_id and task["Status"]["State"] == state]


def run_in(namespace, script):
    with inside(namespace):
        return subprocess.check_output(["sh", "-ec", script], text=True)


def arrivals(server, send_forbidden, send_allowed):
    """The datagrams that `server` gets. The allowed one takes the same way and is sent last."""
    send_forbidden(b"forbidden")
    send_allowed(b"allowed")
    got = [server.recv(100)]
    while select.select([server], [], [], 0.1)[0]:
        got.append(server.recv(100))
    return got


def checksum(data):
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    return struct.pack("!H", ~(total % 0xffff or 0xffff) & 0xffff)


def tunnelled(overlay_id, address, message):
    """A VXLAN packet with a datagram for port 7 of a task."""
    target = socket.inet_aton(address)
    addresses = target[:3] + b"\xfe" + target
    header = struct.pack("!BBHIBB", 0x45, 0, 28 + len(message), 0, 64, socket.IPPROTO_UDP)
    return (struct.pack("!II", 1 << 27, overlay_id << 8) + b"\x02\x42" + target + b"\x02\x42" + addresses[:4] + b"\x08\x00"
            + header + checksum(header + addresses) + addresses + struct.pack("!4H", 7, 7, 8 + len(message), 0) + message)


@step
def containers_stay_out_of_the_tunnels():
    """Node 1 has no overlay, and at first no published port: it used to have no guard then."""
    create("victim", 2, "--network front")
    create("plain", 1, "")
    victim, plain = converged("victim")[0], converged("plain")[0]
    with socket_in(victim.namespace, UDP) as server, socket_in(namespace_of(2), UDP) as on_node:
        server.bind(("", 7))
        on_node.bind(("", 7))
        on_node.settimeout(10)

        def sender(namespace, port, own_port=0):
            def send(message):
                with socket_in(namespace, UDP) as client:
                    client.bind(("", own_port))
                    packet = tunnelled(4097, victim.addresses["front"], message) if port == TUNNEL_PORT else message
                    client.sendto(packet, (address_of(2), port))
            return send

        for change in ("--label-add a=b", "--publish-add 8070:80"):
            docker(f"service update -d {change} victim")
            if "publish" in change:
                wait_until(10, "the port", lambda: differs(get(address_of(1), 8070), victim.hostname))
            for bridge_calls_iptables in (0, 1):
                switch = "/proc/sys/net/bridge/bridge-nf-call-iptables"
                run_in(namespace_of(1), f"[ ! -e {switch} ] || echo {bridge_calls_iptables} >{switch}")
                # Root on a node may send into a tunnel. That shows that the packet is well-formed.
                expect("through the tunnel", arrivals(server, sender(plain.namespace, TUNNEL_PORT),
                                                      sender(namespace_of(1), TUNNEL_PORT)), [b"allowed"])
                sender(plain.namespace, 7, TUNNEL_PORT)(b"")
                expect("a datagram from the tunnel's port keeps it", on_node.recvfrom(1)[1][1] == TUNNEL_PORT, False)
    docker("service rm victim plain")


def router_advertisement():
    source, all_nodes = (socket.inet_pton(socket.AF_INET6, one) for one in ("fe80::66", "ff02::1"))
    rest = struct.pack("!BBHII", 64, 0, 1800, 0, 0)
    summed = checksum(source + all_nodes + struct.pack("!IIH", 16, socket.IPPROTO_ICMPV6, 134 << 8) + rest)
    return (bytes.fromhex("333300000001 020000000066 86dd") + struct.pack("!IHBB", 6 << 28, 16, socket.IPPROTO_ICMPV6, 255)
            + source + all_nodes + b"\x86\x00" + summed + rest)


@step
def a_container_does_not_become_an_ipv6_router():
    """CVE-2020-13401"""
    task = client()
    with socket_in(task.namespace, socket.SOCK_RAW, socket.AF_PACKET) as raw:
        raw.sendto(router_advertisement(), ("eth0", 0))
    expect("the node's routers", run_in(namespace_of(1), "ip -6 route show default"), "")
    for namespace, wanted in ((namespace_of(1), "eth0 lo"), (task.namespace, "lo")):
        links = run_in(namespace, "grep -l 0 /proc/sys/net/ipv6/conf/*/disable_ipv6 | cut -d/ -f7").split()
        expect("links with IPv6", set(links) - {"all", "default"}, set(wanted.split()))


def client():
    if engine().exchange("GET", "/services/client")[0] == 404:
        create("client", 1, "--network front")
    return converged("client")[0]


def getent(task, *words):
    """Runs the machine's glibc in the task's network, with the task's files."""
    files = f"/proc/{pid_of(task.node, 'init')}/root{folder(task.node)}/data/containers/{container_id(task.id)}"
    script = ("mount -t tmpfs etc /etc; echo 'hosts: files dns' >/etc/nsswitch.conf; "
              f"cp {files}/hosts {files}/resolv.conf /etc; getent {' '.join(words)} || :")
    return run_in(task.namespace, f"unshare -m sh -ec {shlex.quote(script)}").split()


@contextlib.contextmanager
def name_server_on_loopback(node):
    """Answers every A query with OUTSIDE_ANSWER. Yields the list of queries."""
    def serve():
        while (received := server.recvfrom(512))[0]:
            query, sender = received
            queries.append(query)
            record = b"\xc0\x0c" + struct.pack("!HHIH", 1, 1, 1, 4) + socket.inet_aton(OUTSIDE_ANSWER)
            answers = int(query.endswith(struct.pack("!HH", 1, 1)))
            server.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, answers, 0, 0) + query[12:] + record * answers, sender)

    queries = []
    server = socket_in(namespace_of(node), UDP)
    server.settimeout(None)
    server.bind(("127.0.0.1", 53))
    threading.Thread(target=serve, daemon=True).start()
    settings = pathlib.Path(folder(node), "resolv.conf")
    settings.write_text("nameserver 127.0.0.1\n")
    yield queries
    settings.write_text("")


@step
def a_host_name_resolves():
    """moby 34239"""
    create("pg", 2, "--network front --hostname pg-one.example")
    asker, server = client(), converged("pg")[0]
    address = server.addresses["front"]
    wait_until(5, "the host name", lambda: differs(getent(asker, "hosts pg-one.example")[:1], [address]))
    expect("its address", getent(asker, "hosts", address), [address, f"pg.1.{server.id}.front"])
    expect("its short form, in its own hosts", getent(server, "hosts pg-one")[:1], [address])
    docker("service rm pg")


@step
def only_outside_names_go_to_the_nodes_resolver():
    create("db", 2, "--network front --replicas 0")
    asker = client()
    with name_server_on_loopback(1) as queries:
        create("alone", 1, "")
        for task in (asker, converged("alone")[0]):
            wait_until(5, "an outside name", lambda: differs(getent(task, "hosts a.example")[:1], [OUTSIDE_ANSWER]))
        expect("a service without tasks", lookup(asker, "tasks.db"), set())
        expect("queries for it", [one for one in queries if b"tasks" in one], [])
    docker("service rm db alone")


@step
def old_tasks_serve_on_their_old_port():
    create("web", 2, "--replicas 2 -p 8080:80 -e PORT=80 --update-delay 1h --rollback-order start-first "
                     "--rollback-monitor 100ms --rollback-parallelism 0",
           """sh -c 'cd /tmp; echo 2.4.0 $PORT >who; trap exit TERM; httpd -f -p $PORT & wait $!'""")
    converged("web")

    def wait_for(state, ports):
        wait_until(20, state, lambda: differs(engine().get("/services/web")["UpdateStatus"]["State"], state))
        wait_until(20, f"the targets when {state}",
                   lambda: differs({get(address_of(node), 8080) for node in (1, 2) * 15}, ports))

    update = f"service update -d --no-resolve-image --image {IMAGES[1]} --publish-rm 80 --publish-add 8080:81 web"
    wait_until(5, "the port", lambda: differs(get(address_of(1), 8080), "80"))
    with Load.connections(8080, rate=50) as load:
        docker(f"{update} --env-add PORT=81")
        wait_for("updating", {"80", "81"})
        docker("service rollback -d web")
        wait_for("rollback_completed", {"80"})
        docker(f"{update} --env-add PORT=none")
        wait_for("paused", {"80"})
    load.expect_no_failure("a new target")
    docker("service rm web")


@step
def ports_that_open_on_demand_hold_nothing_back():
    """moby 30560"""
    asker = client()
    for name, port, closed, state in (("ftp", 8021, "30000-30999:30000-30999", "running"),
                                      ("debug", 8022, "5005:5005", "starting")):
        create(name, 2, f"--network front -p {port}:80 -p {closed}")
        wait_until(20, "its start", lambda: not tasks_in(name, "starting") + tasks_in(name, "running") and "not yet")
        begun = time.monotonic()
        wait_until(5, f"port {port}", lambda: get(address_of(1), port).endswith("Error") and "no answer")
        print(f"{name}: the first answer came {time.monotonic() - begun:.2f} s after `starting` was seen")
        wait_until(3, f"{name} is {state}", lambda: differs(len(tasks_in(name, state)), 1))
        wait_until(1, "its name", lambda: differs(len(lookup(asker, f"tasks.{name}")), 1))
    docker("service rm ftp debug")


ANSWER_BYTES = 200_000


def slow_download(namespace, address, port):
    connection = socket_in(namespace)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
    connection.settimeout(10)
    connection.connect((address, port))
    connection.sendall(b"GET /answer HTTP/1.0\r\n\r\n")
    return connection


def bytes_received(connection):
    """The size of the body. Reads slowly enough for a node to remove a task's network meanwhile."""
    got = b""
    with connection, contextlib.suppress(OSError):
        while more := connection.recv(8192):
            got += more
            time.sleep(0.01)
    return len(got.partition(b"\r\n\r\n")[2])


@step
def a_slow_client_gets_all_that_a_task_wrote_before_it_ended():
    script = (f"cd /tmp; head -c {ANSWER_BYTES} /dev/zero >answer; echo up >who; httpd -p 80; trap exit TERM; "
              "until [ -e end ]; do usleep 50000; done")
    ends = {"exits": ("--network front", lambda task: task.shell("touch /tmp/end")),
            "updated": ("--network front", lambda _: docker("service update -d --force updated")),
            "scaled": ("", lambda _: docker("service scale -d scaled=0"))}
    asker = client()
    for port, (name, (network, _)) in enumerate(ends.items(), 8090):
        create(name, 2, f"{network} -p {port}:80 --restart-condition none "
                        "--sysctl 'net.ipv4.tcp_wmem=4096 1000000 4000000'", f"sh -c '{script}'")
    waiting = []
    for port, (name, (network, end)) in enumerate(ends.items(), 8090):
        task = converged(name)[0]
        ways = [(OUTSIDE, address_of(1), port)] + ([(asker.namespace, virtual_ip(name, "front"), 80)] if network else [])
        for namespace, *way in ways:
            wait_until(5, f"the way to {name}", lambda: differs(get(*way, namespace=namespace), "up"))
        connections = [slow_download(*way) for way in ways]
        wait_until(5, "written answers",
                   lambda: differs(run_in(task.namespace, "ss -Htn state fin-wait-1 | wc -l"), f"{len(ways)}\n"))
        end(task)
        waiting.append((name, task, connections))
    for name, task, connections in waiting:
        wait_until(10, f"the end of {name}", lambda: task.id in {one.id for one in tasks_in(name, "running")} and "runs")
    got = {name: [bytes_received(one) for one in connections] for name, _, connections in waiting}
    expect("bytes", got, {name: [ANSWER_BYTES] * len(connections) for name, _, connections in waiting})
    for name, task, _ in waiting:
        wait_until(5, f"the release of {name}'s network", lambda: os.path.exists(task.namespace) and "it is there")


@step
def a_label_limits_the_clients_of_every_kind_of_port():
    def open_to(namespace):
        """A dropped SYN isn't repeated within this time."""
        def connects(port):
            with socket_in(namespace) as client:
                client.settimeout(0.2)
                return client.connect_ex((address_of(1), port)) == 0
        return [port for port in (8070, 8071, 8072) if connects(port)]

    label = f"--label skep.publish.allow={address_of(2)}"
    create("limited", 2, f"{label} -p 8070:80")
    create("limited-here", 1, f"{label} -p mode=host,published=8071,target=80")
    docker(f"run -d --name limited-plain {label} -p 8072:80 {IMAGES[0]}")
    wait_until(30, "the listed client", lambda: differs(open_to(namespace_of(2)), [8070, 8071, 8072]))
    expect("ports open to another client", open_to(OUTSIDE), [])
    docker("service update -d --label-rm skep.publish.allow limited")
    wait_until(10, "the port without its label", lambda: differs(open_to(OUTSIDE), [8070]))
    docker("rm -f limited-plain")


def remove_services():
    for service in skep("service ls -q").split():
        docker(f"service rm {service}")
    wait_until(30, "no overlay and no published port", lambda: kernel_objects(2))


@step
def no_user_reaches_a_tunnel_after_a_reboot():
    def user_socket():
        with inside(namespace_of(2)):
            LIBC.setfsuid(65534)  # the owner of a new socket
            made = socket.socket(type=UDP)
            LIBC.setfsuid(0)
        return made

    def expect_guard(when):
        for node in (address_of(1), address_of(3)):  # it can't know yet who has joined meanwhile
            with contextlib.suppress(PermissionError):
                user.sendto(b"", (node, TUNNEL_PORT))
                expect(f"a user sends to the tunnel of {node} {when}", True, False)

    def expect_silence(when):
        with socket_in(namespace_of(1), UDP) as sender:
            for port in (TUNNEL_PORT + 1, user.getsockname()[1]):
                sender.sendto(bytes(50), (address_of(2), port))
        user.recv(100)  # the later one
        expect(f"the user reads the tunnel {when}", select.select([thief], [], [], 0.05)[0], [])

    def bound_ports():
        return [port for port in (TUNNEL_PORT, TUNNEL_PORT + 1) if f":{port} " in run_in(namespace_of(2), "ss -Hlun4")]

    remove_services()
    playground("kill", 1)
    playground("crash", 2)
    playground("start", 2)
    with user_socket() as user, user_socket() as thief:
        user.settimeout(10)
        user.bind(("0.0.0.0", 0))
        thief.bind(("0.0.0.0", TUNNEL_PORT + 1))
        expect_guard("without a manager")
        expect_silence("without a manager")
        run_in(namespace_of(2), f"nft flush ruleset; nft -f {folder(2)}/data/plugins/net-vxlan/guard.nft")
        expect_guard("after what skep-guard.service does")
        playground("start", 1)
        wait_until(60, "the warning", lambda: "4790 is in use" not in (shown := skep("node ls")) and shown)
        expect_silence("with a manager")
    wait_until(60, "both ports, without a network", lambda: differs(bound_ports(), [TUNNEL_PORT, TUNNEL_PORT + 1]))
    wait_until(60, "the end of the warning", lambda: "is in use" in (shown := skep("node ls")) and shown)


@step
def the_guard_outlives_skepd_and_ends_with_the_membership():
    def guard():
        return "skep_vxlan" in run_in(namespace_of(2), "nft list tables")

    remove_services()
    playground("kill", 1)
    playground("kill", 2)
    playground("start", 2)
    expect("the guard without a manager", guard(), True)
    skep("swarm leave", node=2)
    expect("the guard after leaving", guard(), False)
    expect("the saved guard", os.path.exists(f"{folder(2)}/data/plugins/net-vxlan/guard.nft"), False)
    wait_until(15, "no tunnel", lambda: run_in(namespace_of(2), "ss -Hlun"))


docker("network create -d overlay front")
for run in STEPS:
    if sys.argv[1:] and not any(word in run.__name__ for word in sys.argv[1:]):
        continue
    begun = time.monotonic()
    run()
    print(f"ok, {time.monotonic() - begun:.1f} s: {run.__name__.replace('_', ' ')}", flush=True)
