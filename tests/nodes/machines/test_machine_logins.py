"""`skep machine` through a real sshd on the nodes of a playground. guests_*.py and soak_machines.py have machines that boot.

The command, its scripts and the daemons are real. A node has no systemd and already runs skepd, so the archive holds a
stand-in for the installer, which only leaves the files by which the command knows an installation.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import select
import shutil
import socket
import socketserver
import subprocess
import threading

import pytest

from harness import FROM_OUTSIDE, SKEP, Matching, after, all_nodes, needs, node1, node2, node3, run
from sshd import SSHD, start_sshd

pytestmark = [pytest.mark.cluster(3, "--no-cluster"), needs("ssh", SSHD / "sbin/sshd")]
HOME = node1.folder / "laptop"
INSTALL = f"""#!/bin/sh -e
ln -sf {SKEP} /usr/local/bin/skep
ln -sf /bin/true /usr/local/bin/systemctl
mkdir -p /opt/skep
cp skep/release /opt/skep
echo 'rm -r /opt/skep /usr/local/bin/*' | install /dev/stdin /opt/skep/uninstall
"""


def skep(command, *arguments, **options):
    return run(*FROM_OUTSIDE, "env", "-i", "-C", HOME, f"HOME={HOME}", f"PATH={HOME}/bin:{os.environ['PATH']}",
               f"SKEP_RELEASES=file://{HOME}/releases", "skep", *command.split(), *arguments, timeout_s=300, **options)


def archive(build):
    version = node1.get("/version")
    run("sh", "-ec", f"""mkdir -p skep; install /dev/stdin skep/install
        printf '%s\\n' version={version['Version']} arch={version['Arch']} level=999 build={build} >skep/release
        tar -czf {build}.tar.gz skep; sha256sum {build}.tar.gz >{build}.tar.gz.sha256""", cwd=HOME, input=INSTALL)
    return f"--archive={build}.tar.gz"


def publish(build):
    """Makes the archive that of a release, which the command has to download."""
    archive(build)
    run("sh", "-ec", f"""mkdir -p releases/download/v$0; cd releases/download/v$0
        mv {HOME}/{build}.tar.gz skep-$0-linux-$1.tar.gz; sha256sum *.gz >SHA256SUMS""",
        node1.get("/version")["Version"], node1.get("/version")["Arch"], cwd=HOME)


def installed(node):
    """The build, or "" if there is none."""
    return run("sed", "-n", "s/^build=//p", node.folder / "opt/skep/release", check=False)


@pytest.fixture(scope="module", autouse=True)
def logins():
    (HOME / "bin").mkdir(parents=True)
    shutil.copy(SKEP, HOME / "bin")  # in its own place it would find the archives of out/package
    run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", HOME / "key")
    (HOME / "known").write_text(f"* {(HOME / 'key.pub').read_text()}")
    (HOME / "passwd").write_text("root:*:0:0::/:/bin/sh\nsshd:*:99:99::/:/bin/false\n")
    (HOME / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F none -i {HOME}/key -oUserKnownHostsFile={HOME}/known "$@"\n')
    (HOME / "bin/ssh").chmod(0o755)
    for node in all_nodes():
        start_sshd(node, HOME / "passwd", f"HostKey {HOME}/key\nAuthorizedKeysFile {HOME}/key.pub", f"""
            cd {node.folder}; mkdir opt; cat /proc/sys/kernel/random/uuid >boot_id
            mount --bind boot_id /proc/sys/kernel/random/boot_id; mount --bind opt /opt
            hide /run /usr/local/bin /usr/bin/skep; mkdir -p /run/skep /run/systemd/system; ln -s {node.socket} /run/skep/skep.sock""")


def test_machines_are_added_upgraded_and_removed():
    publish("old")
    assert skep("machine add", node1.address, node2.address) == Matching("Nodes: 2, managers: 1")
    assert skep("node ls --format {{.Hostname}}:{{.Status}}").split() == [f"{node1}:Ready", f"{node2}:Ready"]
    assert (installed(node1), installed(node2)) == ("old", "old")

    (HOME / "phrase").write_text("a long enough passphrase")
    skep("machine upgrade --passphrase-file phrase", archive("new"), node2.name)
    assert (installed(node1), installed(node2)) == ("old", "new")
    assert list(HOME.glob("*.snapshot"))

    skep("machine rm", node2.name)
    assert (installed(node2), node2.swarm()["LocalNodeState"]) == ("", "inactive")
    assert skep("node ls --format {{.Hostname}}") == node1.name


@contextlib.contextmanager
def lying_socket(node, true, claimed):
    """Yields the path of a socket that leads to the node's skepd, but says `claimed` wherever that says `true`."""
    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.socket(socket.AF_UNIX) as daemon, contextlib.suppress(ConnectionError):
                daemon.connect(str(node.socket))
                ways = {self.request: (daemon, claimed, true), daemon: (self.request, true, claimed)}
                while piece := (source := select.select(list(ways), [], [])[0][0]).recv(1 << 20):
                    target, old, new = ways[source]
                    target.sendall(piece.replace(old.encode(), new.encode()))

    with socketserver.ThreadingUnixStreamServer(str(node.folder / "lying.sock"), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_address
        server.shutdown()


def lead_logins_to(node, path):
    """Makes `path` the socket that a login finds."""
    node.shell(f'nsenter -m -t "$(pgrep -of "sshd.*{node.folder}/")" ln -sf {path} /run/skep/skep.sock')


@pytest.mark.endurance
@after(test_machines_are_added_upgraded_and_removed)
def test_a_worker_that_claims_anothers_id_is_not_recorded_as_that_node():
    """Otherwise it would get the unlock key once the other node is a manager."""
    node2.join(node1)
    skep("machine add --role worker", archive("new"), node3.address)
    with lying_socket(node3, node3.swarm()["NodeID"], node2.swarm()["NodeID"]) as path:
        lead_logins_to(node3, path)
        refusal = skep("machine add", archive("new"), node3.address, check=False, stderr=subprocess.STDOUT)
        lead_logins_to(node3, node3.socket)
    assert "SSHTarget" not in node1.get(f"/nodes/{node2}")["Spec"]
    assert f"can't prove that it is the node {node2}" in refusal


@pytest.mark.endurance
@after(test_a_worker_that_claims_anothers_id_is_not_recorded_as_that_node)
def test_a_hostile_manager_cannot_send_the_client_to_a_node_of_another_cluster():
    node2.skep("swarm leave")
    node1.skep("node rm --force", node2.name)
    skep("machine add --context-name other", archive("new"), node2.address)
    node1.skep("node update --ssh-target", f"root@{node2.address}", node3.name)
    with lying_socket(node1, node3.swarm()["NodeID"], node2.swarm()["NodeID"]) as path:
        logins = (node2.folder / "sshd.log").read_text().count("Accepted")
        refusal = skep(f"-H unix://{path} machine rm --timeout 20s", node3.name, check=False, stderr=subprocess.STDOUT)
    assert (installed(node2), node2.swarm()["LocalNodeState"]) == ("new", "active")
    assert (node2.folder / "sshd.log").read_text().count("Accepted") == logins
    assert "this computer doesn't know" in refusal
