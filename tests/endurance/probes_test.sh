#!/usr/bin/env bash
# A small MTU is named, and a node is dropped only while it is silent: see tests/integration/probes.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up >/dev/null
python3 "$tree/tests/integration/probes.py" start_web a_small_mtu_is_named only_the_dead_are_dropped
