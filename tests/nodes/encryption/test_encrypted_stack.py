"""Real clients on node 1 store and fetch 8 MB in servers on node 2, and the underlay shows none of it.

The stack spells the option in both usual ways. With the cluster's setting, a client outside does the same through a
published port: its own link has the full MTU.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

import images
from encrypted import WIREGUARD, Capture, offer_wireguard, wait_for_encrypted_ingress_tunnels, wait_for_repair
from harness import after, eventually, needs, node1, node2
from traffic import OUTSIDE, converged, socket_in

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs(*WIREGUARD)]
STACK = f"""
x-server: &server {{placement: {{constraints: [node.hostname=={node2.name}]}}}}
services:
  db: {{image: postgres, environment: [POSTGRES_PASSWORD=secret], networks: [empty], deploy: *server}}
  cache: {{image: redis, networks: [spelled], ports: ["6379:6379"], deploy: *server}}
  client:
    image: redis
    networks: [empty, spelled]
    deploy: {{placement: {{constraints: [node.hostname=={node1.name}]}}}}
networks:
  empty: {{driver_opts: {{encrypted: ""}}}}
  spelled: {{driver_opts: {{encrypted: "true"}}}}
"""
MARKER, COPIES = b"a-marker", 1_000_000
THERE_AND_BACK = f"""
yes {MARKER.decode()} | head -{COPIES} | tr -d '\\n' >value
redis-cli -h cache -x set key <value
redis-cli -h cache get key | tr -d '\\n' | cmp - value
psql() {{ command psql -qAt 'host=db user=postgres password=secret sslmode=disable' "$@"; }}
psql -c 'create table one (value text)' -c 'copy one from stdin' <value
psql -c 'select value from one' | tr -d '\\n' | cmp - value
"""


def through_the_port():
    value = MARKER * COPIES
    with socket_in(OUTSIDE) as client:
        client.settimeout(60)
        client.connect((node1.address, 6379))
        client.sendall(b"*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\nQUIT\r\n" % (len(value), value))
        assert value in client.makefile("rb").read(), "the value came back"


def test_clients_use_their_servers_and_the_underlay_shows_nothing():
    offer_wireguard(1, 2)
    for app in ("postgres", "redis"):
        images.push(app)
    node1.docker("stack deploy -c - s", input=STACK)
    for service in ("s_db", "s_cache", "s_client"):
        converged(service, 180)
    (client_task,) = converged("s_client")
    eventually(lambda: client_task.shell(
        "timeout 3 redis-cli -h cache ping && pg_isready -q -h db && echo ready").split(), ["PONG", "ready"])
    with Capture(MARKER) as capture:
        node1.skep("exec s_client.1 sh -ec", THERE_AND_BACK)
    assert (capture.seen[MARKER], capture.seen["fragments"]) == (0, 0), "markers and fragments"


@after(test_clients_use_their_servers_and_the_underlay_shows_nothing)
def test_a_client_outside_causes_no_fragments():
    node1.skep("swarm update --encrypt-networks")
    wait_for_encrypted_ingress_tunnels()
    wait_for_repair(1)
    with Capture() as capture:
        through_the_port()
    assert capture.seen["fragments"] == 0, "fragments"
