"""A node loses its agent's database, an exec's reader, or all its processes in a power cut.

SPDX-License-Identifier: Apache-2.0
"""
import os

import pytest

from harness import HTTPD, SKEP, background, eventually, node1, node2
from traffic import converged

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]


def addresses():
    return {network["IPAddress"] for one in node2.get("/containers/json")
            for network in node2.inspect(one["Id"])["NetworkSettings"]["Networks"].values()}


@pytest.fixture(scope="module", autouse=True)
def web():
    node1.skep("swarm update --dispatcher-heartbeat 10s")  # a slow restart must not move a task
    node1.skep(f"service create -d --name web --replicas 3 --restart-delay 100ms --constraint node.role==worker {HTTPD}")
    converged("web")


def test_without_the_database_containers_are_adopted_and_keep_their_addresses():
    containers, before = node2.processes(), addresses()
    assert len(before) == 3
    node2.playground("kill")
    node2.shell(f"rm {node2.folder}/data/agent.db*")
    node2.playground("start")
    eventually(addresses, before)
    assert node2.processes() == containers
    node1.skep("service scale -d web=6")
    converged("web")
    assert len(addresses()) == 6 and containers < node2.processes()


def test_an_exec_goes_on_without_its_reader():
    def beats():
        return int(node2.exec(container, "wc -l </beats"))

    container = node2.container("web")
    script = "while test ! -e /end; do cat /proc/self/maps /proc/self/maps; echo >>/beats; done"
    with background(SKEP, "-H", node2.host, "exec", container, "sh", "-c", script, output=os.devnull) as reader:
        eventually(beats)
        node2.playground("kill")
        reader.wait(60)
    node2.playground("start")
    for _ in range(2):
        seen = eventually(beats)
        eventually(lambda: beats() > seen)
    node2.exec(container, "touch /end")


def test_after_a_power_cut_tasks_report_the_restart_and_no_invented_exit_code():
    node2.restart("crash")
    node1.wait_for_task("web", "the node was restarted while the task ran")
    converged("web")
    assert "non-zero exit (255)" not in node1.skep("service ps web --no-trunc")
