#!/usr/bin/env bash
# tests/endurance/flood.py with lb-ipvs, and with as many SYNs as an emulated processor has time for.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
source "$tree/tests/vm/ipvs_nodes.sh"
python3 -u "$tree/tests/endurance/flood.py" 100000
