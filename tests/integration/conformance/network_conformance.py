"""Runs the conformance kit on a shipped network driver, against the kernel.

The kit gives each case its own network and checks it for leaks. This program checks the network that the kit starts
in: its links, addresses, routes and rules must not change. That network is a populated namespace, so a bug in the
kit can't disconnect the machine.
Usage: network_conformance.py KIT HOST DRIVER [process|in-process [MORE OF THE KIT'S OPTIONS]]
SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

SKIPPED = 77
PROFILES = {
    "net-bridge": {"config": {"subnet": "172.31.7.0/24", "bridge": "skepkit0", "mtu": 1400}},
    "net-vxlan": {},
}
LOOKS = {
    "links": "ip -o link show",
    "addresses": "ip -o address show",
    "routes": "ip route show table all",
    "rules": "nft list ruleset",
}


def state():
    seen = {}
    for kind, command in LOOKS.items():
        done = subprocess.run(command.split(), text=True, stdout=subprocess.PIPE, check=True)
        seen[kind] = sorted(done.stdout.splitlines())
    return seen


def run_kit(words, mode, more, folder):
    kit, host, driver = words
    scratch = f"{folder}/{mode}"
    os.makedirs(scratch)
    profile = f"{folder}/profile.json"
    pathlib.Path(profile).write_text(json.dumps(PROFILES[pathlib.Path(driver).stem]))
    command = [kit, driver, "--kind", "network", "--host", host, "--profile", profile,
               "--scratch", scratch] + (["--in-process"] if mode == "in-process" else []) + more
    return subprocess.run(command).returncode


def main(words):
    if os.geteuid() != 0:
        print("SKIP: needs root, for network namespaces")
        return SKIPPED
    for program in ("ip", "nft", "unshare"):
        if shutil.which(program) is None:
            print(f"SKIP: needs {program}, which is not installed")
            return SKIPPED
    if "SKEP_OWN_NETWORK" not in os.environ:
        os.environ["SKEP_OWN_NETWORK"] = "1"
        os.execvp("unshare", ["unshare", "-mn", sys.executable, *sys.argv])
    # No IPv6 address: the kernel would keep changing it for a second.
    for command in ("ip link add machine0 type bridge", "ip link set machine0 addrgenmode none",
                    "ip link set machine0 up",
                    "ip address add 10.99.0.2/24 dev machine0", "ip route add default via 10.99.0.1",
                    "nft add table ip machine"):
        subprocess.run(command.split(), check=True)
    folder = tempfile.mkdtemp(prefix="skep-conformance-")
    failed = False
    try:
        before = state()
        for mode in words[3:4] or ["process", "in-process"]:
            print(f"== {mode}", flush=True)
            failed |= run_kit(words[:3], mode, words[4:], folder) != 0
            now = state()
            for kind in LOOKS:
                for line in sorted(set(now[kind]) ^ set(before[kind])):
                    print(f"changed where the kit was started: {kind}: {line}", flush=True)
                    failed = True
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
