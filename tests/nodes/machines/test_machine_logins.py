"""`skep machine` through a real sshd on two nodes of a playground. guests_*.py and soak_machines.py have machines that boot.

The command, its scripts and the daemons are real. A node has no systemd and already runs skepd, so the archive holds a
stand-in for the installer, which only leaves the files by which the command knows an installation.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil

import pytest

from harness import FROM_OUTSIDE, SKEP, Matching, needs, node1, node2, run
from sshd import SSHD, start_sshd

pytestmark = [pytest.mark.cluster(2, "--no-cluster"), needs("ssh", SSHD / "sbin/sshd")]
HOME = node1.folder / "laptop"
INSTALL = f"""#!/bin/sh -e
ln -sf {SKEP} /usr/local/bin/skep
ln -sf /bin/true /usr/local/bin/systemctl
mkdir -p /opt/skep
cp skep/release /opt/skep
echo 'rm -r /opt/skep /usr/local/bin/*' | install /dev/stdin /opt/skep/uninstall
"""


def skep(command, *arguments):
    return run(*FROM_OUTSIDE, "env", "-i", "-C", HOME, f"HOME={HOME}", f"PATH={HOME}/bin:{os.environ['PATH']}",
               SKEP, *command.split(), *arguments, timeout_s=300)


def archive(build):
    version = node1.get("/version")
    run("sh", "-ec", f"""mkdir -p skep; install /dev/stdin skep/install
        printf '%s\\n' version={version['Version']} arch={version['Arch']} level=999 build={build} >skep/release
        tar -czf {build}.tar.gz skep; sha256sum {build}.tar.gz >{build}.tar.gz.sha256""", cwd=HOME, input=INSTALL)
    return f"--archive={build}.tar.gz"


def installed(node):
    """The build, or "" if there is none."""
    return run("sed", "-n", "s/^build=//p", node.folder / "opt/skep/release", check=False)


@pytest.fixture(scope="module", autouse=True)
def logins():
    (HOME / "bin").mkdir(parents=True)
    run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", HOME / "key")
    (HOME / "known").write_text(f"* {(HOME / 'key.pub').read_text()}")
    (HOME / "passwd").write_text("root:*:0:0::/:/bin/sh\nsshd:*:99:99::/:/bin/false\n")
    (HOME / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F none -i {HOME}/key -oUserKnownHostsFile={HOME}/known "$@"\n')
    (HOME / "bin/ssh").chmod(0o755)
    for node in node1, node2:
        start_sshd(node, HOME / "passwd", f"HostKey {HOME}/key\nAuthorizedKeysFile {HOME}/key.pub", f"""
            cd {node.folder}; mkdir opt; cat /proc/sys/kernel/random/uuid >boot_id
            mount --bind boot_id /proc/sys/kernel/random/boot_id; mount --bind opt /opt
            hide /run /usr/local/bin /usr/bin/skep; mkdir -p /run/skep /run/systemd/system; ln -s {node.socket} /run/skep/skep.sock""")


def test_machines_are_added_upgraded_and_removed():
    assert skep("machine add", archive("old"), node1.address, node2.address) == Matching("Nodes: 2, managers: 1")
    assert skep("node ls --format {{.Hostname}}:{{.Status}}").split() == [f"{node1}:Ready", f"{node2}:Ready"]
    assert (installed(node1), installed(node2)) == ("old", "old")

    (HOME / "phrase").write_text("a long enough passphrase")
    skep("machine upgrade --passphrase-file phrase", archive("new"), node2.name)
    assert (installed(node1), installed(node2)) == ("old", "new")
    assert list(HOME.glob("*.snapshot"))

    skep("machine rm", node2.name)
    assert (installed(node2), node2.swarm()["LocalNodeState"]) == ("", "inactive")
    assert skep("node ls --format {{.Hostname}}") == node1.name
