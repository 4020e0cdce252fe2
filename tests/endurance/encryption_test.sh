#!/usr/bin/env bash
# An encrypted cluster through power cuts and other faults, with a worker behind NAT: see encryption_faults.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up --no-cluster >/dev/null
"$tree/tests/integration/nat.sh" many-to-one 3
python3 -u "$(dirname "$0")/encryption_faults.py"
