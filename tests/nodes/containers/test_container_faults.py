"""What a node notices about its containers: their end, lack of memory or processes, a dead mount, a silent runtime.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import signal
import time

import pytest

from harness import BUSYBOX, eventually, needs

pytestmark = pytest.mark.endurance


def container_of(task):
    return task["Status"]["ContainerStatus"]["ContainerID"]


def state_of(node, container):
    return node.get(f"/containers/{container}/json")["State"]


def events_of(node, container):
    return node.docker(f"events --since 1 --until {time.time():.9f} -f container={container} --format", "{{.Action}}").split()


@contextlib.contextmanager
def frozen(pid):
    assert pid
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def test_an_ended_task_has_no_process_and_keeps_its_exit_log_and_files(node, tmp_path):
    node.docker(f"service create -d --name once --restart-condition none {BUSYBOX} sh -c", "echo said | tee /note; exit 3")
    container = container_of(eventually(lambda: node.tasks("once", "failed"))[0])
    eventually(lambda: container not in node.shell("ps -eww -o args"), within_s=30)
    state = state_of(node, container)
    assert state["ExitCode"] == 3
    node.stop_skepd()
    node.playground("start")
    eventually(lambda: state_of(node, container), state)
    assert node.docker(f"logs {container}") == "said"
    node.docker(f"cp {container}:/note {tmp_path}")
    assert (tmp_path / "note").read_text() == "said\n"
    node.docker("service rm once")
    eventually(lambda: node.shell(f"find {node.folder}/data -name former-logs -prune -o -name '{container}*' -print"), "")


def test_the_kill_of_a_child_for_its_memory_is_an_event(node):
    node.docker(f"run -d --name hungry -m 16m --memory-swap 16m {BUSYBOX} sh -c",
                "dd if=/dev/zero of=/dev/null bs=64M count=1; echo $?; exec sleep 1d")
    eventually(lambda: node.docker("logs hungry"), "137")
    eventually(lambda: "oom" in events_of(node, "hungry"), within_s=20)
    assert state_of(node, "hungry")["Running"]
    node.docker("kill hungry")
    assert events_of(node, "hungry")[-3:] == ["kill", "die", "stop"]


def test_a_container_that_has_used_up_its_processes_becomes_unhealthy(node):
    node.docker(f"run -d --name leaky --health-cmd true --health-interval 300ms {BUSYBOX} sh -c",
                "for i in $(seq 19); do sleep 1d & done; echo leaked; wait")
    eventually(lambda: (node.docker("logs leaky"), state_of(node, "leaky")["Health"]["Status"]), ("leaked", "healthy"))
    # The limit comes last. Otherwise a running check would take a part of it, and leave room when it ends.
    node.docker("update --pids-limit 20 leaky")
    failure = "the health check can't start: the container is at its limit of 20 processes"
    eventually(lambda: [one["Output"] for one in state_of(node, "leaky")["Health"]["Log"]], [failure] * 5, within_s=30)
    assert state_of(node, "leaky")["Health"]["Status"] == "unhealthy"
    node.docker("update --pids-limit 100 leaky")
    eventually(lambda: state_of(node, "leaky")["Health"]["Status"], "healthy")
    node.docker("rm -f leaky")


def test_health_stays_while_containerd_hangs_and_the_node_says_so(node):
    node.docker(f"service create -d --name checked --health-cmd true --health-interval 1s --health-retries 2 {BUSYBOX} sleep 1d")
    container = container_of(eventually(lambda: node.tasks("checked", "running"))[0])
    with frozen(node.pid("containerd")):
        eventually(lambda: "has no result" in node.tasks("checked")[0]["Status"].get("Err", ""), within_s=90)
        eventually(lambda: node.skep("status", fails="takes no new tasks"))
        assert state_of(node, container)["Health"]["Status"] == "healthy"
    eventually(lambda: [(one["Status"]["State"], one["Status"].get("Err")) for one in node.tasks("checked")], [("running", None)])
    node.docker("service scale -d checked=2")
    eventually(lambda: len(node.tasks("checked", "running")), 2)


@needs("rclone", "/dev/fuse")
def test_containers_with_a_dead_fuse_mount_get_a_new_one(new_cluster):
    node = new_cluster(1, "--shared-volumes")[1]
    program = f"--mount volume-driver=rexray,src=data,dst=/data {BUSYBOX} sh -c 'trap \"exit 0\" TERM; sleep 1d & wait'"
    node.docker(f"run -d --name plain --restart on-failure {program}")
    node.docker(f"service create -d --name user --restart-condition on-failure --restart-delay 100ms {program}")
    eventually(lambda: node.tasks("user", "running"))
    node.docker("exec plain mkdir /data/kept")
    os.kill(node.pid("rclone"), signal.SIGKILL)
    eventually(lambda: node.pids("rclone"), [])
    node.playground("start")
    node.docker(f"run -d --name later {program}")  # the node's own path works again
    failed = eventually(lambda: node.tasks("user", "failed"))[0]
    assert failed["Status"]["Err"] == "the mount of volume data has lost its FUSE server"
    for container in (container_of(eventually(lambda: node.tasks("user", "running"))[0]), "plain", "later"):
        eventually(lambda: node.docker(f"exec {container} ls /data"), "kept")
