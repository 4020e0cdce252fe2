#!/usr/bin/env python3
"""Reads coverage in lcov's format. Prints the functions that no test has reached, and the share of each module's lines.

A template counts as reached if any of its instances is. Inline functions in headers aren't listed: only core/ is
instrumented, and the linker often takes a test's copy of them. For the same reason the shares are a little too low.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import linecache
import os
import sys

calls = collections.Counter()  # by file and first line
reached = collections.defaultdict(list)  # by module: a bool for each line
for record in sys.stdin:
    kind, _, value = record.strip().partition(":")
    first, _, second = value.partition(",")
    if kind == "SF":
        path, first_lines = os.path.relpath(value), {}
    elif kind == "FN":
        first_lines[second] = int(first)
    elif kind == "FNDA":
        calls[path, first_lines[second]] += int(first)
    elif kind == "DA":
        for module in ("core", os.path.dirname(path)):
            reached[module].append(second != "0")

for (path, line), count in sorted(calls.items()):
    if count == 0 and path.endswith(".cpp"):
        print(f"{path}:{line}: not reached: {linecache.getline(path, line).strip()}")
for module, lines in sorted(reached.items()):
    print(f"{module:24} {sum(lines) / len(lines):6.1%} of {len(lines)} lines")
