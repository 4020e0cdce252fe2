"""When the services of a Compose file for one machine start and end: one-off services, slow starts and sidecars.

SPDX-License-Identifier: Apache-2.0
"""
from subprocess import STDOUT

import pytest

from harness import BUSYBOX, SKEP, Matching, background, containing, curl, eventually, node1
from traffic import get

pytestmark = pytest.mark.endurance
COMMON = f"x-common: &common {{image: '{BUSYBOX}', init: true, stop_grace_period: 1s}}"
# The server exits with 0 at its stop signal, which must not count as being done.
ONE_OFF = COMMON + """
services:
  setup: {<<: *common, command: echo first}
  server:
    <<: *common
    command: sh -c 'trap "exit 0" TERM; sleep 1d & wait'
    depends_on: [setup]
"""
SLOW = COMMON + """
services:
  web:
    <<: *common
    command: sh -c 'echo up >/who; exec httpd -f'
    ports: ["8081:80"]
    healthcheck: {test: echo >>/probes; test -e /ready, interval: 200ms, retries: 1}
"""
SIDECAR = COMMON + """
services:
  vpn: {<<: *common, command: sleep 1d, ports: ["8082:80"]}
  app:
    <<: *common
    command: sh -c 'hostname >/who; exec httpd -f'
    network_mode: service:vpn
    restart: "no"
  peer: {<<: *common, command: sh -c 'echo peer >/who; exec httpd -f'}
"""


@pytest.fixture
def cluster(new_cluster):
    """Three nodes, of which only the workers run tasks, so that a test may switch any task's node off."""
    made = new_cluster(3)
    node1.set_availability(node1, "pause")
    return made


def deploy(text, *arguments, **options):
    return node1.skep("stack deploy -c - a", *arguments, input=text, stderr=STDOUT, **options)


def only_task(service, other_than=None):
    """Waits until the service runs exactly one task, which isn't `other_than`."""
    def find():
        tasks = node1.running(service)
        assert len(tasks) == 1 and tasks[0]["ID"] != (other_than or {}).get("ID"), node1.skep("stack ps --no-trunc a")
        return tasks[0]
    return eventually(find, within_s=90)


def container_of(task):
    return task["Status"]["ContainerStatus"]["ContainerID"]


def replace_by(fault, cluster, service):
    """Ends the service's task by a "failure", a "drain", a "shutdown" or a "crash", and waits for the next one."""
    task = only_task(service)
    node = cluster.node_of(task)
    if fault == "failure":
        node.run("kill -9", task["Status"]["ContainerStatus"]["PID"])
    elif fault == "drain":
        node1.set_availability(node, "drain")
    else:
        node.playground(fault)
    only_task(service, other_than=task)
    if fault in ("shutdown", "crash"):
        node.playground("start")
        cluster.wait_until_ready()
    node1.set_availability(node, "active")


def test_a_service_is_done_only_when_it_exits_with_0_by_itself(cluster):
    printed = deploy(ONE_OFF)
    assert printed == Matching("a_setup.* 1/1 ended with exit code 0$")
    assert node1.skep("service ls") == Matching(r"a_setup .* 0/1 \(1/1 completed\)")
    assert "2 of 2 run all their tasks" in node1.skep("status", check=False)
    node1.skep("service update --label-add returns=yes a_setup")
    for fault in ("failure", "drain", "shutdown", "crash"):
        replace_by(fault, cluster, "a_server")
    deploy(ONE_OFF)
    assert len(node1.tasks("a_setup")) == 1
    deploy(ONE_OFF.replace("first", "second"))
    assert len(node1.tasks("a_setup", "complete")) == 2
    deploy(ONE_OFF.replace("echo first", "sh -c false"), fails="a_setup has failed")


def test_a_server_that_ends_with_0_is_reported(cluster):
    deploy(COMMON + "\nservices: {db: {<<: *common, command: sh -c 'httpd -p 5432; sleep 61'}}")
    eventually(lambda: node1.skep("status", status=2), containing("a_db runs 0 of 1 task: its program has served port 5432"), within_s=120)


def test_a_slow_start_gets_time_but_no_traffic(cluster, tmp_path):
    deploy(SLOW + "    labels: [skep.written-for=swarm]\n    restart: 'no'", fails="has failed: unhealthy container")
    deploy(SLOW, "--timeout", "8s", fails="a_web wasn't up in time")
    (tmp_path / "compose.yaml").write_text(SLOW)
    with background(SKEP, "-H", node1.host, "stack", "deploy", "a", cwd=tmp_path) as deploying:
        task, = eventually(lambda: node1.tasks("a_web", "starting"))
        eventually(lambda: int(node1.exec(container_of(task), "wc -l </probes")) > 10)
        assert "up" not in [get(node.address, 8081) for node in cluster]
        node1.exec(container_of(task), "touch /ready")
        assert deploying.wait(60) == 0
    assert [get(node.address, 8081) for node in cluster] == ["up"] * 3
    node1.exec(container_of(task), "rm /ready")
    node1.wait_for_task("a_web", "Failed .*unhealthy container")


def joined_sidecar():
    """Waits until the sidecar serves in the network of the present task of `vpn`, and returns its task."""
    def check():
        owner, sidecar = container_of(only_task("a_vpn")), only_task("a_app")
        assert len({node1.exec(one, "readlink /proc/self/ns/net") for one in (owner, container_of(sidecar))}) == 1
        assert curl(f"{node1.address}:8082/who") == owner[:12]
        assert node1.exec(container_of(sidecar), "timeout 5 wget -qO- peer/who") == "peer"
        return sidecar
    return eventually(check)


def test_a_sidecar_follows_the_task_whose_network_it_uses(cluster):
    deploy(SIDECAR)
    first = joined_sidecar()
    assert "Nothing to change" in node1.pipeline("skep stack export a | skep stack deploy -c -")
    node1.exec("a_vpn.1", "echo '# by the tunnel' >>/etc/resolv.conf")
    assert "by the tunnel" in node1.exec("a_app.1", "cat /etc/resolv.conf")
    node = cluster.node_of(first)
    node.stop_skepd()
    node.playground("start")
    assert joined_sidecar()["ID"] == first["ID"]
    assert node.inspect(container_of(first))["HostConfig"]["NetworkMode"] == f"container:{container_of(only_task('a_vpn'))}"

    # None of these needs a restart attempt: the sidecar has none.
    replace_by("failure", cluster, "a_vpn")
    joined_sidecar()
    deploy(SIDECAR.replace("sleep 1d", "sleep 2d"))
    joined_sidecar()
    node1.scale("a_vpn", 0)
    node1.wait_for_task("a_app", "waiting for a task of a_vpn")
    eventually(lambda: node1.skep("status", check=False), containing("a_app runs 0 of 1 task: waiting for a task of a_vpn"))
    node1.scale("a_vpn", 1)
    node = cluster.node_of(joined_sidecar())
    node1.skep(f"service update --constraint-add node.hostname!={node} a_vpn")
    assert cluster.node_of(joined_sidecar()) != node

    deploy(SIDECAR.replace('"no"', "always"))
    for fault in ("drain", "shutdown", "crash"):
        joined_sidecar()
        replace_by(fault, cluster, "a_vpn")
    joined_sidecar()
    for command in ("crash", "start"):
        for node in cluster:
            node.playground(command)
    joined_sidecar()
    node1.skep("stack rm a")
    for node in cluster:
        eventually(node.leftovers, "")


def test_a_sidecar_never_gets_the_network_of_its_node(node):
    node.skep(f"service create -d --name hosted --network host {BUSYBOX} sleep 1d")
    node.skep(f"service create -d --name beside --label skep.network-of=hosted {BUSYBOX} sleep 1d")
    node.wait_for_task("beside", "Rejected .*hosted has no network of its own")
