#!/usr/bin/env bash
# Starts fifty containers at once, then kills nodes that run some of them: see load.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up >/dev/null
python3 "$(dirname "$0")/load.py"
