#!/usr/bin/env python3
"""compile_for_macos.py ZIG BUILD: compiles the sources of a client's build folder for macOS on Apple silicon.

zig brings the headers of macOS and of its C++ library. Those of the other libraries are this machine's, and are linked
into a folder of their own, so that no header of Linux is found. The objects are thrown away.

SPDX-License-Identifier: Apache-2.0
"""
import concurrent.futures
import glob
import json
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

LIBRARIES = "CLI archive.h archive_entry.h boost fmt nlohmann openssl tl utf8cpp xxhash.h yaml.h".split()


def compiles(entry, zig, headers):
    own = [word for word in shlex.split(entry["command"]) if word.startswith(("-D", "-I", "-std=", "-W")) and "pch" not in word]
    command = [zig, "c++", "-target", "aarch64-macos.13.0", "-O0", "-g0", *own, "-isystem", headers / "common",
               "-isystem", headers / "processor", "-c", entry["file"], "-o", headers / f"{id(entry)}.o"]
    return subprocess.run(command, env=os.environ | {"ZIG_LOCAL_CACHE_DIR": str(headers), "ZIG_GLOBAL_CACHE_DIR": str(headers)}).returncode == 0


def main(zig, build):
    entries = [entry for entry in json.loads((pathlib.Path(build) / "compile_commands.json").read_text())
               if "/skep_headers_" not in entry["command"].partition(" -o ")[2]]  # precompiled headers
    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        headers = pathlib.Path(folder)
        for name, pattern in ("common", "/usr/include/{}"), ("processor", "/usr/include/*-linux-gnu/{}"):
            (headers / name).mkdir()
            for library in LIBRARIES:
                for found in glob.glob(pattern.format(library))[:1]:
                    (headers / name / library).symlink_to(found)
        failures = list(pool.map(lambda entry: compiles(entry, zig, headers), entries)).count(False)
    print(f"{len(entries) - failures} of {len(entries)} files compile for macOS")
    return 1 if failures or not entries else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
