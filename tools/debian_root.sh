#!/usr/bin/env bash
# Runs a command in this tree on another release of Debian: debian_root.sh CODENAME COMMAND...
#
# debootstrap installs the release in out/debian-CODENAME/root from this machine's apt mirror, and it is kept for the
# next run. Inside, the tree has its usual path but its own out/, so the two releases never touch each other's build.
# Needs root.
#
# The command runs in its own mount and PID namespaces, which end with it. So nothing is left behind however it exits,
# and removing out/ can't reach through a mount.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
codename=$1
shift
place=$tree/out/debian-$codename
root=$place/root

if [[ ${SKEP_IN_NAMESPACE:-} != "$place" ]]; then
  SKEP_IN_NAMESPACE=$place exec unshare --mount --pid --fork --kill-child "${BASH_SOURCE[0]}" "$codename" "$@"
fi

if [[ ! -e $place/installed ]]; then
  rm -rf "$root"
  mkdir -p "$root" "$place/out"
  "$tree/tools/debian_sources.sh" "$codename" >"$place/sources.list"
  read -r _ mirror _ <"$place/sources.list"
  debootstrap --variant=minbase --include=ca-certificates,git "$codename" "$root" "$mirror"
  cp "$place/sources.list" "$root/etc/apt"  # debootstrap leaves out the security updates
  touch "$place/installed"
fi

mount --bind "$root" "$root"  # "/" must be a mount point: tests make theirs private
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
cp --dereference /etc/resolv.conf "$root/etc/resolv.conf"
mkdir -p "$root$tree"
mount --bind "$tree" "$root$tree"
mount --bind "$place/out" "$root$tree/out"
HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin \
  exec chroot "$root" bash -c 'cd "$0" && exec "$@"' "$tree" "$@"
