#!/usr/bin/env bash
# tests/nodes/test_flood.py with lb-ipvs, and with as many SYNs as an emulated processor has time for.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
SKEP_BALANCER=ipvs PYTEST_ADDOPTS=--syns=100000 node_tests flood
