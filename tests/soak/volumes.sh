#!/usr/bin/env bash
# Kills around the mounts and unmounts of a shared volume: `volumes.sh [ROUNDS [SEED]]`. See volumes.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up --shared-volumes
python3 -u "$(dirname "$0")/volumes.py" "${1:-50}" "${2:-$RANDOM}"
