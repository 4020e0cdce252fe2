#!/usr/bin/env bash
# tests/integration/nat_test.sh with lb-ipvs behind NAT, and lb-ebpf on the third node. Needs a kernel with IPVS.
# SPDX-License-Identifier: Apache-2.0
exec bash "$(dirname "$0")/../integration/nat_test.sh" ipvs
