"""Runs a real sshd on a node of the playground. `./dev` unpacks it, so that the machine itself gets no server.

SPDX-License-Identifier: Apache-2.0
"""
from harness import TREE

SSHD = TREE / "out/sshd/usr"
# For bash. packaging/docker hands over to a client in one of these places, which would then look for a dockerd.
HIDE_DOCKER = f"source {TREE}/tests/support/hide.sh; hide /usr/bin/docker /snap/bin/docker"


def start_sshd(node, passwd, settings, mounts=""):
    """`passwd` is the file with its accounts. Its log is sshd.log in the node's folder.

    Logins find no Docker. The script `mounts` may change their view of the files further.
    """
    parts = {"SshdSessionPath": SSHD / "lib/openssh/sshd-session", "SshdAuthPath": SSHD / "lib/openssh/sshd-auth"}
    paths = "".join(f"{key} {path}\n" for key, path in parts.items() if path.exists())
    (node.folder / "sshd_config").write_text(f"{paths}StrictModes no\nPermitRootLogin yes\n{settings}\n")
    node.run("unshare -m bash -ec", f"""mount --bind {passwd} /etc/passwd; {HIDE_DOCKER}
        {mounts}
        mkdir -p /run/sshd
        {SSHD}/sbin/sshd -f {node.folder}/sshd_config -E {node.folder}/sshd.log""")
