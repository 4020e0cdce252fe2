#!/usr/bin/env bash
# Upgrades a cluster from 0.4, node by node, under load: see upgrade.py. The old programs are built once from git
# history, in out/old. SKEP_OLD names an existing build of any release instead: a folder with bin/ and lib/.
# SPDX-License-Identifier: Apache-2.0
export SKEP_PLAYGROUND_NODES=4
source "$(dirname "$0")/../integration/lib.sh"
old_release=6d4410e

build_old() {
  local source=$tree/out/old/$old_release
  git -C "$tree" cat-file -e "$old_release^{commit}" 2>/dev/null ||
    skip "the history does not reach back to $old_release, which is to be upgraded from"
  mkdir -p "$source"
  git -C "$tree" archive "$old_release" | tar -x -C "$source"
  echo "building $old_release in $source, which takes some minutes"
  # Its own ./dev would install the packages that ours unpacks.
  (
    cd "$source"
    export CPLUS_INCLUDE_PATH=$tree/out/valijson/usr/include
    cmake --preset default -DSKEP_UNITS=ON -DSKEP_OPTIMIZE=OFF \
      -DCMAKE_INCLUDE_PATH="$tree/out/containerd-protos/usr/share/gocode/src" &&
      cmake --build out/build --parallel "$(nproc)" --target skep skepd skep-plugin-host $(printf '%sall ' plugins/*/)
  ) >"$source.log" 2>&1 || fail "$old_release was not built: $source.log"
  SKEP_OLD=$source/out
}

((EUID == 0)) || skip "the playground needs root"
new=$(dirname "$SKEP")/..
[[ -n ${SKEP_OLD:-} ]] || build_old
# Use the old release's playground, which installs that release's programs on all nodes.
export SKEP=$SKEP_OLD/bin/skep
playground_up --nodes 4
for node in 1 2 3 4; do at "$node" pull -q httpd:2.4.34 >/dev/null; done
at 1 node promote "${SKEP_PLAYGROUND_PREFIX}2" "${SKEP_PLAYGROUND_PREFIX}3"
for node in 1 2 3; do
  wait_until 30 eval "at $node node ls --format '{{.ManagerStatus}}' | grep -cE 'Leader|Reachable' | grep -qx 3"
done
python3 "$(dirname "$0")/upgrade.py" "$new"
