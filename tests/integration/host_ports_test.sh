#!/usr/bin/env bash
# Host-mode ports, and services on the networks `host` and `bridge`: see host_ports.py. Then reserved_ports.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
python3 "$(dirname "$0")/host_ports.py"
python3 "$(dirname "$0")/reserved_ports.py"
