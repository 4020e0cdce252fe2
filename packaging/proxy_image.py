#!/usr/bin/env python3
"""proxy_image.py SYSROOT FILE: writes the image of the HTTPS proxy to FILE, as an archive for `docker load`.

SYSROOT is what tools/sysroot.sh has unpacked for Debian 13's haproxy, of any architecture. The image has only that
program and its libraries, with their licences, and their versions where security scanners look for them. The same
packages give the same image.

SPDX-License-Identifier: Apache-2.0
"""
import email
import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile

NAME = "skep-system/haproxy:shipped"  # kShippedProxyImage
SYSROOT, FILE = map(pathlib.Path, sys.argv[1:])
ROOT = SYSROOT / "root"


def binaries():
    """The content of HAProxy, its loader and its libraries, by path."""
    found, waiting = {}, {"usr/sbin/haproxy"}
    while waiting:
        path = waiting.pop()
        found[path] = (ROOT / path).read_bytes()
        headers = subprocess.check_output(["readelf", "--dynamic", "--segments", ROOT / path], text=True, env=os.environ | {"LC_ALL": "C"})
        needed = {str(next(ROOT.glob(f"usr/lib/*-linux-gnu/{name}")).relative_to(ROOT))
                  for name in re.findall(r"\(NEEDED\).*\[(.*)\]", headers)}
        waiting |= needed.union(re.findall(r"interpreter: /(.*)\]", headers)) - set(found)
    return found


def notices(paths):
    """The licence and the description of each package that has one of `paths`."""
    found = {}
    for listing in SYSROOT.glob("packages/*.list"):
        if any(path.removeprefix("usr") + "\n" in listing.read_text() for path in paths):
            licence = f"usr/share/doc/{listing.stem}/copyright"
            found[licence] = (ROOT / licence).read_bytes()
            found[f"var/lib/dpkg/status.d/{listing.stem}"] = listing.with_suffix(".control").read_bytes()
    return found


def tar_of(files):
    with tarfile.open(fileobj=(written := io.BytesIO()), mode="w") as tar:
        for path, data in sorted(files.items()):
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(data), 0o755 if data.startswith(b"\x7fELF") else 0o644
            tar.addfile(entry, io.BytesIO(data))
    return written.getvalue()


if __name__ == "__main__":
    programs = binaries()
    layer = tar_of(programs | notices(programs))
    config = {"architecture": email.message_from_bytes((SYSROOT / "packages/haproxy.control").read_bytes())["Architecture"],
              "os": "linux", "config": {"Env": ["PATH=/usr/sbin"]},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "config.json", "RepoTags": [NAME], "Layers": ["layer.tar"]}]
    archive = tar_of({"layer.tar": layer, "config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()})
    FILE.parent.mkdir(parents=True, exist_ok=True)
    FILE.with_suffix(".partial").write_bytes(gzip.compress(archive, 6, mtime=0))
    FILE.with_suffix(".partial").replace(FILE)
