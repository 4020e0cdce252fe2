#!/usr/bin/env bash
# The web page, in Chromium against three real nodes: see page.py. Arguments name the cases to run.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
type -P chromedriver >/dev/null && /usr/bin/python3 -c 'import selenium' ||
  skip "this needs chromium-driver and python3-selenium"
playground_up >/dev/null
/usr/bin/python3 "$(dirname "$0")/page.py" "$@"  # the one that sees Debian's packages
