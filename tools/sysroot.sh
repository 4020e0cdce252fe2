#!/usr/bin/env bash
# sysroot.sh ARCHITECTURE FOLDER PACKAGE...: unpacks packages of any architecture, with their dependencies, in FOLDER/root.
#
# apt uses this machine's sources with a state of its own, so nothing is installed and root isn't needed. Each run
# fetches the current versions. FOLDER/packages gets NAME.control and NAME.list, the files, for each package.
# FOLDER/root/DEBIAN tells dpkg-shlibdeps which package, from which version on, has a library or a symbol.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
architecture=$1 place=$(realpath -m "$2")
shift 2
mkdir -p "$place"/{lists,archives}/partial
cd "$place"
touch status
apt=(apt-get -qq -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" -o APT::Sandbox::User="$(id -un)"
  -o Dir::State="$place" -o Dir::State::status="$place/status" -o Dir::Cache="$place" --no-install-recommends)
"${apt[@]}" update --error-on=any
wanted=$("${apt[@]}" install --simulate "$@" | awk '$1 == "Inst" { print $2, $3 }' | sort)
[[ ! -e unpacked || ! -d root/DEBIAN || $wanted != "$(<unpacked)" ]] || exit 0

rm -rf unpacked root packages archives/*.deb
"${apt[@]}" install --download-only "$@"
mkdir -p packages root/DEBIAN root/usr/{bin,sbin,lib,lib64}
ln -s usr/{bin,sbin,lib,lib64} root
for file in archives/*.deb; do
  name=$(basename "${file%%_*}")
  dpkg-deb --control "$file" "packages/$name"
  mv "packages/$name/control" "packages/$name.control"
  dpkg-deb --fsys-tarfile "$file" | tar -xv --keep-directory-symlink -C root >"packages/$name.list"
done
rm archives/*.deb
for table in shlibs symbols; do cat packages/*/$table >root/DEBIAN/$table; done
# An absolute link would lead to this machine's file.
find root -lname '/*' -printf 'root%l\0%p\0' | xargs -0 -r -n 2 ln -sfnr
echo "$wanted" >unpacked
