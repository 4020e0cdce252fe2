#!/usr/bin/env python3
"""Checks that the headers' comments and the JSON schemas name the same members.

For each interface, the quoted words in its table's comments must equal its schema's names and values. Their position
in a document is ignored. This catches a member that was added to only one side.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import re
import sys

SDK = os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))), "sdk")

# Words allowed on only one side: {interface: {word: why}}.
IN_SCHEMA_ALONE = {"skep.base/1": {"holders": "volume.h tells of its restore"},
                   "skep.lb/1": dict.fromkeys(["kind", "device", "mtu"], "network.h tells of the fabric")}
IN_HEADER_ALONE = {
    "skep.lb/1": {"broken": "a state of skep.base/1 probe"},
    "skep.network/1": {"eth0": "an example"},
    "skep.runtime/1": {"1": "an example", "SIGHUP": "an example", "SIGTERM": "an example",
                       "containerd": "an example", "dormant": "left to the schema", "keep_files": "likewise"},
    "skep.runtime.attach/1": {"stdin_open": "a member of skep.runtime/1 create"},
    "skep.runtime.content/1": {"kept": "a member of skep.runtime.images/1's IMAGE"},
    "skep.volume/1": {"id": "a member of skep.base/1 restore"},
}


def is_left_to_schema(member):
    """runtime.h doesn't repeat the members that a driver may refuse."""
    return isinstance(member, dict) and "A driver may refuse it." in str(member.get("description"))


def words_of_schema(schema, found):
    if is_left_to_schema(schema):
        return found
    if isinstance(schema, dict):
        found.update(name for name, member in schema.get("properties", {}).items() if not is_left_to_schema(member))
        found.update(value for value in schema.get("enum", []) if isinstance(value, str))
        for key, below in schema.items():
            if key != "errors":
                words_of_schema(below, found)
    elif isinstance(schema, list):
        for below in schema:
            words_of_schema(below, found)
    return found


def words_of_headers():
    """{interface: words}, from its struct up to the next one. The first also gets the file's header."""
    found = {}
    folder = os.path.join(SDK, "include", "skep")
    for name in sorted(os.listdir(folder)):
        if not name.endswith(".h"):
            continue
        with open(os.path.join(folder, name), encoding="utf-8") as file:
            text = file.read()
        parts = re.split(r'^#define SKEP_\w+_1 "(skep\.[\w.]+/1)"$', text, flags=re.M)
        for index in range(1, len(parts), 2):
            struct = re.search(r"typedef struct \w+ \{.*?\n\} \w+;", parts[index + 1], re.S)[0]
            told = struct
            if name != "abi.h":  # it continues with the host side
                told += re.search(r"(/\*((?!/\*).)*\*/\n)?\Z", parts[index - 1], re.S)[0]  # its own introduction
                told += parts[index + 1] if index + 2 >= len(parts) else ""
                told += parts[0] if index == 1 else ""
            comments = "".join(re.findall(r"/\*.*?\*/", told, re.S))
            found[parts[index]] = set(re.findall(r'"(\w[\w ]*)"', comments))
    return found


def main():
    headers = words_of_headers()
    faults, known = [], 0
    for name in sorted(os.listdir(os.path.join(SDK, "schema"))):
        if not name.endswith(".json"):
            continue
        with open(os.path.join(SDK, "schema", name), encoding="utf-8") as file:
            schema = json.load(file)
        interface = schema["interface"]
        in_schema, in_header = words_of_schema(schema, set()), headers[interface]
        known += len(in_schema)
        for word in sorted(in_schema - in_header - set(IN_SCHEMA_ALONE.get(interface, {}))):
            faults.append(f'{interface}: the header does not tell of "{word}", which {name} has')
        for word in sorted(in_header - in_schema - set(IN_HEADER_ALONE.get(interface, {}))):
            faults.append(f'{interface}: {name} does not have "{word}", which the header tells of')
    print("\n".join([*faults, f"{known} words of the schemas, {len(faults)} faults"]))
    return 1 if faults or known < 100 else 0


if __name__ == "__main__":
    sys.exit(main())
