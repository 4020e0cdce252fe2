#!/usr/bin/env bash
# The conformance kit over volume-rbd, with a real Ceph behind it. Arguments go to the kit.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/rbd_nodes.sh"
cat >/run/profile.json <<JSON
{
  "config": {"conf": "$CEPH_CONF", "user": "skep", "client": "fuse"},
  "volume": {
    "create": {"capacity_bytes": $((16 << 20))},
    "bad_option": {"name": "size", "value": "much"},
    "other_node": "${address[b]}",
    "may_fence": true
  }
}
JSON
nsenter --net=/run/netns/a "${SKEP%/*}/skep-plugin-test" "${SKEP%/*}/../lib/skep/plugins/volume-rbd.so" \
  --profile /run/profile.json "$@"
