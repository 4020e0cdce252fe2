#!/usr/bin/env bash
# tests/nodes/test_host_ports.py and test_reserved_ports.py with lb-ipvs on every node. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
SKEP_BALANCER=ipvs node_tests host_ports reserved_ports
