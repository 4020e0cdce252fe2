"""runc and crun look alike to a user, and a node can change between them.

ctest runs this file twice: with runc, and under tests/support/with_crun.sh.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re

import pytest

from harness import BUSYBOX, HTTPD, eventually, node1

pytestmark = [pytest.mark.cluster(1), pytest.mark.endurance]


def start(name):
    """Starts a container, and returns the runtime that has done it, as its shim has noted."""
    container = node1.docker(f"run -d --name {name} {BUSYBOX} sleep 1000")
    return os.path.basename(node1.shell(f"cat /run/containerd/*.task/k8s.io/{container}/runtime")) or "runc"


def writable_layer(container):
    return re.search("upperdir=([^,]+)", node1.run(f"ctr -n k8s.io snapshots mounts /mnt {container}"))[1]


def test_info_names_the_runtime_in_use_and_no_other_can_be_asked_for():
    runtime, info = start("named"), node1.get("/info")
    assert runtime == "crun" or "SKEP_WITH_CRUN" not in os.environ
    assert [info["DefaultRuntime"]] == list(info["Runtimes"]) == [runtime]
    node1.docker(f"create --runtime {runtime} {BUSYBOX} true")
    node1.docker(f"create --runtime nvidia {BUSYBOX} true", fails=f"starts all containers with {runtime}")


def failed_container(command):
    container = node1.docker(f"create {BUSYBOX} {command}")
    node1.docker("start", container, fails=".")
    return container


def test_a_command_that_cannot_start_has_the_exit_code_of_a_shell():
    start("box")
    for command, status, reason in (("nope", 127, "executable file not found"), ("/nope", 127, "no such file"),
                                    ("/etc/passwd", 126, "permission denied"), ("/etc", 126, "/etc")):
        node1.docker(f"run --rm {BUSYBOX} {command}", status=status, fails=reason)
        node1.skep(f"run --rm {BUSYBOX} {command}", status=status, fails=reason)
        assert node1.docker("inspect -f {{.State.ExitCode}}", failed_container(command)) == str(status)
        node1.docker(f"exec box {command}", status=status, fails=reason)


def test_what_only_runc_would_refuse_is_refused_at_creation():
    node1.docker(f"create -u 4294967295 {BUSYBOX} true", fails="between 0 and 2147483647")
    for mount in ("-v /tmp:/proc", "--tmpfs /proc/sys"):
        node1.docker(f"create {mount} {BUSYBOX} true", fails="is in /proc")
    assert node1.docker(f"run --rm -v /etc/hostname:/proc/uptime {BUSYBOX} cat /proc/uptime") == node1.name


@pytest.mark.parametrize("setting", ["-v /etc/passwd:/etc", "-w /etc/passwd", "--sysctl net.no_such=1",
                                     "--ulimit nofile=4000000000", "--cpuset-cpus 99999"])
def test_an_impossible_setting_is_the_clients_error(setting):
    container = node1.docker(f"create {setting} {BUSYBOX} true")
    assert node1.api.call("POST", f"/containers/{container}/start")[0] == 400


def test_a_slave_bind_gets_later_mounts_and_a_flat_bind_gets_none():
    node1.shell("mkdir -p /run/top/early /run/top/late && mount -t tmpfs none /run/top/early && touch /run/top/early/file")
    bind = "--mount type=bind,src=/run/top,dst"
    node1.skep(f"service create --name binds {bind}=/m/slave,bind-propagation=rslave {bind}=/m/flat,bind-recursive=disabled -d {HTTPD}")
    eventually(lambda: node1.running("binds"))
    node1.shell("mount -t tmpfs none /run/top/late && touch /run/top/late/file")
    assert node1.exec(node1.container("binds"), "echo /m/*/*/file") == "/m/slave/early/file /m/slave/late/file"


def test_a_symlink_at_dev_leads_no_device_to_the_node():
    """CVE-2026-47766 of crun. runc 1.1.5 creates symlinks there, such as `ptmx`."""
    container = node1.docker(f"create {BUSYBOX} test -c /dev/null")
    layer = writable_layer(container)
    node1.shell(f"mkdir -p /run/victim {layer}/run/victim && ln -sT /run/victim {layer}/dev")
    node1.docker("start", container, check=False)
    assert node1.run("ls /run/victim") == ""
    assert node1.docker("wait", container) == "0"


@pytest.mark.parametrize("place", ["/proc", "/proc/sys", "/proc/1/attr"])
def test_a_symlink_leads_no_volume_into_proc(place):
    container = node1.docker(f"create -v /link {BUSYBOX} true")
    link = writable_layer(container) + "/link"
    node1.run(f"ln -sT {place} {link}")
    node1.docker("start", container, fails="cannot be mounted because|a symlink leads a mount")
    node1.run(f"rm {link}")
    node1.docker("start -a", container)


def test_a_running_container_keeps_its_runtime_when_the_setting_changes():
    start("old")
    pid = node1.inspect("old")["State"]["Pid"]
    node1.configure("plugins.runtime-containerd.config", 'oci_runtime = "runc"')
    node1.restart()
    assert start("new") == node1.get("/info")["DefaultRuntime"] == "runc"
    assert node1.inspect("old")["State"]["Pid"] == pid
    for command in ("exec old true", "pause old", "unpause old", "update --cpus 1 old", "restart -t 0 old", "rm -f old"):
        node1.docker(command)
