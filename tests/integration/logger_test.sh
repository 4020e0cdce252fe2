#!/usr/bin/env bash
# The logger and its forwarder, without a node: see logger.py.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/lib.sh"
python3 "$tree/tests/integration/logger.py" "$tree/out/lib/skep/plugins/skep-log"
