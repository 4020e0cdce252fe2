# How ./dev makes the Debian packages, the archives and a release, and builds for another architecture in out/ARCH.
# SPDX-License-Identifier: Apache-2.0

# package [--arch ARCH]
package() {
  [[ $* =~ ^(|--arch[\ =](amd64|arm64))$ ]] || die "package takes either --arch amd64 or --arch arm64"
  local architecture=${BASH_REMATCH[2]} native folder=out/build
  install_missing "$packaging_packages"
  native=$(dpkg --print-architecture)
  fetch_pinned "${architecture:=$native}"  # first, so that an outdated pin wastes no build
  if [[ $architecture == "$native" ]]; then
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
  configure_for "$architecture" "client-$architecture" -DSKEP_CLIENT=ON -DSKEP_STATIC=ON
  cmake --build "out/client-$architecture" --parallel "$(nproc)" --target skep
  python3 -B packaging/pack.py "$folder" "out/client-$architecture" "out/sysroot-$architecture" "out/sid-$architecture" out/package
}

# Runs `package` for both architectures so that the result depends only on the commit and on Debian's packages: in a
# fresh copy of the commit, at a fixed path, with a fixed environment (docs/internals/builds.md#releases).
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

  for archive in "$work"/out/package/skep-[0-9]*.tar.gz; do
    tar -xOf "$archive" skep/versions.tsv >"${archive%.tar.gz}.versions.tsv"
  done
  cp packaging/install.sh "$work/out/package"
  (cd "$work/out/package" && sha256sum -- *.deb *.sh *.tar.gz *.tsv >SHA256SUMS)
  mv "$work/out/package" out/release
  rm -rf "$work"
  say "the release is in out/release"
  cat out/release/SHA256SUMS
  packaging/end_of_life.sh out/release/skep-*-linux-amd64.versions.tsv "$(date +%F)"
}

# make_proxy_image ARCH FOLDER: puts the image of the HTTPS proxy, with Debian 13's current HAProxy, beside the drivers in FOLDER.
make_proxy_image() {
  local release=trixie
  [[ $system != *ubuntu* ]] || release=own  # it knows neither Debian's mirrors nor its keys
  tools/sysroot.sh $release "$1" "out/proxy-$1" haproxy && packaging/proxy_image.py "out/proxy-$1" "$2/proxy-image.tar.gz"
}

# bundled_packages RELEASE: the packages whose programs the archive takes from that release.
bundled_packages() { awk -v release="$1" '!/^#/ && $2 == release && !seen[$1]++ { print $1 }' packaging/archive/programs; }

# fetch_sysroot ARCH: the libraries that we link, and the programs that the archive takes from this machine's release.
fetch_sysroot() {
  say "unpacking the current packages for $1 into out/sysroot-$1"
  { grep -oE '[^ ]+-dev\b' <<<"$build_packages$unit_test_packages"; bundled_packages own; } |
    xargs tools/sysroot.sh own "$1" "out/sysroot-$1" catch2 lib{acl1,bz2,lz4,lzma}-dev nettle-dev  # see cmake/static.cmake
}

pins=packaging/archive/pins

# current_pins ARCH: unpacks the archive's programs from Debian unstable into out/sid-ARCH, and prints their rows for $pins.
current_pins() {
  local package about
  bundled_packages sid | xargs tools/sysroot.sh sid "$1" "out/sid-$1" >&2 || return
  for package in $(bundled_packages sid); do
    about=out/sid-$1/packages/$package
    echo "$package $1 $(sed -n 's/^Version: //p' "$about.control") $(<"$about.sha256")"
  done
}

# fetch_pinned ARCH: unpacks them, and ends ./dev unless they are the pinned ones (docs/internals/builds.md#the-archive).
fetch_pinned() {
  local current others
  current=$(current_pins "$1") || die "can't fetch the archive's programs from Debian unstable"
  others=$(grep -vxFf $pins <<<"$current") || return 0
  die "Debian unstable offers these packages, which aren't the ones in $pins:
$others
If Debian has updated them, run \`./dev pin\` and commit the change. If they are older than the pins, apt's mirror
is behind. To rebuild an old release, see docs/reference/machines.md#build-it."
}

# Pins the current packages of Debian unstable, for both architectures.
pin() {
  (($# == 0)) || die "pin takes no arguments"
  local rows
  rows=$(grep '^#' $pins && current_pins amd64 && current_pins arm64) || die "can't fetch the archive's programs from Debian unstable"
  diff $pins - <<<"$rows" && say "the pins are current" && return
  echo "$rows" >$pins
  say "renewed $pins; Debian's changelogs are in out/sid-amd64/root/usr/share/doc. Now run ./dev --bundled test"
}

# From now on, whatever runs as root finds the archive's programs in place of the machine's.
use_bundled_programs() {
  local architecture
  install_missing "$node_test_packages$packaging_packages"
  architecture=$(dpkg --print-architecture)
  fetch_pinned "$architecture"
  fetch_sysroot "$architecture"
  rm -rf out/bundled
  packaging/bundle.py "out/sysroot-$architecture" "out/sid-$architecture" out/bundled
  root_wrapper=("$PWD/tests/support/with_bundled.sh")
}

# configure_for ARCH NAME CMAKE_OPTION...: an optimised build in out/NAME, with the libraries of out/sysroot-ARCH.
configure_for() {
  local -A processors=([amd64]=x86_64 [arm64]=aarch64)
  install_missing "$build_packages$cross_packages"
  configure_variant "${@:2}" -DSKEP_OPTIMIZE="${SKEP_OPTIMIZE:-ON}" --toolchain "$PWD/cmake/cross.cmake" -DCMAKE_STRIP="/usr/bin/llvm-strip-$clang" \
    -DCMAKE_SYSROOT="$PWD/out/sysroot-$1/root" -DCMAKE_SYSTEM_PROCESSOR="${processors[$1]}"
}

# configure_cross ARCH
configure_cross() {
  unpack_sources
  fetch_sysroot "$1"
  configure_for "$1" "$1"
}

# Runs the core's unit tests and the transcripts in QEMU.
test_on_arm64() {
  configure_cross arm64
  cmake --build out/arm64 --parallel "$(nproc)" --target tests/script/all tests/unit/{base,codec,identity,planner,probes,raft,store}/all
  SKEP_TEST_IN_QEMU_USER=1 test_timeout_s=3600 \
    run_ctest arm64 out/arm64 -j "$(nproc)" -R '^script_|^unit.(base|codec|identity|planner|probes|raft|store)$'
}
