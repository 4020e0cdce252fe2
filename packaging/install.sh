#!/bin/sh
# install.sh [VERSION]: downloads skep for this computer, verifies it, and unpacks it in ~/.local/share/skep.
#
# It needs no root and starts nothing. To make a machine a node, use `skep machine add`, which embeds this script and runs
# `install.sh VERSION SYSTEM`. That only downloads the archive for a system such as linux-arm64, and prints its path.
# SKEP_RELEASES names a mirror.
# SPDX-License-Identifier: Apache-2.0
set -eu

# The address of the releases, as in https://github.com/OWNER/skep/releases. It is empty until there is one.
published_at=

releases=${SKEP_RELEASES:-$published_at}
folder=${XDG_DATA_HOME:-$HOME/.local/share}/skep

die() { echo "$1" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }
sha256_of() { if has sha256sum; then sha256sum; else shasum -a 256; fi <"$1" | cut -d' ' -f1; }

macos_min=15  # that of the machine which builds the release

own_system() {
  kind=linux
  getconf GNU_LIBC_VERSION >/dev/null 2>&1 || kind=client  # as on Alpine
  case $(uname -sm) in
    'Linux x86_64') echo $kind-amd64 ;;
    'Linux aarch64') echo $kind-arm64 ;;
    'Darwin arm64')
      [ "$(sw_vers -productVersion | cut -d. -f1)" -ge $macos_min ] || die "skep needs macOS $macos_min or later."
      echo macos-arm64
      ;;
    *) die "There is no skep for $(uname -sm): use Linux on amd64 or arm64, or a Mac with Apple silicon." ;;
  esac
}

# fetch PATH FILE
fetch() {
  has curl || has wget || die "Downloading needs curl or wget: install one of them."
  if has curl; then
    curl -fsSL --retry 3 --connect-timeout 30 --speed-time 60 --speed-limit 1 -o "$2" "$releases/$1"
  else
    wget -q --tries 3 --timeout 60 -O "$2" "$releases/$1"
  fi || die "Can't download $releases/$1: check the version, the network, and the room in $folder."
}

# download VERSION SYSTEM: sets `name` to an archive in the folder that matches its checksum. No version means the latest.
download() {
  place=${1:+download/v$1}
  fetch "${place:-latest/download}/SHA256SUMS" "$work/sums"
  line=$(grep -E "^[0-9a-f]{64}  skep-${1:-[0-9][0-9a-z.-]*}-$2\.tar\.gz$" "$work/sums" | head -n 1)
  [ -n "$line" ] || die "That release has no archive for $2."
  name=${line##* } sum=${line%% *}
  version=${name#skep-} && version=${version%-"$2".tar.gz}
  if [ ! -f "$folder/$name" ] || [ "$(sha256_of "$folder/$name")" != "$sum" ]; then
    echo "Downloading $name" >&2
    fetch "download/v$version/$name" "$work/archive"
    [ "$(sha256_of "$work/archive")" = "$sum" ] || die "$name doesn't match its checksum, so it wasn't kept: try again."
    mv "$work/archive" "$folder/$name"
  fi
  echo "$line" >"$folder/$name.sha256"
}

unpack() {
  tar --no-same-owner -xzf "$folder/$name" -C "$work" || die "Can't unpack $name: free 1 GB in $folder."
  error=$("$work/skep/bin/skep" --version 2>&1) || die "skep doesn't run on this system, which may be too old: $error"
  [ ! -e "$folder/skep" ] || mv "$folder/skep" "$work/replaced"
  mv "$work/skep" "$folder/skep"
}

link_command() {
  bin=$HOME/.local/bin program=$folder/skep/bin/skep
  mkdir -p "$bin"
  [ -e "$bin/skep" ] || ln -sf "$program" "$bin/skep"
  echo "skep $version is in $folder."
  [ "$(command -v skep)" -ef "$program" ] || echo "To use it, run: export PATH=\"${program%/*}:\$PATH\""
}

main() {
  [ $# -le 2 ] && [ "${1-}" = "$(echo "${1-}" | grep -E '^v?[0-9][0-9a-z.-]*$')" ] || die "Usage: install.sh [VERSION], as in install.sh 1.0.0"
  [ -n "$releases" ] || die "skep isn't published yet, so nothing can be downloaded: build its archive with ./dev package."
  system=${2:-$(own_system)}
  version=${1-}
  mkdir -p "$folder"
  work=$(mktemp -d "$folder/.download.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM
  download "${version#v}" "$system"
  [ $# -lt 2 ] || { echo "$folder/$name" && return; }
  unpack
  link_command
}

main "$@"  # last, so that a script that arrives only in part does nothing
