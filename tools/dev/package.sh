# How ./dev makes the Debian packages and the archives, and builds for another architecture in out/ARCH.
# SPDX-License-Identifier: Apache-2.0

# package [--arch ARCH]
package() {
  [[ $* =~ ^(|--arch[\ =](amd64|arm64))$ ]] || die "package takes either --arch amd64 or --arch arm64"
  local architecture=${BASH_REMATCH[2]} native folder=out/build
  install_missing "$packaging_packages"
  native=$(dpkg --print-architecture)
  if [[ ${architecture:=$native} == "$native" ]]; then
    SKEP_PAGE=ON build_programs skep-plugin-test
    make_proxy_image "$architecture" out/lib/skep/plugins
    fetch_sysroot "$architecture"
  else
    folder=out/$architecture
    install_missing "$page_packages"
    configure_cross "$architecture"
    cmake --build "$folder" --target page
    cmake --build "$folder" --parallel "$(nproc)" --target "${programs[@]}" skep-plugin-test
    make_proxy_image "$architecture" "$folder/plugins"
  fi
  packaging/pack.py "$folder" "out/sysroot-$architecture" out/package
}

# make_proxy_image ARCH FOLDER: puts the image of the HTTPS proxy, with Debian's current HAProxy, beside the drivers in FOLDER.
make_proxy_image() {
  tools/sysroot.sh "$1" "out/proxy-$1" haproxy && packaging/proxy_image.py "out/proxy-$1" "$2/proxy-image.tar.gz"
}

# fetch_sysroot ARCH: the libraries that we link, and the programs that the archive brings along.
fetch_sysroot() {
  say "unpacking the current packages for $1 into out/sysroot-$1"
  { grep -oE '[^ ]+-dev\b' <<<"$build_packages$unit_test_packages"; grep -o '^[^# ]*' packaging/archive/programs; } |
    xargs tools/sysroot.sh "$1" "out/sysroot-$1" catch2
}

# configure_cross ARCH
configure_cross() {
  local -A processors=([amd64]=x86_64 [arm64]=aarch64)
  install_missing "$build_packages$cross_packages"
  unpack_sources
  fetch_sysroot "$1"
  configure_variant "$1" -DSKEP_OPTIMIZE=ON --toolchain "$PWD/cmake/cross.cmake" -DCMAKE_STRIP="/usr/bin/llvm-strip-$clang" \
    -DCMAKE_SYSROOT="$PWD/out/sysroot-$1/root" -DCMAKE_SYSTEM_PROCESSOR="${processors[$1]}"
}

# Runs the core's unit tests and the transcripts in QEMU.
test_on_arm64() {
  configure_cross arm64
  cmake --build out/arm64 --parallel "$(nproc)" --target tests/script/all tests/unit/{base,codec,identity,planner,probes,raft,store}/all
  SKEP_TEST_IN_QEMU_USER=1 test_timeout_s=3600 \
    run_ctest arm64 out/arm64 -j "$(nproc)" -R '^script_|^unit.(base|codec|identity|planner|probes|raft|store)$'
}
