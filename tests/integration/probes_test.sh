#!/usr/bin/env bash
# A closed port is named, and nodes without a manager stop traffic to the dead: see probes.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
playground_up >/dev/null
python3 "$(dirname "$0")/probes.py" a_closed_port_is_named the_manager_and_a_task_die
