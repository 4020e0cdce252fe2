"""Shared by the tests of `skep backup`: a repository that is read with restic alone, and ways to catch a run in its middle.

The manager is node 1. It goes on saving the volumes of a removed service, so tests that share a cluster end with `clear`.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import io
import json
import os
import select
import signal
import subprocess
import tarfile
from pathlib import Path
from unittest import mock

import harness
from harness import BUSYBOX, DIR, Node, all_nodes, eventually, node1, run
from sshd import start_sshd
from volume_files import path_of, start

PASSWORD = "correct horse"
ENDED = ("complete", "failed", "orphaned", "rejected", "remove", "shutdown")


class Repository:
    """A folder with backups."""

    def __init__(self, path):
        self.path = path
        self.restic = ("env", f"RESTIC_PASSWORD={PASSWORD}", "restic", "--no-cache", "-r", str(path))

    def init(self, flags=""):
        """Makes it the cluster's repository. The schedule never starts a backup during a test."""
        node1.skep(f"backup init {self.path} --password-file - --schedule @yearly {flags}", input=PASSWORD + "\n")
        return self

    def restore(self, flags, manager=node1, **options):
        """Works on a cluster that doesn't know this repository. Returns all output."""
        return manager.skep(f"backup restore {self.path} --password-file - {flags}", input=PASSWORD + "\n",
                            stderr=subprocess.STDOUT, **options)

    def snapshots(self, tag):
        return json.loads(run(*self.restic, "snapshots", "--no-lock", "--json", "--tag", tag))

    def entries(self):
        """What the newest backup's manifest says about each volume."""
        return json.loads(run(*self.restic, "dump", "--no-lock", "--tag", "skep-backup", "latest", "/backup.json"))["Volumes"]

    def saved(self):
        """{volume: its snapshot} of the newest backup."""
        return {one["Name"]: one["Snapshot"] for one in self.entries()}

    def files(self, entry):
        """{path: bytes} of the regular files in the entry's copy."""
        tar = subprocess.check_output([*self.restic, "dump", "--no-lock", entry["Snapshot"], entry["File"]])
        with tarfile.open(fileobj=io.BytesIO(tar)) as archive:
            return {os.path.normpath(one.name): archive.extractfile(one).read() for one in archive if one.isfile()}

    def texts(self, volume, name="file"):
        """The sorted texts of the file `name`, from each node's copy of the volume in the newest backup."""
        copies = (self.files(one) for one in self.entries() if one["Name"] == volume)
        return sorted(files[name].decode().strip() for files in copies if name in files)


def sftp_repository(node):
    """Starts an sshd there. Returns the arguments of `backup init` for a folder on it, and the file for --known-hosts."""
    home = node.folder
    run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", home / "key")
    (home / "known").write_text(f"{node.address} {(home / 'key.pub').read_text()}")
    (home / "passwd").write_text("root:*:0:0::/:/bin/sh\nsshd:*:99:99::/:/bin/false\n")
    start_sshd(node, home / "passwd", f"HostKey {home}/key\nAuthorizedKeysFile {home}/key.pub\nSubsystem sftp internal-sftp")
    return (f"sftp:root@{node.address}:{home}/repository", "--ssh-key", home / "key"), home / "known"


def back_up(**options):
    """Makes a backup, which must be complete, and returns its id."""
    return node1.skep("backup run", **options).split()[1]


def listed(column):
    """One column of `backup ls`, the oldest backup first."""
    return node1.skep("backup ls --format", "{{." + column + "}}").splitlines()


def problems(manager=node1):
    return [one["What"] for one in manager.get("/skep/v1/status")["Problems"] if one["Check"] == "backups"]


# ---- data ----

def labelled_volume(name, node):
    """Returns the folder of a volume that is saved without a service. Its label counts only if a manager has seen it."""
    node1.skep(f"--node {node} volume create --label skep.backup=pause {name}")
    return path_of(name, node.number)


def device(path):
    """The options of --mount for a volume that is a folder of its node."""
    return f"volume-opt=type=none,volume-opt=o=bind,volume-opt=device={path}"


def share(path):
    """The same for a folder that stands for a network file system."""
    return f"{device(path)},volume-label=skep.shared=true"


def mount_own_folder(node, path):
    """The nodes see the same files. This gives one its own at `path`, until it crashes. Returns them as the test sees them."""
    own = node.folder / "own"
    for folder in own, path:
        folder.mkdir(exist_ok=True)
    node.run("mount --bind", own, path)
    return own


def nodes_of(service):
    """The node of each task that runs."""
    by_id = {node.swarm()["NodeID"]: node for node in all_nodes()}
    return [by_id[task["NodeID"]] for task in node1.running(service)]


def start_service(name, options, tasks=1, command=("sleep", "1d"), image=BUSYBOX, stack=None):
    """Returns the nodes of its tasks once they run. By default it is alone in a stack of its name."""
    node1.skep(f"service create -d --name {name} --label com.docker.stack.namespace={stack or name} --stop-signal KILL "
               f"--update-monitor 100ms {options}", image, *command)
    eventually(lambda: len(node1.running(name)), tasks)
    return nodes_of(name)


def remove_services(*names):
    """Also waits for their tasks to end."""
    if names:
        node1.skep("service rm", *names)
    present = {one["ID"] for one in node1.get("/services")}
    eventually(lambda: [one for one in node1.get("/tasks") if one["ServiceID"] not in present and one["Status"]["State"] not in ENDED], [])


def remove(is_chosen):
    """Removes the services and volumes whose names are chosen. Later backups have none of them, and no such bound folder."""
    def forget():
        return [node1.skep("volume forget", f"{one['Name']}@{one['Node']}")
                for one in node1.get("/skep/v1/backups/volumes") if is_chosen(one["Name"])]

    remove_services(*filter(is_chosen, (one["Spec"]["Name"] for one in node1.get("/services"))))
    for node in node1.get("/nodes"):
        there = f"--node {node['ID']} volume"
        eventually(lambda: [node1.skep(f"{there} rm", name) for name in node1.skep(f"{there} ls -q").split() if is_chosen(name)], [])
    eventually(forget, [])


def clear(*kept):
    """Leaves active nodes, and only the services and volumes with these names."""
    eventually(lambda: node1.get("/skep/v1/backups")["RunningOn"], "")
    remove(lambda name: name not in kept)
    for node in node1.get("/nodes"):
        if node["Spec"]["Availability"] != "active":
            node1.skep("node update --availability active", node["ID"])


def renamed_node(number):
    """A node of a playground that has `--hostname-prefix new`."""
    with mock.patch.object(harness, "PREFIX", "new"):
        return Node(number)


# ---- runs that are caught in their middle ----

@contextlib.contextmanager
def archiver_hook(node, action, script):
    """Within `with`: the node runs this shell script before that action of skep-archive (lib/archive/protocol.hpp).

    The script has the program's arguments, and may change them or `exec` another program.
    """
    program, real, draft = (Path(DIR, name) for name in ("plugins/skep-archive", "bin/skep-archive", "bin/draft"))
    if not real.exists():
        os.link(program, real)
    draft.write_text(f'#!/bin/sh\nif [ "$1 $(uname -n)" = "{action} {node}" ]; then\n{script}\nfi\nexec {real} "$@"\n')
    draft.chmod(0o755)
    draft.replace(program)
    try:
        yield
    finally:
        os.link(real, draft)
        draft.replace(program)


def without_staging(node):
    """Within `with`: the node makes no staging copy, as if it had no room. So its containers stay paused for the upload."""
    return archiver_hook(node, "capture", 'set -- "$1" "$2" "" "$4"')


@contextlib.contextmanager
def held_backup(node, action):
    """Yields the client of a backup that waits before that action of skep-archive on the node."""
    gate = node.folder / "gate"
    with archiver_hook(node, action, f"touch {gate}; while [ -e {gate} ]; do sleep 0.05; done"):
        client = start("backup run")
        eventually(gate.exists)
        try:
            yield client
        finally:
            gate.unlink()


def between_passes(node):
    """Yields the client of a backup that has made its first pass on the node, and has paused the containers there."""
    return held_backup(node, "mapped")


@contextlib.contextmanager
def stalled_upload(volume):
    """Yields the client of a backup whose restic is frozen while the volume is streamed to it.

    The stream stalls if the volume has more than all buffers hold, which is about 16 MB.
    """
    pattern = f"^restic .*{node1.get('/swarm')['ID']}.*={volume}.tar"
    client = start("backup run")
    pid = int(eventually(lambda: run("pgrep", "-f", pattern), every_s=0.02).split()[0])
    os.kill(pid, signal.SIGSTOP)
    try:
        assert PASSWORD not in Path(f"/proc/{pid}/cmdline").read_text()
        with open(os.open(f"/proc/{pid}/fd/0", os.O_RDONLY | os.O_NONBLOCK), "rb") as pipe:
            assert select.select([pipe], [], [], 60)[0], "the stream hasn't begun"
        yield client
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
