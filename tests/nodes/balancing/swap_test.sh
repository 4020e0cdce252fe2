#!/usr/bin/env bash
# Balancers are swapped under load: see swap.py. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
playground_up --nodes 2 >/dev/null
python3 -u "$(dirname "$0")/swap.py"
