#!/usr/bin/env bash
# Internal networks, several subnets, options of an attachment and a new ingress network: see overlays.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "the docker client is not installed"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
eval "$(playground env 1)"
python3 "$(dirname "$0")/overlays.py"
