"""The rarer settings of a service on a real node: init, an open input, options of mounts, swap and generic resources.

SPDX-License-Identifier: Apache-2.0
"""
import os
from pathlib import Path

import pytest

from harness import BUSYBOX, Matching, eventually, needs, node1
from traffic import converged
from volume_files import new_volume

pytestmark = [pytest.mark.cluster(1), needs("/usr/bin/tini-static"), pytest.mark.endurance]


def create(name, options, client=node1.docker):
    client(f"service create -d --no-resolve-image --restart-condition none --name {name} {options} {BUSYBOX} sleep 600")


def in_task(service, script, **options):
    return node1.exec(node1.container(service), script, **options)


def test_a_tmpfs_runs_programs_only_on_request():
    create("memory", "--mount type=tmpfs,dst=/yes,tmpfs-opt=exec --mount type=tmpfs,dst=/no", node1.skep)
    node1.skep("service create --mount type=tmpfs,dst=/x,tmpfs-opt=suid busybox", fails="only options are exec and noexec")
    assert '"Options":[["exec"]]' in node1.docker("service inspect -f '{{json .Spec}}' memory")
    in_task("memory", "cp /bin/busybox /yes/true && cp /bin/busybox /no/true && /yes/true")
    in_task("memory", "/no/true", fails="Permission denied")


def test_binds_have_their_propagation_and_recursion():
    node1.shell("""set -e; for name in shared private shared/below; do mkdir /run/$name; mount -t tmpfs none /run/$name; done
        mount --make-private /run/private; mkdir /run/shared/later /run/shared/inner""")
    bind = "--mount type=bind,src=/run/shared,dst"
    create("binds", "--init --mount type=bind,src=/,dst=/host,ro,bind-propagation=rslave "
           f"{bind}=/shared,bind-propagation=rshared --mount type=tmpfs,dst=/shared/inner {bind}=/private "
           f"{bind}=/flat,bind-recursive=disabled {bind}=/top,ro,bind-recursive=writable")
    assert in_task("binds", "cat /proc/1/cmdline").startswith("/sbin/docker-init\0")
    assert node1.inspect(node1.container("binds"))["Path"] == "sleep"
    node1.shell("mount -t tmpfs none /run/shared/later && touch /run/shared/later/new")
    assert in_task("binds", "echo /host/run/shared/later/* /*/later/*") == "/host/run/shared/later/new /shared/later/new"
    for path in ("/host/run/shared/below/file", "/top/file"):
        in_task("binds", f"touch {path}", fails="Read-only file system")
    assert in_task("binds", "touch /top/below/file /shared/inner/file && ls /flat/below") == ""
    assert node1.shell("ls /run/shared/inner") == "file"
    create("unshared", "--mount type=bind,src=/run/private,dst=/x,bind-propagation=rslave")
    node1.wait_for_task("unshared", "needs a shared or slave mount on the node")


def test_a_subpath_stays_inside_its_volume():
    volume = new_volume("parts", 1)
    node1.shell(f"set -e; cd {volume}; mkdir -p a/b empty; echo deep >a/b/file; ln -s a/b near; ln -s / out; ln -s ../.. a/up")
    create("parts", "--mount src=parts,dst=/near,volume-subpath=near --mount src=parts,dst=/file,volume-subpath=a/b/file "
           "--mount src=parts,dst=/etc,volume-subpath='{{print `empty`}}'")
    assert in_task("parts", "cat /near/file /file") == "deep\ndeep"
    assert (volume / "empty/passwd").read_text()
    for subpath, reason in (("out", "leads out of the volume"), ("a/up", "leads out of the volume"), ("none", "does not exist")):
        name = f"bad-{Path(subpath).name}"
        create(name, f"--mount src=parts,dst=/x,volume-subpath={subpath}")
        node1.wait_for_task(name, f"subpath {subpath} of volume parts {reason}")
    assert "/subpaths/" not in node1.shell("cat /proc/self/mountinfo")


def test_swap_is_limited():
    create("swap", "--limit-memory 64m --memory-swap 16m --memory-swappiness 7", node1.skep)
    if os.path.exists("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes"):
        assert in_task("swap", "cd /sys/fs/cgroup/memory; cat memory.memsw.limit_in_bytes memory.swappiness") == f"{80 << 20}\n7"
    elif os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        node1.wait_for_task("swap", "the swappiness has no effect")
    else:
        pytest.skip("this kernel doesn't count swap")


def test_a_successor_reads_what_the_old_task_saved_while_it_stopped():
    script = 'trap "sleep 2; echo saved >/state/dump; exit" TERM; cat /state/dump >/loaded; touch /state/dump; sleep 600 & wait'
    command = ("service create -d --no-resolve-image --name saver --mount src=state,dst=/state --restart-delay 1ms "
               f"--constraint node.labels.closed!=yes {BUSYBOX} sh -c")
    node1.docker(command, script)
    eventually(lambda: in_task("saver", "ls /state/dump"))
    node1.docker("service rm saver")
    node1.docker(command, script)
    eventually(lambda: in_task("saver", "cat /loaded"), "saved")
    # The successor also loads the saved state if the managers reject its predecessor, and so don't wait for it.
    in_task("saver", "rm /loaded /state/dump")
    node1.docker("node update --label-add closed=yes", node1.name)
    node1.docker("node update --label-rm closed", node1.name)
    eventually(lambda: in_task("saver", "cat /loaded"), "saved")


def test_an_open_input_outlives_skepd():
    """The client has no flags for these settings."""
    node1.post("/services/create", {"Name": "input", "TaskTemplate": {"ContainerSpec": {
        "Image": BUSYBOX, "Args": ["cat"], "OpenStdin": True, "Privileges": {"SELinuxContext": {"Type": "spc_t"}},
        "Mounts": [{"Type": "bind", "Source": "/run/made/here", "Target": "/made", "BindOptions": {"CreateMountpoint": True}}]}}})
    reader = converged("input")[0].hostname
    node1.restart()
    eventually(lambda: node1.exec(reader, "test -d /made && echo still reading >/proc/1/fd/0"), "")
    eventually(lambda: node1.docker("logs", reader), Matching("still reading"))


def test_generic_resources_are_handed_out_and_a_missing_init_is_named():
    create("gpus", "--replicas 2 --generic-resource gpu=2 --generic-resource licence=1")
    node1.wait_for_task("gpus", "insufficient resources on 1 node")
    node1.configure("", 'generic_resources = ["gpu=a", "gpu=b", "gpu=c", "licence=5"]')
    node1.shell("mount --bind /dev/null /usr/bin/tini-static")
    node1.restart()
    assert in_task("gpus", "echo $DOCKER_RESOURCE_GPU $DOCKER_RESOURCE_LICENCE") == "a,b 1"
    node1.wait_for_task("gpus", "insufficient resources on 1 node")
    assert node1.docker("node inspect -f '{{len .Description.Resources.GenericResources}}' self") == "4"
    task, = eventually(lambda: node1.tasks("gpus", "running"))
    assert [one["NamedResourceSpec"]["Value"] for one in task["GenericResources"] if "NamedResourceSpec" in one] == ["a", "b"]
    create("lacking", "--init")
    node1.wait_for_task("lacking", "install the package tini")
