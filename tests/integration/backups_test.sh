#!/usr/bin/env bash
# Volumes are backed up, restored and moved: see backups.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
command -v zstd >/dev/null || skip "zstd is not installed"
export SKEP_PLAYGROUND_NODES=2
playground_up --nodes 2 >/dev/null
python3 "$(dirname "$0")/backups.py" "$@"
