#!/usr/bin/env bash
# tests/nodes/test_attacks.py with lb-ipvs on every node. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
modprobe br_netfilter # or the attacks would run only without it
sysctl -qw net.ipv4.ip_forward=1 # of the guest, from which every new namespace inherits it
SKEP_BALANCER=ipvs node_tests attacks
