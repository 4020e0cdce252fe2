"""Compares the figures of two nodes with a known load. tests/endurance/monitoring.py has Prometheus and the alerts.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import pathlib
import re

from playground import PREFIX, engine, folder, playground, wait_until
from traffic import IMAGES, OUTSIDE, address_of, converged, create, differs, expect, get, inside, skep, socket_in

TREE = pathlib.Path(__file__).resolve().parents[2]
PATHS = ("/metrics", "/metrics/cadvisor")
PORT = 9323
HELD_BYTES = 16 << 20


def open_port(node):
    playground("kill", node)
    with open(f"{folder(node)}/skepd.toml", "a") as config:
        config.write(f'[metrics]\nlisten = "0.0.0.0:{PORT}"\n')
    playground("start", node)


def port_status(path):
    connection = http.client.HTTPConnection(address_of(1), PORT, timeout=10)
    with inside(OUTSIDE):
        connection.request("GET", path)
    return connection.getresponse().status


def values(node, name, label=""):
    """Of the series whose labels contain `label`."""
    text = engine(node).text(PATHS[name.startswith("container_")])
    return [float(value) for labels, value in re.findall(rf"^{name}({{.*}})? (\S+)$", text, re.M) if label in labels]


def becomes(wanted, *series):
    wait_until(30, series, lambda: differs(values(*series), wanted))


def the_port_is_off_by_default_and_serves_only_metrics():
    expect("the port by default", get(address_of(1), PORT), "ConnectionRefusedError")
    open_port(1)
    becomes([2], 1, "skep_sessions")
    others = ("/", "/_ping", "/services", f"/skep/v1/nodes/{PREFIX}2/engine/metrics")
    expect("statuses", [port_status(path) for path in PATHS + others], [200] * 2 + [404] * 4)


def only_the_leader_counts_tasks():
    create("nowhere", "--replicas 3 --constraint node.labels.no==such")
    becomes([3], 1, "skep_service_tasks_pending", "nowhere")
    becomes([2], 1, "skep_service_tasks_running", "web")
    becomes([], 2, "skep_service_tasks_running")
    becomes([1], 2, "skep_containers_running", "web")
    becomes([1], 2, "skep_containers_failing_checks", "web")


def connections_are_counted_where_they_arrive():
    wait_until(30, "the port", lambda: get(address_of(2), 8080).endswith("Error"))
    clients = [socket_in(OUTSIDE) for _ in range(5)]
    for client in clients:
        client.connect((address_of(2), 8080))
    becomes([5], 2, "skep_service_connections", 'service="web",network="ingress"')
    becomes([0], 1, "skep_service_connections")
    for client in clients:
        client.close()
    becomes([0], 2, "skep_service_connections")


def containers_show_their_memory_and_escape_their_labels():
    becomes([64 << 20], 2, "container_spec_memory_limit_bytes", r'stack_namespace="a\"b\\??"')
    (used,) = values(2, "container_memory_working_set_bytes")
    expect("the memory, in units of what is held", used // HELD_BYTES, 1)


def the_history_adds_up_the_nodes():
    def latest(query):
        history = engine().get(f"/skep/v1/stats/history?{query}")
        return (history["MemoryBytes"][-1] or 0) // HELD_BYTES, history["Missing"], history["NanoCPUs"][0]
    wait_until(30, "a service's history", lambda: differs(latest("service=web"), (2, [], None)))
    expect("a node's history", latest(f"node={PREFIX}2"), (1, [], None))
    for query, status in {"": 400, "service=web&node=x": 400, "service=no-such": 404, "node=no-such": 404}.items():
        expect(f"the status of ?{query}", engine().call("GET", f"/skep/v1/stats/history?{query}")[0], status)


def every_metric_is_documented():
    names = re.findall(r"^# TYPE (\w+)", "".join(map(engine().text, PATHS)), re.M)
    page = (TREE / "docs/metrics.md").read_text()
    expect("missing in docs/metrics.md", [name for name in names if f"`{name}`" not in page], [])


def a_removed_service_leaves_no_series():
    skep("service rm web")
    wait_until(30, "the series' end", lambda: re.findall('.*"web".*', "".join(map(engine().text, PATHS))))


if __name__ == "__main__":
    the_port_is_off_by_default_and_serves_only_metrics()
    skep("service create -d --name web --replicas 2 --replicas-max-per-node 1 -p 8080:80 --limit-memory 64m "
         "--stop-signal KILL --health-interval 1s --health-retries 999 --health-cmd", "test ! -e /dev/shm/held",
         "--container-label", 'com.docker.stack.namespace=a"b\\é', IMAGES[0])
    for task in converged("web"):
        task.shell(f"head -c {HELD_BYTES} /dev/zero >/dev/shm/held")
    only_the_leader_counts_tasks()
    connections_are_counted_where_they_arrive()
    containers_show_their_memory_and_escape_their_labels()
    the_history_adds_up_the_nodes()
    every_metric_is_documented()
    a_removed_service_leaves_no_series()
