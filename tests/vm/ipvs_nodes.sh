# Sourced by a test: starts a playground of two nodes that run lb-ipvs. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
for node in 1 2; do
  sed -i 's/^balancers = .*/balancers = ["ipvs"]/' "$SKEP_PLAYGROUND_DIR/$SKEP_PLAYGROUND_PREFIX$node/skepd.toml"
  expect_match 'lb-ipvs is the balancer in use' at $node plugin reload
done
