#!/usr/bin/env python3
"""Derives the contract's next minor version from the current one: next_minor.py ROOT OUTPUT.

OUTPUT/include/skep/ has the headers with the minor version incremented and a function `added` appended to skep_host,
skep_base_1 and skep_volume_1. The SDK's generator runs on them. OUTPUT/host/ has the source with the host's table.

It runs on every build, so it can't go stale. If text that it must edit has changed, the build fails.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import shutil
import subprocess
import sys

ADDED_TO_HOST = "  /* Test only: the number that proves which host this is. [any-thread] */\n" \
                "  int64_t (*added)(const struct skep_host* host);\n"
ADDED_SLOT = """  /* Test only.
   * Reply:
   *   added  text  Which table has answered.
   * [reads] [optional] */
  skep_call added;
"""
NUMBER = "int64_t added_function(const skep_host*) {\n  return 42;\n}\n\n"


def edit(path, *edits):
    with open(path, encoding="utf-8") as file:
        text = file.read()
    for pattern, replacement in edits:
        text, count = re.subn(pattern, replacement, text, flags=re.M)
        if count != 1:
            sys.exit(f"next_minor.py: {pattern!r} is {count} times in {path}; wanted once")
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def raise_minor(found):
    return f"#define SKEP_ABI_MINOR {int(found[1]) + 1}"


def main():
    root, output = sys.argv[1:]
    shutil.rmtree(output, ignore_errors=True)
    include, host = os.path.join(output, "include"), os.path.join(output, "host")
    shutil.copytree(os.path.join(root, "sdk", "include"), include)
    edit(os.path.join(include, "skep", "abi.h"),
         (r"^#define SKEP_ABI_MINOR (\d+)$", raise_minor),
         (r"^\} skep_host;$", ADDED_TO_HOST.replace("\\", "") + "} skep_host;"),
         (r"^\} skep_base_1;$", ADDED_SLOT + "} skep_base_1;"))
    edit(os.path.join(include, "skep", "volume.h"),
         (r"^\} skep_volume_1;$", ADDED_SLOT + "} skep_volume_1;"))
    subprocess.run([sys.executable, "-B", os.path.join(root, "lib/schema/generate.py"), include, output], check=True)

    os.makedirs(host)
    shutil.copy(os.path.join(root, "lib", "host", "instance.cpp"), host)
    edit(os.path.join(host, "instance.cpp"),
         (r"^HostSide::HostSide\(", NUMBER + "HostSide::HostSide("),
         (r"&deadline_ms\};$", "&deadline_ms, &added_function};"))


if __name__ == "__main__":
    main()
