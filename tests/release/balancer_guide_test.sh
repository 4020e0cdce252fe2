#!/usr/bin/env bash
# Tests the balancer guide: its driver builds out of tree against an installed SDK and carries the conformance kit's
# traffic.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../integration/lib.sh"
for tool in cmake python3 c++ ip nsenter; do
  command -v $tool >/dev/null || skip "$tool is not installed"
done
((EUID == 0)) || skip "network namespaces need root"

home=$(mktemp -d /var/tmp/guide-XXXXXX)
trap 'rm -rf "$home"' EXIT
cmake --install "$tree/out/build" --prefix "$home/skep-sdk" --component sdk >/dev/null
# A build without optimisation takes half the time.
env -u CC -u CXX -u CMAKE_PREFIX_PATH CMAKE_BUILD_TYPE=None \
  python3 "$tree/tests/release/driver_guide.py" "$tree/docs/drivers/balancer.md" --folder "$home" --with cpp
