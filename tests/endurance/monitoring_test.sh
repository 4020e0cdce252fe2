#!/usr/bin/env bash
# packaging/monitoring runs with a real Prometheus, and each of its alerts fires: see monitoring.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
PATH+=:$tree/out/prometheus/usr/bin:$tree/out/promtool/usr/bin
hash docker prometheus promtool || skip "\`./dev test --all\` fetches the docker client and Prometheus"
playground_up >/dev/null
PYTHONPATH+=:$tree/tests/apps python3 -u "$(dirname "$0")/monitoring.py"
