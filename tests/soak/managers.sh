#!/usr/bin/env bash
# A longer run of the faults on three managers and two workers: `managers.sh [ROUNDS [SEED]]`. See
# tests/endurance/managers_chaos.py.
# SPDX-License-Identifier: Apache-2.0
exec bash "$(dirname "$0")/../endurance/managers_chaos_test.sh" --rounds "${1:-50}" --seed "${2:-$RANDOM}"
