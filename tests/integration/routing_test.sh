#!/usr/bin/env bash
# What containers can't do to the network, their names, and where connections go while tasks change: see routing.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "there is no docker command"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2
python3 "$(dirname "$0")/routing.py" "$@"
