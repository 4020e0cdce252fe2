"""Shared by the tests of backups and moves: awkward files, a full description of a folder, and the commands.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import fcntl
import hashlib
import os
import sqlite3
import stat
import struct
import subprocess
from pathlib import Path

from harness import POLL_S, PREFIX, SKEP, Matching, Node, eventually, folder, node1, run, run_in
from traffic import IMAGES, converged, replicas

ARCHIVE = node1.folder / "scratch.tar.zst"
TAR = "tar --zstd --numeric-owner --sparse --acls --xattrs --xattrs-include=* --warning=no-unknown-keyword".split()
# An access control list as the kernel stores it: the owner, the user 4321, the group, the mask and the others.
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, 6, 4321, 4, 4, -1, 16, 6, -1, 32, 0, -1)

FS_IOC_GETFLAGS = 0x80086601
FLAGS = {"A": 0x80, "C": 0x800000, "D": 0x10000, "S": 0x8, "d": 0x40}  # of chattr


def flags_of(path):
    """The letters of FLAGS that a file or folder has."""
    file = os.open(path, os.O_RDONLY)
    try:
        bits = struct.unpack_from("i", fcntl.ioctl(file, FS_IOC_GETFLAGS, bytes(8)))[0]
    finally:
        os.close(file)
    return "".join(letter for letter, bit in FLAGS.items() if bits & bit)


def fill_tuned(root):
    """Makes files with holes and with the attributes of chattr, on btrfs."""
    (root / "tables").mkdir()
    run("chattr", "+CD", root / "tables")
    for name in "tables/rows", "cache", "untuned":
        (root / name).write_bytes(os.urandom(1 << 20))
    run("chattr", "+AdS", root / "cache")
    run("chattr", "+C", root)
    os.truncate(root / "tables/rows", 16 << 20)
    with open(root / "tables/rows", "ab") as file:
        file.write(b"end")


def tuning(root):
    """{path: (its attributes, the megabytes that it takes)}"""
    return {str(path.relative_to(root)): (flags_of(path), round(path.stat().st_blocks * 512 / 2**20)) for path in (root, *root.rglob("*"))}


def fill(root):
    """Makes one of everything that a copy can get wrong."""
    deep = root.joinpath(*["d" * 200] * 3)
    deep.mkdir(parents=True)
    for name in ("plain", "caf\u00e9", "cafe\u0301", os.fsdecode(b"latin\xe9"), "line\nfeed", deep / ("f" * 255), "program"):
        (root / name).write_bytes(os.urandom(150_000))
    (root / "empty").touch()
    for name, offsets in (("holes", (0, 5 << 20)), ("hollow\u00e9", ())):
        with open(root / name, "wb") as file:
            for offset in offsets:
                os.pwrite(file.fileno(), b"data", offset)
            file.truncate(8 << 20)
    os.link(root / "plain", deep / "second name")
    (root / "outside").symlink_to("/etc")
    (root / "dangling").symlink_to(os.fsdecode(b"\xff") + "x" * 200)
    os.mkfifo(root / "fifo")
    os.mknod(root / "device", stat.S_IFCHR | 0o640, os.makedev(1, 5))
    for path in (root, deep, root / "program", root / "outside", root / "fifo"):
        os.chown(path, 3_000_000, 999, follow_symlinks=False)
    os.chmod(root / "program", 0o6755)
    os.setxattr(root / "program", "security.capability", struct.pack("<5I", 0x2000001, 1 << 10, 0, 0, 0))
    for path in (root, deep.parent, root / "plain"):
        os.chmod(path, 0o3750)
        os.setxattr(path, "user.a=b", b"\0\xff\n")
        os.setxattr(path, "user.empty", b"")
        for kind in ("access", "default") if path.is_dir() else ("access",):
            os.setxattr(path, f"system.posix_acl_{kind}", ACL)
        os.utime(path, ns=(0, 1_500_000_000_123_456_789))


def described(root):
    """A set with everything that a copy must keep of each file."""
    def one(path):
        about = path.lstat()
        content = (os.readlink(path) if path.is_symlink() else
                   (hashlib.md5(path.read_bytes()).hexdigest(), about.st_blocks * 512 < about.st_size) if path.is_file() else None)
        attributes = sorted((name, os.getxattr(path, name)) for name in os.listxattr(path, follow_symlinks=False))
        return (str(path.relative_to(root)), oct(about.st_mode), about.st_uid, about.st_gid, about.st_rdev, about.st_nlink,
                about.st_mtime_ns, content, *attributes)
    return {one(root)} | {one(Path(top, name)) for top, folders, files in os.walk(root) for name in folders + files}


def contents(root):
    """Like `described`, but without the root, whose time even a failed restore changes."""
    return {one for one in described(root) if one[0] != "."}


def path_of(volume, node):
    return Path(Node(node).get(f"/volumes/{volume}")["Mountpoint"])


def new_volume(name, node, options=""):
    Node(node).skep(f"volume create {options} {name}")
    return path_of(name, node)


def filled_volume(name, node, megabytes):
    root = new_volume(name, node)
    (root / "file").write_bytes(os.urandom(megabytes << 20))
    return root


def volumes_folder(node):
    return Path(folder(node), "data/plugins/volume-local/volumes")


def staging_of(volume, node):
    """Waits until a restore has begun to write, and returns its staging folder."""
    pattern = f"{volume}/_data/.skep-restore-*/new/file"
    return eventually(lambda: list(volumes_folder(node).glob(pattern)), every_s=POLL_S)[0].parents[1]


@contextlib.contextmanager
def slow_link(node):
    """Within `with`, the node sends 2 MB a second, so that a copy can be caught in its middle."""
    run_in(node.namespace, "tc qdisc add dev eth0 root tbf rate 16mbit burst 32k latency 100ms")
    try:
        yield
    finally:
        if os.path.exists(node.namespace):  # a crash takes it away
            run_in(node.namespace, "tc qdisc del dev eth0 root")


def in_database(node, statement):
    """Runs SQL in the node's agent.db while its skepd is stopped, and returns the rows."""
    node.stop_skepd()
    with contextlib.closing(sqlite3.connect(node.folder / "data/agent.db")) as database, database:
        rows = database.execute(statement).fetchall()
    node.playground("start")
    eventually(lambda: node1.skep(f"--node {node} volume ls"))
    return rows


def start(command, node=1, **streams):
    return subprocess.Popen([SKEP, "-H", f"unix://{folder(node)}/skep.sock", *command.split()],
                            **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams})


def ends(process, code, pattern=""):
    """Checks the exit code and the error output of the process, and returns its output."""
    output, errors = process.communicate(timeout=120)
    assert (process.returncode, errors.decode()) == (code, Matching(pattern)), process.args[3:]
    return output


def refused(command, pattern, node=1, code=1):
    ends(start(command, node), code, pattern)


def serve(name, node, *volumes):
    """Starts a replica on `node` that only its volumes tie to it."""
    mounts = " ".join(f"--mount source={one},target=/{one}" for one in volumes)
    where = f"node.hostname=={PREFIX}{node}"
    node1.skep(f"service create -d --name {name} --constraint {where} --stop-grace-period 1s --update-monitor 100ms {mounts} {IMAGES[0]}")
    converged(name)
    node1.skep(f"service update -d --constraint-rm {where} {name}")
    return converged(name)[0]


def runs_on(service, node):
    eventually(lambda: [one.node for one in replicas(service)], [node], within_s=90)


def users_become(volume, node, states):
    """Waits for the states of the containers that mount the volume and haven't ended."""
    eventually(lambda: [one["State"] for one in Node(node).get("/containers/json")
                        if any(mount.get("Name") == volume for mount in one["Mounts"])], states, within_s=90)
