#!/usr/bin/env bash
# Encrypted networks, and the setting for the whole cluster: see encryption.py. The argument, if any, is node 2's balancer.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "the docker client is not installed"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 --no-cluster >/dev/null
if (($# > 0)); then
  sed -i "s/^balancers = .*/balancers = [\"$1\"]/" "$SKEP_PLAYGROUND_DIR/${SKEP_PLAYGROUND_PREFIX}2/skepd.toml"
  expect_match "lb-$1 is the balancer in use" at 2 plugin reload
fi
eval "$(playground env 1)"
python3 "$(dirname "$0")/encryption.py"
