#!/usr/bin/env bash
# Backups, restores and moves are interrupted: see backup_faults.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
command -v zstd >/dev/null || skip "zstd is not installed"
playground_up >/dev/null
promote 2 3
python3 "$(dirname "$0")/backup_faults.py" "$@"
