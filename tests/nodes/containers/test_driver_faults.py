"""Containers keep running and stay supervised however often the process of node 2's runtime driver dies.

SPDX-License-Identifier: Apache-2.0
"""
import os
import signal

import pytest

from harness import HTTPD, Matching, eventually, node1, node2, run
from traffic import converged

pytestmark = pytest.mark.cluster(2)
RUNTIME = "/skep/v1/plugins/runtime-containerd"


def runtime(field):
    return node2.get(RUNTIME)[field]


def driver_pid():
    """Such processes are named after their drivers."""
    pid, = (pid for pid in node2.pids("process:skep-plugin-host") if run("cat", f"/proc/{pid}/comm").startswith("skep:runtime"))
    return pid


def kill_driver(times):
    """Kills the driver only while it serves. A death during its start counts too, but can't be observed from here."""
    for _ in range(times):
        eventually(lambda: runtime("state"), "serving")
        losses = runtime("recent_losses")
        os.kill(driver_pid(), signal.SIGKILL)
        eventually(lambda: runtime("recent_losses"), losses + 1)


def tasks_and_containers():
    return node1.task_states(), node2.processes()


@pytest.fixture(scope="module", autouse=True)
def web():
    node2.configure("plugins.runtime-containerd", 'isolation = "process"')
    node2.stop_skepd()
    node2.playground("start")
    eventually(lambda: (runtime("isolation"), runtime("state")), ("process", "serving"))
    # At its start the driver reports that it isn't connected, and is probed again well before the usual ten seconds.
    eventually(lambda: (node2.get(RUNTIME).get("probe") or {}).get("state"), "ready", within_s=5)
    assert node2.get("/skep/v1/plugins/net-bridge")["isolation"] == "in-process"
    node1.skep(f"service create -d --name web --replicas 4 --restart-delay 100ms --constraint node.role==worker {HTTPD}")
    converged("web")
    assert len(node2.processes()) == 4


def test_a_killed_driver_is_restarted_and_notices_a_containers_exit():
    before = tasks_and_containers()
    kill_driver(3)
    eventually(lambda: runtime("state"), "serving")
    assert (runtime("restarts"), tasks_and_containers()) == (3, before)
    node2.shell(f"kill -KILL {min(node2.processes())[1]}")
    eventually(lambda: (len(node1.tasks("web", "failed")), node1.count_running(), len(node2.processes())), (1, 4, 4))


def test_a_reload_moves_the_objects_to_a_new_process_and_resets_the_losses():
    before, pid = tasks_and_containers(), driver_pid()
    assert node2.post(f"{RUNTIME}/reload")["state"] == "serving"
    assert driver_pid() != pid
    assert (runtime("recent_losses"), tasks_and_containers()) == (0, before)


@pytest.mark.endurance
def test_after_five_losses_the_node_gets_no_new_tasks_until_a_reload():
    before = tasks_and_containers()
    kill_driver(5)
    eventually(lambda: (runtime("state"), runtime("breaker")), ("unhealthy", "open"))
    assert "driver runtime-containerd is unhealthy: lost 5 times in 2 minutes" in runtime("reason")
    eventually(lambda: "driver runtime-containerd is unhealthy" in node1.skep("node inspect", node2.name))
    assert tasks_and_containers() == before
    node1.skep(f"service create -d --name late --constraint node.role==worker {HTTPD}")
    node1.wait_for_task("late", "1 node not available for new tasks")
    node1.skep("service rm late")
    assert node2.post(f"{RUNTIME}/reload")["state"] == "serving"
    eventually(lambda: "is unhealthy" not in node1.skep("node inspect", node2.name))
    assert tasks_and_containers() == before
    node1.skep("service scale -d web=5")
    converged("web")


def test_the_routes_for_drivers_name_what_they_refuse():
    assert node1.api.call("POST", f"{RUNTIME}/reload") == (409, {"message": Matching("needs a restart of skepd")})
    assert node2.post(f"{RUNTIME}/log-level", {"level": "debug"})["log_level"] == "debug"
    assert "a log level is" in node2.api.call("POST", f"{RUNTIME}/log-level", {"level": "loud"})[1]["message"]
    assert "No such plugin: nobody" in node2.api.call("GET", "/skep/v1/plugins/nobody")[1]["message"]
