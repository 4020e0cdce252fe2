#!/usr/bin/env python3
"""The ABI guard: checks that the current headers are compatible with drivers compiled earlier.

  check.py headers                  checks the binary layout
  check.py api                      checks the documents and the source API against api_1_M.txt (see api.py)
  check.py additions                prints the lines that are in no api_1_M.txt yet, for the next release
  check.py binaries FILE|FOLDER...  each driver exports one symbol, shares none, and carries a note

The headers must pass two checks:
  lock      the blocks of static asserts (lock_1_M.c) compile against them, for amd64 and for arm64
  coverage  once the headers' minor version is released, every field and constant appears in a block; until then
            the check lists what is still to be locked

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
import api

HERE = os.path.dirname(os.path.abspath(__file__))
SDK = pathlib.Path(HERE).parents[1] / "sdk"
INCLUDE = SDK / "include"
TARGETS = ("x86_64-linux-gnu", "aarch64-linux-gnu")
# The SHA-256 of the files of each released minor version. They are never edited.
RELEASED = {
    "api_1_0.txt": "c94bb303d3f1560fb49e37f68cd8751d6adf9e8f1813617bf4e99037dc1b1573",
    "lock_1_0.c": "7b3140abf31b9bdf53f21ca6e90f2292380f5a14546d0a91691429d91b0154de",
}
# Macros whose values aren't compiled into any driver.
NOT_BINARY = {"SKEP_ABI_MINOR", "SKEP_ABI_TARGET_MINOR"}


class Refused(Exception):
    """Why a check failed, in one or more lines."""


def run(*command):
    return subprocess.run(command, capture_output=True, text=True)


def compiler():
    """Returns clang, which can compile for any processor."""
    return next(filter(shutil.which, ("clang-16", "clang-19")), "clang")


def read_lock(path):
    content = path.read_bytes()
    digest = hashlib.sha256(content).hexdigest()
    if RELEASED.get(path.name, digest) != digest:
        raise Refused(f"{path.name} was edited after its release")
    return content.decode()


def judge_additions(include, additions):
    """Additions need a new minor version, so that a driver can tell whether its host has them."""
    minor = re.search(r"^#define SKEP_ABI_MINOR (\d+)", pathlib.Path(include, "skep/abi.h").read_text("utf-8"), re.M)[1]
    listed = "; ".join(additions)
    if listed and f"lock_1_{minor}.c" in RELEASED:
        raise Refused(f"minor {minor} is released, so raise SKEP_ABI_MINOR to add {listed}")
    return f"the release of minor {minor} must lock {listed}" if listed else "all is locked"


def report(name, check, *arguments):
    """Prints the result of a check, and returns the exit code for it."""
    try:
        print(f"{name}: accepted: {check(*arguments)}")
        return 0
    except Refused as reason:
        print(f"{name}: refused: {reason}")
        return 1


# ---- lock ------------------------------------------------------------------------------------------------

def blocks(folder):
    return sorted(name for name in os.listdir(folder) if re.fullmatch(r"lock_\d+_\d+\.c", name))


def check_lock(include, locks):
    names = blocks(locks)
    if not names:
        raise Refused("there is no block at all")
    for name in names:
        path = pathlib.Path(locks, name)
        read_lock(path)
        for target in TARGETS:
            result = run(compiler(), f"--target={target}", "-ffreestanding", "-std=c11", "-fsyntax-only",
                         "-I", include, "-I", HERE, path)
            if result.returncode != 0:
                told = re.findall(r"error: (.*)", result.stderr) or [result.stderr.strip()]
                raise Refused(f"{name} on {target}: " + "; ".join(told[:3]))
    return ", ".join(names) + (" holds" if len(names) == 1 else " hold")


# ---- coverage --------------------------------------------------------------------------------------------

def unlocked_in(text, locked):
    """The fields and constants of a header's text that no line of `locked` names."""
    for struct, body in re.findall(r"\bstruct (\w+)\s*\{(.*?)\}", text, re.S):
        for declaration in body.split(";")[:-1]:
            function, plain = re.search(r"\(\*(\w+)\)|(\w+)(?:\[\w+\])?$", declaration).groups()
            if not re.search(rf"\((?:struct )?{struct}, {function or plain},", locked):
                yield f"{struct}.{function or plain}"
    for constant in re.findall(r'^#define (SKEP_\w+)[ \t]+(?:"|\(?\s*-?\d)', text, re.M):
        if constant not in NOT_BINARY and f"({constant}," not in locked:
            yield constant


def check_coverage(include, locks):
    locked = "".join(pathlib.Path(locks, name).read_text("utf-8") for name in blocks(locks))
    text = "".join(header.read_text("utf-8") for header in sorted(pathlib.Path(include).glob("skep/*.h")))
    return judge_additions(include, unlocked_in(api.without_comments(text), locked))


def check_headers(include, locks):
    return report("lock", check_lock, include, locks) | report("coverage", check_coverage, include, locks)


# ---- api -------------------------------------------------------------------------------------------------

def as_released(line):
    """A driver gets only those names of nodes that it has made itself. So a higher limit for them breaks none."""
    return re.sub(r"^((VolumeNode|AttachVolume|DetachVolume): \d node text 1\.\.)256,", r"\g<1>128,", line)


def api_additions(sdk):
    """The lines that the SDK in this folder has beyond all releases. Raises Refused for any other difference."""
    locked = {line for name in RELEASED if name.startswith("api_")
              for line in read_lock(pathlib.Path(HERE, name)).splitlines()}
    present = dict.fromkeys(map(as_released, api.lines(sdk)))
    added = [line for line in present if line not in locked]
    owners = {line.split(": ")[0] for line in locked}
    faults = [f"changed or removed: {line}" for line in sorted(locked - set(present))]
    faults += [f"new, so it must be optional: {line}" for line in added
               if api.is_obligation(line) and line.split(": ")[0] in owners]
    if faults:
        raise Refused("\n  ".join(["this would break existing drivers", *faults]))
    return added


def check_api(sdk):
    return judge_additions(sdk / "include", api_additions(sdk))


# ---- binaries --------------------------------------------------------------------------------------------

def symbol_faults(path):
    table = run("readelf", "--dyn-syms", "--wide", path)
    if table.returncode != 0:
        yield f"readelf: {table.stderr.strip()}"
        return
    exported = []
    for line in table.stdout.split("\n"):
        columns = line.split()
        if len(columns) < 8 or not columns[0].endswith(":") or columns[6] == "UND":
            continue
        if columns[4] == "UNIQUE":
            yield f"{columns[7]} is unique in the whole process (STB_GNU_UNIQUE): copies of the driver share it"
        if columns[4] in ("GLOBAL", "WEAK", "UNIQUE"):
            exported.append(columns[7].split("@")[0])
    if exported != ["skep_plugin_query"]:
        shown = ", ".join(exported[:5]) + (", ..." if len(exported) > 5 else "")
        yield f"exports {len(exported)} symbols ({shown}); wanted skep_plugin_query alone"


def note_faults(path):
    notes = run("readelf", "--notes", "--wide", path).stdout
    if not re.search(r"^\s*skep\s+0x[0-9a-f]+\s", notes, re.M):
        yield "has no note of skep (SKEP_DECLARE_NOTE)"


def check_binaries(places):
    files = []
    for place in places:
        if os.path.isdir(place):
            files += sorted(os.path.join(place, name) for name in os.listdir(place) if name.endswith(".so"))
        else:
            files.append(place)
    faulty = 0
    for path in files:
        faults = [*symbol_faults(path), *note_faults(path)]
        faulty += bool(faults)
        print(f"{os.path.basename(path)}: " + ("; ".join(faults) or "one symbol, none unique, its note is there"))
    print(f"{len(files)} drivers, {faulty} faulty")
    return 1 if faulty or not files else 0


# ---- the command -----------------------------------------------------------------------------------------

def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    verbs = parser.add_subparsers(dest="verb", required=True)
    for verb in ("headers", "api", "additions"):
        verbs.add_parser(verb)
    verbs.add_parser("binaries").add_argument("places", nargs="+")
    chosen = parser.parse_args()
    if chosen.verb == "headers":
        return check_headers(INCLUDE, HERE)
    if chosen.verb == "api":
        return report("api", check_api, SDK)
    if chosen.verb == "additions":
        sys.stdout.writelines(line + "\n" for line in api_additions(SDK))
        return 0
    return check_binaries(chosen.places)


if __name__ == "__main__":
    sys.exit(main())
