#!/usr/bin/env bash
# guide_chapter_test.sh NAME: follows the chapter NAME.md of the drivers' guide, out of tree and against an installed SDK.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
needs cmake python3 c++ ip nsenter patch
((EUID == 0)) || skip "network namespaces need root"

home=$(mktemp -d /var/tmp/guide-XXXXXX)
export SKEP_PLAYGROUND_DIR=/var/tmp/my-playground  # as in the guide
trap 'playground down >&2; rm -rf "$home"' EXIT
cmake --install "$tree/out/build" --prefix "$home/skep-sdk" --component sdk >/dev/null
# A build without optimisation takes half the time.
env -u CC -u CXX -u CMAKE_PREFIX_PATH CMAKE_BUILD_TYPE=None \
  python3 "$tree/tests/support/nodes/pages.py" "$tree/docs/drivers/$1.md" --folder "$home" --with cpp
