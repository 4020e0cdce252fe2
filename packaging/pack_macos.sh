#!/bin/sh
# Builds the client on a Mac, and packs it with Homebrew's libraries as out/package/skep-VERSION-macos-arm64.tar.gz.
# Those need this version of macOS or a later one, so the client does too.
# SPDX-License-Identifier: Apache-2.0
set -eu
cd "$(dirname "$0")/.."
linked='fmt libarchive libb2 libyaml lz4 openssl@3 xz zstd' compiled_in='boost cli11 nlohmann-json tl-expected utf8cpp xxhash'
# shellcheck disable=SC2086
brew install --quiet cmake dylibbundler ninja $linked $compiled_in

# Homebrew keeps libarchive apart. Its other libraries are newer than those that we test with, and may give new warnings.
cmake --preset client -DSKEP_UNITS=ON -DCMAKE_OSX_DEPLOYMENT_TARGET="$(sw_vers -productVersion | cut -d. -f1).0" \
  -DCMAKE_PREFIX_PATH="$(brew --prefix libarchive);$(brew --prefix)" \
  -DCMAKE_CXX_FLAGS="-w -DFMT_DEPRECATED_HEAVY_CORE -isystem $(brew --prefix)/include"
cmake --build --preset client

tree=out/client/skep
rm -rf $tree
mkdir -p $tree/bin $tree/share/licenses out/package
strip -o $tree/bin/skep out/client/bin/skep
dylibbundler --bundle-deps --create-dir --fix-file $tree/bin/skep --dest-dir $tree/lib --install-path @executable_path/../lib </dev/null
cp LICENSE $tree
for formula in $linked $compiled_in; do
  mkdir "$tree/share/licenses/$formula"
  find "$(brew --prefix "$formula")/" -maxdepth 1 \( -iname 'licen[cs]e*' -o -iname 'copying*' \) -exec cp {} "$tree/share/licenses/$formula" \;
done
tests/integration/client_alone.sh $tree/bin/skep
tar -czf "out/package/skep-$($tree/bin/skep --version | cut -d' ' -f3)-macos-arm64.tar.gz" -C out/client skep
