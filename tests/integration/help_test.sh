#!/usr/bin/env bash
# `skep --help` offers only what works, and a command that only docker has is named: see help.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
playground_up --nodes 1 >/dev/null
eval "$(playground env 1)"
python3 -B "$(dirname "$0")/help.py"
