#!/usr/bin/env bash
# An encrypted cluster through power cuts and other faults, with a worker behind NAT: see encryption_faults.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/tunnel_lib.sh"
playground_up --no-cluster >/dev/null
"$tree/tests/integration/nat.sh" many-to-one 3
at 1 swarm init --encrypt-networks --advertise-addr 10.77.0.11 >/dev/null
for node in 2 3; do join "$node" worker 10.77.0.11 >/dev/null; done
python3 -u "$(dirname "$0")/encryption_faults.py"
