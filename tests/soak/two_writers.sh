#!/usr/bin/env bash
# No cluster volume ever has two writers, in simulated clusters: `two_writers.sh [SEEDS]`.
# SPDX-License-Identifier: Apache-2.0
exec "$(dirname "$0")/../../out/bin/skep_sim_cluster" volumes --seeds "${1:-10000}"
