#!/usr/bin/env bash
# tests/integration/host_ports.py and reserved_ports.py with lb-ipvs on every node. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P docker >/dev/null || skip "there is no docker client"
source "$tree/tests/vm/ipvs_nodes.sh"
python3 -u "$tree/tests/integration/host_ports.py"
python3 -u "$tree/tests/integration/reserved_ports.py"
