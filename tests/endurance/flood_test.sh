#!/usr/bin/env bash
# A flood of SYNs ends no idle connection: see flood.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
python3 -u "$(dirname "$0")/flood.py" "$@"
