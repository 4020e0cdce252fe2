#!/usr/bin/env bash
# Whole clusters under faults and busy users, on virtual time: `cluster.sh [SEEDS]`.
# SPDX-License-Identifier: Apache-2.0
exec "$(dirname "$0")/../../out/bin/skep_sim_cluster" --seeds "${1:-10000}"
