#!/usr/bin/env bash
# Upgrades a cluster from this build to skepd-next, which has an invented feature level: see upgrade.py.
# SPDX-License-Identifier: Apache-2.0
export SKEP_PLAYGROUND_NODES=4
source "$(dirname "$0")/../integration/lib.sh"

((EUID == 0)) || skip "the playground needs root"
playground_up --nodes 4
for node in 1 2 3 4; do at "$node" pull -q httpd:2.4.34 >/dev/null; done
at 1 node promote "${SKEP_PLAYGROUND_PREFIX}2" "${SKEP_PLAYGROUND_PREFIX}3"
for node in 1 2 3; do
  wait_until 30 eval "at $node node ls --format '{{.ManagerStatus}}' | grep -cE 'Leader|Reachable' | grep -qx 3"
done
python3 "$(dirname "$0")/upgrade.py" "$(dirname "$SKEP")/.."
