#!/usr/bin/env bash
# Tests the driver guide by running its commands out of tree against an installed SDK, in C and C++, with gcc and clang.
# It goes from an empty folder to a driver that serves containers and is killed.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../../support/nodes/lib.sh"
clang='clang-16'
type -P $clang >/dev/null || clang='clang-19'  # Debian 13
needs cmake ninja python3 readelf patch gcc g++ $clang
((EUID == 0)) || skip "the playground needs root"

# The name becomes part of socket paths, so it must be short.
scratch=$(mktemp -d /var/tmp/guide-XXXXXX)
guide=$scratch/README.md
sed "s/\bclang\(\(++\)\?\)-16/clang\1-${clang#*-}/g" "$tree/docs/drivers/README.md" >"$guide"
# The same folder as in the guide.
export SKEP_PLAYGROUND_DIR=/var/tmp/my-playground
trap 'playground down >&2; rm -rf "$scratch"' EXIT
playground down >/dev/null

# Only the first command runs in the source tree.
get_sdk=$(sed -n '/^## 1\./,/^## 2\./ { /^```sh$/,/^```$/ { /^```/!p } }' "$guide")
[[ $get_sdk == './dev sdk '* ]] || fail "section 1 of the guide begins with \"$get_sdk\""
(cd "$tree" && HOME=$scratch bash -c "$get_sdk") >"$scratch/sdk.log" 2>&1 ||
  fail "the SDK can't be had: $(tail -5 "$scratch/sdk.log")"
follow() {
  env -u CC -u CXX -u CMAKE_PREFIX_PATH -u DOCKER_HOST -u SKEP_HOST -u SKEP_PLAYGROUND_DIR \
    python3 "$tree/tests/support/nodes/pages.py" "$guide" "$@"
}
for compiler in gcc clang; do
  for language in c cpp; do
    home=$scratch/$compiler-$language
    mkdir "$home"
    ln -s ../skep-sdk "$home/skep-sdk"
    began=$SECONDS
    follow --folder "$home" --with $compiler --with $language || fail "the guide, $compiler and $language"
    echo "  in $((SECONDS - began)) s"
    # Every binary contains objects from gcc; clang adds its own name.
    by=gcc
    if grep -q 'clang version' <<<"$(readelf -p .comment "$home/my-disk/build/my-disk.so")"; then by=clang; fi
    [[ $by == "$compiler" ]] || fail "built with $by, wanted $compiler"
  done
done
echo "driver guide: ok"
