#!/usr/bin/env bash
# A task leaves its node only when it must, and no sooner: see moving_tasks.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v docker >/dev/null || skip "docker is not installed"
playground_up
python3 "$(dirname "$0")/moving_tasks.py" "$@"
