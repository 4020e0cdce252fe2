#!/usr/bin/env python3
"""The ABI guard: checks that the current headers are compatible with drivers compiled earlier.

  check.py headers [--include DIR] [--locks DIR]  runs two checks on the headers in DIR
  check.py binaries FILE|FOLDER...                each driver exports one symbol, shares none, and carries a note

The headers must pass both checks:
  lock      the blocks of static asserts (lock_1_M.c) compile against them
  coverage  once the headers' minor version is released, every field and constant appears in a block; until then
            the check lists what is still to be locked

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import hashlib
import os
import pathlib
import re
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
INCLUDE = os.path.join(os.path.dirname(HERE), "include")
# The SHA-256 of the block of each released minor: "lock_1_0.c": "..". 1.0 is a draft.
RELEASED = {}
# Macros whose values aren't compiled into any driver.
NOT_BINARY = {"SKEP_ABI_MINOR", "SKEP_ABI_TARGET_MINOR", "SKEP_EXPORT", "SKEP_TEXT_"}


class Refused(Exception):
    """Why a check failed, in one or more lines."""


def run(*command):
    return subprocess.run(command, capture_output=True, text=True)


def compiler():
    return os.environ.get("CC", "cc")


# ---- lock ------------------------------------------------------------------------------------------------

def blocks(folder):
    return sorted(name for name in os.listdir(folder) if re.fullmatch(r"lock_\d+_\d+\.c", name))


def check_lock(include, locks):
    names = blocks(locks)
    if not names:
        raise Refused("there is no block at all")
    for name in names:
        path = os.path.join(locks, name)
        with open(path, "rb") as file:
            digest = hashlib.sha256(file.read()).hexdigest()
        if RELEASED.get(name, digest) != digest:
            raise Refused(f"{name} was edited after its release")
        result = run(compiler(), "-std=c11", "-fsyntax-only", "-I", include, "-I", HERE, path)
        if result.returncode != 0:
            told = re.findall(r"error: (.*)", result.stderr) or [result.stderr.strip()]
            raise Refused(f"{name}: " + "; ".join(told[:3]))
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
    minor = re.search(r"^#define SKEP_ABI_MINOR (\d+)", text, re.M)[1]
    unlocked = ", ".join(unlocked_in(re.sub(r"/\*.*?\*/", " ", text, flags=re.S), locked))
    if unlocked and f"lock_1_{minor}.c" in RELEASED:
        raise Refused(f"{unlocked}: in no block; minor {minor} is released, so raise SKEP_ABI_MINOR")
    return f"the release of minor {minor} must lock {unlocked}" if unlocked else "all is locked"


def check_headers(include, locks):
    refused = 0
    for name, check in (("lock", check_lock), ("coverage", check_coverage)):
        try:
            print(f"{name}: accepted: {check(include, locks)}")
        except Refused as reason:
            refused += 1
            print(f"{name}: refused: {reason}")
    return 1 if refused else 0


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
    wanted = re.search(r"^\s*skep\s+0x([0-9a-f]+)\s", notes, re.M)
    if not wanted:
        yield "has no note of skep (SKEP_DECLARE_NOTE)"
    elif int(wanted[1], 16) != 256:
        yield f"has a note of {int(wanted[1], 16)} bytes; wanted 256"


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
    of_headers = verbs.add_parser("headers")
    of_headers.add_argument("--include", default=INCLUDE)
    of_headers.add_argument("--locks", default=HERE)
    verbs.add_parser("binaries").add_argument("places", nargs="+")
    chosen = parser.parse_args()
    if chosen.verb == "headers":
        return check_headers(chosen.include, chosen.locks)
    return check_binaries(chosen.places)


if __name__ == "__main__":
    sys.exit(main())
