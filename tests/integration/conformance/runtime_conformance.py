"""Runs runtime_plugin/contract_test.cpp against a private containerd.

That test checks the contract. This program then checks containerd and the kernel for leaks. Records, tasks, snapshots,
leases, ingests, images, shims and their sockets, loggers, runc states, cgroups and mounts must be unchanged, however
often the driver was killed.

Everything runs in a temporary network namespace and folder. The seed for the kill times is printed. SKEP_SEED sets
it, and SKEP_TRIALS sets the number of kills.
Usage: runtime_conformance.py TEST_PROGRAM [ITS OPTIONS]
SPDX-License-Identifier: Apache-2.0
"""
import hashlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "support/nodes"))
import registry
from harness import eventually, run

SKIPPED = 77
IMAGE = "docker.io/library/tiny:1"
PULL_RATE = 12e6  # bytes a second: a pull takes about a second
SETTLE_S = 20     # how long containerd may take to collect unreferenced data
SPACE = "k8s.io"
TRIALS = 8        # moments at which the driver is killed, of each operation


class Containerd:
    def __init__(self, folder):
        self.folder = folder
        self.socket = f"{folder}/c.sock"
        self.cgroup = f"/skep-conformance-{os.getpid()}"
        self.process = None
        pathlib.Path(folder, "config.toml").write_text(
            f'version = 2\nroot = "{folder}/root"\nstate = "{folder}/state"\n'
            f'[grpc]\naddress = "{self.socket}"\n'
            '[plugins."io.containerd.grpc.v1.cri"]\nstream_server_address = "127.0.0.1"\n'
            'stream_server_port = "0"\n'
            f'[plugins."io.containerd.grpc.v1.cri".cni]\nbin_dir = "{folder}/cni"\n'
            f'conf_dir = "{folder}/cni"\n'
            f'[plugins."io.containerd.internal.v1.opt"]\npath = "{folder}/opt"\n')

    def start(self):
        with open(f"{self.folder}/containerd.log", "a") as log:
            self.process = subprocess.Popen(["containerd", "--config", f"{self.folder}/config.toml"],
                                            stdout=log, stderr=log)
        eventually(lambda: self.ctr("version"), within_s=30)
        script = pathlib.Path(__file__).parent.parent / "runtime_plugin" / "make_image.sh"
        os.makedirs(f"{self.folder}/image")
        run(script, f"{self.folder}/image", IMAGE)
        self.ctr(f"images import {self.folder}/image/image.tar")
        # Nothing refers to the archive's index. Collect it now, or it vanishes during the test.
        self.ctr("leases create --id collect")
        self.ctr("leases delete --sync collect")

    def ctr(self, command):
        return run("ctr", "-a", self.socket, "-n", SPACE, *command.split())

    def processes(self, name):
        """The command lines of processes with that name that mention this folder."""
        found = []
        for entry in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                arguments = (entry / "cmdline").read_bytes().split(b"\0")
            except OSError:
                continue  # it exited
            if name in os.path.basename(arguments[0]).decode() and self.folder.encode() in b" ".join(arguments):
                found.append(f"{entry.name} " + b" ".join(arguments).decode())
        return found

    def state(self, known_ids):
        """Everything a container, an exec or a pull may leave behind, by kind."""
        def names(command):
            return [row.split()[0] for row in self.ctr(command).splitlines()[1:] if row.strip()]
        return {
            "containers": names("containers ls"),
            "tasks": names("tasks ls"),
            "snapshots": names("snapshots ls"),
            "leases": names("leases ls"),
            "unfinished downloads": names("content active"),
            "blobs": names("content ls"),
            "images": names("images ls"),
            "shims": self.processes("containerd-shim"),
            "loggers": self.processes("skep-log"),
            "helpers": self.processes("skep-plugin-host"),
            "sockets of shims": self.sockets(known_ids),
            "states of runc": sorted(set(listed(f"/run/containerd/runc/{SPACE}")) & known_ids),
            "bundles": listed(f"{self.folder}/state/io.containerd.runtime.v2.task/{SPACE}"),
            "cgroups": sorted(str(one) for one in
                              pathlib.Path("/sys/fs/cgroup").glob(f"**{self.cgroup}/*/")
                              if one.is_dir()),
            "mounts": sorted(line.split()[1] for line in open("/proc/mounts")
                             if self.folder in line.split()[1]),
        }

    def sockets(self, ids):
        name = lambda one: hashlib.sha256(f"{self.socket}/{SPACE}/{one}".encode()).hexdigest()
        return sorted(set(map(name, ids)) & set(listed("/run/containerd/s")))

    def end(self):
        if self.process is None:
            return
        for task in self.ctr("tasks ls -q").split():
            subprocess.run(["ctr", "-a", self.socket, "-n", SPACE, "tasks", "rm", "-f", task])
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()
        for shim in self.processes("containerd-shim") + self.processes("skep-log"):
            os.kill(int(shim.split()[0]), signal.SIGKILL)
        for name in self.sockets(ids_in(self.folder)):  # of shims that were killed
            os.unlink(f"/run/containerd/s/{name}")
        for line in reversed(open("/proc/mounts").readlines()):
            if line.split()[1].startswith(self.folder + "/"):
                subprocess.run(["umount", "-l", line.split()[1]])
        for folder in pathlib.Path("/sys/fs/cgroup").glob(f"**{self.cgroup}"):
            folder.rmdir()


def listed(folder):
    return sorted(os.listdir(folder)) if os.path.isdir(folder) else []


def ids_in(folder):
    """The ids of all containers that shims were started for, from containerd's own log."""
    return set(re.findall(r"\b[0-9a-f]{64}\b", pathlib.Path(folder, "containerd.log").read_text()))


def run_test(containerd, command, port, seed):
    profile = {"config": {"address": containerd.socket}, "scratch": f"{containerd.folder}/scratch", "image": IMAGE,
               "pull_image": f"127.0.0.1:{port}/pulled-3-40-100000:1", "cgroup_parent": containerd.cgroup,
               "seed": seed, "crash_trials": int(os.environ.get("SKEP_TRIALS", TRIALS))}
    return subprocess.run(command, env={**os.environ, "SKEP_RUNTIME_PROFILE": json.dumps(profile)}).returncode


def differences(containerd, before):
    now = containerd.state(ids_in(containerd.folder))
    found = []
    for kind, there in now.items():
        for one in sorted(set(there) - set(before[kind])):
            found.append(f"left behind: {kind}: {one}")
        for one in sorted(set(before[kind]) - set(there)):
            found.append(f"taken away: {kind}: {one}")
    return found


def main(command):
    if os.geteuid() != 0:
        print("SKIP: needs root, for containers")
        return SKIPPED
    if shutil.which("containerd") is None or shutil.which("ctr") is None:
        print("MISSING: containerd and ctr")
        return SKIPPED
    if "SKEP_OWN_NETWORK" not in os.environ:
        os.environ["SKEP_OWN_NETWORK"] = "1"
        os.execvp("unshare", ["unshare", "-n", sys.executable, *sys.argv])
    run("ip", "link", "set", "lo", "up")
    seed = int(os.environ.get("SKEP_SEED", random.randrange(1 << 32)))
    print(f"seed {seed}", flush=True)
    folder = tempfile.mkdtemp(prefix="skep-conformance-")
    containerd = Containerd(folder)
    failed = True
    try:
        containerd.start()
        port = registry.start(PULL_RATE)
        before = containerd.state(set())
        status = run_test(containerd, command, port, seed)
        eventually(lambda: differences(containerd, before), [], within_s=SETTLE_S)
        failed = status != 0
    finally:
        containerd.end()
        if failed and os.environ.get("SKEP_KEEP"):
            print(f"kept: {folder}")
        else:
            shutil.rmtree(folder, ignore_errors=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
