#!/usr/bin/env bash
# machine_image.sh SYSTEM: makes out/machines/SYSTEM, with the `disk`, `kernel` and `initrd` that machines.py boots.
#
#   debian12, debian13   bare servers: systemd, sshd, sudo and AppArmor, but no containerd; debian13 has crun
#   arm64                debian12 for that architecture
#   packaged             this machine's release, with what the .deb in out/package depends on, but without skep
#
# It needs root and Debian's mirror, so it runs before the tests. An image stays until this file or its list of packages
# changes. Delete it to get a newer kernel.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail
umask 022
PATH=$PATH:/usr/sbin:/sbin
out=$(realpath -m "$(dirname "$0")/../../../out")
suite=bookworm architecture=amd64
packages='systemd-sysv systemd-resolved udev dbus libpam-systemd kmod iproute2 openssh-server sudo apparmor'
case ${1-} in
  debian12) ;;
  debian13) suite=trixie packages+=' crun' ;;
  arm64) architecture=arm64 ;;
  packaged)
    suite=$(source /etc/os-release && echo "$VERSION_CODENAME")
    packages+=" man-db zsh $(dpkg-deb -f "$(ls -t "$out"/package/skep_*_amd64.deb | sed -n 1p)" Depends |
      tr , '\n' | awk '{ print $1 }' | xargs)"
    ;;
  *) sed -n '2,6s/^# \?//p' "$0" >&2 && exit 2 ;;
esac

# bootstrap FOLDER OPTION...: also downloads the kernel and busybox, into FOLDER/mnt.
bootstrap() {
  local mirror
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sed -n 1p)
  apt-config dump | sed -En '/^Acquire::(Check-|https?::Proxy)/p' >apt.conf
  unshare --mount mmdebstrap --quiet --aptopt="$PWD/apt.conf" "${@:2}" \
    --extract-hook='export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG; mkdir -p "$1/mnt"; cd "$1/mnt"
      kernel=$(apt-cache depends "?name(^linux-image-cloud-a..64$)" | grep -om1 "linux-image-[0-9].*")
      apt-get -qq -o APT::Sandbox::User=root download busybox-static "$kernel"' "$suite" "$1" "$mirror"
}

# The scripts of foreign packages can't run here, but what they set up is the same on each architecture. So this
# replaces only the programs of the installed system.
change_architecture() {
  bootstrap foreign --variant=extract --architectures=$architecture --skip=check/qemu \
    --include="$(chroot root dpkg-query -Wf '${Package} ')"
  rm -r root/{mnt,etc/ld.so.cache,usr/lib/x86_64-linux-gnu} foreign/{dev,etc,var}
  tar -cC foreign . | tar -xC root --keep-directory-symlink
}

# The kernel is only unpacked: a small initrd of our own starts much sooner than Debian's.
add_kernel() {
  local version module order=10
  dpkg-deb --fsys-tarfile root/mnt/linux-image-*.deb | tar -xC root --keep-directory-symlink
  dpkg-deb --fsys-tarfile root/mnt/busybox-static_*.deb | tar -xO --wildcards '*/bin/busybox' >busybox
  rm root/mnt/*
  version=$(ls root/lib/modules)
  depmod -b root "$version"
  cp "root/boot/vmlinuz-$version" kernel
  mkdir -p early/{dev,disk,modules}
  install busybox early
  for module in $(modprobe -d root -S "$version" --show-depends -a virtio_pci virtio_blk ext4 |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
    order=$((order + 1))
    xz -dcf "$module" >"early/modules/$order.ko"
  done
  # The kernel's command line sets the variables. Slow clocks agree with each other, whenever their machines boot.
  install /dev/stdin early/init <<'INIT'
#!/busybox sh
/busybox date -s @$((slow_since + ($(/busybox date +%s) - slow_since) / slow))
for module in /modules/*; do /busybox insmod $module; done
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /disk
echo "ssh-ed25519 $key" >/disk/etc/ssh/authorized_keys
echo -e "[Match]\nName=eth0\n[Network]\nAddress=$address/24\nGateway=$gateway\nDNS=$gateway\nLinkLocalAddressing=no" \
  >/disk/etc/systemd/network/eth0.network
[ -e /disk/etc/hostname ] || { echo $name >/disk/etc/hostname; echo $address $name >>/disk/etc/hosts; }
exec /busybox switch_root /disk /sbin/init
INIT
  (cd early && find . | cpio -o -H newc --quiet) >initrd
}

configure() {
  chroot root sh -e <<'SCRIPT'
useradd -m -s /bin/bash admin
useradd -m -s /bin/bash visitor
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
printf '%s\n' 'AuthorizedKeysFile /etc/ssh/authorized_keys' 'HostKey /etc/ssh/ssh_host_ed25519_key' >/etc/ssh/sshd_config.d/test.conf
echo '/dev/vda / ext4 defaults 0 0' >/etc/fstab
echo '127.0.0.1 localhost' >/etc/hosts
: >/etc/machine-id
rm -f /etc/hostname /etc/apt/sources.list /etc/update-motd.d/*
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
systemctl -q enable systemd-networkd systemd-networkd-wait-online
# These cost an emulated processor seconds, and skep meets none of them. apparmor.service only loads others' profiles.
for unit in timers.target getty.target e2scrub_reap.service apparmor.service user@.service ldconfig.service \
  systemd-journal-catalog-update.service modprobe@.service; do ln -s /dev/null /etc/systemd/system/$unit; done
SCRIPT
}

image=$out/machines/$1
recipe=$(cat "$0" - <<<"$packages" | sha256sum)
mkdir -p "$out/machines"
exec 9>"$image.lock"
flock 9
! grep -qsxF "$recipe" "$image/recipe" || exit 0
echo "making the disk of a guest in out/machines/$1" >&2
rm -rf --one-file-system "$image.partial"
mkdir "$image.partial"
cd "$image.partial"
bootstrap root --variant=apt --include="$packages"
configure
[[ $architecture == amd64 ]] || change_architecture
add_kernel
mke2fs -q -t ext4 -d root disk 8G >/dev/null
echo "$recipe" >recipe
rm -rf --one-file-system root foreign early apt.conf "$image"
mv "$image.partial" "$image"
