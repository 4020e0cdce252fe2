#!/usr/bin/env bash
# What Compose files for one machine need from a cluster: see one_machine.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
python3 "$(dirname "$0")/one_machine.py"
