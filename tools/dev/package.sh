# How ./dev makes the Debian packages, the archives and a release, and builds for another architecture in out/ARCH.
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

# Runs `package` for both architectures so that the result depends only on the commit and on Debian's packages: in a
# fresh copy of the commit, at a fixed path, with a fixed environment (decision 0145).
release() {
  (($# == 0)) || die "release takes no arguments"
  local work=$PWD/out/release-build changes kept archive
  changes=$(git status --porcelain --untracked-files=normal)
  [[ -z $changes ]] || die "a release is made from a commit, so commit or remove these changes first:"$'\n'"$changes"
  [[ $system == "debian 12 "* ]] || die "a release must run on Debian 12, so build it there: sudo tools/debian_root.sh bookworm ./dev release"
  # sudo doesn't work under bwrap, so everything is installed now.
  install_missing "$build_packages$page_packages$cross_packages$packaging_packages
building at the same path on every machine: bubblewrap"
  umask 022
  rm -rf "$work" out/release
  mkdir -p "$work"
  git archive HEAD | tar -xC "$work" --touch --no-same-permissions
  # These are what the downloads and the compiler cache need.
  mapfile -t kept < <(env | grep -iE '^(HOME|TERM|\w+_proxy|APT_CONFIG|NODE_EXTRA_CA_CERTS|(SSL_CERT|npm_config|CCACHE)_\w+)=')
  env -i "${kept[@]}" PATH="/usr/bin:$PATH" LC_ALL=C.UTF-8 SOURCE_DATE_EPOCH="$(git log -1 --no-show-signature --format=%ct)" \
    bwrap --dev-bind / / --tmpfs /usr/src --bind "$work" /usr/src/skep --chdir /usr/src/skep \
    sh -c './dev package --arch amd64 && ./dev package --arch arm64'

  for archive in "$work"/out/package/*.tar.gz; do
    tar -xOf "$archive" skep/versions.tsv >"${archive%.tar.gz}.versions.tsv"
  done
  (cd "$work/out/package" && sha256sum -- *.deb *.tar.gz *.tsv >SHA256SUMS)
  mv "$work/out/package" out/release
  rm -rf "$work"
  say "the release is in out/release"
  cat out/release/SHA256SUMS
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
