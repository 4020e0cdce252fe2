#!/usr/bin/env bash
# Balancers are swapped under load: see swap.py. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes $SKEP_PLAYGROUND_NODES >/dev/null
python3 -u "$(dirname "$0")/swap.py"
