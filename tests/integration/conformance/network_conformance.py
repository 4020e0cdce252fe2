"""Runs the conformance kit on a shipped network driver, against the kernel.

The kit gives each case its own network and checks it for leaks. This program checks the network that the kit starts
in: its links, addresses, routes and rules must not change. That network is a populated namespace, so a bug in the
kit can't disconnect the machine.
Usage: network_conformance.py KIT HOST DRIVER process|in-process [MORE OF THE KIT'S OPTIONS]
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
    "net-cni": {"network": {"lan": True, "create": {"driver": "macvlan", "options": {"parent": "lan0"}}}},
    "net-vxlan": {},
}
LOOKS = {
    "links": "ip -o link show",
    "addresses": "ip -o address show",
    "routes": "ip route show table all",
    "rules": "nft list ruleset",
}


def state():
    return {f"{kind}: {line}" for kind, command in LOOKS.items()
            for line in subprocess.check_output(command.split(), text=True).splitlines()}


def main(kit, host, driver, mode, *options):
    if os.geteuid() != 0:
        print("SKIP: needs root, for network namespaces")
        return SKIPPED
    for program in ("ip", "nft", "unshare", *(["/usr/lib/cni/macvlan"] if driver.endswith("net-cni.so") else [])):
        if shutil.which(program) is None:
            print(f"MISSING: {program}")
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
    before = state()
    with tempfile.TemporaryDirectory(prefix="skep-conformance-", ignore_cleanup_errors=True) as folder:
        scratch, profile = pathlib.Path(folder, mode), pathlib.Path(folder, "profile.json")
        scratch.mkdir()
        profile.write_text(json.dumps(PROFILES[pathlib.Path(driver).stem]))
        status = subprocess.call([kit, driver, "--host", host, "--profile", profile, "--scratch", scratch,
                                  *(["--in-process"] if mode == "in-process" else []), *options])
        changes = sorted(state() ^ before)
    for line in changes:
        print(f"changed where the kit was started: {line}")
    return 1 if status or changes else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
