"""Compares the metrics of two nodes with a known load. tests/nodes/monitoring/test_monitoring.py has Prometheus and the alerts.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import re

import pytest

from harness import HTTPD, TREE, Node, after, eventually, node1, node2
from traffic import OUTSIDE, converged, create, get, inside, socket_in

pytestmark = pytest.mark.cluster(2)
PATHS = ("/metrics", "/metrics/cadvisor")
PORT = 9323
TOKEN = "c2VzYW1l+/w="
HELD_BYTES = 16 << 20


@pytest.fixture(scope="module")
def web():
    node1.skep("service create -d --name web --replicas 2 --replicas-max-per-node 1 -p 8080:80 --limit-memory 64m "
               "--stop-signal KILL --health-interval 1s --health-retries 999 --health-cmd", "test ! -e /dev/shm/held",
               "--container-label", 'com.docker.stack.namespace=a"b\\é', HTTPD)
    for task in converged("web"):
        task.shell(f"head -c {HELD_BYTES} /dev/zero >/dev/shm/held")


def port_status(path, token=TOKEN, address=node1.address, namespace=OUTSIDE):
    connection = http.client.HTTPConnection(address, PORT, timeout=10)
    with inside(namespace):
        connection.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
    return connection.getresponse().status


def values(node, name, label=""):
    """The values of the metric's series whose labels contain `label`."""
    text = Node(node).api.text(PATHS[name.startswith("container_")])
    return [float(value) for labels, value in re.findall(rf"^{name}({{.*}})? (\S+)$", text, re.M) if label in labels]


def becomes(wanted, *series):
    eventually(lambda: values(*series), wanted)


def test_the_port_is_off_by_default_and_serves_only_metrics():
    assert get(node1.address, PORT) == "ConnectionRefusedError", "the port by default"
    node1.skep(f"swarm update --metrics-port {PORT}", fails="would admit nobody.*skep secret create skep-metrics-token")
    node1.skep("secret create skep-metrics-token -", input=f"{TOKEN}\n")
    node1.skep(f"swarm update --metrics-port {PORT}")
    eventually(lambda: get(node2.address, PORT) != "ConnectionRefusedError")
    node1.skep(f"service create -d -p {PORT}:80 busybox", fails="the cluster uses it for its metrics")
    node1.skep("swarm update --metrics-port 2377", fails="port 2377 is reserved")
    node1.skep("swarm update --metrics-port 0")
    eventually(lambda: get(node2.address, PORT), "ConnectionRefusedError")
    node1.skep(f"swarm update --metrics-port {PORT}")
    eventually(lambda: get(node1.address, PORT) != "ConnectionRefusedError")
    # A node that starts without a manager is the one whose metrics are wanted most.
    eventually(lambda: str(PORT) in (node2.folder / "data/membership.json").read_text())
    node1.playground("kill")
    node2.restart()
    eventually(lambda: get(node2.address, PORT) != "ConnectionRefusedError")
    assert port_status(PATHS[0], address=node2.address) == 200
    node1.playground("start")
    becomes([2], 1, "skep_sessions")
    others = ("/", "/_ping", "/services", f"/skep/v1/nodes/{node2.name}/engine/metrics")
    assert [port_status(path) for path in PATHS + others] == [200] * 2 + [404] * 4, "statuses"


@after(test_the_port_is_off_by_default_and_serves_only_metrics)
def test_the_port_needs_the_token_except_on_loopback():
    assert [port_status(path, token) for path in PATHS for token in ("", "wrong")] == [401] * 4
    node1.skep("secret rm skep-metrics-token")
    eventually(lambda: port_status(PATHS[0], address=node2.address), 401)
    assert port_status(PATHS[0], "", node2.address) == 401
    node1.skep("status", fails="the port for metrics admits nobody")
    node1.skep("swarm update --metrics-port 0")
    node2.configure("metrics", f'listen = "127.0.0.1:{PORT}"')
    node2.restart()
    assert port_status(PATHS[0], "", "127.0.0.1", node2.namespace) == 200


def test_only_the_leader_counts_tasks(web):
    create("nowhere", "--replicas 3 --constraint node.labels.no==such")
    becomes([3], 1, "skep_service_tasks_pending", "nowhere")
    becomes([2], 1, "skep_service_tasks_running", "web")
    becomes([], 2, "skep_service_tasks_running")
    becomes([1], 2, "skep_containers_running", "web")
    becomes([1], 2, "skep_containers_failing_checks", "web")


def test_connections_are_counted_where_they_arrive(web):
    eventually(lambda: not get(node2.address, 8080).endswith("Error"))
    clients = [socket_in(OUTSIDE) for _ in range(5)]
    for client in clients:
        client.connect((node2.address, 8080))
    becomes([5], 2, "skep_service_connections", 'service="web",network="ingress"')
    becomes([0], 1, "skep_service_connections")
    for client in clients:
        client.close()
    becomes([0], 2, "skep_service_connections")


def test_containers_show_their_memory_and_escape_their_labels(web):
    becomes([64 << 20], 2, "container_spec_memory_limit_bytes", r'stack_namespace="a\"b\\??"')
    (used,) = values(2, "container_memory_working_set_bytes")
    assert used // HELD_BYTES == 1, "the memory, in units of what is held"


@pytest.mark.endurance
def test_the_history_adds_up_the_nodes(web):
    def latest(query):
        history = node1.get(f"/skep/v1/stats/history?{query}")
        return (history["MemoryBytes"][-1] or 0) // HELD_BYTES, history["Missing"], history["NanoCPUs"][0]
    eventually(lambda: latest("service=web"), (2, [], None))
    assert latest(f"node={node2.name}") == (1, [], None), "a node's history"
    for query, status in {"": 400, "service=web&node=x": 400, "service=no-such": 404, "node=no-such": 404}.items():
        assert node1.api.call("GET", f"/skep/v1/stats/history?{query}")[0] == status, f"the status of ?{query}"


def test_every_metric_is_documented(web):
    names = re.findall(r"^# TYPE (\w+)", "".join(map(node1.api.text, PATHS)), re.M)
    page = (TREE / "docs/reference/metrics.md").read_text()
    assert [name for name in names if f"`{name}`" not in page] == [], "missing in docs/reference/metrics.md"
    rows = dict(re.findall(r"^\| `(\w+)` (.*)", page, re.M))
    for name, labels in re.findall(r"^(\w+)(?<!_bucket)\{(.*)\}", node1.api.text("/metrics"), re.M):
        assert [label for label in re.findall(r'(\w+)="', labels) if f"`{label}`" not in rows[name]] == [], name


def test_a_removed_service_leaves_no_series(web):
    node1.skep("service rm web")
    eventually(lambda: not re.findall('.*"web".*', "".join(map(node1.api.text, PATHS))))
