#!/usr/bin/env bash
# tests/endurance/flood.py with lb-ipvs, and with as many SYNs as an emulated processor has time for.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
for node in 1 2; do
  sed -i 's/^balancers = .*/balancers = ["ipvs"]/' "$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX$node/skepd.toml"
  expect_match 'lb-ipvs is the balancer in use' at $node plugin reload
done
python3 -u "$tree/tests/endurance/flood.py" 100000
