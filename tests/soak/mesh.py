"""New connections from outside, through all nodes, while the service is scaled, updated, drained and moved.

No request may fail. Then one node loses power while requests go to the others. A request may fail only if it was
connected at that moment. Changes and failures are printed with the same clock.

SPDX-License-Identifier: Apache-2.0
"""
import sys
import time

from playground import PREFIX, playground, wait_until
from traffic import IMAGES, Load, converged, create, expect, remove_everything, replicas, skep, wrong_port

PORT = 8080
# A drain stops a node's tasks at once, so it comes when there are replicas on the other nodes.
CHANGES = (
    "service scale -d web=8",
    f"node update --availability drain {PREFIX}2",
    f"service update -d --image {IMAGES[1]} web",
    f"node update --availability active {PREFIX}2",
    "service scale -d web=3",
    f"service update -d --constraint-add node.hostname!={PREFIX}3 web",
    f"service update -d --constraint-rm node.hostname!={PREFIX}3 --image {IMAGES[0]} web",
)


def changes(seconds, rate):
    begun = time.monotonic()
    with Load.connections(PORT, rate) as load:
        while time.monotonic() < begun + seconds:
            for change in CHANGES:
                print(f"{time.monotonic():.2f} {change}")
                skep(change)
                load.wait_for(rate)
                converged("web")
        reached = load.finished / (time.monotonic() - begun)
    load.expect_no_failure(f"changes at {reached:.0f} connections a second")
    expect("the load kept its rate", reached > 0.95 * rate, True)


def power_loss(rate):
    skep("service scale -d web=6")
    expect("node 3 has replicas", any(one.node == 3 for one in converged("web")), True)
    with Load.connections(PORT, rate, nodes=(1, 2)) as load:
        playground("crash", 3)
        lost = time.monotonic()
        print(f"{lost:.2f} node 3 has lost its power")
        wait_until(60, "its replicas moved", lambda: [one.id for one in replicas("web") if one.node == 3])
        converged("web")
        load.wait_for(3 * rate)
    load.expect_no_failure("power loss", excused=lambda failure: failure.connected and failure.connected < lost)
    playground("start", 3)
    wait_until(30, "the port on all nodes", lambda: wrong_port(PORT, replicas("web")))


def main(seconds, rate):
    create("web", f"--replicas 3 -p {PORT}:80")
    web = converged("web")
    wait_until(10, "the port", lambda: wrong_port(PORT, web))
    changes(seconds, rate)
    power_loss(rate)
    remove_everything()


main(*map(int, sys.argv[1:]))
