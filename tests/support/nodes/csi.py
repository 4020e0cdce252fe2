"""Runs tests/support/fakes/csi_plugin.py on a playground as docs/reference/cluster-volumes.md#csi-plugins says: as two global services.

Its containers borrow Python and the tools for file systems from the machine.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import shutil
from pathlib import Path

import csi_plugin
from harness import BUSYBOX, DIR, PLUGINS, TREE, all_nodes, needs, node1, run

NEEDS = needs("protoc", "mkfs.ext4", "/dev/loop-control", PLUGINS / "volume-csi.so")
STORE = Path(DIR).with_name("csi-store")
PLUGIN = ("/usr/bin/python3", "-B", STORE / "csi_plugin.py", STORE)


def make_store():
    shutil.rmtree(STORE, ignore_errors=True)
    for name in ("volumes", "snapshots", "faults"):
        (STORE / name).mkdir(parents=True)
    shutil.copy(csi_plugin.__file__, STORE)
    run("protoc", f"-I{TREE}/plugins/volume-csi", f"--python_out={STORE}", "csi.proto")


def load_driver(*settings):
    """Restarts each skepd with the driver `csi`, and with these lines in its configuration."""
    make_store()
    for node in all_nodes():
        node.configure("", 'services_may_use = ["privileged"]')
        node.configure("plugins.csi", f'path = "{PLUGINS.resolve()}/volume-csi.so"')
        node.configure("plugins.csi.config", "\n".join(['controller_socket = "controller.sock"', *settings]))
        node.restart()


def start_plugin():
    folder = DIR + "/{{.Node.Hostname}}/run/plugins"  # also serves a second instance of the driver
    binds = [f"--mount=type=bind,src={path},dst={path},readonly" for path in ("/usr", "/lib", "/lib64") if Path(path).exists()]
    binds += [f"--mount=type=bind,src={path},dst={path}" for path in ("/dev", STORE)]
    binds += [f"--mount=type=bind,src={folder},dst={folder},bind-propagation=rshared"]
    for name, flags in (("csi", ""), ("controller", "--constraint node.role==manager")):
        node1.skep(f"service create -d --name {name} {flags} --mode global -l skep.privileged=true -l skep.on-drain=stay "
                   f"--network host --stop-signal KILL --restart-delay 1s -e SOCKET={folder}/csi/{name}.sock",
                   "-e", "NODE={{.Node.Hostname}}", "-e", "PATH=/usr/sbin:/usr/bin", *binds, BUSYBOX,
                   "sh", "-c", 'exec "$@" $SOCKET $NODE', "sh", *PLUGIN)


@contextlib.contextmanager
def fault(method, kind):
    (STORE / "faults" / method).write_text(kind)
    try:
        yield
    finally:
        (STORE / "faults" / method).unlink()


def links(node="*"):
    """The attachments of all disks to this node."""
    return list(STORE.glob(f"volumes/*/on-{node}-*"))


def writers():
    """The names of the nodes on which the kernel has an attached disk open."""
    return sorted(link.name.split("-")[1] for link in links() if csi_plugin.devices_of(link))


def mounted(node):
    """The names of the volumes that have a folder on the node."""
    return node.run("ls", node.folder / "run/plugins/csi/volumes").split()
