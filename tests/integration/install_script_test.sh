#!/usr/bin/env bash
# packaging/install.sh against a web server on loopback, whose archives hold a stand-in for skep.
# SPDX-License-Identifier: Apache-2.0
source "$(dirname "$0")/../support/nodes/lib.sh"
needs curl wget
script=$tree/packaging/install.sh
work=$(mktemp -d)
cd "$work"
export HOME="$work/my home" no_proxy=127.0.0.1
unset XDG_DATA_HOME
folder=$HOME/.local/share/skep
mkdir -p site/latest machine

# publish VERSION [COMMAND]: makes that the latest release. Its skep runs COMMAND.
publish() {
  local place=site/download/v$1 system
  mkdir -p "$place" skep/bin
  for system in linux-amd64 linux-arm64 client-amd64 macos-arm64; do
    printf '#!/bin/sh\n%s\n' "${2:-echo $1 $system}" | install /dev/stdin skep/bin/skep
    tar -czf "$place/skep-$1-$system.tar.gz" skep
    echo "not this one" >"$place/skep-sdk-$1-$system.tar.gz"
  done
  (cd "$place" && sha256sum -- *.tar.gz >SHA256SUMS)
  ln -sfn "../download/v$1" site/latest/download
}

# on MACHINE ARGUMENT...: pipes the script into a shell whose `uname -sm` prints MACHINE.
on() {
  printf '#!/bin/sh\necho %s\n' "$1" | install /dev/stdin machine/uname
  PATH=$work/machine:$PATH sh -s -- "${@:2}" <"$script"
}
installed() { "$HOME/.local/bin/skep"; }
printf '#!/bin/sh\necho "${MACOS:-15.8}"\n' | install /dev/stdin machine/sw_vers

python3 -u -m http.server --bind 127.0.0.1 --directory site 0 >server.log 2>&1 &
server=$!
trap 'kill $server; rm -rf "$work"' EXIT
wait_until 20 grep -q ' port ' server.log
SKEP_RELEASES=http://127.0.0.1:$(sed -En 's/.* port ([0-9]+).*/\1/p' server.log)
export SKEP_RELEASES

# It picks the latest archive for the machine, or that of the named version.
publish 1.0.0
publish 1.1.0-rc1
expect_match 'To use it, run: export PATH=' on 'Linux x86_64'
expect '1.1.0-rc1 linux-amd64' installed
on 'Linux aarch64' v1.0.0
expect '1.0.0 linux-arm64' installed
ln -s /bin/false machine/getconf  # a system without glibc
on 'Linux x86_64' 1.0.0
expect '1.0.0 client-amd64' installed
rm machine/getconf
on 'Darwin arm64' 1.0.0
expect '1.0.0 macos-arm64' installed

# For `skep machine` it only downloads, and no archive twice.
expect "$folder/skep-1.0.0-linux-amd64.tar.gz" on 'Darwin arm64' 1.0.0 linux-amd64
on 'Darwin arm64' 1.0.0 linux-amd64
expect 1 grep -c 'GET /download/v1.0.0/skep-1.0.0-linux-amd64' server.log
(cd "$folder" && sha256sum --check --quiet skep-1.0.0-linux-amd64.tar.gz.sha256)

# No failure changes or leaves anything.
before=$(ls -A "$folder")
refuses 'There is no skep for Linux riscv64' on 'Linux riscv64'
MACOS=14.7 refuses 'needs macOS 15 or later' on 'Darwin arm64'
refuses '^Usage' on 'Linux x86_64' --help
refuses "Can't download .*/v9.9.9/" on 'Linux x86_64' 9.9.9
publish 1.2.0
echo more >>site/download/v1.2.0/skep-1.2.0-linux-amd64.tar.gz
refuses "doesn't match its checksum" on 'Linux x86_64'
publish 1.2.1 "# $(head -c 9999 /dev/urandom | base64 -w0)"
with_full_disk() { (trap '' XFSZ && ulimit -f 4 && "$@"); }
refuses "Can't download .*the room in" with_full_disk on 'Linux x86_64'
expect "$before" ls -A "$folder"
publish 1.3.0 'echo GLIBC_9 not found; exit 1'
refuses "doesn't run on this system.*GLIBC_9" on 'Linux x86_64'
expect '1.0.0 macos-arm64' installed

# A machine without curl uses wget.
mkdir few
ln -s $(type -P cut getconf grep gzip head install ln mkdir mktemp mv rm sh sha256sum tar wget) few
PATH=$work/few on 'Linux x86_64' 1.1.0-rc1
expect '1.1.0-rc1 linux-amd64' installed

# The README offers a download exactly if there is an address, and then names that one.
address=$(sed -n 's/^published_at=//p' "$script")
offered=$(grep -oE 'https?://[^ ]*/install\.sh' "$tree/README.md" || true)
expect "${address:+$address/latest/download/install.sh}" echo "$offered"
[[ $address ]] || SKEP_RELEASES='' refuses "isn't published yet" on 'Linux x86_64'
