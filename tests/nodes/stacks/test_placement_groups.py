"""Compose files whose services need each other's machine work on three nodes, and go on working after a move.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import BUSYBOX, HTTPD, PREFIX, TREE, Node, containing, eventually, needs, node1
from traffic import address_of, converged, get, namespace_of, replicas, wait_for_nodes

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]
TRAEFIK = TREE / "out/traefik/bin/traefik"
WEB = f"image: '{HTTPD}', stop_grace_period: 100ms"
IDLE = f"image: '{BUSYBOX}', command: sleep 1d, stop_grace_period: 100ms"


def deploy(stack, services, **options):
    return node1.skep("stack deploy -d -c -", stack, input=f"services:{services}", **options)


def nodes_of(*services):
    return [one.node for service in services for one in replicas(service)]


def group_of(service):
    group, = [one for one in node1.get("/skep/v1/placement-groups") if service in one["Services"]]
    return group


def test_a_proxy_on_the_host_network_reaches_a_loopback_port_even_after_its_node_dies():
    node1.skep(f"node update --availability pause {PREFIX}1")  # the only manager must not die
    deploy("host", f"""
      app: {{{WEB}, ports: ['127.0.0.1:8080:80']}}
      open: {{{WEB}, ports: ['8081:80']}}
      proxy: {{{IDLE}, network_mode: host}}""")

    def call():
        (app,), (proxy,) = replicas("host_app"), replicas("host_proxy")
        assert proxy.shell("wget -qO- 127.0.0.1:8080/who").endswith(app.hostname)
        return proxy.node
    converged("host_app"), converged("host_proxy")
    first = eventually(call)
    node1.skep(f"node update --availability active {PREFIX}1")
    members = ["host_app", "host_proxy"]
    assert group_of("host_app") == {"Services": members, "Node": f"{PREFIX}{first}", "HasData": False, "Problem": "",
                                    "Reasons": [{"Text": "have the label skep.group=host_host-network", "Services": members}]}
    # A port on all addresses answers on a node without its task, so it needs no group.
    eventually(lambda: get("127.0.0.1", 8081, namespace=namespace_of(1)), converged("host_open")[0].hostname)
    Node(first).playground("crash")
    eventually(lambda: nodes_of(*members) in ([1, 1], [5 - first] * 2))
    eventually(call)
    Node(first).playground("start")
    wait_for_nodes()


@needs(TRAEFIK)
def test_traefiks_docker_provider_finds_its_applications_even_after_a_drain():
    def site(name):
        return (f"{name}: {{{WEB}, labels: [skep.drain-time=0s, 'traefik.http.routers.{name}.rule=Query(`site`, `{name}`)', "
                f"traefik.http.services.{name}.loadbalancer.server.port=80]}}")
    deploy("edge", f"""
      {site("a")}
      {site("b")}
      traefik:
        image: {BUSYBOX}
        entrypoint: /traefik
        command: --providers.docker --entrypoints.web.address=:80 --global.checknewversion=false
        stop_grace_period: 100ms
        ports: ['8088:80']
        volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro', '{TRAEFIK.resolve()}:/traefik:ro', '/lib:/lib:ro', '/lib64:/lib64:ro']""")

    def visit():
        for name in "ab":
            eventually(lambda: get(address_of(1), 8088, f"/who?site={name}"), converged(f"edge_{name}")[0].hostname)
    visit()
    one, = replicas("edge_a")
    networks = Node(one.node).inspect(one.hostname)["NetworkSettings"]["Networks"]
    assert list(networks) == ["edge_default"], "Traefik may choose any of these"
    converged("edge_traefik")  # it may serve before the managers know that it runs
    first, = nodes_of("edge_traefik")
    node1.skep(f"node update --availability drain {PREFIX}{first}")
    eventually(lambda: first not in nodes_of("edge_a", "edge_b", "edge_traefik"))
    visit()
    node1.skep(f"node update --availability active {PREFIX}{first}")


def test_volumes_from_shares_files_and_the_group_waits_for_them_and_moves_with_them():
    owner = f"\n  app: {{{IDLE}, volumes: [/files], labels: [skep.group=both]}}"
    deploy("from", owner)
    converged("from_app")[0].shell("echo kept >/files/note")
    deploy("from", f"{owner}\n  reader: {{{IDLE}, volumes_from: ['app:ro']}}\n  guest: {{{IDLE}, labels: [skep.group=both]}}")
    reader, = converged("from_reader")
    assert reader.shell("cat /files/note; touch /files/new || echo refused") == "kept\nrefused"
    members = ("from_app", "from_reader", "from_guest")
    eventually(lambda: nodes_of(*members), [reader.node] * 3)
    node1.skep(f"node update --availability drain {PREFIX}{reader.node}")
    eventually(lambda: node1.skep("service ps --no-trunc from_guest"), containing("(it is drained), where volume"))
    node1.skep(f"node update --availability active {PREFIX}{reader.node}")
    eventually(lambda: nodes_of(*members), [reader.node] * 3)
    volume, = {claim["Volume"] for claim in node1.get("/skep/v1/volume-nodes")}
    target = reader.node % 3 + 1
    node1.skep(f"volume move {volume} {PREFIX}{target}")
    eventually(lambda: nodes_of(*members), [target] * 3)
    assert replicas("from_reader")[0].shell("cat /files/note") == "kept"


def test_volumes_from_a_service_that_only_fills_them_and_exits():
    deploy("once", f"""
      data: {{image: '{BUSYBOX}', command: touch /files/made, volumes: [/files]}}
      app: {{{IDLE}, volumes_from: [data]}}""")
    eventually(lambda: converged("once_app")[0].shell("ls /files"), "made")


def test_a_deploy_can_change_the_constraints_of_all_members_but_not_make_them_contradict():
    def pair(*nodes):
        return "".join(f"\n  {name}: {{{IDLE}, labels: [skep.group=pair], "
                       f"deploy: {{placement: {{constraints: [node.hostname=={PREFIX}{node}]}}}}}}" for name, node in zip("ab", nodes))
    for node in (1, 2):
        deploy("pair", pair(node, node))
        eventually(lambda: nodes_of("pair_a", "pair_b"), [node] * 2)
    deploy("pair", pair(2, 3), fails=f"pair_a needs node.hostname=={PREFIX}2 and pair_b needs node.hostname=={PREFIX}3, but")
