#!/usr/bin/env bash
# Injects faults into three managers and two workers while users keep working: see managers_chaos.py.
# `managers_chaos_test.sh [--rounds N] [--seed SEED]`; the seed, also in SKEP_SEED, repeats a run's choices.
# SPDX-License-Identifier: Apache-2.0
export SKEP_PLAYGROUND_NODES=5
source "$(dirname "$0")/../integration/lib.sh"
playground_up --nodes 5
# Interrupted pulls have their own tests, in integration/runtime_plugin.
for node in 1 2 3 4 5; do at "$node" pull -q httpd:2.4.34 >/dev/null; done
at 1 node promote "${SKEP_PLAYGROUND_PREFIX}2" "${SKEP_PLAYGROUND_PREFIX}3"
for node in 1 2 3; do
  wait_until 30 eval "at $node node ls --format '{{.ManagerStatus}}' | grep -cE 'Leader|Reachable' | grep -qx 3"
done
python3 "$(dirname "$0")/managers_chaos.py" "$@"
