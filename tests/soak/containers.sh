#!/usr/bin/env bash
# Kills around the commands for containers and images: `containers.sh [ROUNDS [SEED]]`. See containers.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "docker is not installed"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
python3 -u "$(dirname "$0")/containers.py" "${1:-50}" "${2:-${SKEP_SEED:-$RANDOM}}"
