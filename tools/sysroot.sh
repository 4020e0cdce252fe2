#!/usr/bin/env bash
# sysroot.sh RELEASE ARCHITECTURE FOLDER PACKAGE...: unpacks packages, with their dependencies, in FOLDER/root.
#
# RELEASE is a codename of Debian, or `own` for this machine's sources. apt gets a state of its own, so nothing is
# installed and root isn't needed. Each run fetches the current versions. For each package, FOLDER/packages gets
# NAME.control, NAME.list with its files, and NAME.sha256 with the hash of its .deb.
# FOLDER/root/DEBIAN tells dpkg-shlibdeps which package, from which version on, has a library or a symbol.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
release=$1 architecture=$2 place=$(realpath -m "$3") tools=$(dirname "$(realpath "$0")")
shift 3
mkdir -p "$place"/{lists,archives}/partial
cd "$place"
touch status
apt=(apt-get -qq -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" -o APT::Sandbox::User="$(id -un)"
  -o Dir::State="$place" -o Dir::State::status="$place/status" -o Dir::Cache="$place" --no-install-recommends)
if [[ $release != own ]]; then
  # This machine's lists may be missing, as in a container.
  "$tools/debian_sources.sh" "$release" >sources.list 2>/dev/null || {
    "${apt[@]}" update
    "$tools/debian_sources.sh" "$release" "${apt[@]:1}" >sources.list
  }
  apt+=(-o Dir::Etc::SourceList="$place/sources.list" -o APT::Default-Release=
    -oDir::Etc::{SourceParts,Preferences,PreferencesParts}"=/dev/null")
fi
"${apt[@]}" update --error-on=any
wanted=$("${apt[@]}" install --simulate "$@" | awk '$1 == "Inst" { print $2, $3 }' | sort)
[[ ! -e unpacked || ! -d root/DEBIAN || $wanted != "$(<unpacked)" ]] || exit 0

rm -rf unpacked root packages archives/*.deb
"${apt[@]}" install --download-only "$@"
mkdir -p packages root/DEBIAN root/usr/{bin,sbin,lib,lib64}
ln -s usr/{bin,sbin,lib,lib64} root
for file in archives/*.deb; do
  name=$(basename "${file%%_*}")
  sha256sum "$file" | cut -d' ' -f1 >"packages/$name.sha256"
  dpkg-deb --control "$file" "packages/$name"
  mv "packages/$name/control" "packages/$name.control"
  dpkg-deb --fsys-tarfile "$file" | tar -xv --keep-directory-symlink -C root >"packages/$name.list"
done
rm archives/*.deb
for table in shlibs symbols; do cat packages/*/$table >root/DEBIAN/$table; done
# An absolute link would lead to this machine's file.
find root -lname '/*' -printf 'root%l\0%p\0' | xargs -0 -r -n 2 ln -sfnr
echo "$wanted" >unpacked
