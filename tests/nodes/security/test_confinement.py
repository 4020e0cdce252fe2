"""Containers and their exec processes are confined as their service's Privileges say.

Regression: they had no seccomp filter.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import errno
import json
import os
import platform
import re
import signal
import struct
from pathlib import Path

import pytest

from harness import HTTPD, Matching, node1, run
from traffic import converged

pytestmark = pytest.mark.cluster(1)
INHERITED_FILTERS = int(re.search(r"Seccomp_filters:\t(\d+)", Path("/proc/self/status").read_text())[1])


def spec(name, **container):
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": HTTPD, **container}}}


def serve(name, **container):
    node1.post("/services/create", spec(name, **container))
    converged(name)


def status(container, field):
    """A field of /proc/PID/status, of the main process and of an exec process."""
    return node1.exec(container, f"sed -n 's/^{field}://p' /proc/1/status /proc/self/status").split()


def custom(**profile):
    return {"Mode": "custom", "Profile": base64.b64encode(json.dumps(profile).encode()).decode()}


@pytest.fixture(scope="module", autouse=True)
def services():
    serve("plain")
    serve("open", Privileges={"Seccomp": {"Mode": "unconfined"}, "AppArmor": {"Mode": "disabled"}})


def test_a_container_is_confined_by_default():
    assert status("plain.1", "Seccomp_filters") == [str(INHERITED_FILTERS + 1)] * 2
    assert status("plain.1", "NoNewPrivs") == ["0"] * 2
    assert status("plain.1", "CapBnd") == ["00000000a80425fb"] * 2  # as in Docker
    node1.exec("plain.1", "unshare -U true", fails="not permitted")
    node1.exec("plain.1", "mount -t tmpfs none /tmp", fails="ermission denied")
    node1.exec("plain.1", "echo 1 >/proc/sys/net/ipv4/ip_forward", fails="Read-only file system")
    assert node1.exec("plain.1", "cat /proc/interrupts && linux32 chroot / true") == ""
    mounts = node1.exec("plain.1", "cat /proc/1/mountinfo")
    for path in ("/proc/acpi", "/proc/kcore", "/proc/keys", "/proc/scsi", "/proc/timer_list", "/sys/firmware"):
        assert not os.path.exists(path) or mounts == Matching(f" {path} .* - (dev)?tmpfs ")


def test_a_capability_unlocks_its_system_calls():
    serve("admin", CapabilityAdd=["CAP_SYS_ADMIN"])
    node1.exec("admin.1", "unshare -u hostname other")


def test_an_unconfined_container_has_no_filter_and_no_profile():
    assert status("open.1", "Seccomp_filters") == [str(INHERITED_FILTERS)] * 2
    assert "seccomp=unconfined" in node1.skep("inspect", node1.container("open"))
    if node1.shell("test ! -x /sbin/apparmor_parser -o ! -e /sys/kernel/security/apparmor/profiles || echo yes"):
        assert node1.exec("plain.1", "cat /proc/self/attr/current") == "skep-default (enforce)"
        assert "unconfined" in node1.exec("open.1", "cat /proc/1/attr/current")


@pytest.mark.skipif(platform.machine() != "x86_64", reason="its machine code is for x86-64")
def test_the_filter_covers_other_abis_and_socket_families():
    def exit_status(container, machine_code):
        header = struct.pack("<4s3B9x2HI3QI6H2I6Q", b"\x7fELF", 2, 1, 1, 2, 62, 1, 0x400078, 64, 0, 0, 64, 56, 1, 0, 0, 0,
                             1, 5, 0, 0x400000, 0, 256, 256, 4096)
        program = base64.b64encode(header + bytes.fromhex(machine_code).ljust(136)).decode()
        return int(node1.exec(container, f"echo {program} | base64 -d >/program; chmod +x /program; /program; echo $?"))

    x32 = "b827000040 0f05 31ff b83c000000 0f05"  # getpid of the x32 ABI, then exit(0)
    assert (exit_status("open.1", x32), exit_status("plain.1", x32)) == (0, 128 + signal.SIGSYS)
    xdp = "b829000000 bf2c000000 be03000000 31d2 0f05 f7d8 89c7 b83c000000 0f05"  # exit(-socket(AF_XDP, SOCK_RAW, 0))
    assert exit_status("plain.1", xdp) == errno.EPERM
    i386 = "b801000000 bb07000000 cd80"  # exit(7), unless the kernel has no 32-bit calls
    assert exit_status("plain.1", i386) == exit_status("open.1", i386)


def test_a_custom_profile_is_applied_and_a_bad_one_is_refused():
    seccomp = custom(defaultAction="SCMP_ACT_ALLOW", syscalls=[{"names": ["symlink", "symlinkat"], "action": "SCMP_ACT_ERRNO"}])
    privileges = {"NoNewPrivileges": True, "Seccomp": seccomp}
    serve("strict", Privileges=privileges)
    assert status("strict.1", "NoNewPrivs") == ["1"] * 2
    node1.exec("strict.1", "ln -s a /b", fails="not permitted")
    assert node1.get("/services/strict")["Spec"]["TaskTemplate"]["ContainerSpec"]["Privileges"] == privileges
    for bad, message in ((custom(), "Profile: .*defaultAction"),
                         ({"Mode": "custom"}, "Profile.* is required"),
                         ({"Profile": seccomp["Profile"]}, "needs the mode custom"),
                         (custom(defaultAction="x" * 70000), "at most 64 KiB"),
                         ({"Mode": "custom", "Profile": "{}"}, "not base64")):
        _, answer = node1.api.call("POST", "/services/create", spec("bad", Privileges={"Seccomp": bad}))
        assert answer["message"] == Matching(message)


def test_a_read_only_root_includes_the_files_in_etc():
    serve("frozen", ReadOnly=True)
    for name in ("hostname", "hosts", "resolv.conf"):
        node1.exec("frozen.1", f"chmod 4777 /etc/{name}", fails="Read-only file system")


def test_local_users_reach_no_file_of_a_container():
    """Regression: a container made its /etc/hostname a set-user-ID program, with which a local user became root."""
    def open_to_nobody():
        """Root lists the files, so that nobody needn't guess their names. Any right to one of them counts."""
        return node1.shell(f"""find {node1.folder}/data {node1.folder}/run -xdev -mindepth 1 ! -type d ! -type l -print0 |
            setpriv --reuid 65534 --regid 65534 --clear-groups xargs -0 sh -c '
              for file; do [ ! -r "$file" -a ! -w "$file" -a ! -x "$file" ] || echo "$file"; done' -""")

    serve("writer", Mounts=[{"Type": "volume", "Source": "data", "Target": "/data"}])
    node1.exec("writer.1", "touch /data/file && chmod 4777 /data/file /etc/hostname /etc/hosts /etc/resolv.conf")
    node1.folder.chmod(0o755)  # like the parent of a real data folder
    assert open_to_nobody() == ""
    # Modes that are too open are corrected.
    node1.playground("kill")
    node1.shell(f"cd {node1.folder} && chmod 755 data data/containers data/containers/* data/logs run run/netns")
    assert "/hostname" in open_to_nobody()
    node1.playground("start")
    assert open_to_nobody() == ""
    assert run("stat", "-c%a", "containers", "logs", cwd=node1.folder / "data") == "700\n700"
