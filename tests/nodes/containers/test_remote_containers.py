"""A manager that doesn't lead (node 2) reaches a container of a worker (node 3) with the stock docker client.

SPDX-License-Identifier: Apache-2.0
"""
import os
import time
from subprocess import PIPE, STDOUT

import pytest

from harness import BUSYBOX, DOCKER, Matching, after, background, eventually, node1, node2, node3
from traffic import converged

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance]
EXEC = (DOCKER, "-H", node2.host, "exec", "db.1", "sh", "-c")


@pytest.fixture(scope="module", autouse=True)
def task():
    node1.promote(node2)
    node1.skep(f"service create -d --name db --constraint node.role==worker {BUSYBOX} sh -c 'echo begun; exec sleep 10000'")
    return converged("db")[0].id


def test_a_remote_container_is_reached_by_every_name(task):
    container = node2.docker("inspect -f {{.Id}} db.1")
    for name in (container, container[:12], task, f"db.1.{task}"):
        assert node2.exec(name, "hostname") == container[:12]
    assert node2.docker("inspect -f {{.Status.ContainerStatus.ContainerID}}", task) == container
    assert node2.docker("logs db.1") == "begun"
    assert node2.docker("ps -q -f name=^db") == ""
    assert node2.skep("ps --all-nodes") == Matching(rf"db\.1\.{task} +{node3.name}")
    assert node2.skep(f"--node {node3.name} ps -q --no-trunc") == container
    assert node2.skep(f"--node {node3.name} exec {container} echo 3") == "3"
    node3.skep(f"--node {node3.name} ps", fails="not a swarm manager")
    node2.exec("db.1", "exit 7", status=7)
    assert node2.docker("exec -t db.1 tty").startswith("/dev/")


def test_far_more_than_a_window_passes_in_each_direction(tmp_path):
    (tmp_path / "data").write_bytes(os.urandom(20_000_000))
    node2.pipeline("docker exec -i db.1 cat <data | cmp - data", cwd=tmp_path)  # the output ends only after the input has
    node2.pipeline("docker cp data db.1:/copy; docker cp db.1:/copy back; cmp data back", cwd=tmp_path)
    node2.docker("cp db.1:/none", tmp_path, fails="Could not find")
    node2.exec("db.1", r'{ head -c 600000 /dev/zero | tr "\0" x; echo; } >/proc/1/fd/1')
    eventually(lambda: node2.api.exchange("POST", "/containers/db.1/attach?logs=1&stdout=1")[1].count(b"x"), 600_000)


@after(test_far_more_than_a_window_passes_in_each_direction)
def test_a_stalled_reader_costs_the_manager_little():
    before_kb = node2.memory_kb("RssAnon")
    with background(*EXEC, "head -c 100000000 /dev/zero; touch /done", stdout=PIPE) as reader:
        reader.stdout.read(1_000_000)
        time.sleep(2)  # the stall
        node2.exec("db.1", "test ! -e /done")
        assert node2.memory_kb("RssAnon") - before_kb < 2000
    eventually(lambda: node2.exec("db.1", "ls /done"))  # without a reader the worker drops the output


def test_an_exec_that_is_cut_off_fails_and_names_the_node(task):
    """A backup must not look complete."""
    with background(*EXEC, "touch /dumping; sleep 1000", stderr=PIPE, text=True) as dump:
        eventually(lambda: node2.exec("db.1", "ls /dumping"))
        node3.playground("kill")
        assert dump.wait(60) != 0 and f"node {node3.name}: " in dump.stderr.read()
    node2.docker("logs db.1", fails=f"node {node3.name}: the node")
    assert node2.docker("inspect -f {{.ID}}", task) == task
    assert node2.skep("ps --all-nodes", check=False, stderr=STDOUT) == Matching(f"^{node3.name} isn't listed")
