#!/usr/bin/env bash
# Installs and relocates the SDK, then builds everything it ships against it with two compilers.
#
# Every example, and its copy from `skep plugin new`, must build without warnings, export one symbol and pass the
# installed conformance kit.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
build=${SKEP_BUILD:-$tree/out/build}

fail() { echo "FAIL: $*" >&2; exit 1; }

# Drivers in folders that others can write to are rejected. mktemp's folder is private.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"

cmake --install "$build" --prefix "$work/elsewhere" --component sdk >"$work/install.log" ||
  { cat "$work/install.log" >&2; fail "the SDK can't be installed"; }
mv "$work/elsewhere" "$work/sdk"
! grep -rIl -e "$tree" -e "$work/elsewhere" "$work/sdk/lib" "$work/sdk/include" "$work/sdk/share" ||
  fail "these files know where they were built"
# Regression: the installed guide linked to files that only a clone has.
grep -rPo --include='*.md' '\]\(\K[^):#]+(?=[)#])' "$work/sdk/share/skep-sdk/docs" | while IFS=: read -r page target; do
  [[ -e ${page%/*}/$target ]] || fail "$page has a dead link to $target"
done
export CMAKE_PREFIX_PATH=$work/sdk PATH=$work/sdk/bin:$PATH

mkdir "$work/built"
gcc=gcc:g++ clang='clang-16':clang++-16
type -P clang-16 >/dev/null || clang='clang-19':clang++-19  # Debian 13
if type -P ccache >/dev/null; then
  # The folder's name changes on each run, but the sources don't.
  export CMAKE_C_COMPILER_LAUNCHER=ccache CMAKE_CXX_COMPILER_LAUNCHER=ccache
  export CCACHE_BASEDIR=$work CCACHE_NOHASHDIR=1
fi

# compile FOLDER COMPILERS...: builds with each compiler and expects no diagnostics.
compile() {
  local folder=$1 compiler cc cxx
  shift
  for compiler in "$@"; do
    cc=${compiler%:*} cxx=${compiler#*:}
    (cd "$folder" && rm -rf build && CC=$cc CXX=$cxx CFLAGS=-Werror CXXFLAGS=-Werror \
      cmake --workflow --preset driver) >"$work/build.log" 2>&1 ||
      { cat "$work/build.log" >&2; fail "${folder##*/} does not build with $cxx"; }
    ! grep -i warning "$work/build.log" || fail "${folder##*/} builds with warnings with $cxx"
    local file=$folder/build/${folder##*/}.so symbols
    symbols=$(nm -D --defined-only "$file" | awk '{ print $3 }')
    [[ $symbols == skep_plugin_query ]] || fail "$file exports $symbols"
    ctest --test-dir "$folder/build" -N | grep -F "${folder##*/}.conformance" >/dev/null ||
      fail "${folder##*/} has no test"
    cp "$file" "$work/built/${folder##*/}-$cc.so"
    echo "built with $cxx: ${folder##*/}"
  done
}

cd "$work"
# One compiler builds the copy from `skep plugin new`, the other the original example.
for pair in volume-dir:volume:cpp volume-dir-c:volume:c lb-null:lb:cpp net-ip:network:cpp; do
  IFS=: read -r example kind language <<<"$pair"
  skep plugin new "$kind" "my-$example" --lang "$language"
  cp -r "$work/sdk/share/skep-sdk/examples/$example" "$work/$example"
  [[ $(cd "my-$example" && find . -type f | sort) == $(cd "$example" && find . -type f | sort) ]] ||
    fail "skep plugin new lays down other files than the example $example has"
  ! grep -r "@name@" "my-$example" || fail "a placeholder is left in my-$example"
  compile "$work/my-$example" "$gcc"
  compile "$work/$example" "$clang"
done
[[ $(ls "$work/sdk/share/skep-sdk/examples" | wc -l) == 4 ]] || fail "an example is not tested here"

# Most of the kit's time is waiting, so several run at once.
kit() {
  local log=$1.log
  skep-plugin-test "$1" >"$log" 2>&1 && echo "the kit accepts ${1##*/}: $(tail -n 1 "$log")" && return
  cat "$log" >&2
  return 1
}
export -f kit
printf '%s\0' "$work"/built/*.so | xargs -0 -n 1 -P 4 bash -c 'kit "$1"' kit ||
  fail "the conformance kit refuses what the SDK ships"

# A network driver removes its own orphans, but not foreign devices with similar names.
strangers() {
  ip link add bridge0 type bridge
  ip link add prt0 type bridge
  printf '%s\n' 'create {"network": "n", "name": "n"}' 'restore_done {"ids": []}' 'remove {"network": "n"}' |
    skep plugin run --this-network "$1" >"$1.run" 2>&1 || { cat "$1.run" >&2; return 1; }
  [[ $(ip -o link show type bridge | awk -F': ' '{ print $2 }' | xargs) == "bridge0 prt0" ]]
}
export -f strangers
for file in "$work"/built/*net-ip*.so; do
  unshare -n bash -euc 'strangers "$1"' strangers "$file" || fail "${file##*/} takes away what is not its own"
done

# A copy of a shipped driver builds with the CMake file that the network guide shows.
cp -r "$tree/plugins/net-cni" my-cni
sed -n '/```cmake/,/```$/ { /```/!p }' "$tree/docs/drivers/network.md" >my-cni/CMakeLists.txt
(cmake -S my-cni -B my-cni/build && cmake --build my-cni/build) >copy.log 2>&1 ||
  { cat copy.log >&2; fail "a copy of net-cni does not build"; }

# A request for another version is rejected.
mkdir "$work/newer"
cat >"$work/newer/CMakeLists.txt" <<'TEXT'
cmake_minimum_required(VERSION 3.25)
project(newer LANGUAGES C)
find_package(skep-sdk 99 REQUIRED)
TEXT
if cmake -S "$work/newer" -B "$work/newer/build" >"$work/newer.log" 2>&1; then
  fail "version 99 of the SDK was found"
fi
grep -q 'compatible with requested version "99"' "$work/newer.log" ||
  { cat "$work/newer.log" >&2; fail "the refusal of version 99 does not name it"; }
echo "the SDK builds all it ships"
