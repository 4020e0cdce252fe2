#!/usr/bin/env bash
# deb.sh TREE SYSROOT VERSION ARCHITECTURE: writes a Debian package, with TREE as its /usr, into the current folder.
#
# pack.py runs it in a temporary folder. The libraries that the package depends on are read from the binaries, so that
# list can't go stale. They are looked up in SYSROOT and not among the installed packages, so any architecture works.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
here=$(dirname "$0") tree=$1 sysroot=$2 architecture=$4
version=${3/-/\~}  # so that a candidate sorts before its release
root=debian/skep

mkdir -p $root/{DEBIAN,etc/skep}
cp -r "$tree" $root/usr
cp "$here"/{preinst,postinst,prerm,postrm,triggers} $root/DEBIAN
(cd $root && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
size_kib=$(find $root/usr -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')

touch debian/control  # dpkg-shlibdeps insists on one
# skep-log is static.
libraries=$(DEB_HOST_ARCH=$architecture find $root/usr/{bin,lib/skep/plugins} -type f ! -name '*.gz' ! -name skep-log \
  -exec dpkg-shlibdeps -O --warnings=0 -S"$sysroot/root" {} +)
sed "/^#/d; s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size_kib/; s/@LIBRARIES@/${libraries#*=}/" \
  "$here/control" >$root/DEBIAN/control

chmod -R go=rX,g-s $root
dpkg-deb --root-owner-group -Zgzip -z6 --build $root . >/dev/null
