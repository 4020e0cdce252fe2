#!/usr/bin/env bash
# What containers, neighbours and a node's users may try against the networks: see attacks.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
python3 "$(dirname "$0")/attacks.py" "$@"
