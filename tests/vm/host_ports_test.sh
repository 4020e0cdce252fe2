#!/usr/bin/env bash
# tests/integration/host_ports.py and reserved_ports.py with lb-ipvs on every node. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
for node in 1 2; do
  sed -i 's/^balancers = .*/balancers = ["ipvs"]/' "$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX$node/skepd.toml"
  expect_match 'lb-ipvs is the balancer in use' at $node plugin reload
done
python3 -u "$tree/tests/integration/host_ports.py"
python3 -u "$tree/tests/integration/reserved_ports.py"
