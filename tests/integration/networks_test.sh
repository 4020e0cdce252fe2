#!/usr/bin/env bash
# Published ports, virtual IPs and names, also while daemons are killed: see networks.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
playground_up
python3 "$(dirname "$0")/networks.py"
