"""A container's log after a power cut, under logrotate, and at the container's end.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import pathlib
import shutil
import socket
import subprocess

import pytest

from harness import BUSYBOX, DOCKER, eventually

pytestmark = pytest.mark.endurance


def log_of(node, container):
    return pathlib.Path(node.get(f"/containers/{container}/json")["LogPath"])


def say(node, container, text):
    node.docker(f"exec {container} sh -c", f"echo {text} >/proc/1/fd/1")
    eventually(lambda: log_of(node, container).exists() and text in log_of(node, container).read_text(), within_s=20)


def syslog_options(node, name):
    return f"--log-driver syslog --log-opt syslog-address=unixgram://{node.folder}/{name}.sock"


@contextlib.contextmanager
def syslog(node, name):
    """Starts the server of syslog_options(). Gives a function that returns the next line."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as server:
        server.bind(f"{node.folder}/{name}.sock")
        server.settimeout(20)
        yield lambda: server.recv(4096).decode().split()[-1]


@contextlib.contextmanager
def follower(node, command, output):
    """Gives a function that returns the lines so far."""
    with output.open("w") as file, subprocess.Popen([DOCKER, "-H", node.host, *command.split()], stdout=file) as client:
        try:
            yield lambda: output.read_text().split()
        finally:
            client.kill()


def truncate(log):
    log.write_text("")


def copy_and_truncate(log):
    shutil.copy(log, f"{log}.1")
    truncate(log)


def rename(log):
    log.rename(f"{log}-monday")


def test_a_power_cut_costs_only_the_half_line(node):
    with syslog(node, "cut") as next_line:
        node.docker(f"run --name cut {syslog_options(node, 'cut')} {BUSYBOX} sh -c", "echo >>/runs; wc -l </runs")
        assert next_line() == "1"
        with log_of(node, "cut").open("ab") as log:
            log.write(b'{"log":"half' + bytes(5000))
        node.docker("start -a cut")
        assert node.docker("logs cut").split() == ["1", "2"]
        assert next_line() == "2"


def test_a_damaged_compressed_file_hides_no_newer_line(node):
    node.docker(f"run --name packed {BUSYBOX} echo new")
    pathlib.Path(f"{log_of(node, 'packed')}.1.gz").write_bytes(b"\x1f\x8b\x08" + bytes(500))
    assert node.docker("logs packed") == "new"


@pytest.mark.parametrize("rotate", [truncate, copy_and_truncate, rename])
def test_followers_and_the_log_server_go_on_after_logrotate(node, tmp_path, rotate):
    name = rotate.__name__
    node.docker(f"service create -d --name {name} {syslog_options(node, name)} {BUSYBOX} sleep 1d")
    container = eventually(lambda: node.tasks(name, "running"))[0]["Status"]["ContainerStatus"]["ContainerID"]
    with (syslog(node, name) as next_line, follower(node, f"logs -f {container}", tmp_path / "container") as own_lines,
          follower(node, f"service logs -f --raw {name}", tmp_path / "service") as service_lines):
        said = []
        for text in ("first", "longer-than-the-first", "end"):
            say(node, container, text)
            said.append(text)
            eventually(lambda: (own_lines(), service_lines()), (said, said), within_s=20)
            assert next_line() == text
            rotate(log_of(node, container))
    assert not log_of(node, container).with_name("problem").exists()


def test_unsent_lines_are_taken_from_the_copy_that_logrotate_made(node):
    node.docker(f"run -d --name behind {syslog_options(node, 'behind')} {BUSYBOX} sleep 1d")
    say(node, "behind", "one")
    eventually(log_of(node, "behind").with_name("problem").exists)
    say(node, "behind", "two")
    copy_and_truncate(log_of(node, "behind"))
    say(node, "behind", "three")
    with syslog(node, "behind") as next_line:
        assert [next_line() for _ in range(3)] == ["one", "two", "three"]


def test_the_lines_of_an_ended_task_wait_for_the_log_server_until_the_task_is_removed(node):
    def programs(task):
        """The processes that name the task's container. The brackets keep the search from finding itself."""
        container = task["Status"]["ContainerStatus"]["ContainerID"]
        return node.shell(f"ps -eww -o comm,args | awk '/[{container[0]}]{container[1:]}/ {{print $1}}'").split()

    names = ("late", "never")
    for name in names:
        node.docker(f"service create -d --name {name} --mode replicated-job {syslog_options(node, name)} {BUSYBOX} echo done")
    tasks = [eventually(lambda: node.tasks(name, "complete"))[0] for name in names]
    eventually(lambda: [programs(task) for task in tasks], [["skep-log-forwar"]] * 2, within_s=30)
    node.docker("service rm never")
    with syslog(node, "late") as next_line:
        assert next_line() == "done"
    eventually(lambda: [programs(task) for task in tasks], [[], []])
