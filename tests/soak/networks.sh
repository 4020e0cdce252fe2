#!/usr/bin/env bash
# Networks under random faults and changes: `networks.sh [SECONDS [SEED]]`. See network_faults.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up
python3 -u "$(dirname "$0")/network_faults.py" "${1:-600}" "${2:-${SKEP_SEED:-$RANDOM}}"
