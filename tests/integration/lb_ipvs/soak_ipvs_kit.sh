#!/usr/bin/env bash
# lb-ipvs passes the conformance kit in a guest kernel that has IPVS. The guest's processor may be emulated, so the
# profile skips the case that measures speed.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
# An emulated processor would spend much of the first apply on loading these.
modules='ip_vs_rr nf_tables nft_chain_nat nft_nat nft_ct nft_meta_bridge'
exec "$tree/tests/support/vm/run" --timeout 2400 sh -c "modprobe -a $modules"' && exec "$@"' - \
  "${SKEP%/*}/skep-plugin-test" "${SKEP%/*}/../lib/skep/plugins/lb-ipvs.so" \
  --scratch /var/tmp --profile "$tree/tests/integration/lb_ipvs/profile.json" "$@"
