#!/usr/bin/env python3
"""Measures how fast data follows its task. Each part has its own file, and makes its own playground.

SPDX-License-Identifier: Apache-2.0
"""
import argparse

from measuring import machine
from volume_copies import measure_copies
from volume_failover import measure_failover

PARTS = {"copies": measure_copies, "failover": measure_failover}

parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
parser.add_argument("--rounds", type=int, default=5)
parser.add_argument("--only", choices=PARTS)
options = parser.parse_args()
print(machine())
for name, measure in PARTS.items():
    if options.only in (None, name):
        measure(options.rounds)
