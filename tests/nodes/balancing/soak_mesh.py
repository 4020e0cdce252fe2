"""New connections from outside, through all nodes, while the service is scaled, updated, drained and moved.

No request may fail. Then one node loses power while requests go to the others. A request may fail only if it was
connected at that moment. Changes and failures are printed with the same clock.

One run beside a build lost 4 of 121 045 requests during a drain. The short accept queue of the playground's web server
is the suspected cause, but that wasn't proved.

SPDX-License-Identifier: Apache-2.0
"""
import resource
import time

import pytest

from harness import eventually, node1, node2, node3
from traffic import IMAGES, Load, converged, create, remove_everything, replicas, wrong_port

pytestmark = pytest.mark.cluster(3)
PORT = 8080
# A drain stops a node's tasks at once, so it comes when there are replicas on the other nodes.
CHANGES = (
    "service scale -d web=8",
    f"node update --availability drain {node2.name}",
    f"service update -d --image {IMAGES[1]} web",
    f"node update --availability active {node2.name}",
    "service scale -d web=3",
    f"service update -d --constraint-add node.hostname!={node3.name} web",
    f"service update -d --constraint-rm node.hostname!={node3.name} --image {IMAGES[0]} web",
)


@pytest.fixture(scope="module", autouse=True)
def web(marked_cluster):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    create("web", f"--replicas 3 -p {PORT}:80")
    serving = converged("web")
    eventually(lambda: wrong_port(PORT, serving), "", within_s=10)
    yield
    remove_everything()


def test_changes_lose_no_request(option):
    seconds, rate = option.seconds or 300, option.rate
    begun = time.monotonic()
    with Load.connections(PORT, rate) as load:
        while time.monotonic() < begun + seconds:
            for change in CHANGES:
                print(f"{time.monotonic():.2f} {change}")
                node1.skep(change)
                load.wait_for(rate)
                converged("web")
        reached = load.finished / (time.monotonic() - begun)
    load.expect_no_failure(f"changes at {reached:.0f} connections a second")
    assert reached > 0.95 * rate, "the load kept its rate"


def test_a_power_loss_ends_only_open_connections(option):
    rate = option.rate
    node1.skep("service scale -d web=6")
    assert any(one.node == 3 for one in converged("web")), "node 3 has replicas"
    with Load.connections(PORT, rate, nodes=(1, 2)) as load:
        node3.playground("crash")
        lost = time.monotonic()
        print(f"{lost:.2f} node 3 has lost its power")
        eventually(lambda: [one.id for one in replicas("web") if one.node == 3], [])
        converged("web")
        load.wait_for(3 * rate)
    load.expect_no_failure("power loss", excused=lambda failure: failure.connected and failure.connected < lost)
    node3.playground("start")
    eventually(lambda: wrong_port(PORT, replicas("web")), "", within_s=30)
