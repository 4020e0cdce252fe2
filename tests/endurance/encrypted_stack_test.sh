#!/usr/bin/env bash
# PostgreSQL and Redis move large values over a stack's encrypted networks: see encrypted_stack.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
export SKEP_PLAYGROUND_NODES=2 PYTHONPATH=$PYTHONPATH:$tree/tests/apps
playground_up --nodes 2 >/dev/null
python3 -u "$(dirname "$0")/encrypted_stack.py"
