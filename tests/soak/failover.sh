#!/usr/bin/env bash
# PostgreSQL on a Ceph volume moves from node to node under load: `failover.sh [MOVES [SEED]]`. See failover.py.
# It runs twice. The first run has no fence and must lose data, which shows that the second can fail.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
has_ceph || skip "$no_ceph"
export SKEP_PLAYGROUND_NODES=4 PYTHONPATH+=:$tree/tests/apps
seed=${2:-${SKEP_SEED:-$RANDOM}}
echo "seed $seed"
for mode in unfenced fenced; do
  playground_up --nodes 4 --ceph >/dev/null
  promote 2 3
  python3 -u "$(dirname "$0")/failover.py" $mode "${1:-50}" "$seed"
done
