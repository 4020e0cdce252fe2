#!/usr/bin/env bash
# Makes the release twice, and compares the bytes. That takes four optimised builds, and none reads the compiler cache.
#
# The first release stays in out/release. The second is made later, in another clone, with another umask and with
# variables that would change an ordinary build. If the two differ, that clone is kept, so that diffoscope can say why.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
cd "$(dirname "$0")/../.."
clone=out/second-clone

rm -rf $clone
(umask 077 && git clone --quiet . $clone)
CCACHE_RECACHE=1 ./dev release
(umask 077 && CCACHE_DISABLE=1 TZ=Asia/Tokyo CXXFLAGS=-DNDEBUG SKEP_UNITS=OFF SOURCE_DATE_EPOCH=1 $clone/dev release)

diff -r out/release $clone/out/release  # a difference in a .tsv file means that Debian has updated a package meanwhile
rm -rf $clone
echo "Both releases have the same bytes."
