#!/usr/bin/env bash
# tests/integration/encryption_test.sh with the kernel's WireGuard, and lb-ipvs on node 2.
# SPDX-License-Identifier: Apache-2.0
modprobe wireguard || exit 1
exec bash "$(dirname "$0")/../integration/encryption_test.sh" ipvs
