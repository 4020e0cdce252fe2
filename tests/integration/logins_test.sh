#!/usr/bin/env bash
# The web page's port without a browser: links, roles, strangers and sockets. See logins.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
playground_up --nodes 2 >/dev/null
promote 2
python3 "$(dirname "$0")/logins.py"
