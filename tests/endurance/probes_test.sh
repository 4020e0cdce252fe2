#!/usr/bin/env bash
# A small MTU is named, a reboot is told from a closed port, and only the dead are dropped: see tests/integration/probes.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
playground_up >/dev/null
python3 "$tree/tests/integration/probes.py" start_web a_small_mtu_is_named a_reboot_is_no_closed_port \
  a_node_joins_through_a_link_that_drops_large_packets only_the_dead_are_dropped udp_clients_leave_the_dead
