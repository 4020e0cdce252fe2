#!/usr/bin/env bash
# tests/nodes/test_node_addresses.py with lb-ipvs behind NAT, and lb-ebpf on the third node. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
SKEP_BALANCER=ipvs PYTEST_ADDOPTS='-k one_to_one_nat' node_tests node_addresses
