#!/usr/bin/env bash
# Prints the directory with the guest's kernel: `image`, `initrd` and `lib/modules`.
#
# The first call downloads Debian's current kernel package and unpacks it into ~/.cache/skep. Nothing is installed.
# The directory is named after this script's checksum, so a change here builds a new one. Delete it to get a newer
# kernel. Exits with 77 and a reason if this machine can't run a guest.
# SPDX-License-Identifier: Apache-2.0
set -euo pipefail

skip() {
  echo "SKIP: no guest kernel: $*" >&2
  exit 77
}

missing() {
  echo "MISSING: $*" >&2
  exit 77
}

# Leaves out the drivers for real hardware, which are most of the package.
unpack_package() {
  local package
  package=$(apt-cache depends linux-image-amd64 2>/dev/null | grep -om1 'linux-image-[0-9].*') ||
    missing "linux-image-amd64, which apt doesn't know; run apt-get update"
  apt-get download "$package" &>apt.log || missing "$package, which can't be downloaded: $(tail -1 apt.log)"
  dpkg-deb --fsys-tarfile ./*.deb | tar -x --exclude='*/kernel/'{sound,drivers/{gpu,media,scsi,net/{ethernet,wireless}}}
  [[ -d lib ]] || mv usr/lib lib
  version=$(ls lib/modules)
  find "lib/modules/$version/kernel/drivers" -mindepth 1 -maxdepth 1 \
    ! -name virtio ! -name net ! -name char ! -name block -exec rm -r {} +
  depmod -b . "$version"
}

# An emulated CPU needs seconds to decompress the kernel, and QEMU can start the ELF file inside it.
unpack_image() {
  local offset
  for offset in $(LC_ALL=C grep -aobP '\xfd7zXZ\x00' boot/vmlinuz-* | cut -d: -f1); do
    if xz -dc --single-stream < <(tail -c "+$((offset + 1))" boot/vmlinuz-*) >image 2>/dev/null; then return; fi
  done
  cp boot/vmlinuz-* image
}

# The initial file system only mounts the host's root, and hands over to init.sh.
make_initrd() {
  local module order=10
  mkdir -p early/{modules,host,memory,root}
  cp /bin/busybox early
  while read -r module; do
    order=$((order + 1))
    xz -dcf "$module" >"early/modules/$order.ko"
  done < <(modprobe -d "$PWD" -S "$version" --show-depends -a virtio_pci virtio_console 9pnet_virtio 9p overlay |
    sed -n 's/^insmod \(.*[^ ]\) *$/\1/p' | awk '!seen[$0]++')
  cat >early/init <<'INIT'
#!/busybox sh
set -e
for module in /modules/*; do /busybox insmod $module; done
/busybox mount -t 9p -o trans=virtio,msize=512000,access=any,cache=loose,ro root /host
/busybox mount -t tmpfs -o mode=755 memory /memory
/busybox mkdir -p /memory/upper/.control /memory/work
/busybox mount -t overlay -o lowerdir=/host,upperdir=/memory/upper,workdir=/memory/work root /root
/busybox mount -t 9p -o trans=virtio,access=any control /root/.control
exec /busybox switch_root /root /bin/bash /.control/init.sh
INIT
  chmod +x early/init
  (cd early && find . | cpio -o -H newc --quiet) >initrd
}

[[ $(uname -m) == x86_64 ]] || skip "the guest needs an x86-64 machine"
for need in qemu-system-x86_64:qemu-system-x86 depmod:kmod cpio:cpio xz:xz-utils /bin/busybox:busybox-static; do
  command -v "${need%:*}" >/dev/null || missing "the package ${need#*:}"
done

cache=${XDG_CACHE_HOME:-$HOME/.cache}/skep
kernel=$cache/kernel-$(sha256sum <"$0" | cut -c1-8)
mkdir -p "$cache" || skip "can't create $cache"
exec 9>"$cache/kernel.lock"
flock 9
if [[ ! -d $kernel ]]; then
  rm -rf "$kernel.partial"
  mkdir "$kernel.partial"
  cd "$kernel.partial"
  unpack_package
  unpack_image
  make_initrd
  rm -rf ./*.deb apt.log boot early usr
  mv "$kernel.partial" "$kernel"
fi
echo "$kernel"
