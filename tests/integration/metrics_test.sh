#!/usr/bin/env bash
# The metrics and the history of usage agree with what a service really does: see metrics.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
playground_up --nodes 2 >/dev/null
python3 -u "$(dirname "$0")/metrics.py"
