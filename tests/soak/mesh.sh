#!/usr/bin/env bash
# A published port under steady load while its service changes: `mesh.sh [SECONDS [RATE]]`. See mesh.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up
ulimit -n "$(ulimit -Hn)"
python3 -u "$(dirname "$0")/mesh.py" "${1:-300}" "${2:-400}"
