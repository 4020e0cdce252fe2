#!/usr/bin/env bash
# A stack of real programs is deployed, updated under load and loses a node: see scenes.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
playground_up >/dev/null
python3 "$(dirname "$0")/scenes.py" "$@"
