#!/usr/bin/env bash
# tests/nodes/test_encryption.py with the kernel's WireGuard, and lb-ipvs on node 2.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
modprobe wireguard
SKEP_BALANCER=ipvs node_tests encryption
