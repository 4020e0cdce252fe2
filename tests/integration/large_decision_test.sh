#!/usr/bin/env bash
# A leader that dies in the middle of a large decision loses nothing. See large_decision.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "there is no docker command"
playground_up >/dev/null
PYTHONPATH+=:$tree/tests/bench/scale
python3 "$tree/tests/integration/large_decision.py"
