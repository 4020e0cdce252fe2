#!/usr/bin/env bash
# Damage to a node's network is named by `skep net check` and repaired within 10 s: see net_repair.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v bpftool >/dev/null || skip "needs bpftool"
playground_up
python3 "$(dirname "$0")/net_repair.py"
