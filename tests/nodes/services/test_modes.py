"""Global services, jobs, dependencies, rebalances and canaries. tests/script has the rules.

The clients' progress displays have to come to an end.

SPDX-License-Identifier: Apache-2.0
"""
import json
from subprocess import STDOUT

import pytest

from harness import BUSYBOX, Matching, after, eventually, node1, node2
from traffic import converged, replicas, wait_for_nodes

pytestmark = pytest.mark.cluster(2)
IDLE = f"""{BUSYBOX} sh -c 'trap "exit 0" TERM; sleep 10000 & wait'"""
QUICK = "--update-monitor 100ms --rollback-monitor 100ms"


def counts(service):
    return node1.docker("service ls --format '{{.Mode}} {{.Replicas}}' --filter", f"name={service}")


def test_a_service_waits_for_its_dependency_and_is_rebalanced():
    node1.skep("node update --availability pause", node2.name)
    node1.skep(f"service create -d --name web --replicas 2 -e V=1 --label skep.depends-on=db:healthy {QUICK} {IDLE}")
    node1.skep(f"service create -d --name db --health-cmd 'test -e /open' --health-interval 200ms --health-retries 9999 {IDLE}")
    node1.skep(f"service create -q --name early --label skep.depends-on=db:started {QUICK} {IDLE}")
    assert '"waiting for service db to be healthy"' in node1.skep("service ps --no-trunc web")
    node1.exec(node1.container("db"), "touch /open")
    converged("web")
    node1.skep("node update --availability active", node2.name)
    assert "Moving 1 task" in node1.skep("service rebalance web", stderr=STDOUT)
    assert {one.node for one in replicas("web")} == {1, 2}
    assert "as evenly as" in node1.skep("service rebalance web", stderr=STDOUT)


@after(test_a_service_waits_for_its_dependency_and_is_rebalanced)
def test_a_canary_is_aborted_or_promoted():
    def versions():
        return sorted(node.exec(one, "echo $V") for node in (node1, node2) for one in node.skep("ps -qf name=web").split())

    assert node1.skep("service update --canary 1 --env-add V=2 web", stderr=STDOUT) == Matching("in 1 slot$")
    assert versions() == ["1", "2"]
    assert "is waiting for promote or abort" in node1.skep("service ps web", stderr=STDOUT)
    node1.skep("service abort -q web")
    assert versions() == ["1", "1"]
    node1.skep("service abort web", fails="has no canary")
    eventually(lambda: node1.get("/services/web")["UpdateStatus"]["State"], Matching("completed$"))
    node1.skep("service update -q --canary 1 --env-add V=3 web")
    node1.skep("service promote -q web")
    assert versions() == ["3", "3"]
    node1.skep("service rm web early db")


def test_a_global_service_has_a_task_on_each_node():
    node1.docker("network create -d overlay back")
    assert "converged" in node1.docker(f"service create --name monitor --mode global --network back {QUICK} {IDLE}")
    assert counts("monitor") == "global 2/2"
    assert node1.docker("ps --format {{.Names}}") == Matching(rf"^monitor\.{node1.swarm()['NodeID']}\.\w{{25}}$")
    eventually(lambda: node1.exec(node1.container("monitor"), "nslookup -type=a tasks.monitor | grep -c ^Name:"), "2")
    node1.skep("service scale monitor=3", fails="scale can only be used", status=1)


def test_a_job_completes_or_fails():
    for options in ("--name batch --mode replicated-job --replicas 3 --max-concurrent 2", "--name each --mode global-job"):
        assert "job complete" in node1.docker(f"service create {options} {BUSYBOX} true")
    assert counts("batch") == "replicated job 0/2 (3/3 completed)"
    assert counts("each") == "global job 0/0 (2/2 completed)"
    assert node1.skep("service ls --filter mode=global-job --format '{{.Mode}} {{.Replicas}}'") == counts("each")
    node1.docker("service rollback batch", fails="a job can't be rolled back", status=1)
    node1.docker("service update --update-parallelism 2 batch", fails="a job can't have one", status=1)
    for client in (node1.docker, node1.skep):
        client(f"service create --name broken --mode replicated-job --restart-condition none {BUSYBOX} sh -c 'exit 3'",
               fails=r"non-zero exit \(3\)", status=1)
        assert node1.docker("service ps --format {{.DesiredState}} broken") == "Shutdown"
        node1.docker("service rm broken")


@pytest.mark.endurance
@after(test_a_global_service_has_a_task_on_each_node, test_a_job_completes_or_fails)
def test_only_a_change_runs_a_job_again():
    def deploy(mode, **options):
        stack = {"version": "3.8", "services": {"migrate": {"image": BUSYBOX, "command": "true", "deploy": {"mode": mode}}}}
        return node1.docker("stack deploy --detach=false -c - app", input=json.dumps(stack), **options)

    assert "job complete" in deploy("replicated-job")
    before = set(node1.docker("service ps -q batch each app_migrate").split())
    assert "job complete" in deploy("replicated-job")
    deploy("global", fails="service mode change is not allowed", status=1)
    node1.restart()
    node2.restart()
    wait_for_nodes()
    node1.docker("service update -q --force monitor")
    eventually(lambda: counts("monitor"), "global 2/2")
    assert set(node1.docker("service ps -q batch each app_migrate").split()) == before
    assert "1 out of 1 complete" in node1.skep("service scale batch=1", stderr=STDOUT)


@pytest.mark.endurance
@after(test_a_global_service_has_a_task_on_each_node)
def test_a_drain_delays_no_client_and_completes_no_job():
    """The job's task exits with 0 when it is told to stop."""
    node1.docker(f"service create -d --name long --mode replicated-job --constraint node.role==worker {IDLE}")
    eventually(lambda: counts("long"), "replicated job 1/1 (0/1 completed)")
    node1.docker("node update --availability drain", node2.name)
    assert "converged" in node1.docker("service update --label-add a=b monitor")
    assert counts("monitor") == "global 1/1"
    node1.docker("node update --availability active", node2.name)
    eventually(lambda: (counts("monitor"), counts("long")), ("global 2/2", "replicated job 1/1 (0/1 completed)"))
